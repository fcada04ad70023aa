//! What the jobs of a query say about the parts of split traces.

use std::cell::RefCell;
use std::collections::HashMap;

use vivace_engine::{MatchedFilters, Part};
use vivace_model::TraceId;
use vivace_querier::{Error, FoundMemory};

pub(super) type TraceMap<T> = HashMap<TraceId, T, foldhash::fast::RandomState>;

/// Traces that jobs have left to later ones, which see all of their spans at once.
#[derive(Default)]
pub(super) struct SplitTraces {
    /// What the parts of each trace say together.
    met: RefCell<TraceMap<MatchedFilters>>,
    /// It also covers the lists that are made of them.
    memory: RefCell<FoundMemory>,
}

impl SplitTraces {
    /// A job has ended, and left these.
    pub fn add(&self, parts: Vec<Part>) -> Result<(), Error> {
        let mut met = self.met.borrow_mut();
        let before = met.len();
        met.reserve(parts.len().saturating_sub(before));
        for part in parts {
            met.entry(part.trace)
                .and_modify(|met| *met = met.or(part.met))
                .or_insert(part.met);
        }
        // Tables are half empty when they have grown.
        let bytes = (met.len() - before) * 2 * size_of::<Part>();
        self.memory.borrow_mut().grows(bytes)
    }

    /// Each trace once.
    pub fn take(&self) -> TraceMap<MatchedFilters> {
        self.met.take()
    }
}
