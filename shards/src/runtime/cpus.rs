//! How many shards a process has, and whether each is bound to a CPU.
//!
//! A bound shard keeps its caches, but has to wait while another process has its CPU, though others are idle. So shards are bound
//! where nobody else is expected: on CPUs that were set aside for this process.

use std::fmt;
use std::sync::OnceLock;

use super::affinity;
use crate::cgroup::{self, Limits, Quota};
use crate::limits::{MAX_SHARDS, SHARD_BYTES};

/// When shards are bound to CPUs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pin {
    /// Where the process has as many CPUs as shards, and the machine more; and on isolated CPUs.
    #[default]
    Auto,
    /// Wherever there are enough CPUs.
    Always,
    /// Nowhere.
    Never,
}

/// The CPUs of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cpus {
    /// Those it may run on.
    pub allowed: usize,
    /// Those of the machine, without the isolated ones that it may not use.
    pub machine: usize,
    /// How much of them it may use.
    pub quota: Option<Quota>,
    /// The allowed ones are what Kubernetes has left to all pods without exclusive CPUs.
    pub is_shared_pool: bool,
    /// All allowed ones are in `isolcpus`: the kernel moves no thread from one to another.
    pub is_isolated: bool,
}

impl Cpus {
    /// Those of this process, as they were when it was first asked.
    pub fn of_process() -> Self {
        static CPUS: OnceLock<Cpus> = OnceLock::new();
        *CPUS.get_or_init(|| {
            let is_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
            Self::read(&cgroup::system_file, affinity::allowed_cpus(), is_pod)
        })
    }

    /// The same out of any files. `is_pod`: the process runs in Kubernetes.
    pub fn read(file: cgroup::Files<'_>, allowed: &[usize], is_pod: bool) -> Self {
        let list = |path: &str| cpus_of_list(&file(path.as_ref())?);
        let isolated = list("/sys/devices/system/cpu/isolated").unwrap_or_default();
        let machine = list("/sys/devices/system/cpu/online").map(|online| {
            let counts = |cpu: &&usize| allowed.contains(cpu) || !isolated.contains(cpu);
            online.iter().filter(counts).count()
        });
        Self {
            allowed: allowed.len(),
            machine: machine.unwrap_or(allowed.len()),
            quota: Limits::read(file).cpu,
            // A container with exclusive CPUs has exactly as many as it requests.
            is_shared_pool: is_pod && cgroup::requests(file, allowed.len()) == Some(false),
            // A set that also has other CPUs may include these by accident, and they may be another program's.
            is_isolated: allowed.iter().all(|cpu| isolated.contains(cpu)),
        }
    }

    /// CPUs that it can keep busy all the time; at least one.
    pub fn usable(&self) -> usize {
        let paid = self.quota.map_or(usize::MAX, Quota::whole_cpus);
        self.allowed.min(paid).max(1)
    }

    /// What to do with them. `shards` 0: one for each usable CPU, as far as the process has `memory` for them; 0 bytes mean no limit.
    pub fn plan(self, shards: usize, pin: Pin, memory: u64) -> Plan {
        let affordable = match usize::try_from(memory / SHARD_BYTES) {
            Ok(count) if memory > 0 => count.clamp(2, MAX_SHARDS),
            _ => MAX_SHARDS,
        };
        let count = match shards {
            0 => self.usable().min(affordable),
            configured => configured,
        };
        let (pinned, why) = match pin {
            Pin::Never => (false, "runtime.pin is never"),
            _ if count > self.allowed => (false, "there are more shards than CPUs"),
            Pin::Always => (true, "runtime.pin is always"),
            Pin::Auto if self.is_isolated => (true, "the CPUs are isolated"),
            Pin::Auto if self.allowed >= self.machine => {
                (false, "the process has no dedicated CPU set")
            }
            Pin::Auto if self.is_shared_pool => (false, "the CPUs are the node's shared pool"),
            Pin::Auto if count < self.allowed => (false, "there are more CPUs than shards"),
            Pin::Auto => (true, "the process has a dedicated CPU set"),
        };
        Plan {
            shards: count,
            pinned,
            why,
            is_configured: shards != 0,
            cpus: self,
        }
    }
}

/// What was decided. Its text says why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// How many shards.
    pub shards: usize,
    /// Whether each is bound to a CPU.
    pub pinned: bool,
    why: &'static str,
    is_configured: bool,
    cpus: Cpus,
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cpus {
            allowed,
            machine,
            quota,
            ..
        } = self.cpus;
        match self.is_configured {
            true => write!(f, "as configured"),
            false if self.shards < self.cpus.usable().min(MAX_SHARDS) => {
                let mib = SHARD_BYTES >> 20;
                write!(
                    f,
                    "one per {mib} MiB of memory; raise memory.limit to use more CPUs"
                )
            }
            false => write!(f, "one per available CPU"),
        }?;
        write!(f, "; it may run on {allowed} of {machine} CPUs")?;
        if let Some(quota) = quota {
            write!(f, ", with a quota of {quota}")?;
        }
        let bound = if self.pinned { "pinned" } else { "not pinned" };
        write!(f, "; {bound}: {}", self.why)
    }
}

