//! The memory of running jobs. A job takes it chunk by chunk, since only the block's footer or sidecar tells what it needs.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use vivace_shards::memory::{self, Charge, Kind, charge, try_charge};

use crate::cpu::{JobRank, current_job_rank};

/// Chunks that may be open while a job runs for the second time, and for the third.
const OPEN_DURING_RERUN: [usize; 2] = [4, 1];

/// What a chunk takes in advance must leave one in so many bytes of the budget, up to `HEADROOM_BYTES`, for what grows without waiting: open chunks,
/// and the results of jobs.
const HEADROOM_SHARE: u64 = 16;
const HEADROOM_BYTES: u64 = 64 << 20;

/// The chunks that are open or wait for memory. It is locked when a chunk is opened or closed.
#[derive(Default)]
pub struct ChunkQueue(Mutex<State>);

#[derive(Default)]
struct State {
    open: usize,
    waiting: BTreeMap<(JobRank, u64), Waker>,
    next: u64,
    /// Chunks so far that were let in beside others.
    crowded: u64,
    /// Jobs that run again, by their place in `OPEN_DURING_RERUN`.
    reruns: [usize; 2],
}

impl State {
    /// Whether as many chunks are open as the jobs that run again allow.
    fn is_full(&self) -> bool {
        let mut limits = self.reruns.iter().zip(OPEN_DURING_RERUN);
        limits.any(|(count, most)| *count > 0 && self.open >= most)
    }

    fn wake_next(&self) {
        if let Some(waker) = self.waiting.values().next() {
            waker.wake_by_ref();
        }
    }
}

/// A chunk's memory. Dropping it lets the next chunk in.
pub struct OpenChunk {
    queue: Arc<ChunkQueue>,
    pub charge: Charge,
}

impl Drop for OpenChunk {
    fn drop(&mut self) {
        self.charge.shrink_to(0);
        let mut state = self.queue.state();
        state.open -= 1;
        state.wake_next();
    }
}

/// A chunk's place among those that wait.
struct Waiter<'q>(&'q ChunkQueue, Option<(JobRank, u64)>);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        if let Some(place) = self.1 {
            let mut state = self.0.state();
            state.waiting.remove(&place);
            state.wake_next();
        }
    }
}

/// Counts a job that runs again.
struct Rerun<'q>(&'q ChunkQueue, usize);

impl Drop for Rerun<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.reruns[self.1] -= 1;
        state.wake_next();
    }
}

impl ChunkQueue {
    fn state(&self) -> MutexGuard<'_, State> {
        // Nothing can panic half-way while it is locked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.state().waiting.is_empty()
    }

    /// Waits for the bytes that `estimate` returns; with None, only for its turn. A chunk that is alone gets in whatever there is:
    /// no other would make room.
    pub async fn open(self: &Arc<Self>, estimate: &dyn Fn() -> Option<u64>) -> OpenChunk {
        let mut waiter = Waiter(self, None);
        poll_fn(|context| {
            let state = &mut *self.state();
            state.next += 1;
            let place = waiter.1.unwrap_or((current_job_rank(), state.next));
            let is_first = state
                .waiting
                .keys()
                .next()
                .is_none_or(|first| place <= *first);
            if is_first && !state.is_full() {
                let (wanted, headroom) = (
                    estimate(),
                    (memory::limit() / HEADROOM_SHARE).min(HEADROOM_BYTES),
                );
                let taken = try_charge(
                    wanted.map_or(0, |bytes| bytes.saturating_add(headroom)),
                    Kind::Query,
                );
                let alone = || (state.open == 0).then(|| charge(0, Kind::Query));
                if let Some(mut charge) = taken.ok().or_else(alone) {
                    charge.shrink_to(wanted.unwrap_or(0));
                    state.crowded += u64::from(state.open > 0);
                    state.open += 1;
                    return Poll::Ready(OpenChunk {
                        queue: Arc::clone(self),
                        charge,
                    });
                }
            }
            state.waiting.insert(place, context.waker().clone());
            waiter.1 = Some(place);
            Poll::Pending
        })
        .await
    }

    /// Returns the chunks that are open, and those so far that were let in beside others.
    pub fn crowding(&self) -> (usize, u64) {
        let state = self.state();
        (state.open, state.crowded)
    }

    /// Lets fewer chunks be open until the result is dropped, for a job that has been rerun so often. None: they cannot be fewer.
    pub fn limit_for_rerun(&self, earlier_reruns: usize) -> Option<impl Drop> {
        *self.state().reruns.get_mut(earlier_reruns)? += 1;
        Some(Rerun(self, earlier_reruns))
    }
}
