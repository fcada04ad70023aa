//! The last minutes of one partition of the adaptive log, with the recent store's index of traces.

use std::collections::VecDeque;

use foldhash::HashMap;
use vivace_model::{SpanBatch, TraceId};
use vivace_sampler::AdaptiveRecord;

use super::MINUTE;

pub const TENANT: &str = "bench";
/// Longer than samplers keep recent records.
const RETENTION: u32 = 7 * MINUTE;

#[derive(Default)]
pub struct Partition {
    /// Each with its time, in seconds since the start.
    records: VecDeque<(u32, AdaptiveRecord)>,
    first: u64,
    offsets: HashMap<TraceId, VecDeque<u64>>,
}

impl Partition {
    pub fn push(&mut self, second: u32, batch: SpanBatch) {
        let offset = self.first + self.records.len() as u64;
        for (id, _) in batch.view().trace_runs() {
            self.offsets.entry(id).or_default().push_back(offset);
        }
        let record = AdaptiveRecord {
            offset,
            tenant: TENANT.to_owned(),
            batch,
        };
        self.records.push_back((second, record));
        while let Some((_, old)) = self.records.pop_front_if(|old| old.0 + RETENTION < second) {
            self.first += 1;
            for (id, _) in old.batch.view().trace_runs() {
                let offsets = self.offsets.entry(id).or_default();
                offsets.pop_front();
                if offsets.is_empty() {
                    self.offsets.remove(&id);
                }
            }
        }
    }

    pub fn get(&self, offset: u64) -> Option<(u32, &AdaptiveRecord)> {
        let (second, record) = self.records.get(offset.checked_sub(self.first)? as usize)?;
        Some((*second, record))
    }

    /// Oldest first, each with its time.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = &(u32, AdaptiveRecord)> {
        self.records.iter()
    }

    pub fn offsets_of(&self, id: TraceId) -> impl Iterator<Item = u64> {
        self.offsets.get(&id).into_iter().flatten().copied()
    }
}
