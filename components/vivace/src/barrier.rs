//! A point that all shards pass together, so that none takes away what another still needs.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use vivace_shards::shutdown::Signal;
use vivace_shards::time::timeout;

/// The points of a start and a stop at which all shards wait for each other.
pub struct Barriers {
    /// All shards have replayed: from here on the process is ready.
    pub started: Barrier,
    /// No shard takes requests to ingest any more.
    pub ingest_stopped: Barrier,
    /// No shard takes queries any more.
    pub queries_stopped: Barrier,
    /// The last samples of metrics are made.
    pub metrics_stopped: Barrier,
    /// No shard forwards kept spans any more.
    pub sampling_stopped: Barrier,
}

impl Barriers {
    pub fn new(shards: usize) -> Self {
        Self {
            started: Barrier::new(shards),
            ingest_stopped: Barrier::new(shards),
            queries_stopped: Barrier::new(shards),
            metrics_stopped: Barrier::new(shards),
            sampling_stopped: Barrier::new(shards),
        }
    }
}

/// Passed once by each of a number of shards.
pub struct Barrier {
    missing: AtomicUsize,
    passed: Signal,
}

impl Barrier {
    /// For this many shards.
    pub fn new(shards: usize) -> Self {
        Self {
            missing: AtomicUsize::new(shards),
            passed: Signal::new(),
        }
    }

    /// This shard is here.
    pub fn arrive(&self) {
        if self.missing.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.passed.trigger("all shards are here");
        }
    }

    /// Resolves when all shards are here. If one fails to come, the process ends.
    pub async fn all(&self) {
        self.passed.wait().await;
    }

    /// This shard is here. Resolves when all are, or after `limit`: a shard that failed never comes.
    pub async fn pass(&self, limit: Duration) {
        self.arrive();
        if timeout(limit, self.passed.wait()).await.is_err() {
            tracing::warn!(
                ?limit,
                "timed out waiting for all shards at shutdown; continuing without the remaining ones"
            );
        }
    }
}
