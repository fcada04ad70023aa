//! Remembers which traces have lost spans to `max_bytes_per_trace`, for as long as they are stored; see README.md.

mod bucket;
mod expiry;
mod journal;
mod limits;
mod marks;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, watch};
use vivace_limits::Throttle;
use vivace_model::TraceId;
use vivace_redaction::ByTenant;
use vivace_shards::time::Instant;

pub use self::bucket::Upkeep;
pub use self::expiry::Retention;
use self::journal::Journal;
use self::limits::{MAX_PENDING, MAX_REPORTED, RENEW_SECONDS, UPLOAD_PAUSE};
use self::marks::{Mark, Marks, hash};

/// The truncated traces of all tenants, as every shard of a process knows them.
pub struct TruncatedTraces {
    state: Mutex<State>,
    /// None in a cluster, where a sampler that restarts consumes the discarded spans from Kafka again.
    journal: Option<Journal>,
    has_work: Notify,
    is_loaded: watch::Sender<bool>,
}

struct State {
    /// What the bucket had when it was last read or written.
    stored: Arc<Marks>,
    /// Not uploaded yet.
    pending: Marks,
    /// Counts the changes of `pending`.
    changes: u64,
    reported: VecDeque<u64>,
    /// Redactions that have not been applied to the marks yet. They may have ended.
    redacted: ByTenant,
    lines: Throttle,
}

impl TruncatedTraces {
    /// `log`: the folder of a single process's ingest log, which gets the journal.
    pub fn new(log: Option<PathBuf>) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                stored: Arc::default(),
                pending: Marks::default(),
                changes: 0,
                reported: VecDeque::new(),
                redacted: ByTenant::new(),
                lines: Throttle::new(1, UPLOAD_PAUSE),
            }),
            journal: log.map(Journal::new),
            has_work: Notify::new(),
            is_loaded: watch::Sender::new(false),
        })
    }

    /// Resolves when the journal and the bucket have been read. Until then, no lookup may be answered.
    pub async fn until_loaded(&self) {
        // The sender is in `self`.
        let _ = self.is_loaded.subscribe().wait_for(|is| *is).await;
    }

    pub fn contains(&self, tenant: &str, trace: TraceId) -> bool {
        let (hash, state) = (hash(tenant, trace), self.state());
        state.marked_at(tenant, hash).is_some() || state.reported.contains(&hash)
    }

    /// Marks traces of which spans were discarded. They are uploaded in the background.
    pub fn add(&self, tenant: &str, traces: &[TraceId], received_unix_nano: u64) {
        let seconds = seconds(received_unix_nano);
        let state = &mut *self.state();
        let hashes = traces.iter().map(|trace| hash(tenant, *trace));
        let is_new = |hash: &u64| {
            let known = state.marked_at(tenant, *hash);
            known.is_none_or(|known| seconds.saturating_sub(known) >= RENEW_SECONDS)
        };
        let new = hashes.filter(is_new).map(|hash| Mark { hash, seconds });
        let new: Vec<Mark> = new.collect();
        if new.is_empty() {
            return;
        }
        state.pending.insert(tenant, &new);
        if state.pending.len() > MAX_PENDING {
            let marks = state.pending.trim(MAX_PENDING - MAX_PENDING / 8);
            if let Some(suppressed) = state.lines.pass(Instant::now().as_nanos()) {
                let limit = MAX_PENDING;
                tracing::warn!(
                    marks,
                    limit,
                    suppressed,
                    "too many truncated traces wait for the object store; the oldest are no longer reported as partial"
                );
            }
        }
        state.changes += 1;
        self.has_work.notify_one();
    }

    /// The same for a single process: resolves when the marks survive a crash. A request without such traces does not wait.
    pub async fn add_durably(
        &self,
        tenant: &str,
        traces: &[TraceId],
        received_unix_nano: u64,
    ) -> Result<(), String> {
        if traces.is_empty() {
            return Ok(());
        }
        self.add(tenant, traces, received_unix_nano);
        self.sync().await
    }

    /// What a sampler in another process has just said of a trace. Its mark may not have been read from the bucket yet.
    pub fn report(&self, tenant: &str, trace: TraceId, is_truncated: bool) {
        let (hash, reported) = (hash(tenant, trace), &mut self.state().reported);
        reported.retain(|known| *known != hash);
        if is_truncated {
            reported.truncate(MAX_REPORTED - 1);
            reported.push_front(hash);
        }
    }

    /// Whether the marks of a tenant's redacted traces may still be stored.
    pub fn has_pending_removal(&self, tenant: &str) -> bool {
        self.state().redacted.contains_key(tenant)
    }

    fn note_redactions(&self, all: &ByTenant) {
        for (tenant, redaction) in all.iter().filter(|(_, one)| !one.traces.is_empty()) {
            let redacted = &mut self.state().redacted;
            redacted.insert(tenant.clone(), Arc::clone(redaction));
            self.has_work.notify_one();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // What is in it is true, whatever panicked beside it.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn marked_at(&self, tenant: &str, hash: u64) -> Option<u32> {
        self.pending
            .get(tenant, hash)
            .max(self.stored.get(tenant, hash))
    }
}

fn seconds(unix_nanos: u64) -> u32 {
    u32::try_from(unix_nanos / 1_000_000_000).unwrap_or(u32::MAX)
}
