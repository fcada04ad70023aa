//! What the control groups of this process leave it: CPU time and memory.
//!
//! A group's limits hold for all groups below it, so the process has the least of its own group's and those of every group above
//! it that can be seen. Where they are is told by `/proc/self/cgroup` (which group) and `/proc/self/mountinfo` (which part of the
//! tree lies where): a container may see its own group as the root, or be told a path that is not there.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// CPU time that a process may use, in thousandths of a CPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quota(pub u64);

impl Quota {
    /// CPUs that it is enough for all the time; at least one.
    pub fn whole_cpus(self) -> usize {
        usize::try_from(self.0 / 1000).unwrap_or(usize::MAX).max(1)
    }

    /// `quota` out of every `period`, both in microseconds.
    fn of(quota: &str, period: &str) -> Option<Self> {
        // `max` and -1 are no limit.
        let quota: u64 = quota.trim().parse().ok()?;
        let period: u64 = period.trim().parse().ok().filter(|period| *period > 0)?;
        Some(Self(quota.saturating_mul(1000) / period))
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0 as f64 / 1000.0)
    }
}

/// What is left to the process; none: there is no limit, or none to be seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// CPU time.
    pub cpu: Option<Quota>,
    /// Bytes of memory.
    pub memory: Option<u64>,
}

/// Reads a file of `/proc` or `/sys`.
pub type Files<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// The [`Files`] of this machine. The kernel answers from memory, so a shard may read one for a scrape.
pub fn system_file(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

impl Limits {
    /// Those of this process. Reads files: for the time before there are shards.
    pub fn of_process() -> Self {
        Self::read(&system_file)
    }

    /// The same out of any files.
    pub fn read(file: Files<'_>) -> Self {
        let memory_of = |(folder, tree): (PathBuf, Tree)| {
            let number = |name: &str, prefix: &str| -> Option<u64> {
                let text = file(&folder.join(name))?;
                text.lines()
                    .find_map(|line| line.strip_prefix(prefix)?.trim().parse().ok())
            };
            let limits = match tree {
                // Above `memory.high` the kernel throttles the process until it has shrunk.
                Tree::Unified => [number("memory.max", ""), number("memory.high", "")],
                // The second includes groups that cannot be seen, such as an ECS task's.
                Tree::Controller(_) => [
                    number("memory.limit_in_bytes", ""),
                    number("memory.stat", "hierarchical_memory_limit "),
                ],
            };
            limits.into_iter().flatten().min()
        };
        Self {
            cpu: least_quota(file).map(|(quota, _)| quota),
            memory: places(file, "memory")
                .into_iter()
                .filter_map(memory_of)
                .min(),
        }
    }
}

/// The folders of the process's groups for a controller, each after those above it.
fn places(file: Files<'_>, controller: &'static str) -> Vec<(PathBuf, Tree)> {
    let text = |path: &str| file(Path::new(path)).unwrap_or_default();
    let groups = text("/proc/self/cgroup");
    let mounts = text("/proc/self/mountinfo");
    let mounts: Vec<Mount> = mounts.lines().filter_map(Mount::parse).collect();
    let trees = [Tree::Unified, Tree::Controller(controller)];
    let places = trees.into_iter().flat_map(|tree| {
        let folders = folders(&groups, &mounts, tree).into_iter();
        folders.map(move |folder| (folder, tree))
    });
    places.collect()
}

/// The quota that counts, with the folder of its group; of equal ones the innermost.
fn least_quota(file: Files<'_>) -> Option<(Quota, PathBuf)> {
    let quota_of = |folder: &Path, tree: Tree| match tree {
        Tree::Unified => {
            let text = file(&folder.join("cpu.max"))?;
            let (quota, period) = text.trim().split_once(' ')?;
            Quota::of(quota, period)
        }
        Tree::Controller(_) => Quota::of(
            &file(&folder.join("cpu.cfs_quota_us"))?,
            &file(&folder.join("cpu.cfs_period_us"))?,
        ),
    };
    let places = places(file, "cpu").into_iter().rev();
    let quotas = places.filter_map(|(folder, tree)| Some((quota_of(&folder, tree)?, folder)));
    quotas.min_by_key(|(quota, _)| *quota)
}

/// Whether the group's CPU weight is that of a Kubernetes container that requests so many CPUs. None: no weight can be seen.
pub(crate) fn requests(file: Files<'_>, cpus: usize) -> Option<bool> {
    const MOST_SHARES: u64 = 262_144;
    let shares = (cpus as u64).saturating_mul(1024).clamp(2, MOST_SHARES);
    let mut places = places(file, "cpu").into_iter().rev();
    places.find_map(|(folder, tree)| {
        let number = |name| file(&folder.join(name))?.trim().parse::<u64>().ok();
        if tree != Tree::Unified {
            return Some(number("cpu.shares")? == shares);
        }
        // Container runtimes turn shares into a weight in one of two ways.
        let linear = 1 + (shares - 2) * 9999 / (MOST_SHARES - 2);
        let log = (shares as f64).log2();
        let curved = 10_f64.powf((log * log + 125.0 * log) / 612.0 - 7.0 / 34.0);
        let weight = number("cpu.weight")?;
        Some(weight == linear || (weight as f64 - curved).abs() < 1.5)
    })
}

/// How a CPU quota has held a group back since it was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Throttling {
    /// Periods in which the group ran.
    pub periods: u64,
    /// Those in which it used up its quota.
    pub throttled_periods: u64,
    /// How long it was stopped.
    pub throttled: Duration,
}

