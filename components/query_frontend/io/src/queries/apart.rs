//! What the jobs of a query leave to its last ones.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use vivace_engine::{Met, Part};
use vivace_model::TraceId;
use vivace_querier::{Error, FoundMemory};
use vivace_redaction::RunningRedaction;
use vivace_shards::event::Event;

/// Traces that the jobs of a query leave to its last ones, which see all of their spans at once.
pub(super) struct Apart {
    /// Jobs that have not answered yet.
    waiting: Cell<usize>,
    /// What the parts of each trace say together.
    met: RefCell<HashMap<TraceId, Met, foldhash::fast::RandomState>>,
    memory: RefCell<FoundMemory>,
    /// By share: all jobs have answered.
    all_answered: Vec<Event>,
    /// Those that can match, ascending; known when all have answered.
    traces: OnceCell<Vec<TraceId>>,
    /// Those of the traces that nobody may see.
    hidden: Option<Arc<RunningRedaction>>,
}

impl Apart {
    pub fn new(jobs: usize, shares: usize, hidden: Option<Arc<RunningRedaction>>) -> Self {
        Self {
            waiting: Cell::new(jobs),
            met: RefCell::default(),
            memory: RefCell::default(),
            all_answered: (0..shares).map(|_| Event::default()).collect(),
            traces: OnceCell::new(),
            hidden,
        }
    }

    /// A job has ended, and left these.
    pub fn answered(&self, parts: Vec<Part>) -> Result<(), Error> {
        let mut met = self.met.borrow_mut();
        let before = met.len();
        met.reserve(parts.len().saturating_sub(before));
        for part in parts {
            met.entry(part.trace)
                .and_modify(|met| *met = met.or(part.met))
                .or_insert(part.met);
        }
        // Tables are half empty when they have grown.
        self.memory
            .borrow_mut()
            .grows((met.len() - before) * 2 * size_of::<Part>())?;
        self.waiting.set(self.waiting.get().saturating_sub(1));
        if self.waiting.get() == 0 {
            self.all_answered.iter().for_each(Event::set);
        }
        Ok(())
    }

    /// Waits until all other jobs have ended; then gives a share of the traces that can match, a range of their ids.
    pub async fn share(&self, number: usize, may_match: &dyn Fn(Met) -> bool) -> Vec<TraceId> {
        let Some(all_answered) = self.all_answered.get(number) else {
            return Vec::new();
        };
        while self.waiting.get() > 0 {
            all_answered.wait().await;
        }
        let traces = self.traces.get_or_init(|| self.merged(may_match));
        let border = |number: usize| traces.len() * number / self.all_answered.len();
        traces[border(number)..border(number + 1)].to_vec()
    }

    fn merged(&self, may_match: &dyn Fn(Met) -> bool) -> Vec<TraceId> {
        let is_hidden = |trace| {
            self.hidden
                .as_ref()
                .is_some_and(|hidden| hidden.traces.contains(&trace))
        };
        let all = self.met.take().into_iter();
        let can_match = all.filter(|&(trace, met)| may_match(met) && !is_hidden(trace));
        let mut traces: Vec<TraceId> = can_match.map(|(trace, _)| trace).collect();
        traces.sort_unstable();
        traces
    }
}
