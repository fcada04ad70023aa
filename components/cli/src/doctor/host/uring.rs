//! Whether io_uring can be used, and who refuses it.

use libc::{EACCES, EINVAL, ENOMEM, ENOSYS, EPERM};
use vivace_config::Config;
use vivace_config::blocks::process::{DiskDriver, NetDriver};

use super::Host;
use super::limits::MEMLOCK_FIXES;
use crate::doctor::finding::{Finding, Severity};

const CHECK: &str = "io_uring";

pub fn is_wanted(config: &Config) -> bool {
    config.runtime.driver != NetDriver::Epoll || config.runtime.disk != DiskDriver::Pwrite
}

pub fn judge(host: &Host, config: &Config) -> Finding {
    let kernel = host.text("/proc/sys/kernel/osrelease").unwrap_or_default();
    let error = match host.io_uring {
        _ if !is_wanted(config) => {
            return Finding::new(
                CHECK,
                Severity::Ok,
                "not used: runtime.driver is epoll, runtime.disk is pwrite",
            );
        }
        Ok(()) => return Finding::new(CHECK, Severity::Ok, format!("available (Linux {kernel})")),
        Err(error) => error,
    };
    let runtime = &config.runtime;
    let is_required = runtime.driver == NetDriver::IoUring
        || matches!(runtime.disk, DiskDriver::IoUring | DiskDriver::Glommio);
    let (status, then) = match is_required {
        true => (
            Severity::Failure,
            "runtime.driver or runtime.disk requires it",
        ),
        false => (
            Severity::Warning,
            "the server falls back to epoll and pwrite",
        ),
    };
    let refused = |why: &str| Finding::new(CHECK, status, format!("{why}; {then}"));
    let sysctl = host.text("/proc/sys/kernel/io_uring_disabled");
    let enable =
        "on the host, set kernel.io_uring_disabled=0 in /etc/sysctl.d and run sysctl --system";
    match (error, sysctl.as_deref()) {
        (_, Some("2")) => refused("disabled by the sysctl kernel.io_uring_disabled").fix(enable),
        (EPERM, Some("1")) => refused("restricted by the sysctl kernel.io_uring_disabled")
            .fix(format!("{enable}, or add the server's user to the group in kernel.io_uring_group")),
        (ENOMEM, _) => refused("the locked memory of this user is used up").fixes(MEMLOCK_FIXES),
        (EINVAL, _) => refused(&format!("Linux {kernel} is too old")).fix("upgrade the kernel"),
        (EPERM | ENOSYS, _) if host.has_seccomp_filter() => refused("refused by a seccomp filter").fixes([
            "add @aio to SystemCallFilter=",
            "--security-opt seccomp=vivace.json, the profile in deploy/seccomp",
            "put deploy/seccomp/vivace.json on each node, and set seccompProfile: {type: Localhost, localhostProfile: profiles/vivace.json} (in the chart: pinning.seccompProfile)",
        ]),
        (ENOSYS, _) => refused(&format!("Linux {kernel} does not have it"))
            .fix("use a kernel with CONFIG_IO_URING, outside sandboxes such as gVisor"),
        (EACCES | EPERM, _) => refused("refused by a security module").fix("allow io_uring in the SELinux or AppArmor policy"),
        _ => refused(&std::io::Error::from_raw_os_error(error).to_string()).fix("look for the cause in the kernel's log"),
    }
}
