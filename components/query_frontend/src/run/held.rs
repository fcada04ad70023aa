//! Traces that a search has found, and which of them are the answer.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use vivace_engine::{SpanSetResult, TraceExtent, TraceResult};
use vivace_model::TraceId;
use vivace_shards::breathe;

use crate::limits::{SPARE_TRACES, SPARE_TRACES_MORE};

/// What one tenant has of a trace.
struct Part {
    tenant: usize,
    result: TraceResult,
    /// Evaluated over everything that is known of it.
    complete: bool,
}

struct Entry {
    /// Counts up in the order of finding.
    number: u64,
    /// In the order of the tenants: who was quicker must not decide what is told of the trace.
    parts: Vec<Part>,
}

impl Entry {
    fn memory_bytes(&self) -> usize {
        self.parts
            .iter()
            .map(|part| part.result.memory_bytes())
            .sum()
    }

    fn is_complete(&self) -> bool {
        self.parts.iter().all(|part| part.complete)
    }
}

/// The traces found so far. The answer is made of the first `limit` that were found.
pub struct SearchResults {
    limit: usize,
    found: u64,
    /// Trees, since a table stops the shard while it grows.
    traces: BTreeMap<TraceId, Entry>,
    ranked: BTreeSet<(u64, TraceId)>,
    bytes: usize,
}

