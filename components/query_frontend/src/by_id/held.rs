//! Spans of a trace in memory: all of a small one, or those that were chosen from a large one.

use std::collections::HashSet;

use vivace_messages::{fragment_bytes, no_memory_for_trace};
use vivace_model::{Identity, SpanBatchBuilder};
use vivace_protocol::trace::Fragment;
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, charge};

use super::scan::Receiver;
use super::stub::{Rank, Stub};
use crate::source::TraceSourceError;

/// Rows that are looked at and copied between two pauses. Each step begins with a pass over its batch's strings.
const ROWS_PER_BREATH: usize = 4096;

pub struct Held {
    pub pieces: Vec<(Rank, Vec<Fragment>)>,
    memory: Charge,
}

impl Held {
    pub fn new() -> Self {
        Self {
            pieces: Vec::new(),
            memory: charge(0, Kind::Lookup),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.memory.bytes()
    }

    /// The piece is kept even if there is no memory for it.
    pub fn push(&mut self, rank: Rank, fragments: Vec<Fragment>) -> Result<(), TraceSourceError> {
        let bytes = fragments.iter().map(fragment_bytes).sum();
        self.pieces.push((rank, fragments));
        self.memory.try_grow(bytes).map_err(no_memory_for_trace)
    }

    pub fn settle(&mut self, has_visible: bool) {
        self.pieces.retain_mut(|(rank, _)| {
            let is_pending = *rank == Rank::PendingOutline;
            if is_pending {
                *rank = Rank::Outline;
            }
            has_visible || !is_pending
        });
    }

    /// The spans, without copies that have one of an earlier rank.
    pub async fn merged(&self) -> Vec<Fragment> {
        let of = |wanted: Rank| {
            let pieces = self.pieces.iter().filter(move |(rank, _)| *rank == wanted);
            pieces.flat_map(|(_, fragments)| fragments)
        };
        let mut fragments = of(Rank::Stored).cloned().collect();
        for rank in [Rank::Unsampled, Rank::Outline] {
            add_missing(&mut fragments, of(rank).cloned().collect()).await;
        }
        fragments
    }
}

/// Adds the spans of `more` that are not in `fragments`.
async fn add_missing(fragments: &mut Vec<Fragment>, more: Vec<Fragment>) {
    if more.is_empty() {
        return;
    }
    let mut stored = HashSet::new();
    for fragment in fragments.iter() {
        let view = fragment.batch.view();
        stored.extend(fragment.rows.clone().map(|row| view.identity(row)));
        breathe().await;
    }
    for fragment in more {
        let view = fragment.batch.view();
        let rows = fragment.rows.clone();
        let missing: Vec<usize> = rows
            .filter(|row| !stored.contains(&view.identity(*row)))
            .collect();
        let runs = missing.chunk_by(|row, next| row + 1 == *next);
        fragments.extend(runs.map(|run| Fragment {
            batch: fragment.batch.clone(),
            rows: run[0]..run[0] + run.len(),
        }));
        breathe().await;
    }
}

/// Copies the chosen spans out of the pieces of a trace.
pub struct Picker {
    chosen: HashSet<Identity>,
    pub held: Held,
}

impl Picker {
    pub fn new(chosen: &[Stub]) -> Self {
        Self {
            chosen: chosen.iter().map(|stub| stub.span).collect(),
            held: Held::new(),
        }
    }
}

impl Receiver for Picker {
    async fn add(&mut self, rank: Rank, fragments: Vec<Fragment>) -> Result<(), TraceSourceError> {
        let mut builder = SpanBatchBuilder::new();
        for Fragment { batch, rows } in fragments {
            let view = batch.view();
            for first in rows.clone().step_by(ROWS_PER_BREATH) {
                let some = first..rows.end.min(first + ROWS_PER_BREATH);
                let chosen = some.filter(|row| self.chosen.contains(&view.identity(*row)));
                let mut chosen = chosen.map(|row| row..row + 1).peekable();
                if chosen.peek().is_some() {
                    let copied = builder.append_row_ranges(&view, chosen);
                    copied.map_err(|full| TraceSourceError::Busy(full.to_string()))?;
                }
                breathe().await;
            }
            let rows = 0..builder.span_count();
            if let Some(batch) = builder.finish() {
                self.held.push(rank, vec![Fragment { batch, rows }])?;
            }
        }
        Ok(())
    }

    fn settle(&mut self, has_visible: bool) {
        self.held.settle(has_visible);
    }
}
