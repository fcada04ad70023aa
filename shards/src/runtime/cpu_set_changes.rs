//! Follows a CPU set that changes while the process runs, as a pod's does when another pod gets exclusive CPUs.
//!
//! The kernel moves the threads that exist. But it unpins shards, and starts io_uring's workers on the CPUs that were registered.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::affinity::{
    allowed_cpus, beside_cpus, bind, bind_thread, cpus_of, current_cpus, in_shard_order,
};
use crate::{disk, shard_count, shard_id, time};

const SHARD_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// How often the CPU set has changed.
/// Relaxed: it is polled, and a thread then asks the kernel for the set.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// Tells one thread about each change, without a system call.
#[derive(Default)]
pub(crate) struct CpuSetChanges {
    seen: u64,
}

impl CpuSetChanges {
    /// Returns whether the set has changed since the last call.
    pub(crate) fn take(&mut self) -> bool {
        let changes = CHANGES.load(Ordering::Relaxed);
        std::mem::replace(&mut self.seen, changes) != changes
    }
}

/// Notices changes. It blocks, so it is for the watchdog's thread.
pub(super) struct CpuSetWatcher {
    cpus: Vec<usize>,
}

impl CpuSetWatcher {
    pub(super) fn new() -> Self {
        Self {
            cpus: allowed_cpus().to_vec(),
        }
    }

    pub(super) fn check(&mut self) {
        let cpus = current_cpus();
        let has_changed = !cpus.is_empty() && cpus != self.cpus;
        if has_changed {
            tracing::info!(from = ?self.cpus, to = ?cpus, "the CPU set has changed; the number of shards stays the same");
            self.cpus = cpus;
            CHANGES.fetch_add(1, Ordering::Relaxed);
        }
        if CHANGES.load(Ordering::Relaxed) > 0 {
            self.move_threads(has_changed);
        }
    }

    /// Since Linux 6.2 a thread keeps the CPUs that it has asked for when the set grows, so a change moves all threads but shards.
    /// Later checks move the threads that are outside the set: a worker may have started before its ring got the new set, and
    /// glommio's rings never get it.
    fn move_threads(&self, has_changed: bool) {
        let entries = std::fs::read_dir("/proc/self/task").into_iter().flatten();
        for thread in entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()) {
            let is_shard = || {
                let name = std::fs::read_to_string(format!("/proc/self/task/{thread}/comm"));
                name.is_ok_and(|name| name.starts_with("shard-"))
            };
            let is_outside = || cpus_of(thread).iter().any(|cpu| !self.cpus.contains(cpu));
            // The main thread is the reference, and may have changed again.
            if thread != std::process::id().cast_signed()
                && ((has_changed && !is_shard()) || is_outside())
            {
                bind_thread(thread, &beside_cpus());
            }
        }
    }
}

/// After each change, pins the calling shard again if there is a CPU for each shard, and moves its io_uring workers.
pub(super) async fn follow_on_shard(is_pinned: bool) {
    let mut changes = CpuSetChanges::default();
    loop {
        time::sleep(SHARD_CHECK_PERIOD).await;
        if changes.take() {
            if is_pinned {
                let (cpus, shard) = (in_shard_order(&current_cpus()), shard_id());
                bind(if cpus.len() >= shard_count() {
                    &cpus[shard..=shard]
                } else {
                    &cpus
                });
            }
            disk::register_worker_cpus_of_shard();
        }
    }
}
