//! A page of the newest or the slowest traces.
//!
//! Jobs tell where the part of a trace stands that they have found. The whole trace has the same place or a later one: other parts may
//! have begun earlier. So traces are evaluated whole in the order of their parts, until as many are whole as the page holds, and no
//! part that is left stands before them.

use std::collections::{BTreeMap, HashMap, HashSet};

use vivace_engine::{AnswerOptions, Order, SortPosition, TraceResult};
use vivace_model::TraceId;
use vivace_shards::breathe;
use vivace_sort::ColdSort;

use super::held::merge;
use crate::limits::{COMPLETE_AT_ONCE, PARTS_GROW, PARTS_MORE, PARTS_MOST};

/// A trace that was evaluated whole.
struct Whole {
    /// Of the part that it was found by.
    found_at: SortPosition,
    tenants: Vec<usize>,
    result: TraceResult,
    is_streamed: bool,
}

/// The traces of a page, as far as they are known.
pub struct Page {
    order: Order,
    limit: usize,
    /// The last trace of the page before.
    after: Option<SortPosition>,
    /// No more than `limit`.
    whole: BTreeMap<SortPosition, Whole>,
    /// Of `whole`.
    places: HashMap<TraceId, SortPosition>,
    /// Parts that were found, by place and tenant.
    parts: BTreeMap<(SortPosition, usize), TraceResult>,
    /// Parts that a job gives, and that are kept.
    most_parts: usize,
    /// The parts that stand here or later are not all known.
    known_until: Option<SortPosition>,
    /// Traces that came after those of the page were found by a part that stands here.
    passed: Option<SortPosition>,
    /// Parts that were taken to be evaluated whole.
    completed: usize,
}

/// The first of two places, where there is one.
fn first(one: Option<SortPosition>, other: Option<SortPosition>) -> Option<SortPosition> {
    one.into_iter().chain(other).min()
}

impl Page {
    pub fn new(options: AnswerOptions, after: Option<SortPosition>) -> Self {
        let limit = usize::try_from(options.limit).unwrap_or(usize::MAX);
        Self {
            order: options.order,
            limit,
            after,
            whole: BTreeMap::new(),
            places: HashMap::new(),
            parts: BTreeMap::new(),
            most_parts: limit.saturating_mul(2).saturating_add(PARTS_MORE),
            known_until: None,
            passed: None,
            completed: 0,
        }
    }

    /// What jobs are asked for.
    pub fn most_parts(&self) -> u32 {
        u32::try_from(self.most_parts).unwrap_or(u32::MAX)
    }

    /// Where the next round of jobs has to begin; None: there is nothing left to ask for. What is known so far stays.
    pub fn next_round(&mut self) -> Option<SortPosition> {
        let from = self.known_until.take()?;
        let is_full = self.whole.len() >= self.limit;
        if is_full && self.last().is_some_and(|last| last < from) {
            self.known_until = Some(from);
            return None;
        }
        self.parts.clear();
        let most = self.limit.saturating_mul(2).saturating_add(PARTS_MOST);
        self.most_parts = self.most_parts.saturating_mul(PARTS_GROW).min(most);
        Some(from)
    }

    fn last(&self) -> Option<SortPosition> {
        self.whole.last_key_value().map(|(place, _)| *place)
    }

    fn is_whole(&self, tenant: usize, trace: TraceId) -> bool {
        let place = self.places.get(&trace);
        let whole = place.and_then(|place| self.whole.get(place));
        whole.is_some_and(|whole| whole.tenants.contains(&tenant))
    }

    /// Takes what a job of a tenant has found.
    pub async fn add(&mut self, tenant: usize, found: Vec<TraceResult>) {
        if found.len() >= self.most_parts {
            let last = found.iter().map(|part| part.place(self.order)).max();
            self.known_until = first(self.known_until, last);
        }
        for part in found {
            breathe().await;
            if !self.is_whole(tenant, part.trace_id) {
                self.parts.insert((part.place(self.order), tenant), part);
            }
        }
        // The next round finds them again.
        while let Some((&(place, _), _)) = self.parts.last_key_value()
            && (self.parts.len() > self.most_parts
                || self.known_until.is_some_and(|until| place >= until))
        {
            self.parts.pop_last();
            self.known_until = first(self.known_until, Some(place));
            breathe().await;
        }
    }

    /// Where the page ends if every part is a whole trace; None: it is not full.
    fn end(&self) -> Option<SortPosition> {
        let mut whole = self.whole.keys().copied().peekable();
        let mut parts = self.parts.keys().map(|(place, _)| *place).peekable();
        let mut end = None;
        for _ in 0..self.limit {
            end = match (whole.peek(), parts.peek()) {
                (Some(one), Some(other)) if one < other => whole.next(),
                (Some(_), None) => whole.next(),
                (_, Some(_)) => parts.next(),
                (None, None) => return self.known_until,
            };
        }
        first(end, self.known_until)
    }

