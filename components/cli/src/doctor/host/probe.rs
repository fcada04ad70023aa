//! The system calls that tell what files do not.

use vivace_shards::cgroup::system_file;
use vivace_shards::runtime::{allowed_cpus, probe_io_uring};

use super::Host;

impl Host {
    /// This machine.
    pub(crate) fn probe() -> Self {
        let mut host = Self {
            files: Box::new(system_file),
            is_pod: std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
            allowed_cpus: allowed_cpus().to_vec(),
            io_uring: probe_io_uring(),
            is_synchronized: None,
        };
        // systemd's usual filter kills a process that asks.
        if !host.has_seccomp_filter() {
            host.is_synchronized = is_synchronized();
        }
        host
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
