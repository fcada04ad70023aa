//! The machine or container: what is known of it, and the findings that follow. Only `probe` does I/O.

mod clock;
mod cpus;
mod limits;
mod probe;
mod udp;
mod uring;

use std::path::Path;

use vivace_config::Config;
use vivace_shards::runtime::{Cpus, Plan};

pub(crate) use self::clock::SYNCHRONIZE;
use crate::doctor::finding::{Finding, Severity};

/// Reads a file of `/proc` or `/sys`.
pub type HostFiles = Box<dyn Fn(&Path) -> Option<String>>;

/// All that the findings about a host follow from.
pub struct Host {
    pub files: HostFiles,
    /// It is a container in Kubernetes.
    pub is_pod: bool,
    /// The CPUs that the process may run on.
    pub allowed_cpus: Vec<usize>,
    /// Whether shards can use io_uring; if not, the error number.
    pub io_uring: Result<(), i32>,
    /// Whether the kernel has its clock for synchronized. None: it could not be asked.
    pub is_synchronized: Option<bool>,
}

impl Host {
    /// `shards`: how the server uses its CPUs.
    pub fn judge(&self, config: &Config, shards: fn(&Config, Cpus) -> Plan) -> Vec<Finding> {
        if self.text("/proc/self/status").is_none() {
            let message = "/proc/self/status cannot be read, so the host was not checked";
            return vec![Finding::new("host", Severity::Warning, message).fix("mount /proc")];
        }
        let cpus = Cpus::read(&*self.files, &self.allowed_cpus, self.is_pod);
        let plan = shards(config, cpus);
        let mut findings = vec![uring::judge(self, config)];
        findings.extend(limits::memlock(self, config, plan.shards));
        findings.extend(limits::open_files(self));
        findings.extend(limits::memory(self, config, plan.shards));
        findings.extend([
            cpus::shards(cpus, &plan),
            cpus::quota(self, cpus),
            cpus::pinning(cpus, &plan),
        ]);
        findings.extend(cpus::numa(self, &self.allowed_cpus));
        findings.extend(udp::judge(self, config));
        findings.extend(clock::judge(self));
        findings.extend(self.user());
        findings
    }

    pub(crate) fn name(&self) -> String {
        self.text("/proc/sys/kernel/hostname").unwrap_or_default()
    }

    fn text(&self, path: &str) -> Option<String> {
        (self.files)(path.as_ref()).map(|text| text.trim().to_owned())
    }

    /// The rest of the line that begins with `name`.
    fn field(&self, path: &str, name: &str) -> Option<String> {
        let text = self.text(path)?;
        let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
        Some(rest.trim().to_owned())
    }

    fn status(&self, name: &str) -> Option<String> {
        self.field("/proc/self/status", &format!("{name}:"))
    }

    fn has_seccomp_filter(&self) -> bool {
        self.status("Seccomp").is_some_and(|mode| mode != "0")
    }

    fn user(&self) -> Option<Finding> {
        let is_root = self.status("Uid")?.split_whitespace().nth(1)? == "0";
        let message =
            "checked as root; a server that runs as another user has other permissions and limits";
        is_root.then(|| {
            Finding::new("user", Severity::Note, message).fix("run this as the server's user")
        })
    }
}
