//! Before a step: joins the traces whose votes depend on a structural or aggregate query out of the recent records.
//!
//! ```text
//! Sampler::unresolved ─▶ Joiner::run (reads records) ─▶ Sampler::resolve ─▶ Sampler::decide
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use foldhash::HashMap;
use vivace_model::TraceId;
use vivace_pause::Pause;
use vivace_sampling::{Join, Matched, Threshold, TraceQueries};

use crate::limits::{
    JOIN_GROUP_BYTES, JOIN_GROUP_SPANS, JOIN_MEMORY_BYTES, JOIN_READ_BYTES, JOIN_TRACE_SPANS,
    REJOIN_INTERVAL, SCATTERED_RECORDS,
};
use crate::sampler::{AdaptiveRecord, Sampler};
use crate::tenant::{Phase, Tenant};

/// The recent store of a partition.
#[expect(async_fn_in_trait, reason = "a sampler stays on its thread")]
pub trait RecentRecords {
    /// The records with spans of a trace, in any order.
    fn offsets_of(&self, tenant: &str, id: TraceId) -> Vec<u64>;

    /// Reads some records from the front of ascending offsets, and takes those offsets off. It leaves out what is gone.
    async fn read(&self, offsets: &mut &[u64]) -> Vec<AdaptiveRecord>;

    /// The join takes this much memory now.
    fn charge(&self, bytes: u64);

    /// Called between pieces of work.
    fn pause(&self) -> Pause;
}

/// Traces that wait for the results of their tenants' queries.
pub struct Unresolved {
    tenants: Vec<(String, Arc<TraceQueries>)>,
    traces: Vec<Wanted>,
    /// The records that summaries have seen.
    observed: Range<u64>,
    clock: u64,
}

struct Wanted {
    /// A position in [`Unresolved::tenants`].
    tenant: usize,
    id: TraceId,
    /// Of its summary.
    spans: u32,
    bytes: u32,
    /// No vote is about to be taken, unless the result changes one.
    is_decided: bool,
    /// Of its records that are not at hand.
    to_read: Vec<u64>,
    /// None: it is left for a later step.
    matched: Option<Matched>,
}

impl Wanted {
    fn is_scattered(&self) -> bool {
        self.to_read.len() > SCATTERED_RECORDS
    }
}

impl Unresolved {
    fn add(&mut self, name: &str, tenant: &Tenant, ids: impl Iterator<Item = TraceId>) {
        let Some(rules) = tenant.compiled.as_ref().map(|own| &own.rules) else {
            return;
        };
        let Some(queries) = rules.trace_queries() else {
            return;
        };
        let mut found = BTreeMap::new();
        for id in ids {
            if let Some(trace) = tenant.traces.get(id)
                && trace.phase != Phase::Outdated
                && rules.needs_spans(&trace.summary)
            {
                found.insert(id, trace);
            }
        }
        self.traces
            .extend(found.into_iter().map(|(id, trace)| Wanted {
                tenant: self.tenants.len(),
                id,
                spans: trace.summary.spans(),
                bytes: trace.summary.bytes(),
                is_decided: trace.phase == Phase::Decided,
                to_read: Vec::new(),
                matched: None,
            }));
        self.tenants.push((name.to_owned(), queries));
    }
}

impl Sampler {
    fn nothing_unresolved(&self) -> Unresolved {
        Unresolved {
            tenants: Vec::new(),
            traces: Vec::new(),
            observed: self.floor()..self.lead(),
            clock: self.clock(),
        }
    }

    /// Of the due records. None if the step can be decided at once.
    pub fn unresolved(&self, due: &[AdaptiveRecord]) -> Option<Unresolved> {
        let mut all = self.nothing_unresolved();
        let mut of_tenants: BTreeMap<&str, Vec<&AdaptiveRecord>> = BTreeMap::new();
        for record in due {
            of_tenants.entry(&record.tenant).or_default().push(record);
        }
        for (name, records) in of_tenants {
            let Some(tenant) = self.tenants.get(name) else {
                continue;
            };
            let ids = records.iter().flat_map(|one| {
                let view = one.batch.view();
                Vec::from_iter(view.trace_runs().map(|(id, _)| id))
            });
            // No result can raise this probability.
            let is_final = |id: &TraceId| {
                let kept = tenant.keeps.get(*id);
                kept.is_some_and(|kept| kept.threshold == Threshold::ALWAYS)
                    && (tenant.traces.get(*id)).is_some_and(|own| own.phase == Phase::Decided)
            };
            all.add(name, tenant, ids.filter(|id| !is_final(id)));
        }
        (!all.traces.is_empty()).then_some(all)
    }

    /// The same for one trace, before it is explained.
    pub fn unresolved_trace(&self, tenant: &str, id: TraceId) -> Option<Unresolved> {
        let mut all = self.nothing_unresolved();
        all.add(tenant, self.tenants.get(tenant)?, std::iter::once(id));
        (!all.traces.is_empty()).then_some(all)
    }

