//! A tenant's pending redactions as a queue. They are verified and released oldest first, whether or not later ones are running.
//!
//! Each hidden ID belongs to the last redaction that has named it.

use std::sync::Arc;

use vivace_model::TraceId;
use vivace_protocol::internal::{HiddenSet, TraceSet};

use crate::{Barrier, RunningRedaction};

/// A redaction that was still pending when its tenant submitted the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierRedaction {
    pub batch: String,
    /// Its own IDs, ascending. Empty once they are released, and in the copies that queries use.
    pub traces: Arc<[TraceId]>,
    /// As in [`RunningRedaction`].
    pub barrier: Barrier,
    pub verified_at: u64,
}

/// How far one redaction of the queue is.
#[derive(Clone, Copy, Debug)]
pub struct RedactionStage<'r> {
    pub batch: &'r str,
    pub barrier: &'r Barrier,
    pub verified_at: u64,
    /// It hides no trace any more. Only the files of the ingest log are left to be overwritten.
    pub is_released: bool,
}

impl RunningRedaction {
    /// Returns the tenant's redactions, oldest first.
    pub fn stages(&self) -> impl Iterator<Item = RedactionStage<'_>> {
        let earlier = self.earlier.iter().map(|one| RedactionStage {
            batch: &one.batch,
            barrier: &one.barrier,
            verified_at: one.verified_at,
            is_released: one.traces.is_empty(),
        });
        earlier.chain([RedactionStage {
            batch: &self.batch,
            barrier: &self.barrier,
            verified_at: self.verified_at,
            is_released: self.traces.is_empty(),
        }])
    }

    /// Whether a redaction is in the queue.
    pub fn includes(&self, batch: &str) -> bool {
        self.stages().any(|stage| stage.batch == batch)
    }

    fn position(&self, batch: &str) -> Option<usize> {
        self.earlier.iter().position(|one| one.batch == batch)
    }

    /// Whether a hidden ID belongs to a redaction.
    pub fn belongs_to(&self, batch: &str, id: &TraceId) -> bool {
        let owner = self
            .earlier
            .iter()
            .find(|one| one.traces.binary_search(id).is_ok());
        owner.map_or(&self.batch, |one| &one.batch) == batch
    }

    /// Returns the IDs that belong to a redaction, in no order.
    pub fn traces_of(&self, batch: &str) -> Vec<TraceId> {
        if let Some(at) = self.position(batch) {
            return self.earlier[at].traces.to_vec();
        }
        let earlier = TraceSet::from_iter(
            self.earlier
                .iter()
                .flat_map(|one| one.traces.iter().copied()),
        );
        self.traces.difference(&earlier).copied().collect()
    }

    /// Returns the barrier and the time of verification of a redaction.
    pub fn progress_mut(&mut self, batch: &str) -> Option<(&mut Barrier, &mut u64)> {
        match self.earlier.iter_mut().find(|one| one.batch == batch) {
            Some(one) => Some((&mut one.barrier, &mut one.verified_at)),
            None => (self.batch == batch).then_some((&mut self.barrier, &mut self.verified_at)),
        }
    }

    /// Appends a redaction. Those that wait behind the one being verified become one, which bounds the queue.
    pub fn push(&mut self, batch: &str, traces: &TraceSet, barrier: Barrier) {
        if self.includes(batch) {
            return;
        }
        let mut own = self.traces_of(&self.batch);
        own.sort_unstable();
        self.earlier.push(EarlierRedaction {
            batch: std::mem::replace(&mut self.batch, batch.to_owned()),
            traces: own.into(),
            barrier: std::mem::replace(&mut self.barrier, barrier),
            verified_at: std::mem::take(&mut self.verified_at),
        });
        self.earlier.retain_mut(|one| {
            let was_released = one.traces.is_empty();
            one.traces = one
                .traces
                .iter()
                .filter(|id| !traces.contains(*id))
                .copied()
                .collect();
            was_released || !one.traces.is_empty()
        });
        self.traces = self.traces.union(traces).copied().collect();
        if let [.., first, second, _] = &self.earlier[..]
            && first.verified_at == 0
            && !first.traces.is_empty()
        {
            self.join_next(&second.batch.clone());
        }
    }

    /// Takes an earlier redaction out of the queue. Its IDs then belong to the next.
    pub fn join_next(&mut self, batch: &str) {
        let Some(at) = self.position(batch) else {
            return;
        };
        let removed = self.earlier.remove(at);
        if let Some(next) = self.earlier.get_mut(at) {
            let mut both = [&removed.traces[..], &next.traces[..]].concat();
            both.sort();
            next.traces = both.into();
        }
    }

    /// Stops hiding the traces of a redaction. Those before it must have been released, and leave the queue.
    pub fn release(&mut self, batch: &str) {
        if let Some(at) = self.position(batch) {
            let mut left = TraceSet::clone(&self.traces);
            for id in std::mem::take(&mut self.earlier[at].traces).iter() {
                left.remove(id);
            }
            left.shrink_to_fit();
            self.traces = left.into();
            self.earlier.drain(..at);
        } else if self.batch == batch {
            (self.traces, self.earlier) = (HiddenSet::default(), Vec::new());
        }
    }

    /// Has all redactions verified again.
    pub fn forget_verification(&mut self) {
        self.verified_at = 0;
        self.earlier.iter_mut().for_each(|one| one.verified_at = 0);
    }
}
