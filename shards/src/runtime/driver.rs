//! Choosing and building a shard's driver.

use std::future::Future;
use std::io;
use std::sync::LazyLock;

use io_uring::{IoUring, Probe, opcode};
use monoio::time::TimeDriver;
use monoio::{IoUringDriver, LegacyDriver, Runtime, RuntimeBuilder};

use super::config::DriverChoice;
use crate::context::DriverKind;
use crate::limits::URING_ENTRIES;

/// The operations that monoio submits for a shard.
const SHARD_OPERATIONS: [u8; 6] = [
    opcode::PollAdd::CODE,
    opcode::Timeout::CODE,
    opcode::Connect::CODE,
    opcode::AsyncCancel::CODE,
    opcode::Read::CODE,
    opcode::Close::CODE,
];

/// Checks that shards can use io_uring. Linux 5.4 and gVisor create rings, but lack operations.
///
/// # Errors
/// The error number of the system call that has failed, or `EINVAL` if an operation is missing.
pub fn probe_io_uring() -> Result<(), i32> {
    // All three system calls: a seccomp profile may allow only some.
    fn has_operations() -> io::Result<bool> {
        let (ring, mut probe) = (IoUring::new(2)?, Probe::new());
        ring.submitter().register_probe(&mut probe)?;
        ring.submit()?;
        Ok(SHARD_OPERATIONS
            .iter()
            .all(|code| probe.is_supported(*code)))
    }
    static RESULT: LazyLock<Result<(), i32>> = LazyLock::new(|| match has_operations() {
        Ok(true) => Ok(()),
        Ok(false) => Err(libc::EINVAL),
        Err(error) => Err(error.raw_os_error().unwrap_or(libc::EINVAL)),
    });
    *RESULT
}

/// The I/O driver of one shard. Only a driver: scheduling is ours (see `root`).
pub(crate) enum Driver {
    Uring(Runtime<TimeDriver<IoUringDriver>>),
    Epoll(Runtime<TimeDriver<LegacyDriver>>),
}

impl Driver {
    /// Builds the driver on the calling thread, where it will run.
    pub(crate) fn build(choice: DriverChoice) -> io::Result<Driver> {
        let probed = || probe_io_uring().map_err(io::Error::from_raw_os_error);
        match choice {
            DriverChoice::Epoll => Self::epoll(),
            DriverChoice::Uring => Self::uring().inspect(|_| {
                if let Err(error) = probed() {
                    tracing::warn!(%error, "this kernel's io_uring lacks operations, so connections may fail; set runtime.driver to auto");
                }
            }),
            DriverChoice::Auto => probed().and_then(|()| Self::uring()).or_else(|error| {
                tracing::info!(%error, "io_uring is not available; falling back to epoll");
                Self::epoll()
            }),
        }
    }

    /// Smaller rings are tried too: their memory counts against the memlock limit.
    fn uring() -> io::Result<Driver> {
        let mut last = io::Error::from(io::ErrorKind::Unsupported);
        for entries in URING_ENTRIES {
            let builder = RuntimeBuilder::<IoUringDriver>::new().with_entries(entries);
            match builder.enable_timer().build() {
                Ok(runtime) => return Ok(Driver::Uring(runtime)),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn epoll() -> io::Result<Driver> {
        let builder = RuntimeBuilder::<LegacyDriver>::new();
        Ok(Driver::Epoll(builder.enable_timer().build()?))
    }

    pub(crate) fn kind(&self) -> DriverKind {
        match self {
            Driver::Uring(_) => DriverKind::Uring,
            Driver::Epoll(_) => DriverKind::Epoll,
        }
    }

    pub(crate) fn block_on<F: Future>(&mut self, root: F) -> F::Output {
        match self {
            Driver::Uring(runtime) => runtime.block_on(root),
            Driver::Epoll(runtime) => runtime.block_on(root),
        }
    }
}
