//! Chooses the shard of a job.

use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use vivace_shards::{is_avoided, memory};

use crate::Scheduler;

/// Beyond two, a process runs jobs on one shard for so many bytes of its memory budget.
const BYTES_PER_JOB_SHARD: u64 = 96 << 20;

/// On how many of its shards a process runs queries, merges and builds. A shard that decodes or encodes blocks has memory which no charge shows, in buffers and in its heap.
pub fn job_shards(shards: usize) -> usize {
    let affordable = usize::try_from(memory::limit() / BYTES_PER_JOB_SHARD).unwrap_or(usize::MAX);
    affordable.max(2).min(shards)
}

/// The jobs on each shard.
#[derive(Default)]
pub(crate) struct ShardLoads {
    jobs: OnceLock<Box<[AtomicUsize]>>,
    next: AtomicUsize,
}

struct PlacedJob<'s>(&'s AtomicUsize);

impl Drop for PlacedJob<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Scheduler {
    /// Calls `job` with that of the process's `shards` which has the fewest jobs, and is not busy with ingest.
    pub async fn on_least_loaded_shard<F: Future>(
        &self,
        shards: usize,
        job: impl FnOnce(usize) -> F,
    ) -> F::Output {
        let jobs = self.loads.jobs.get_or_init(|| {
            (0..job_shards(shards))
                .map(|_| AtomicUsize::new(0))
                .collect()
        });
        let first = self.loads.next.fetch_add(1, Relaxed) % jobs.len();
        let in_turn = (first..jobs.len()).chain(0..first);
        let shard = in_turn.min_by_key(|shard| (is_avoided(*shard), jobs[*shard].load(Relaxed)));
        let shard = shard.unwrap_or(first);
        jobs[shard].fetch_add(1, Relaxed);
        let _placed = PlacedJob(&jobs[shard]);
        job(shard).await
    }
}
