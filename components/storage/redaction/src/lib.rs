//! Traces that are being removed. From the moment on that a redaction is acknowledged no answer has them, and no new block.

mod barrier;
mod queue;
mod received;
mod refresh;
#[cfg(test)]
mod refresh_tests;
mod stored;
pub mod tombstones;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use vivace_block::Commits;
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::HiddenSet;
use vivace_shards::time::{Instant, unix_nanos};

pub use self::barrier::Barrier;
pub use self::queue::{EarlierRedaction, RedactionStage};
pub use self::stored::change;

/// A tenant's last redaction, with those before it that are still pending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunningRedaction {
    pub batch: String,
    /// Those of the earlier redactions too. Empty once they are in no block: what is left of them is in files of the ingest log, which are overwritten.
    pub traces: HiddenSet,
    /// The last one that the scheduler has taken. Block builders cut their sections for it.
    pub barrier: Barrier,
    /// When the blocks of everything below the barrier were found to have none of the traces, in Unix nanoseconds. 0: not yet.
    pub verified_at: u64,
    /// Oldest first.
    pub earlier: Vec<EarlierRedaction>,
}

/// By tenant.
pub type ByTenant = BTreeMap<String, Arc<RunningRedaction>>;

/// What keeps the traces of finished redactions out of answers, now that their IDs are no longer hidden.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Released {
    /// Live stores are not asked for records below it. Every blocklist that is in use has their other spans.
    pub barrier: Barrier,
    /// No query uses a blocklist from before this time, in Unix nanoseconds.
    pub verified_at: u64,
}

/// The content of `vivace_redactions.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Document {
    pub pending: ByTenant,
    pub released: Released,
    /// The barrier of the last `vivace backend flush`. It is here because block builders poll this object, and cut their sections for its barriers.
    pub flush: Barrier,
}

impl Document {
    /// Drops what only the scheduler needs: which redaction each ID belongs to.
    fn for_queries(mut self) -> Self {
        let earlier = self
            .pending
            .values_mut()
            .flat_map(|entry| &mut Arc::make_mut(entry).earlier);
        earlier.for_each(|one| one.traces = Arc::default());
        self
    }
}

impl From<ByTenant> for Document {
    fn from(pending: ByTenant) -> Self {
        Self {
            pending,
            ..Self::default()
        }
    }
}

/// Why a process does not know which traces are hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotRead {
    #[error(
        "the pending redactions have not been loaded from the object store; retry shortly, and if it persists, check that the bucket exists and is reachable"
    )]
    Unavailable,
    #[error(
        "the pending redactions have not been loaded from the object store for too long; retry shortly, and if it persists, check that the bucket is reachable; query_frontend.stale_redactions_ttl allows partial answers meanwhile"
    )]
    Stale,
    #[error(
        "vivace_redactions.json in the object store is damaged, so queries could return redacted traces and are refused; restore the object, or delete it and submit the redactions of the last hour again"
    )]
    Damaged,
}

/// The redactions of all tenants, as every shard knows them.
#[derive(Default)]
pub struct Redactions(Mutex<State>);

type Observer = Box<dyn Fn(&ByTenant) + Send>;

#[derive(Default)]
struct State {
    known: Option<Known>,
    observer: Option<Observer>,
    /// The object could not be parsed when it was read last.
    is_damaged: bool,
    /// For how long after its lease queries of live data may use the copy.
    stale_ttl: Duration,
    received: Vec<received::ReceivedSet>,
}

#[derive(Debug)]
struct Known {
    document: Document,
    /// After this time somebody else may have begun one. None: all of them begin in this process.
    until: Option<Instant>,
}

/// In a cluster they are read so often, and count no longer than that: a redaction is acknowledged when everybody knows it.
const READ_EVERY: Duration = Duration::from_secs(5);
pub const VALID_FOR: Duration = Duration::from_secs(15);

impl Redactions {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks at the last copy, even if it is stale.
    fn last<T: Default>(&self, look: impl FnOnce(&Document) -> T) -> T {
        let state = self.state();
        (state.known.as_ref()).map_or_else(T::default, |known| look(&known.document))
    }