impl SearchResults {
    pub fn new(limit: u32) -> Self {
        Self {
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            found: 0,
            traces: BTreeMap::new(),
            ranked: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// Takes what a job of a tenant has found.
    pub async fn add(&mut self, tenant: usize, found: Vec<TraceResult>) {
        let mut newest_first = BTreeMap::new();
        for (position, trace) in found.into_iter().enumerate() {
            newest_first.insert(
                (Reverse(trace.start_unix_nano), trace.trace_id, position),
                trace,
            );
            breathe().await;
        }
        for result in newest_first.into_values() {
            self.add_part(Part {
                tenant,
                result,
                complete: false,
            });
            breathe().await;
        }
        let kept = self.limit.saturating_mul(SPARE_TRACES);
        if self.traces.len() > kept.saturating_add(SPARE_TRACES_MORE) {
            while self.traces.len() > kept
                && let Some(&(_, id)) = self.ranked.last()
            {
                self.remove(&id);
                breathe().await;
            }
        }
    }

    /// Takes a trace that an earlier attempt of the search has evaluated whole.
    pub fn add_complete(&mut self, tenant: usize, result: TraceResult) {
        self.add_part(Part {
            tenant,
            result,
            complete: true,
        });
    }

    fn add_part(&mut self, new: Part) {
        let id = new.result.trace_id;
        let mut entry = self.remove(&id).unwrap_or_else(|| Entry {
            number: self.found,
            parts: Vec::with_capacity(1),
        });
        self.found += 1;
        match entry
            .parts
            .binary_search_by_key(&new.tenant, |part| part.tenant)
        {
            // Complete means that everything is in it already.
            Ok(at) if entry.parts[at].complete => {}
            Ok(at) => merge(&mut entry.parts[at].result, new.result),
            Err(at) => entry.parts.insert(at, new),
        }
        self.insert(id, entry);
    }

    fn insert(&mut self, id: TraceId, entry: Entry) {
        self.bytes += entry.memory_bytes();
        self.ranked.insert((entry.number, id));
        self.traces.insert(id, entry);
    }

    fn remove(&mut self, id: &TraceId) -> Option<Entry> {
        let entry = self.traces.remove(id)?;
        self.bytes -= entry.memory_bytes();
        self.ranked.remove(&(entry.number, *id));
        Some(entry)
    }

    pub async fn discard(self) {
        super::discard(self.traces).await;
    }

    /// About what they take in memory.
    pub fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// The traces of the answer as it stands.
    pub fn answer(&self) -> Vec<TraceId> {
        let first = self.ranked.iter().take(self.limit);
        first.map(|(_, id)| *id).collect()
    }

    pub fn is_enough(&self) -> bool {
        self.traces.len() >= self.limit
    }

    /// Returns the parts of these traces that are not complete, by tenant.
    pub fn incomplete(&self, ids: &[TraceId]) -> Vec<(usize, Vec<TraceResult>)> {
        let mut by_tenant: Vec<(usize, Vec<TraceResult>)> = Vec::new();
        for id in ids {
            let Some(entry) = self.traces.get(id) else {
                continue;
            };
            for part in entry.parts.iter().filter(|part| !part.complete) {
                let result = part.result.clone();
                match by_tenant
                    .iter_mut()
                    .find(|(tenant, _)| *tenant == part.tenant)
                {
                    Some((_, results)) => results.push(result),
                    None => by_tenant.push((part.tenant, vec![result])),
                }
            }
        }
        by_tenant
    }

    /// Puts the completed parts of a tenant in the place of what was asked for; those that are missing don't match.
    pub fn put_complete(&mut self, tenant: usize, asked: &[TraceId], complete: Vec<TraceResult>) {
        let mut complete: HashMap<TraceId, TraceResult> = complete
            .into_iter()
            .map(|result| (result.trace_id, result))
            .collect();
        for id in asked {
            let Some(mut entry) = self.remove(id) else {
                continue;
            };
            match complete.remove(id) {
                Some(result) => {
                    for part in &mut entry.parts {
                        if part.tenant == tenant {
                            part.result = result.clone();
                            part.complete = true;
                        }
                    }
                }
                None => entry.parts.retain(|part| part.tenant != tenant),
            }
            if !entry.parts.is_empty() {
                self.insert(*id, entry);
            }
        }
    }

    /// Whether all parts of a trace are complete.
    pub fn is_complete(&self, id: &TraceId) -> bool {
        self.traces.get(id).is_some_and(Entry::is_complete)
    }

    /// Tenants that have a part of a trace.
    pub fn parts(&self, id: &TraceId) -> usize {
        self.traces.get(id).map_or(0, |entry| entry.parts.len())
    }

    /// A trace with all its parts merged, and the first tenant that has it.
    pub fn get(&self, id: &TraceId) -> Option<(usize, TraceResult)> {
        let mut parts = self.traces.get(id)?.parts.iter();
        let first = parts.next()?;
        let mut result = first.result.clone();
        for part in parts {
            merge(&mut result, part.result.clone());
        }
        Some((first.tenant, result))
    }
}

/// Two views of one trace (traceql.md §6.4).
pub(super) fn merge(into: &mut TraceResult, other: TraceResult) {
    if into.extent != other.extent {
        into.extent = TraceExtent::Part;
    }
    into.sort_key_block = into.sort_key_block.or(other.sort_key_block);
    if into.root_service.is_empty() {
        into.root_service = other.root_service;
    }
    if into.root_name.is_empty() {
        into.root_name = other.root_name;
    }
    into.start_unix_nano = into.start_unix_nano.min(other.start_unix_nano);
    into.duration_nano = into.duration_nano.max(other.duration_nano);
    for stats in other.services {
        let mut known = into.services.iter_mut();
        match known.find(|known| known.service == stats.service) {
            Some(known) => {
                known.spans = known.spans.max(stats.spans);
                known.errors = known.errors.max(stats.errors);
            }
            None => into.services.push(stats),
        }
    }
    for set in other.span_sets {
        let identity = by_attributes(&set);
        let mut known = into.span_sets.iter_mut();
        match known.find(|known| by_attributes(known) == identity) {
            Some(known) if known.matched < set.matched => *known = set,
            Some(_) => {}
            None => into.span_sets.push(set),
        }
    }
}

fn by_attributes(set: &SpanSetResult) -> Vec<(&str, &vivace_traceql::Static)> {
    let attributes = set.attributes.iter();
    attributes
        .filter(|(name, _)| name.starts_with("by"))
        .map(|(name, value)| (&**name, value))
        .collect()
}
