//! A search without an order: jobs until there are enough traces, then the traces whole.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_engine::TraceResult;
use vivace_model::TraceId;
use vivace_protocol::internal::Caller;
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, charge};
use vivace_shards::time::{Instant, timeout};

use super::held::SearchResults;
use super::metrics::no_memory;
use super::runner::{Progress, Runner};
use crate::error::QueryError;
use crate::jobs::{QuerySource, SearchSpec};
use crate::limits::{ANSWER_FACTOR, COMPLETE_AT_ONCE};
use crate::pages::Paged;

/// A search under way.
pub struct SearchRun {
    source: Rc<dyn QuerySource>,
    callers: Vec<Caller>,
    spec: Rc<SearchSpec>,
    runner: Runner<Vec<TraceResult>>,
    held: SearchResults,
    /// Of `held`.
    charge: Charge,
    /// Traces given out already, with the tenants that had a part then.
    given: BTreeMap<TraceId, usize>,
}

/// A trace of the answer, and the number of the first tenant that has it.
pub type TenantTrace = (usize, TraceResult);

impl SearchRun {
    pub fn new(
        source: Rc<dyn QuerySource>,
        callers: Vec<Caller>,
        spec: Rc<SearchSpec>,
        runner: Runner<Vec<TraceResult>>,
    ) -> Self {
        let held = SearchResults::new(spec.question.options.limit);
        Self {
            source,
            callers,
            spec,
            runner,
            held,
            charge: charge(0, Kind::Query),
            given: BTreeMap::new(),
        }
    }

    pub fn progress(&self) -> Progress {
        self.runner.progress()
    }

    /// Runs until the answer is there (true) or the time has come.
    pub async fn advance(&mut self, until: Option<Instant>) -> Result<bool, QueryError> {
        loop {
            while !self.held.is_enough() && self.runner.newest_left().is_some() {
                if until.is_some_and(|until| until <= Instant::now()) {
                    return Ok(false);
                }
                let next = match until {
                    None => self.runner.next().await,
                    Some(until) => {
                        match timeout(until - Instant::now(), self.runner.next()).await {
                            Ok(next) => next,
                            Err(_) => return Ok(false),
                        }
                    }
                };
                match next {
                    Some(found) => {
                        let (tenant, found) = found?;
                        self.held.add(tenant, found).await;
                        self.charge_held().await?;
                    }
                    None => break,
                }
            }
            // What turns out not to match as a whole makes room for others.
            if self.complete(self.held.answer()).await? {
                return Ok(true);
            }
        }
    }

    /// Evaluates these traces whole where that has not been done. True: there was nothing to do.
    async fn complete(&mut self, ids: Vec<TraceId>) -> Result<bool, QueryError> {
        let mut was_complete = true;
        for ids in ids.chunks(COMPLETE_AT_ONCE) {
            breathe().await;
            for (tenant, found) in self.held.incomplete(ids) {
                was_complete = false;
                let asked: Vec<TraceId> = found.iter().map(|trace| trace.trace_id).collect();
                let Some(caller) = self.callers.get(tenant) else {
                    continue;
                };
                let (source, spec) = (&self.source, &self.spec);
                let complete = async || {
                    source
                        .complete(caller, Rc::clone(spec), found.clone())
                        .await
                };
                let whole = self.runner.during_retries(complete).await?;
                self.held.put_complete(tenant, &asked, whole);
                self.charge_held().await?;
            }
        }
        Ok(was_complete)
    }

    async fn charge_held(&mut self) -> Result<(), QueryError> {
        let bytes = self.held.memory_bytes() as u64;
        self.runner
            .resize(&mut self.charge, bytes, 0)
            .await
            .map_err(no_memory)
    }

    /// Begins with the traces that an earlier attempt has streamed, so that they are in the answer.
    pub async fn resume(&mut self, streamed: impl Iterator<Item = TenantTrace>) {
        for (tenant, trace) in streamed {
            self.given.insert(trace.trace_id, 1);
            self.held.add_complete(tenant, trace);
            breathe().await;
        }
    }

    /// Waits for something else while jobs go on.
    pub async fn during<F: Future>(&mut self, other: F) -> F::Output {
        self.runner.during(other).await
    }

    /// Traces that will be in the answer and were not given out yet, or have changed since.
    pub async fn news(&mut self) -> Result<Vec<TenantTrace>, QueryError> {
        self.complete(self.held.answer()).await?;
        let mut ids = Vec::new();
        for id in self.held.answer() {
            let parts = self.held.parts(&id);
            // Others may have moved up meanwhile.
            if self.held.is_complete(&id) && self.given.insert(id, parts) != Some(parts) {
                ids.push(id);
            }
            breathe().await;
        }
        Ok(self.traces(&ids).await)
    }

    /// Runs to the end, and returns the whole answer as a page that is the last.
    pub async fn finish(mut self) -> Result<(Paged, Progress), QueryError> {
        self.advance(None).await?;
        self.runner.stop();
        let (mut charge, held) = (charge(0, Kind::Query), self.charge.bytes());
        self.runner
            .resize(&mut charge, held.saturating_mul(ANSWER_FACTOR), held)
            .await
            .map_err(no_memory)?;
        let (traces, progress) = (self.traces(&self.held.answer()).await, self.progress());
        self.held.discard().await;
        Ok((
            Paged {
                traces,
                next: None,
                charge,
            },
            progress,
        ))
    }

    /// Newest first.
    async fn traces(&self, ids: &[TraceId]) -> Vec<TenantTrace> {
        let (mut sorted, mut traces) = (BTreeMap::new(), Vec::with_capacity(ids.len()));
        for trace in ids.iter().filter_map(|id| self.held.get(id)) {
            sorted.insert((Reverse(trace.1.start_unix_nano), trace.1.trace_id), trace);
            breathe().await;
        }
        for trace in sorted.into_values() {
            traces.push(trace);
            breathe().await;
        }
        traces
    }
}
