//! Traces that are being removed. From the moment on that a redaction is acknowledged no answer has them, and no new block.

mod refresh;
#[cfg(test)]
mod refresh_tests;
mod stored;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use thiserror::Error;
use vivace_block::Commits;
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::TraceSet;
use vivace_shards::time::Instant;

pub use self::stored::change;

/// A redaction under way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunningRedaction {
    pub batch: String,
    /// Empty once they are in no block: what is left of them is in files of the ingest log, which are overwritten.
    pub traces: TraceSet,
    /// The ingest log that had some of their spans.
    pub log: u64,
    /// By partition: records with their spans have lower offsets.
    pub until: BTreeMap<u32, u64>,
}

/// By tenant.
pub type ByTenant = BTreeMap<String, Arc<RunningRedaction>>;

#[derive(Clone, Copy, Debug, Error)]
#[error("the pending redactions have not been loaded from the object store; retry shortly")]
pub struct NotRead;

/// The redactions of all tenants, as every shard knows them.
#[derive(Debug, Default)]
pub struct Redactions(Mutex<Option<Known>>);

#[derive(Debug)]
struct Known {
    all: ByTenant,
    /// After this time somebody else may have begun one. None: all of them begin in this process.
    until: Option<Instant>,
}

/// In a cluster they are read so often, and count no longer than that: a redaction is acknowledged when everybody knows it.
const READ_EVERY: Duration = Duration::from_secs(5);
pub const VALID_FOR: Duration = Duration::from_secs(15);

impl Redactions {
    /// What must not be shown of a tenant.
    pub fn of(&self, tenant: &str) -> Result<Option<Arc<RunningRedaction>>, NotRead> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = known.as_ref().ok_or(NotRead)?;
        if known.until.is_some_and(|until| Instant::now() > until) {
            return Err(NotRead);
        }
        let found = known.all.get(tenant);
        Ok(found.filter(|one| !one.traces.is_empty()).cloned())
    }

    pub fn all(&self) -> ByTenant {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known
            .as_ref()
            .map(|known| known.all.clone())
            .unwrap_or_default()
    }

    /// What this process has read or written itself. Where others may begin redactions too, it is valid no longer than the last reading.
    pub fn replace(&self, all: ByTenant) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let until = known.as_ref().and_then(|known| known.until);
        *known = Some(Known { all, until });
    }

    /// What was read at some time, while others may begin redactions.
    fn replace_as_of(&self, all: ByTenant, read: Instant) {
        let until = Some(read + VALID_FOR);
        self.set(Known { all, until });
    }

    fn set(&self, known: Known) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(known);
    }
}

impl RunningRedaction {
    /// Whether all of their spans that were in the ingest log are in blocks that are listed.
    pub fn is_in_blocks(&self, commits: &Commits) -> bool {
        if commits.unknown {
            return self.until.is_empty();
        }
        let is_committed = |(partition, until): (&u32, &u64)| {
            let committed = commits.offsets.get(partition);
            committed.is_none_or(|committed| committed >= until)
        };
        self.log != commits.log || self.until.iter().all(is_committed)
    }

    /// Takes note of a record of the ingest log, if it has some of the traces.
    pub fn note(&mut self, partition: u32, offset: u64, batch: &SpanBatch) {
        let has_some = |(id, _): (TraceId, _)| self.traces.contains(&id);
        if batch.view().trace_runs().any(has_some) {
            let until = self.until.entry(partition).or_default();
            *until = offset.saturating_add(1).max(*until);
        }
    }

    /// A batch without these traces. None: nothing is left.
    pub fn removed_from(&self, batch: &SpanBatch) -> Option<SpanBatch> {
        let view = batch.view();
        let stays = |(id, _): &(TraceId, _)| !self.traces.contains(id);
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
}

#[cfg(test)]
mod tests {
    use vivace_model::{SpanId, SpanRow, StringId};

    use super::*;

    /// Traces with two spans each.
    fn batch(traces: u8) -> SpanBatch {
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
    fn unknown_commits_do_not_say_that_live_data_is_in_blocks() {
        let redaction = RunningRedaction {
            log: 7,
            until: BTreeMap::from([(0, 5)]),
            ..RunningRedaction::default()
        };
        let unknown = Commits {
            unknown: true,
            ..Commits::default()
        };
        assert!(!redaction.is_in_blocks(&unknown));
        assert!(RunningRedaction::default().is_in_blocks(&unknown));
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
        redaction.note(1, 7, &batch);
        assert!(redaction.until.is_empty());
        redaction.traces.extend([ids[0], ids[3]]);
        redaction.note(1, 7, &batch);
        redaction.note(1, 5, &batch);
        assert_eq!(redaction.until, BTreeMap::from([(1, 8)]));
        let left = redaction.removed_from(&batch).unwrap();
        let left: Vec<TraceId> = left.view().trace_runs().map(|(id, _)| id).collect();
        let expected = ids.iter().filter(|id| !redaction.traces.contains(*id));
        assert_eq!(left, expected.copied().collect::<Vec<_>>());
        redaction.traces.extend(ids);
        assert!(redaction.removed_from(&batch).is_none());
    }
}
