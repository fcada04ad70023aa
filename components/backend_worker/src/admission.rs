//! When a job may begin: it waits for a merge slot of the process, and for memory. Neither wait outlasts the jobs
//! that are running, since a growing backlog would need more of both.

use std::sync::Arc;

use tokio::sync::{Semaphore, SemaphorePermit};
use vivace_block::BlockMeta;
use vivace_shards::memory::{self, Reservation};
use vivace_shards::time::{Instant, timeout};
use vivace_sidecar::projection::ProjectionOptions;

use crate::limits::{
    FETCHED_BYTES, MEMORY_FACTOR, MEMORY_PATIENCE, MERGE_BYTES, MERGE_MOST_BYTES, SLOT_TIMEOUT,
    SMALL_MERGE_BYTES, TRACE_BYTES,
};
use crate::worker::Worker;

/// Limits how many large merges a process runs at once. Clones share the slots.
#[derive(Clone, Debug)]
pub struct MergeSlots(Arc<Semaphore>);

impl MergeSlots {
    /// A process that also ingests merges on half of its shards: compaction takes less CPU than ingestion.
    pub fn new(shards: usize, ingests: bool) -> Self {
        let slots = if ingests { shards.div_ceil(2) } else { shards };
        Self(Arc::new(Semaphore::new(slots)))
    }

    /// For inputs of so many bytes. None: the merge runs without a slot.
    pub(crate) async fn acquire(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        if bytes <= SMALL_MERGE_BYTES {
            return None;
        }
        timeout(SLOT_TIMEOUT, self.0.acquire()).await.ok()?.ok()
    }
}

/// A small block of repeated texts counts as much as one of its row groups takes in memory.
fn input_bytes(metas: &[BlockMeta]) -> u64 {
    let sizes = metas
        .iter()
        .map(|meta| meta.size.max(meta.decoded.row_group_bytes));
    sizes.fold(0, u64::saturating_add)
}

/// An estimate of a merge's memory. Each input adds the dictionaries and current pages of one row group.
///
/// It is at most a third of the `budget`: more would seldom be admitted, and would then leave nothing for queries. The process takes
/// what is resident but not charged out of the budget.
fn merge_bytes(metas: &[BlockMeta], budget: u64) -> u64 {
    let held =
        (metas.iter().map(BlockMeta::row_group_bytes)).fold(MERGE_BYTES, u64::saturating_add);
    let batches = 3 * vivace_block_writer::compactor::limits::BATCHES_BYTES as u64;
    let (bytes, most) = (input_bytes(metas), held.clamp(batches, MERGE_MOST_BYTES));
    let estimate = bytes.min(FETCHED_BYTES) + bytes.saturating_mul(MEMORY_FACTOR).min(most);
    // The sidecar is built afterwards, under the same reservation.
    let sidecar = estimate / 2 + ProjectionOptions::for_memory(budget).peak_bytes(bytes);
    estimate.max(sidecar).min(budget / 3)
}

/// An estimate of the memory for searching a block chunk by chunk.
pub(crate) fn scan_bytes(meta: &BlockMeta) -> u64 {
    meta.total_objects
        .saturating_mul(TRACE_BYTES)
        .min(memory::limit() / 16)
}

pub(crate) async fn reserve(bytes: u64) -> Reservation {
    memory::reserve_for_job(bytes.min(memory::limit() / 3), MEMORY_PATIENCE).await
}

/// The slot and the memory of a job that rewrites blocks.
pub(crate) struct MergePermit<'w> {
    _slot: Option<SemaphorePermit<'w>>,
    pub memory: Reservation,
}

impl Worker {
    /// Waits until blocks may be merged, by a job that needs `other_bytes` of memory besides.
    pub(crate) async fn admit(&self, metas: &[BlockMeta], other_bytes: u64) -> MergePermit<'_> {
        let queued = Instant::now();
        let _slot = self.context.merge_slots.acquire(input_bytes(metas)).await;
        let memory = reserve(merge_bytes(metas, memory::limit()).saturating_add(other_bytes)).await;
        (self.metrics.queue_seconds).observe(queued.elapsed().as_secs_f64());
        MergePermit { _slot, memory }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use vivace_shards::sim::{Ended, Sim};
    use vivace_shards::time::{Instant, sleep};

    use super::*;

    const LARGE: u64 = SMALL_MERGE_BYTES + 1;

    /// The second in which each of four merges begins.
    async fn starts(slots: MergeSlots, bytes: u64, seconds: u64) -> Vec<u64> {
        let began = Instant::now();
        let merge = async |_| {
            let _slot = slots.acquire(bytes).await;
            let start = began.elapsed().as_secs();
            sleep(Duration::from_secs(seconds)).await;
            start
        };
        join_all((0..4).map(merge)).await
    }

    #[test]
    fn large_merges_beside_ingestion_wait_for_a_slot_until_the_timeout() {
        let ended = Sim::new(1).run(|| async {
            let slots = |ingests| MergeSlots::new(4, ingests);
            assert_eq!(starts(slots(true), LARGE, 10).await, [0, 0, 10, 10]);
            assert_eq!(starts(slots(true), LARGE, 999).await, [0, 0, 300, 300]);
            assert_eq!(starts(slots(true), LARGE - 1, 10).await, [0; 4]);
            assert_eq!(starts(slots(false), LARGE, 10).await, [0; 4]);
            Ok(())
        });
        assert_eq!(ended.unwrap(), Ended::Finished);
    }

    #[test]
    fn the_estimate_grows_with_the_inputs_up_to_a_third_of_the_budget() {
        let mib = |inputs: usize, row_groups: u64, budget: u64| {
            let (id, size) = (uuid::Uuid::nil(), row_groups * (7 << 20));
            let json = format!(
                r#"{{"format":"vParquet5","blockID":"{id}","tenantID":"t","size":{size},"totalRecords":{row_groups}}}"#
            );
            let meta = BlockMeta::from_json(json.as_bytes()).unwrap();
            merge_bytes(&vec![meta; inputs], budget << 20) >> 20
        };
        assert_eq!([mib(4, 1, 1024), mib(4, 1000, 1024)], [172, 184]);
        assert_eq!([mib(21, 1, 1024), mib(21, 1, 256)], [259, 85]);
        // The first of two row groups may hold nearly the whole block.
        assert_eq!(mib(14, 2, 1024), 32 + 80 + 14 * 14);
    }
}
