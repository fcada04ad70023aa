//! Real shards: one thread each, on io_uring or epoll.

pub(crate) mod affinity;
mod config;
pub(crate) mod cpu_set_changes;
mod cpus;
mod driver;
mod open_files;
mod root;
mod run;
mod thread;
mod topology;
mod watchdog;

pub use affinity::allowed_cpus;
pub use config::{Config, DiskChoice, DriverChoice};
pub use cpus::{Cpus, Pin, Plan, cpus_of_list};
pub use driver::probe_io_uring;
pub(crate) use open_files::open_files_limit;
pub use open_files::raise_open_files_limit;
#[cfg(feature = "sim")]
pub(crate) use root::fire_due;
pub(crate) use run::Run;
pub use run::{Error, poisoned};
#[cfg(feature = "sim")]
pub(crate) use thread::{Returned, spawn_main};
pub(crate) use watchdog::Pulse;

use std::future::Future;
use std::sync::Arc;

use crate::BoxError;

/// Runs `main` once on every shard, as a task of class ingest, and returns when all have returned.
///
/// If one fails, or any task panics, the run's shutdown signal is set and the other shards get
/// [`crate::limits::SHUTDOWN_GRACE`] to return. What tasks are left then are cancelled.
///
/// # Errors
/// The first failure of a shard's `main`, the first panic, or what kept the shards from starting.
pub fn run<F, Fut>(config: Config, main: F) -> Result<(), Error>
where
    F: Fn() -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<(), BoxError>> + 'static,
{
    thread::run_shards(config, Arc::new(main))
}
