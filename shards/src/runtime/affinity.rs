//! Which CPUs this process may use, and who runs where.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{LazyLock, OnceLock};

use super::topology::Topology;
use crate::limits::{SHARDS_PER_FREE_CPU, SIDE_NICE};

/// CPUs of the set the process was started with, in ascending order; never empty.
pub fn allowed_cpus() -> &'static [usize] {
    static ALLOWED: OnceLock<Vec<usize>> = OnceLock::new();
    ALLOWED.get_or_init(|| {
        let read = cpus_of(0);
        if read.is_empty() {
            let count = std::thread::available_parallelism().map_or(1, usize::from);
            return (0..count).collect();
        }
        read
    })
}

/// Orders a CPU set as pinned shards take it. The first call reads sysfs.
pub(super) fn in_shard_order(cpus: &[usize]) -> Vec<usize> {
    static TOPOLOGY: LazyLock<Topology> =
        LazyLock::new(|| Topology::read(&crate::cgroup::system_file));
    TOPOLOGY.order(cpus)
}

/// What shards leave to the threads beside them.
#[derive(Debug, PartialEq, Eq)]
struct Beside {
    shards: usize,
    pinned: bool,
    /// Those that no shard is bound to, or all allowed ones where these are too few.
    cpus: Vec<usize>,
    /// The threads compete with shards for CPUs.
    crowded: bool,
}

impl Beside {
    /// `allowed` is in the order in which pinned shards take it.
    fn new(allowed: &[usize], shards: usize, pinned: bool) -> Self {
        let free = allowed.get(shards..).unwrap_or_default();
        let crowded = free.len() < shards.div_ceil(SHARDS_PER_FREE_CPU);
        let cpus = if pinned && !crowded { free } else { allowed };
        Self {
            shards,
            pinned,
            cpus: cpus.to_vec(),
            crowded,
        }
    }
}

static BESIDE: OnceLock<Beside> = OnceLock::new();

/// Notes how many shards there are. A second run in the same process keeps the first run's choice.
pub(crate) fn share(shards: usize, pinned: bool) {
    let _ = BESIDE.set(Beside::new(allowed_cpus(), shards, pinned));
}

/// The shards that the threads beside them work for. Before they start: as many as the process has CPUs for.
pub(crate) fn served_shards() -> usize {
    (BESIDE.get()).map_or_else(
        || super::Cpus::of_process().usable(),
        |beside| beside.shards,
    )
}

/// Moves the calling thread off the CPUs that shards are bound to, if there are others. A thread inherits the
/// binding of the one that made it, so side threads have to undo a shard's.
pub(crate) fn leave_shard_cpus() {
    // Only a counter: any order of its values spreads the threads.
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let cpus = beside_cpus();
    if super::Cpus::of_process().is_isolated && !cpus.is_empty() {
        // The kernel would leave every thread on the CPU of the thread that made it.
        bind(&[cpus[NEXT.fetch_add(1, Relaxed) % cpus.len()]]);
    }
    bind(&cpus);
}

/// Returns the CPUs of the main thread. It is never bound, so it follows the container's CPU set.
pub(super) fn current_cpus() -> Vec<usize> {
    cpus_of(std::process::id().cast_signed())
}

/// Returns the CPUs that threads other than shards are to use now.
pub(crate) fn beside_cpus() -> Vec<usize> {
    let cpus = current_cpus();
    match BESIDE.get() {
        Some(beside) if beside.pinned => {
            Beside::new(&in_shard_order(&cpus), beside.shards, true).cpus
        }
        _ => cpus,
    }
}

/// What a thread of the side runtime does first: leaves the shards' CPUs, or, where there are no others, gives way to the shards.
pub(crate) fn stand_back() {
    leave_shard_cpus();
    if BESIDE.get().is_some_and(|beside| beside.crowded) {
        give_way();
    }
}

#[allow(unsafe_code, reason = "std has no priorities of threads")]
fn give_way() {
    // SAFETY: takes numbers only; on Linux 0 is the calling thread. Everybody may lower a priority, so there is nothing to report.
    unsafe {
        libc::setpriority(libc::PRIO_PROCESS, 0, SIDE_NICE);
    }
}

/// A thread beside the shards, off their CPUs if there are others.
pub(crate) fn spawn_beside(
    name: &str,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<()> {
    let beside = move || {
        leave_shard_cpus();
        work();
    };
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(beside)
        .map(drop)
}

/// Binds the calling thread to these CPUs. Returns whether the system let us.
pub(crate) fn bind(cpus: &[usize]) -> bool {
    bind_thread(0, cpus)
}

/// Thread 0 is the calling one.
#[allow(unsafe_code, reason = "CPU sets have no safe interface in std")]
pub(super) fn bind_thread(thread: libc::pid_t, cpus: &[usize]) -> bool {
    // SAFETY: sched_setaffinity reads the set for the length that we give, which is its size.
    unsafe { libc::sched_setaffinity(thread, size_of::<libc::cpu_set_t>(), &cpu_set(cpus)) == 0 }
}

#[allow(unsafe_code, reason = "CPU sets have no safe interface in std")]
pub(crate) fn cpu_set(cpus: &[usize]) -> libc::cpu_set_t {
    // SAFETY: cpu_set_t is a plain bit set for which all zeroes is the valid empty set; CPU_SET checks its index against the set's size.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        for &cpu in cpus.iter().filter(|&&cpu| cpu < libc::CPU_SETSIZE as usize) {
            libc::CPU_SET(cpu, &mut set);
        }
        set
    }
}

#[allow(unsafe_code, reason = "CPU sets have no safe interface in std")]
pub(super) fn cpus_of(thread: libc::pid_t) -> Vec<usize> {
    // SAFETY: as in `bind_thread`; sched_getaffinity writes at most the length that we give.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        if libc::sched_getaffinity(thread, size_of::<libc::cpu_set_t>(), &mut set) != 0 {
            return Vec::new();
        }
        (0..libc::CPU_SETSIZE as usize)
            .filter(|&cpu| libc::CPU_ISSET(cpu, &set))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_threads_get_cpus_of_their_own_only_if_there_are_enough() {
        let beside = |cpus: usize, shards, pinned| {
            let beside = Beside::new(&Vec::from_iter(0..cpus), shards, pinned);
            (beside.cpus.len(), beside.crowded)
        };
        assert_eq!(beside(2, 1, true), (1, false));
        assert_eq!(beside(2, 2, true), (2, true));
        assert_eq!(beside(64, 63, true), (64, true));
        assert_eq!(beside(64, 56, true), (8, false));
        assert_eq!(beside(64, 56, false), (64, false));
    }
}
