//! Helpers that the tests of several crates share; see README.md.

pub mod asynchronous;
pub mod child;
mod effort;
pub mod pauses;
mod ports;
mod process;
mod report;
pub mod servers;
mod skip;
mod span;
mod statistics;
mod text;
pub mod tls;
mod wait;

pub use effort::{
    for_each_seed, fuzz_iterations, fuzz_seed, has_other_seeds, replayed_seed, seeds, seeds_of_part,
};
pub use ports::{free_address, free_port, free_ports};
pub use process::{Process, signal};
pub use skip::{Tool, has_ipv6, installed, skip};
pub use span::span_row;
pub use statistics::assert_about;
pub use text::{hex, metric_value, unhex};
pub use wait::{PATIENCE, eventually};

/// Any error of a test.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
/// What tests and their helpers return.
pub type Result<T = ()> = std::result::Result<T, Error>;

/// `.config/rustc-for-tests.sh` changes the flags on which these checks depend.
#[cfg(test)]
mod checks_of_the_test_build {
    use std::hint::black_box;

    #[test]
    #[should_panic(expected = "is checked")]
    fn debug_assertions_are_on() {
        debug_assert!(black_box(false), "is checked");
    }

    #[test]
    #[should_panic(expected = "overflow")]
    fn overflows_panic() {
        black_box(black_box(u8::MAX) + 1);
    }
}