/// The CPUs of a list like `0-3,8`.
pub fn cpus_of_list(list: &str) -> Option<Vec<usize>> {
    let mut cpus = Vec::new();
    for part in list.trim().split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last): (u16, u16) = (first.parse().ok()?, last.parse().ok()?);
        let (first, last) = (usize::from(first), usize::from(last));
        if first > last || cpus.last().is_some_and(|before| *before >= first) {
            return None;
        }
        cpus.extend(first..=last);
    }
    Some(cpus)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(
        allowed: usize,
        machine: usize,
        quota: Option<u64>,
        shards: usize,
        pin: Pin,
    ) -> (usize, bool) {
        let quota = quota.map(Quota);
        let cpus = Cpus {
            allowed,
            machine,
            quota,
            is_shared_pool: false,
            is_isolated: false,
        };
        let plan = cpus.plan(shards, pin, 0);
        (plan.shards, plan.pinned)
    }

    #[test]
    fn as_many_shards_as_cpus_can_be_kept_busy() {
        let shards = |allowed, quota| plan(allowed, 64, quota, 0, Pin::Auto).0;
        assert_eq!(shards(64, None), 64);
        assert_eq!(shards(64, Some(2000)), 2);
        assert_eq!(shards(64, Some(1500)), 1);
        assert_eq!(shards(64, Some(200)), 1);
        assert_eq!(shards(4, Some(8000)), 4);
        assert_eq!(plan(4096, 4096, None, 0, Pin::Auto).0, MAX_SHARDS);
        assert_eq!(plan(64, 64, Some(2000), 7, Pin::Auto).0, 7);
    }

    #[test]
    fn pinned_only_to_cpus_of_their_own() {
        for (allowed, machine, quota, shards, pinned) in [
            // A machine, whole; two servers of one shard on it.
            (2, 2, None, 0, false),
            (2, 2, None, 1, false),
            // Pods: without CPUs of their own, and with them.
            (64, 64, Some(2000), 0, false),
            (2, 64, Some(2000), 0, true),
            (2, 64, None, 0, true),
            // More CPUs than shards, or fewer.
            (4, 64, Some(2000), 0, false),
            (2, 64, None, 3, false),
        ] {
            let case = (allowed, machine, quota, shards);
            let of = |pin| plan(allowed, machine, quota, shards, pin).1;
            assert_eq!(of(Pin::Auto), pinned, "{case:?}");
            assert!(!of(Pin::Never), "{case:?}");
            assert_eq!(of(Pin::Always), shards <= allowed, "{case:?}");
        }
    }

    #[test]
    fn not_pinned_in_a_shared_pool() {
        let cpus = Cpus {
            allowed: 56,
            machine: 64,
            quota: None,
            is_shared_pool: true,
            is_isolated: false,
        };
        assert!(!cpus.plan(0, Pin::Auto, 0).pinned);
        assert!(cpus.plan(0, Pin::Always, 0).pinned);
    }

    #[test]
    fn pinned_on_isolated_cpus_which_do_not_count_for_other_processes() {
        let file = |path: &std::path::Path| match path.file_name()?.to_str()? {
            "online" => Some("0-15\n".to_owned()),
            "isolated" => Some("12-15\n".to_owned()),
            _ => None,
        };
        let is_pinned = |allowed: std::ops::Range<usize>, shards| {
            let cpus = Cpus::read(&file, &Vec::from_iter(allowed), false);
            cpus.plan(shards, Pin::Auto, 0).pinned
        };
        assert!(is_pinned(12..16, 2) && is_pinned(12..16, 0));
        assert!(!is_pinned(0..12, 0) && !is_pinned(0..16, 0));
        assert!(is_pinned(4..8, 0) && !is_pinned(4..8, 2));
    }

    #[test]
    fn the_reason_is_told() {
        let cpus = Cpus {
            allowed: 64,
            machine: 64,
            quota: Some(Quota(2500)),
            is_shared_pool: false,
            is_isolated: false,
        };
        let text = cpus.plan(0, Pin::Auto, 0).to_string();
        assert_eq!(
            text,
            "one per available CPU; it may run on 64 of 64 CPUs, with a quota of 2.5; \
             not pinned: the process has no dedicated CPU set"
        );
        let cpus = Cpus {
            quota: None,
            ..cpus
        };
        let shards = |shards, mib: u64| cpus.plan(shards, Pin::Auto, mib << 20).shards;
        assert_eq!(
            [
                shards(0, 1),
                shards(0, 820),
                shards(0, 4096),
                shards(64, 820)
            ],
            [2, 25, 64, 64]
        );
        let text = cpus.plan(0, Pin::Auto, 820 << 20).to_string();
        assert!(
            text.starts_with("one per 32 MiB of memory; raise memory.limit"),
            "{text}"
        );
    }

    #[test]
    fn lists_of_cpus() {
        for (list, expected) in [
            ("0\n", Some(1)),
            ("0-63\n", Some(64)),
            ("0-1,4,6-7", Some(5)),
            ("", None),
            ("3-1", None),
            ("0-18446744073709551615", None),
        ] {
            assert_eq!(
                cpus_of_list(list).map(|cpus| cpus.len()),
                expected,
                "{list:?}"
            );
        }
    }
}
