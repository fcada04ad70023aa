mod driver;
mod policies;
mod shapes;
mod traffic;

use vivace_model::TraceId;
pub use vivace_testkit::assert_about;

pub use self::driver::{Crash, Driver, Stamp, settings};
pub use self::policies::*;
pub use self::shapes::Workload;
pub use self::traffic::{Attribute, Log, Span, TENANT, span, tenant_name};

pub const MILLI: u64 = 1_000_000;
pub const SECOND: u64 = 1000 * MILLI;
/// When every test begins, in Unix nanoseconds. The times of tests are milliseconds after it.
pub const START: u64 = 1_800_000_000 * SECOND;

/// A floor of 5 % keeps the first and drops the second.
pub const LUCKY: TraceId = id(0xb24891917b121dc54e5a3a26d18a669a);
pub const UNLUCKY: TraceId = id(0xc7eec61bbf9703c096fabb7b1ba95a54);

pub const fn id(number: u128) -> TraceId {
    TraceId(number.to_be_bytes())
}

pub fn random_id(random: &mut fastrand::Rng) -> TraceId {
    id(random.u128(1..))
}

#[track_caller]
pub fn assert_within(found: f64, expected: f64, fraction: f64) {
    assert!(
        (found / expected - 1.0).abs() <= fraction,
        "{found}, expected {expected}"
    );
}
