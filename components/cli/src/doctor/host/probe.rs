//! The system calls that tell what files do not.

use io_uring::{IoUring, Probe, opcode};
use vivace_shards::cgroup::system_file;

use super::Host;

impl Host {
    /// This machine.
    pub(crate) fn probe() -> Self {
        let mut host = Self {
            files: Box::new(system_file),
            is_pod: std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
            io_uring: try_ring().map_err(|error| error.raw_os_error().unwrap_or(libc::EINVAL)),
            is_synchronized: None,
        };
        // systemd's usual filter kills a process that asks.
        if !host.has_seccomp_filter() {
            host.is_synchronized = is_synchronized();
        }
        host
    }
}

/// Makes all three system calls: a seccomp profile may allow only some.
fn try_ring() -> std::io::Result<()> {
    let ring = IoUring::new(256)?;
    let mut probe = Probe::new();
    ring.submitter().register_probe(&mut probe)?;
    ring.submit()?;
    match probe.is_supported(opcode::Read::CODE) {
        true => Ok(()),
        false => Err(std::io::Error::from_raw_os_error(libc::EINVAL)),
    }
}

#[allow(unsafe_code, reason = "std cannot ask for the state of the clock")]
fn is_synchronized() -> Option<bool> {
    // SAFETY: timex has only numbers, so all zeroes is valid. With `modes` 0 adjtimex changes nothing and writes one timex.
    let state = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        libc::adjtimex(&mut clock)
    };
    (state >= 0).then_some(state != libc::TIME_ERROR)
}