    /// Whether jobs that are left, with spans that start at `newest` at the latest, can't change the page.
    pub fn is_enough(&self, newest: Option<u64>) -> bool {
        let Some(newest) = newest else {
            return true;
        };
        self.order == Order::Newest && self.end().is_some_and(|end| end.nanos > newest)
    }

    /// Takes parts that would be on the page, by tenant, with their places. Only those that start after `newest`.
    pub fn take_parts(
        &mut self,
        newest: Option<u64>,
    ) -> Vec<(usize, Vec<(SortPosition, TraceResult)>)> {
        let most = self.most_parts.min(COMPLETE_AT_ONCE);
        let mut by_tenant: BTreeMap<usize, Vec<(SortPosition, TraceResult)>> = BTreeMap::new();
        let mut taken = HashSet::new();
        let mut end = self.end();
        // Where many parts have turned out to be late ones, the batches grow.
        let batch = self.completed.saturating_sub(self.limit);
        while taken.len() < most
            && let Some(next) = self.parts.first_entry()
            && (end.is_none_or(|end| next.key().0 <= end) || (1..batch).contains(&taken.len()))
            && Some(next.key().0.nanos) > newest
        {
            let ((place, tenant), part) = next.remove_entry();
            let is_new = !self.is_whole(tenant, part.trace_id);
            if is_new && taken.insert((tenant, part.trace_id)) {
                by_tenant.entry(tenant).or_default().push((place, part));
            } else if taken.is_empty() {
                // Another part of a trace that is whole has taken the place of one that is not.
                end = self.end();
            }
        }
        self.completed += taken.len();
        by_tenant.into_iter().collect()
    }

    /// Returns the traces that no other can displace, each once. [`Page::take_parts`] must have none left.
    pub fn take_certain(&mut self, newest: Option<u64>) -> Vec<(usize, TraceResult)> {
        let until = self.known_until;
        let certain = self.whole.iter_mut().take_while(|(place, _)| {
            Some(place.nanos) > newest && until.is_none_or(|until| **place < until)
        });
        let new = certain.filter_map(|(_, whole)| {
            let is_new = !std::mem::replace(&mut whole.is_streamed, true);
            is_new.then(|| (whole.tenants[0], whole.result.clone()))
        });
        new.collect()
    }

    /// A tenant's traces, evaluated whole. `found_at`: the places of the parts that they were found by.
    pub fn put_whole(
        &mut self,
        tenant: usize,
        found_at: &HashMap<TraceId, SortPosition>,
        whole: Vec<TraceResult>,
    ) {
        for result in whole {
            let found_at = found_at.get(&result.trace_id).copied();
            let found_at = found_at.unwrap_or(result.place(self.order));
            self.put_one(tenant, found_at, result);
        }
    }

    fn put_one(&mut self, tenant: usize, found_at: SortPosition, result: TraceResult) {
        let mut new = Whole {
            found_at,
            tenants: vec![tenant],
            result,
            is_streamed: false,
        };
        let trace = new.result.trace_id;
        let known = self.places.remove(&trace);
        if let Some(known) = known.and_then(|place| self.whole.remove(&place)) {
            new.found_at = new.found_at.min(known.found_at);
            new.tenants.extend(known.tenants);
            new.tenants.cold_sort();
            merge(&mut new.result, known.result);
        }
        let place = new.result.place(self.order);
        if self.after.is_some_and(|after| place <= after) {
            return;
        }
        self.places.insert(trace, place);
        self.whole.insert(place, new);
        if self.whole.len() > self.limit
            && let Some((place, last)) = self.whole.pop_last()
        {
            self.places.remove(&place.trace);
            self.passed = first(self.passed, Some(last.found_at));
        }
    }

    pub async fn memory_bytes(&self) -> usize {
        let mut bytes = 0;
        for result in self
            .whole
            .values()
            .map(|whole| &whole.result)
            .chain(self.parts.values())
        {
            bytes += result.memory_bytes();
            breathe().await;
        }
        bytes
    }

    /// The last trace of a full page, and where the next page begins to look for parts. None: there are no more traces. `is_left`: there
    /// are jobs that were not needed.
    pub fn next_page(&self, is_left: bool) -> Option<(SortPosition, SortPosition)> {
        let after = self.last()?;
        let is_more = is_left
            || !self.parts.is_empty()
            || self.known_until.is_some()
            || self.passed.is_some();
        let from = first(Some(after), self.passed)?;
        (self.whole.len() >= self.limit && is_more).then_some((after, from))
    }

    /// The traces, each with the first tenant that has it.
    pub async fn answer(self) -> Vec<(usize, TraceResult)> {
        super::discard(self.parts).await;
        let mut traces = Vec::with_capacity(self.whole.len());
        for whole in self.whole.into_values() {
            traces.push((whole.tenants.first().copied().unwrap_or(0), whole.result));
            breathe().await;
        }
        traces
    }
}