    /// What must not be shown of a tenant.
    pub fn of(&self, tenant: &str) -> Result<Option<Arc<RunningRedaction>>, NotRead> {
        self.state().of(tenant, Duration::ZERO)
    }

    /// `query_frontend.stale_redactions_ttl`.
    pub fn set_stale_ttl(&self, ttl: Duration) {
        self.state().stale_ttl = ttl;
    }

    /// As [`Self::of`], but also from a stale copy within its TTL. GONE does not hold for such a copy, so it is only for queries,
    /// which must check [`Self::stale_age`] afterwards.
    pub fn for_queries(&self, tenant: &str) -> Result<Option<Arc<RunningRedaction>>, NotRead> {
        let state = self.state();
        match state.is_damaged {
            true => state.of(tenant, Duration::ZERO),
            false => state.of(tenant, state.stale_ttl),
        }
    }

    /// The age of a copy whose lease has ended, if queries may use such a copy.
    pub fn stale_age(&self) -> Option<Duration> {
        let age = self.age();
        (age > VALID_FOR && !self.state().stale_ttl.is_zero()).then_some(age)
    }

    /// The time since the copy was read from the bucket. Zero if there is none yet, or all redactions begin in this process.
    pub fn age(&self) -> Duration {
        let until = self.state().known.as_ref().and_then(|known| known.until);
        until.map_or(Duration::ZERO, |until| (Instant::now() + VALID_FOR) - until)
    }

    pub fn all(&self) -> ByTenant {
        self.last(|document| document.pending.clone())
    }

    /// The first offset of a partition that a live store may be asked for. It may still have older records, with redacted traces.
    pub fn floor(&self, commits: &Commits, partition: u32) -> u64 {
        self.last(|document| document.released.barrier.floor(commits, partition))
    }

    /// Whether a redaction or a flush waits for the commit of a section, which has all that it waits for in that partition.
    pub fn awaits(&self, partition: u32, section: Range<u64>) -> bool {
        let ends = section.start + 1..=section.end;
        let awaits = |one: &Arc<RunningRedaction>| {
            one.stages()
                .any(|stage| ends.contains(&stage.barrier.end(partition)))
        };
        self.last(|document| {
            ends.contains(&document.flush.end(partition)) || document.pending.values().any(awaits)
        })
    }

    /// What this process has read or written itself. Where others may begin redactions too, it is valid no longer than the last reading.
    pub fn replace(&self, document: impl Into<Document>) {
        let document = document.into().for_queries();
        let mut state = self.state();
        let until = state.known.as_ref().and_then(|known| known.until);
        state.set(document, until);
    }

    /// Has `observer` called with the present copy and every changed one, under the lock. Whoever polls instead can miss a short redaction.
    pub fn observe(&self, observer: impl Fn(&ByTenant) + Send + 'static) {
        let mut state = self.state();
        if let Some(known) = &state.known {
            observer(&known.document.pending);
        }
        state.observer = Some(Box::new(observer));
    }
}

impl State {
    /// `grace`: for how long after its lease the copy counts.
    fn of(&self, tenant: &str, grace: Duration) -> Result<Option<Arc<RunningRedaction>>, NotRead> {
        let is_valid = |known: &Known| known.until.is_none_or(|until| until.elapsed() <= grace);
        match &self.known {
            Some(known) if is_valid(known) => {
                let found = known.document.pending.get(tenant);
                Ok(found.filter(|one| !one.traces.is_empty()).cloned())
            }
            _ if self.is_damaged => Err(NotRead::Damaged),
            Some(_) => Err(NotRead::Stale),
            None => Err(NotRead::Unavailable),
        }
    }

    fn set(&mut self, document: Document, until: Option<Instant>) {
        if let Some(observer) = &self.observer
            && self
                .known
                .as_ref()
                .is_none_or(|known| known.document != document)
        {
            observer(&document.pending);
        }
        self.known = Some(Known { document, until });
    }
}

