//! Which chunk is opened next: that of the job with the best rank, once its memory is free.

use std::collections::BTreeMap;
use std::task::Waker;

use super::{DataSource, Policy, QueryId};
use crate::JobRank;

/// The rank of a chunk's job, and a number that counts up.
pub(crate) type ChunkPosition = (JobRank, u64);

/// The chunks of one [`DataSource`].
#[derive(Default)]
pub(super) struct ChunkQueue {
    open: usize,
    pub waiting: BTreeMap<ChunkPosition, Waker>,
}

impl Policy {
    /// Opens a chunk, or else queues it. The only chunk of its source is opened even without memory, since no other would free any.
    pub fn try_open_chunk(
        &mut self,
        source: DataSource,
        position: ChunkPosition,
        waker: &Waker,
        take_memory: impl FnOnce() -> bool,
    ) -> bool {
        let (max_open, others) = (self.max_open_chunks(), self.open_chunks());
        let queue = &mut self.chunks[source as usize];
        let is_next = queue.waiting.range(..position).next().is_none();
        let opens = is_next && queue.open < max_open && (take_memory() || queue.open == 0);
        if opens {
            queue.open += 1;
            queue.waiting.remove(&position);
            self.chunk_overlaps += u64::from(others > 0);
            self.wake_next_chunks();
        } else {
            queue.waiting.insert(position, waker.clone());
        }
        opens
    }

    /// Removes a chunk that is open or queued.
    pub fn close_chunk(&mut self, source: DataSource, position: ChunkPosition) {
        let queue = &mut self.chunks[source as usize];
        if queue.waiting.remove(&position).is_none() {
            assert!(queue.open > 0, "a chunk is closed only once");
            queue.open -= 1;
        }
        self.wake_next_chunks();
    }

    /// Lets only so many chunks of each source be open, while an operation of this query is retried.
    pub fn add_chunk_limit(&mut self, id: QueryId, max_open: usize) {
        self.chunk_limits.push((id, max_open));
    }

    pub fn remove_chunk_limit(&mut self, id: QueryId, max_open: usize) {
        let limits = &mut self.chunk_limits;
        let position = limits.iter().position(|limit| *limit == (id, max_open));
        limits.swap_remove(position.expect("the limit was added"));
        self.wake_next_chunks();
    }

    pub fn max_open_chunks(&self) -> usize {
        let limits = self.chunk_limits.iter();
        let active = limits.filter(|(id, _)| !self.queries[id].is_waiting_for_client);
        active.map(|(_, max)| *max).min().unwrap_or(usize::MAX)
    }

    pub fn open_chunks(&self) -> usize {
        self.chunks.iter().map(|queue| queue.open).sum()
    }

    pub fn has_waiting_chunks(&self, source: DataSource) -> bool {
        !self.chunks[source as usize].waiting.is_empty()
    }

    pub(super) fn wake_next_chunks(&self) {
        for queue in &self.chunks {
            queue.waiting.values().take(1).for_each(Waker::wake_by_ref);
        }
    }
}
