//! The results of jobs in memory, and the jobs that are running for them. The query frontend makes the keys.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared, WeakShared};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use vivace_messages::{FoundMemory, TraceSourceError};
use vivace_protocol::internal::Partial;
use vivace_shards::mailbox::{Promise, oneshot};
use vivace_shards::trace::Span;
use vivace_shards::{Class, spawn};

use crate::Querier;
use crate::cache::cache;
use crate::limits::{PART_HOT_SHARE, RESULT_BYTES, RESULT_PART};

/// A cryptographic hash of all that a result depends on.
pub type ResultKey = [u8; 32];

pub struct CachedResult {
    pub partial: Partial,
    /// About what it takes in memory.
    pub bytes: u64,
}

/// The result of a job that several queries may wait for.
pub struct SharedOutcome {
    pub result: Arc<CachedResult>,
    pub memory: FoundMemory,
    /// Later jobs may get it too.
    pub is_reusable: bool,
}

type Outcome = Result<Arc<SharedOutcome>, TraceSourceError>;

/// A running job. It is stopped when the last clone is dropped.
pub type SharedRun = Shared<Promise<Outcome>>;

#[derive(Clone)]
struct ResultBytes;

impl Weighter<ResultKey, Arc<CachedResult>> for ResultBytes {
    fn weight(&self, _: &ResultKey, result: &Arc<CachedResult>) -> u64 {
        result.bytes
    }
}

pub(crate) struct ResultCache {
    finished: Cache<ResultKey, Arc<CachedResult>, ResultBytes>,
    running: Mutex<HashMap<ResultKey, WeakShared<Promise<Outcome>>>>,
}

impl ResultCache {
    pub fn new(bytes: u64) -> Self {
        Self {
            finished: cache(bytes, PART_HOT_SHARE, ResultBytes),
            running: Mutex::default(),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.finished.weight()
    }

    fn running(&self) -> MutexGuard<'_, HashMap<ResultKey, WeakShared<Promise<Outcome>>>> {
        // The map is whole between any two statements.
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Querier {
    pub fn cached_result(&self, key: &ResultKey) -> Option<Arc<CachedResult>> {
        let found = self.caches().results.finished.get(key);
        self.count_cache("result", found.is_some());
        found
    }

    /// Joins the job with this key, or else runs `job` in a task of its own and caches its result. True: it runs `job`.
    pub fn share_run(
        &self,
        key: ResultKey,
        job: LocalBoxFuture<'static, Result<SharedOutcome, TraceSourceError>>,
    ) -> (SharedRun, bool) {
        let mut running = self.caches().results.running();
        if let Some(run) = running.get(&key).and_then(WeakShared::upgrade) {
            return (run, false);
        }
        let (mut reply, promise) = oneshot();
        let run = promise.shared();
        running.extend(run.downgrade().map(|run| (key, run)));
        drop(running);
        let (querier, span) = (self.clone(), Span::current());
        let task = async move {
            let (outcome, caches) = (reply.work(span.scope(job)).await, querier.caches());
            let max_bytes = RESULT_BYTES.min(caches.results.finished.capacity() / RESULT_PART);
            if let Some(Ok(SharedOutcome {
                result,
                is_reusable: true,
                ..
            })) = &outcome
                && result.bytes <= max_bytes
            {
                caches.results.finished.insert(key, Arc::clone(result));
                caches.make_room_for_results();
                querier.count_cache_bytes();
            }
            caches.results.running().remove(&key);
            if let Some(outcome) = outcome {
                // Whoever waited may have gone this very moment.
                let _ = reply.send(outcome.map(Arc::new));
            }
        };
        spawn(Class::Query, task).detach();
        (run, true)
    }
}