impl Released {
    /// Adds a redaction that is verified.
    pub fn add(&mut self, redaction: RedactionStage<'_>) {
        self.barrier = redaction.barrier.clone().at_least(&self.barrier);
        self.verified_at = self.verified_at.max(redaction.verified_at);
    }
}

impl RunningRedaction {
    /// A batch without these traces. None: nothing is left.
    pub fn removed_from(&self, batch: &SpanBatch) -> Option<SpanBatch> {
        without(batch, &|id| self.traces.contains(id))
    }
}

/// How long ago a time in Unix nanoseconds is.
pub fn age(then: u64) -> Duration {
    Duration::from_nanos(unix_nanos().saturating_sub(then))
}

fn without(batch: &SpanBatch, is_removed: &dyn Fn(&TraceId) -> bool) -> Option<SpanBatch> {
    let view = batch.view();
    let stays = |(id, _): &(TraceId, _)| !is_removed(id);
    if view.trace_runs().all(|run| stays(&run)) {
        return Some(batch.clone());
    }
    let rows = view.trace_runs().filter(stays).map(|(_, rows)| rows);
    let mut builder = SpanBatchBuilder::new();
    match builder.append_row_ranges(&view, rows) {
        Ok(()) => builder.finish(),
        // A part of a batch is not too large for one. If it were: blocks are looked at again.
        Err(_) => Some(batch.clone()),
    }
}

#[cfg(test)]
mod tests {
    use vivace_model::{SpanId, SpanRow, StringId};

    use super::*;

    /// Traces with two spans each.
    pub(crate) fn batch(traces: u8) -> SpanBatch {
        let mut builder = SpanBatchBuilder::new();
        let none = StringId(0);
        let resource = builder.resource(0, none, &[]).unwrap();
        let scope = builder.scope(none, none, 0, none).unwrap();
        for number in 0..traces * 2 {
            let row = SpanRow {
                trace_id: TraceId([number / 2 + 1; 16]),
                span_id: SpanId([number + 1; 8]),
                parent_span_id: None,
                name: none,
                kind: 2,
                start_unix_nano: 1,
                end_unix_nano: 2,
                status_code: 0,
                status_message: none,
                trace_state: none,
                flags: 0,
                dropped_attributes_count: 0,
                dropped_events_count: 0,
                dropped_links_count: 0,
                resource,
                scope,
            };
            builder.end_span(row).unwrap();
        }
        builder.finish().unwrap()
    }

    #[test]
    fn a_section_is_cut_once_it_has_reached_a_barrier() {
        let mut redaction = RunningRedaction::default();
        redaction.barrier.until.insert(1, 5);
        let known = Redactions::default();
        assert!(!known.awaits(1, 0..5));
        known.replace(ByTenant::from([("a".into(), Arc::new(redaction))]));
        let awaited = [0..4, 0..5, 4..9, 5..9].map(|section| known.awaits(1, section));
        assert_eq!(awaited, [false, true, true, false]);
        assert!(!known.awaits(0, 0..5));
    }

    #[test]
    fn removed_traces_are_in_no_batch() {
        let batch = batch(20);
        let ids: Vec<TraceId> = batch.view().trace_runs().map(|(id, _)| id).collect();
        assert!(ids.len() > 5);
        let mut redaction = RunningRedaction::default();
        assert_eq!(
            redaction.removed_from(&batch).unwrap().as_bytes(),
            batch.as_bytes()
        );
        redaction.traces = HiddenSet::from_iter([ids[0], ids[3]]);
        let left = redaction.removed_from(&batch).unwrap();
        let left: Vec<TraceId> = left.view().trace_runs().map(|(id, _)| id).collect();
        let expected = ids.iter().filter(|id| !redaction.traces.contains(*id));
        assert_eq!(left, expected.copied().collect::<Vec<_>>());
        redaction.traces = HiddenSet::from_iter(ids);
        assert!(redaction.removed_from(&batch).is_none());
    }
}
