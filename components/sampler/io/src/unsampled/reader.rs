//! Reads the traces of a range with all of their recent spans, in bounded memory.

use std::collections::BTreeSet;

use tokio::sync::SemaphorePermit;
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::TraceSet;
use vivace_query_frontend::TraceSourceError;
use vivace_query_frontend_io::RecentRange;
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, OverBudget, charge, try_charge};

use super::range_bytes;
use crate::limits::{RANGE_READ_BYTES, ZONE_BYTES};
use crate::node::Context;
use crate::session::Partition;

/// What a trace takes in the sets and lists of a reader and of a query, and a record beside its bytes.
const TRACE_BYTES: u64 = 192;
const RECORD_BYTES: u64 = 128;

/// Some traces with all of their recent spans, those that were sent twice included.
pub struct WholeTraces {
    /// They have spans of other traces too.
    pub batches: Vec<SpanBatch>,
    pub traces: TraceSet,
    _charge: Charge,
}

/// Of the traces whose last record is in a range. Redacted ones are left out.
pub struct TraceReader<'r> {
    partition: &'r Partition,
    tenant: &'r str,
    range: RecentRange,
    /// The records of the range.
    batches: Vec<SpanBatch>,
    /// Traces that are still to be read, in groups that may fit in memory.
    groups: Vec<Vec<TraceId>>,
    /// Those with records outside the range.
    scattered: TraceSet,
    lost: usize,
    charge: Charge,
    _permit: SemaphorePermit<'r>,
}

pub(super) fn no_memory(over: OverBudget) -> TraceSourceError {
    vivace_messages::no_memory("recent spans", over)
}

impl<'r> TraceReader<'r> {
    /// Waits while the shard has `RANGES_AT_ONCE` readers.
    pub async fn open(
        context: &'r Context,
        partition: &'r Partition,
        tenant: &'r str,
        range: &RecentRange,
    ) -> Result<Self, TraceSourceError> {
        let permit = context.range_readers.acquire().await;
        let permit = permit.map_err(|error| TraceSourceError::Unavailable(error.to_string()))?;
        // Before the floor is looked at: a redaction ends only when the floor is above its records.
        let redaction = context.shared.redactions.of(tenant);
        let redaction =
            redaction.map_err(|error| TraceSourceError::Unavailable(error.to_string()))?;
        let mut reader = Self {
            partition,
            tenant,
            range: range.clone(),
            batches: Vec::new(),
            groups: Vec::new(),
            scattered: TraceSet::default(),
            lost: 0,
            charge: charge(0, Kind::Query),
            _permit: permit,
        };
        let offsets = range.offsets.start.max(reader.floor())..range.offsets.end;
        let offsets = partition.recent.offsets_of(tenant, offsets).await;
        let (mut left, mut seen, mut own) = (&*offsets, TraceSet::default(), Vec::new());
        while !left.is_empty() {
            let (batches, _charge) = reader.read(&mut left).await?;
            for batch in batches {
                let before = seen.len();
                for id in batch.view().trace_ids().iter().map(TraceId) {
                    let is_redacted = || redaction.iter().any(|one| one.traces.contains(&id));
                    if seen.insert(id) && !is_redacted() && reader.claim(id) {
                        own.push(id);
                    }
                    breathe().await;
                }
                let traces = (seen.len() - before) as u64 * TRACE_BYTES;
                let bytes = batch.as_bytes().len() as u64 + RECORD_BYTES + traces;
                reader.charge.try_grow(bytes).map_err(no_memory)?;
                reader.batches.push(batch);
            }
        }
        reader.groups.extend((!own.is_empty()).then_some(own));
        Ok(reader)
    }

    /// The next traces. That is all of them, unless their spans outside the range exceed twice the size of a range.
    pub async fn next(&mut self) -> Result<Option<WholeTraces>, TraceSourceError> {
        while let Some(mut group) = self.groups.pop() {
            if let Some(traces) = self.gather(&group).await? {
                return Ok(Some(traces));
            }
            let half = group.split_off(group.len() / 2);
            self.groups.extend([group, half]);
        }
        Ok(None)
    }

