//! The memory of running jobs. A job takes it chunk by chunk, since only the block's footer or sidecar tells what it needs.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;

use vivace_shards::memory::{self, Charge, Kind, charge};

use crate::policy::ChunkPosition;
use crate::{DataSource, Scheduler, current_job_rank};

/// What a chunk takes in advance must leave one in so many bytes of the budget, up to `HEADROOM_BYTES`, for what grows without waiting: open chunks,
/// and the results of jobs.
const HEADROOM_SHARE: u64 = 16;
const HEADROOM_BYTES: u64 = 64 << 20;

/// A chunk's memory. Dropping it lets the next chunk in.
pub struct OpenChunk {
    scheduler: Arc<Scheduler>,
    source: DataSource,
    position: ChunkPosition,
    pub charge: Charge,
}

impl Drop for OpenChunk {
    fn drop(&mut self) {
        self.charge.shrink_to(0);
        let policy = &mut self.scheduler.lock().policy;
        policy.close_chunk(self.source, self.position);
    }
}

impl Scheduler {
    /// Waits for the bytes that `estimate` returns; with None, only for its turn.
    pub async fn open_chunk(
        self: &Arc<Self>,
        source: DataSource,
        estimate: &dyn Fn() -> Option<u64>,
    ) -> OpenChunk {
        let position = (current_job_rank(), self.next_number.fetch_add(1, Relaxed));
        let headroom = (memory::limit() / HEADROOM_SHARE).min(HEADROOM_BYTES);
        let mut chunk = OpenChunk {
            scheduler: Arc::clone(self),
            source,
            position,
            charge: charge(0, Kind::Query),
        };
        poll_fn(|context| {
            let take_memory = || {
                let wanted = estimate();
                let bytes = wanted.map_or(0, |bytes| bytes.saturating_add(headroom));
                let is_taken = chunk.charge.try_grow(bytes).is_ok();
                chunk.charge.shrink_to(wanted.unwrap_or(0));
                is_taken
            };
            let policy = &mut self.lock().policy;
            if policy.try_open_chunk(source, position, context.waker(), take_memory) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        chunk
    }

    /// Runs a job, and also returns whether its chunks may have shared the memory with other chunks.
    pub async fn detect_overlap<T>(
        self: &Arc<Self>,
        source: DataSource,
        job: impl Future<Output = T>,
    ) -> (T, bool) {
        if self.lock().policy.max_open_chunks() < usize::MAX {
            // What a retried job reads before its first chunk needs room too.
            drop(self.open_chunk(source, &|| None).await);
        }
        let overlaps_if_idle = || {
            let policy = &self.lock().policy;
            (policy.open_chunks() == 0).then_some(policy.chunk_overlaps)
        };
        let before = overlaps_if_idle();
        (job.await, before.is_none() || before != overlaps_if_idle())
    }
}