impl Throttling {
    /// The `cpu.stat` of the group whose quota counts. None: there is no quota.
    pub fn file(file: Files<'_>) -> Option<PathBuf> {
        least_quota(file).map(|(_, folder)| folder.join("cpu.stat"))
    }

    /// Reads a `cpu.stat` of either version.
    pub fn parse(text: &str) -> Self {
        let mut found = Self::default();
        for (name, value) in text.lines().filter_map(|line| line.split_once(' ')) {
            match (name, value.trim().parse()) {
                ("nr_periods", Ok(value)) => found.periods = value,
                ("nr_throttled", Ok(value)) => found.throttled_periods = value,
                ("throttled_usec", Ok(value)) => found.throttled = Duration::from_micros(value),
                ("throttled_time", Ok(value)) => found.throttled = Duration::from_nanos(value),
                _ => {}
            }
        }
        found
    }
}

/// Which tree of groups is meant: version 2 has one for everything, version 1 one for each controller (or for some together).
/// Machines may have both, each with its own controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tree {
    Unified,
    Controller(&'static str),
}

/// A part of a tree of groups that can be seen.
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    /// The group that lies at the mount point.
    root: PathBuf,
    point: PathBuf,
    unified: bool,
    /// Of version 1, with other options among them.
    controllers: Vec<String>,
}

impl Mount {
    /// A line of `mountinfo`, if it is about control groups.
    fn parse(line: &str) -> Option<Self> {
        let (place, kind) = line.split_once(" - ")?;
        let mut kind = kind.split(' ');
        let unified = match kind.next()? {
            "cgroup2" => true,
            "cgroup" => false,
            _ => return None,
        };
        let mut place = place.split(' ').skip(3);
        Some(Self {
            root: unescape(place.next()?).into(),
            point: unescape(place.next()?).into(),
            unified,
            controllers: match unified {
                true => Vec::new(),
                false => kind.nth(1)?.split(',').map(str::to_owned).collect(),
            },
        })
    }

    fn shows(&self, tree: Tree) -> bool {
        match tree {
            Tree::Unified => self.unified,
            Tree::Controller(name) => self.controllers.iter().any(|one| one == name),
        }
    }
}

/// Blanks and the like stand as `\040` in `mountinfo`.
fn unescape(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let digits = after.first_chunk::<3>().filter(|_| byte == b'\\');
        let code = digits.and_then(|digits| {
            let digits = std::str::from_utf8(digits).ok()?;
            u8::from_str_radix(digits, 8).ok()
        });
        out.push(code.unwrap_or(byte));
        rest = &after[if code.is_some() { 3 } else { 0 }..];
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// The folders of the process's group in a tree and of the groups above it, as far as they can be seen.
fn folders(groups: &str, mounts: &[Mount], tree: Tree) -> Vec<PathBuf> {
    let own = groups.lines().find_map(|line| {
        let mut parts = line.splitn(3, ':');
        let (_, controllers, path) = (parts.next()?, parts.next()?, parts.next()?);
        let is_it = match tree {
            Tree::Unified => controllers.is_empty(),
            Tree::Controller(name) => controllers.split(',').any(|one| one == name),
        };
        is_it.then(|| Path::new(path))
    });
    let Some(own) = own else { return Vec::new() };
    let shown = || mounts.iter().filter(|mount| mount.shows(tree));
    // The mount that shows most of the way up.
    let below = |mount: &Mount| own.strip_prefix(&mount.root).ok().map(Path::to_owned);
    let best = shown()
        .filter_map(|mount| Some((mount, below(mount)?)))
        // A way out of what can be seen.
        .filter(|(_, below)| below.iter().all(|name| name != ".."))
        .max_by_key(|(_, below)| below.iter().count());
    let (point, below) = match best {
        Some((mount, below)) => (&mount.point, below),
        // The path is that of another view: what is mounted is the container's own group, or the nearest there is.
        None => match shown().next_back() {
            Some(mount) => (&mount.point, PathBuf::new()),
            None => return Vec::new(),
        },
    };
    let names: Vec<_> = below.iter().collect();
    (0..=names.len())
        .map(|depth| point.join(names[..depth].iter().collect::<PathBuf>()))
        .collect()
}

fn machine_memory() -> Option<u64> {
    let text = system_file("/proc/meminfo".as_ref())?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kib * 1024)
}

/// Bytes that the control groups and the machine leave to this process. None: neither tells.
pub fn available_memory() -> Option<u64> {
    Limits::of_process()
        .memory
        .into_iter()
        .chain(machine_memory())
        .min()
}

/// Whether a control group leaves this process less memory than the machine has.
pub fn has_memory_limit() -> bool {
    available_memory() != machine_memory()
}

#[cfg(test)]
mod tests;