    /// Stores the results of [`Joiner::run`], except those that new spans or new policies have outdated since.
    pub fn resolve(&mut self, joined: Unresolved) {
        for wanted in joined.traces {
            let (name, queries) = &joined.tenants[wanted.tenant];
            let Some((tenant, matched)) = self.tenants.get_mut(name).zip(wanted.matched) else {
                continue;
            };
            if let Some(rules) = tenant.compiled.as_ref().map(|own| &own.rules)
                && (rules.trace_queries()).is_some_and(|own| Arc::ptr_eq(&own, queries))
                && let Some(trace) = tenant.traces.get_mut(wanted.id)
                && trace.summary.spans() == wanted.spans
                && rules.resolve(&mut trace.summary, matched)
                && trace.phase == Phase::Decided
            {
                trace.phase = Phase::Changed;
            }
        }
    }
}

/// Evaluates queries within the limits of a step. A trace beyond them gets no result, so the policy abstains.
#[derive(Default)]
pub struct Joiner {
    /// Scattered traces that were joined within [`REJOIN_INTERVAL`], with the sampler's clock at that time.
    joined_at: HashMap<TraceId, u64>,
}

impl Joiner {
    /// `due`: records that need not be read again, ascending.
    pub async fn run(
        &mut self,
        all: &mut Unresolved,
        due: &[AdaptiveRecord],
        recent: &impl RecentRecords,
    ) {
        let since = all.clock.saturating_sub(REJOIN_INTERVAL.as_nanos() as u64);
        self.joined_at.retain(|_, at| *at > since);
        let last_due = due.last().map_or(u64::MAX, |record| record.offset);
        for trace in &mut all.traces {
            let mut offsets = recent.offsets_of(&all.tenants[trace.tenant].0, trace.id);
            offsets.retain(|offset| {
                let at_hand = due.binary_search_by_key(offset, |record| record.offset);
                all.observed.contains(offset) && at_hand.is_err()
            });
            let comes_again = offsets.iter().any(|offset| *offset > last_due);
            trace.to_read = offsets;
            // Else a trace that goes on for minutes would be read again in each step.
            let can_wait = trace.is_decided && comes_again && trace.is_scattered();
            if !(can_wait && self.joined_at.contains_key(&trace.id)) {
                trace.matched = Some(Matched::default());
                if trace.is_scattered() {
                    self.joined_at.insert(trace.id, all.clock);
                }
            }
            recent.pause()().await;
        }
        let traces = all.traces.iter_mut();
        let mut traces: Vec<&mut Wanted> = traces
            .filter(|trace| trace.matched.is_some() && trace.spans <= JOIN_TRACE_SPANS)
            .collect();
        // Scattered traces come last, so that they cannot use up the budget of the others.
        let class = |trace: &Wanted| (trace.is_scattered(), trace.tenant);
        traces.sort_by_key(|trace| (class(trace), trace.id));
        let mut budget = JOIN_READ_BYTES;
        for mut left in traces.chunk_by_mut(|a, b| class(a) == class(b)) {
            while let Some(group) = left.split_off_mut(..group_len(left))
                && let Some(first) = group.first()
            {
                let (tenant, queries) = &all.tenants[first.tenant];
                join(group, (tenant, queries), due, recent, &mut budget).await;
            }
        }
        recent.charge(0);
    }
}

/// How many of the first traces are joined together: at least one, if there is any.
fn group_len(traces: &[&mut Wanted]) -> usize {
    let (mut spans, mut bytes) = (0, 0);
    let fitting = traces.iter().take_while(|trace| {
        spans += u64::from(trace.spans);
        bytes += u64::from(trace.bytes);
        spans <= JOIN_GROUP_SPANS && bytes <= JOIN_GROUP_BYTES
    });
    fitting.count().max(1).min(traces.len())
}

/// `group` is sorted by id. `budget`: the bytes that the step may still read.
async fn join(
    group: &mut [&mut Wanted],
    (tenant, queries): (&str, &TraceQueries),
    due: &[AdaptiveRecord],
    recent: &impl RecentRecords,
    budget: &mut u64,
) {
    let ids: Vec<TraceId> = group.iter().map(|trace| trace.id).collect();
    let offsets = group.iter().flat_map(|trace| &trace.to_read).copied();
    let mut missing: BTreeSet<u64> = offsets.collect();
    let offsets = Vec::from_iter(missing.iter().copied());
    let first_due = due.first().map_or(u64::MAX, |record| record.offset);
    let (earlier, later) = offsets.split_at(offsets.partition_point(|at| *at < first_due));
    let (mut join, pause) = (Join::new(queries, &ids), recent.pause());
    // Oldest first: of two copies of a span the first counts.
    for (at_hand, mut left) in [(&[][..], earlier), (due, later)] {
        let mut read = Vec::new();
        let mut records = at_hand;
        loop {
            let held: usize = read.iter().map(record_bytes).sum();
            for record in records.iter().filter(|record| record.tenant == tenant) {
                join.add(&record.batch, pause).await;
                missing.remove(&record.offset);
                if join.memory_bytes() > JOIN_MEMORY_BYTES {
                    return;
                }
                recent.charge((join.memory_bytes() + held) as u64);
            }
            if left.is_empty() || *budget == 0 {
                break;
            }
            read = recent.read(&mut left).await;
            *budget = budget.saturating_sub(read.iter().map(record_bytes).sum::<usize>() as u64);
            records = &read;
        }
    }
    for (trace, matched) in group.iter_mut().zip(join.finish(pause).await) {
        if !trace.to_read.iter().any(|offset| missing.contains(offset)) {
            trace.matched = Some(matched);
        }
    }
}

fn record_bytes(record: &AdaptiveRecord) -> usize {
    record.batch.as_bytes().len()
}
