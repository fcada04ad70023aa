//! Attributes the bytes of a request to label values, on the shard that accepted it.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use crate::RequestObserver;
use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use vivace_tenants::{Dimension, ShardLimits};

use super::plan::Plan;
use super::series::Usage;
use crate::usage::limits::{CACHED_PLANS, LABEL_VALUE_BYTES, PENDING_BYTES};
use vivace_protocol::otlp::walk::{self, number};

/// The usage tracker of one shard.
pub struct Tracker {
    usage: Usage,
    limits: Rc<ShardLimits>,
    plans: RefCell<HashMap<String, Rc<Plan>>>,
    pending: RefCell<Pending>,
}

/// The sums of a request that the shared series don't have yet. Its buffers are reused.
#[derive(Default)]
struct Pending {
    /// A key is the values of the labels, each after its length in two bytes.
    keys: Vec<u8>,
    sums: Vec<(Range<usize>, u64)>,
    /// Indexes of `sums`.
    index: HashTable<usize>,
    hasher: RandomState,
    labels: String,
}

impl Pending {
    fn add(&mut self, values: &[&[u8]], bytes: u64) {
        let (keys, sums, hasher) = (&mut self.keys, &mut self.sums, &self.hasher);
        let start = keys.len();
        for value in values {
            keys.extend((value.len() as u16).to_le_bytes());
            keys.extend_from_slice(value);
        }
        let key_of = |sum: &usize| &keys[sums[*sum].0.clone()];
        let hash = hasher.hash_one(&keys[start..]);
        if let Some(&sum) = self.index.find(hash, |sum| key_of(sum) == &keys[start..]) {
            sums[sum].1 += bytes;
            keys.truncate(start);
        } else {
            (self.index).insert_unique(hash, sums.len(), |sum| hasher.hash_one(key_of(sum)));
            sums.push((start..keys.len(), bytes));
        }
    }

    fn flush(&mut self, usage: &Usage, tenant: &str, plan: &Plan) {
        let mut sums = self.sums.drain(..);
        usage.add(tenant, plan, &mut self.labels, |labels| {
            let (key, bytes) = sums.next()?;
            let mut key = &self.keys[key];
            let next = || {
                let length = usize::from(u16::from_le_bytes([key[0], key[1]]));
                let value;
                (value, key) = key[2..].split_at(length);
                value
            };
            plan.print(next, labels);
            Some(bytes)
        });
        self.keys.clear();
        self.index.clear();
    }
}

impl Tracker {
    pub fn new(usage: Usage, limits: Rc<ShardLimits>) -> Self {
        Self {
            usage,
            limits,
            plans: RefCell::default(),
            pending: RefCell::default(),
        }
    }

    fn plan(&self, tenant: &str) -> Rc<Plan> {
        let (limits, mut plans) = (self.limits.of(tenant), self.plans.borrow_mut());
        if let Some(plan) = plans
            .get(tenant)
            .filter(|plan| Arc::ptr_eq(&plan.limits, &limits))
        {
            return Rc::clone(plan);
        }
        let plan = Rc::new(Plan::new(tenant, limits));
        if let Some(problem) = &plan.problem {
            tracing::warn!(
                tenant,
                error = problem,
                "ignoring an invalid cost attribution dimension; fix the tenant's cost_attribution.dimensions"
            );
        }
        if plans.len() >= CACHED_PLANS {
            plans.clear();
        }
        plans.insert(tenant.to_owned(), Rc::clone(&plan));
        plan
    }
}

impl RequestObserver for Tracker {
    fn wants(&self, tenant: &str) -> bool {
        !(self.limits.of(tenant).limits.cost_attribution.dimensions).is_empty()
    }

    fn accepted(&self, tenant: &str, otlp: &Bytes) {
        let (plan, mut pending) = (self.plan(tenant), self.pending.borrow_mut());
        let looks_at_spans = plan.dimensions.iter().any(|(one, _)| one.is_of_span);
        let mut values: Vec<&[u8]> = vec![&[]; 2 * plan.values];
        let (of_resource, of_span) = values.split_at_mut(plan.values);
        for batch in walk::repeated(otlp, number::FIRST) {
            let (count, own) = spans(batch).fold((0, 0), |(count, bytes), (_, size)| {
                (count + 1, bytes + size)
            });
            if count == 0 {
                continue;
            }
            of_resource.fill(&[]);
            let attributes = walk::attributes_of_first(batch, number::RESOURCE_ATTRIBUTES);
            look_up(&plan, |one| one.is_of_resource, attributes, of_resource);
            let mut add = |values: &[&[u8]], bytes: i64| {
                if pending.keys.len() >= PENDING_BYTES {
                    pending.flush(&self.usage, tenant, &plan);
                }
                pending.add(values, bytes as u64);
            };
            if !looks_at_spans {
                add(of_resource, batch.len() as i64);
                continue;
            }
            // Each span gets an equal share of the resource and the scopes, and the first one the remainder.
            let shared = batch.len() as i64 - own;
            let share = (shared as f64 / count as f64).round_ties_even() as i64;
            let mut remainder = shared - share * count;
            for (span, size) in spans(batch) {
                of_span.copy_from_slice(of_resource);
                let attributes = walk::attributes(span, number::SPAN_ATTRIBUTES);
                look_up(&plan, |one| one.is_of_span, attributes, of_span);
                // A negative remainder that is larger than the span goes on to the next.
                let bytes = size + share + remainder;
                remainder = bytes.min(0);
                add(of_span, bytes.max(0));
            }
        }
        pending.flush(&self.usage, tenant, &plan);
    }
}

/// The spans of `ResourceSpans`, each with its size in the request.
fn spans(batch: &[u8]) -> impl Iterator<Item = (&[u8], i64)> {
    let fields = walk::repeated(batch, number::CHILDREN).flat_map(walk::fields);
    let spans = fields.filter(|field| field.number == number::CHILDREN);
    spans.filter_map(|field| Some((field.bytes?, field.whole.len() as i64)))
}

/// Only strings that are not empty count.
fn look_up<'a>(
    plan: &Plan,
    applies: impl Fn(&Dimension) -> bool,
    attributes: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    values: &mut [&'a [u8]],
) {
    for (key, value) in attributes {
        for (dimension, index) in &plan.dimensions {
            if dimension.attribute.as_bytes() == key && applies(dimension) {
                match walk::text(value, 1) {
                    [] => {}
                    text => values[*index] = truncated(text),
                }
            }
        }
    }
}

/// At the start of a character.
fn truncated(text: &[u8]) -> &[u8] {
    if text.len() <= LABEL_VALUE_BYTES {
        return text;
    }
    let mut ends = (LABEL_VALUE_BYTES - 3..=LABEL_VALUE_BYTES).rev();
    let end = ends.find(|end| text[*end] & 0xc0 != 0x80);
    &text[..end.unwrap_or(LABEL_VALUE_BYTES)]
}
