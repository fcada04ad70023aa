//! The loop in which a query, one of its jobs or one of its charges is retried.

use std::time::Duration;

use vivace_limits::Backoff;
use vivace_shards::memory::{self, Kind};
use vivace_shards::time::sleep;

use crate::Ticket;
use crate::policy::{MemoryHolders, OPEN_CHUNKS_BY_RETRY};
use crate::scheduler::policy_time;

/// The first and the longest pause after a refusal of memory.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// Less than one in so many bytes of the budget is not worth waiting for.
const HOLDER_PART: u64 = 16;

/// How an error may pass.
#[derive(Clone, Copy, Debug)]
pub enum Retry {
    /// Others have the memory. The scheduler bounds these retries.
    ForMemory,
    /// The caller bounds these retries.
    After(Duration),
}

/// Limits the open chunks of the process until it is dropped.
struct ChunkLimit<'t>(&'t Ticket, usize);

impl Drop for ChunkLimit<'_> {
    fn drop(&mut self) {
        self.0
            .policy(|policy, id| policy.remove_chunk_limit(id, self.1));
    }
}

impl Ticket {
    /// Runs `attempt` until it succeeds, or `classify` or the scheduler gives up. All calls of a query share one deadline for memory.
    pub async fn retry<T, E>(
        &self,
        mut attempt: impl AsyncFnMut() -> Result<T, E>,
        mut classify: impl FnMut(&E) -> Option<Retry>,
    ) -> Result<T, E> {
        let (mut backoff, mut refusals) = (Backoff::new(MIN_BACKOFF, MAX_BACKOFF), 0);
        loop {
            let limit = self.limit_chunks(refusals);
            let result = attempt().await;
            drop(limit);
            if refusals > 0 && result.is_ok() {
                self.policy(|policy, id| policy.memory_obtained(id));
            }
            let pause = match result.as_ref().err().and_then(&mut classify) {
                Some(Retry::After(pause)) => pause,
                Some(Retry::ForMemory) if self.may_wait_for_memory(refusals) => {
                    refusals += 1;
                    backoff.next_delay()
                }
                _ => return result,
            };
            sleep(pause).await;
        }
    }

    fn limit_chunks(&self, refusals: usize) -> Option<ChunkLimit<'_>> {
        let max_open = OPEN_CHUNKS_BY_RETRY.into_iter().take(refusals).min()?;
        self.policy(|policy, id| policy.add_chunk_limit(id, max_open));
        Some(ChunkLimit(self, max_open))
    }

    fn may_wait_for_memory(&self, retries: usize) -> bool {
        let much = memory::limit() / HOLDER_PART;
        let holders = MemoryHolders {
            live_data: memory::used_for(&[Kind::LiveData]) > much,
            background: memory::used_for(&[Kind::Build, Kind::Job, Kind::Background]) > much,
            // Once the other queries have made room, these are responses on their way out.
            slow_clients: memory::used_for(&[Kind::Query]) > self.memory_bytes() + 2 * much,
        };
        self.policy(|policy, id| policy.memory_refused(id, retries, holders, policy_time()))
    }
}