    /// Records that have not expired and could not be read.
    pub fn lost_records(&self) -> usize {
        self.lost
    }

    fn floor(&self) -> u64 {
        let recent = &self.partition.recent;
        let start = recent.log.start_offset(recent.partition).unwrap_or(0);
        self.partition.sampler.borrow().floor().max(start)
    }

    /// The records of a trace that the query sees outside the range.
    fn offsets_outside(&self, id: TraceId) -> Vec<u64> {
        let recent = &self.partition.recent;
        let mut offsets = recent.store.offsets_of(self.tenant, recent.partition, id);
        offsets.retain(|offset| *offset < self.range.end && !self.range.offsets.contains(offset));
        offsets
    }

    /// False: the trace belongs to a newer range.
    fn claim(&mut self, id: TraceId) -> bool {
        let newer = self.range.offsets.end..self.range.until;
        let offsets = self.offsets_outside(id);
        if offsets.iter().any(|offset| newer.contains(offset)) {
            return false;
        }
        if !offsets.is_empty() {
            self.scattered.insert(id);
        }
        true
    }

    /// Reads records from the front of some ascending offsets, and takes those offsets off.
    async fn read(
        &mut self,
        left: &mut &[u64],
    ) -> Result<(Vec<SpanBatch>, Charge), TraceSourceError> {
        // The log reads ahead, and the last record goes beyond the size.
        let charge = try_charge(2 * RANGE_READ_BYTES, Kind::Query).map_err(no_memory)?;
        let floor = self.floor();
        let asked = &left[left.partition_point(|offset| *offset < floor)..];
        *left = asked;
        let recent = &self.partition.recent;
        let mut records = recent.read_owned(left, RANGE_READ_BYTES).await;
        let (asked, floor) = (&asked[..asked.len() - left.len()], self.floor());
        let expected = asked.iter().filter(|offset| **offset >= floor).count();
        let found = records.iter().filter(|one| one.offset >= floor).count();
        self.lost += expected - found;
        records.retain(|record| record.tenant == self.tenant);
        Ok((records.into_iter().map(|one| one.batch).collect(), charge))
    }

    /// None: they are too large together.
    async fn gather(&mut self, group: &[TraceId]) -> Result<Option<WholeTraces>, TraceSourceError> {
        let (mut traces, mut offsets) = (TraceSet::default(), BTreeSet::new());
        traces.reserve(group.len());
        for id in group {
            traces.insert(*id);
            if self.scattered.contains(id) {
                offsets.extend(self.offsets_outside(*id));
            }
            breathe().await;
        }
        let offsets: Vec<u64> = offsets.into_iter().collect();
        let (mut left, mut builder) = (&*offsets, SpanBatchBuilder::new());
        let (mut batches, mut charge) = (Vec::new(), charge(0, Kind::Query));
        let mut finished = 0;
        while !left.is_empty() {
            let (records, _charge) = self.read(&mut left).await?;
            for record in records {
                let view = record.view();
                let wanted = view.trace_runs().filter(|(id, _)| traces.contains(id));
                let appended = builder.append_row_ranges(&view, wanted.map(|(_, rows)| rows));
                appended.map_err(|full| TraceSourceError::Failed(full.to_string()))?;
                if builder.estimated_bytes() as u64 >= ZONE_BYTES
                    && let Some(batch) = builder.finish()
                {
                    finished += batch.as_bytes().len() as u64;
                    batches.push(batch);
                }
                breathe().await;
            }
            if finished > 2 * range_bytes() && group.len() > 1 {
                return Ok(None);
            }
            let bytes = finished + (builder.retained_bytes() + size_of_val(&*offsets)) as u64;
            charge.try_resize(bytes).map_err(no_memory)?;
        }
        batches.extend(builder.finish());
        batches.extend(self.batches.iter().cloned());
        Ok(Some(WholeTraces {
            batches,
            traces,
            _charge: charge,
        }))
    }
}
