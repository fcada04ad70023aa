//! What lies below some operations in the call trees of a sample of traces.

use std::collections::BTreeSet;

use foldhash::HashMap;
use vivace_model::SpanBatch;
use vivace_sampling::operations::{Operations, service_key};

use crate::limits::{MAX_PATH_DEPTH, MAX_PATH_PAIRS};

const CONSUMER: u8 = 5;

/// Operations and services are named by their keys.
#[derive(Clone, Debug, Default)]
pub struct CallPaths {
    /// A watched operation, and another one that it waits for.
    operations: BTreeSet<(u64, u64)>,
    /// A watched operation, and a service that it waits for.
    services: BTreeSet<(u64, u64)>,
}

fn insert(pairs: &mut BTreeSet<(u64, u64)>, pair: (u64, u64)) {
    if pairs.len() < MAX_PATH_PAIRS {
        pairs.insert(pair);
    }
}

impl CallPaths {
    /// What [`CallPaths::add`] needs for each span while it runs.
    pub const SPAN_BYTES: u64 = 192;

    /// Follows the spans of some batches up to the watched operations. Nobody waits for a consumer.
    pub fn add(&mut self, batches: &[SpanBatch], watched: &BTreeSet<u64>) {
        let (mut operations, mut spans) = (Operations::default(), Vec::new());
        let mut places = HashMap::default();
        for batch in batches {
            let view = batch.view();
            let calls = operations.read(&view);
            let (ids, parents) = (view.span_ids(), view.parent_span_ids());
            for (trace, rows) in view.trace_runs() {
                for row in rows {
                    places.insert((trace, ids.get(row)), spans.len());
                    spans.push((calls[row], (trace, parents.get(row))));
                }
            }
        }
        let links = spans.iter().map(|(call, parent)| {
            let is_awaited = !call.is_root && call.kind != CONSUMER;
            let parent = places.get(parent).copied().filter(|_| is_awaited);
            (parent, watched.contains(&call.operation))
        });
        let links: Vec<(Option<usize>, bool)> = links.collect();
        for ((call, _), &(parent, is_watched)) in spans.iter().zip(&links) {
            let ancestors = std::iter::successors(parent, |at| links[*at].0);
            for at in ancestors.take(MAX_PATH_DEPTH).filter(|at| links[*at].1) {
                let above = spans[at].0.operation;
                insert(&mut self.services, (above, call.service));
                if is_watched && above != call.operation {
                    insert(&mut self.operations, (above, call.operation));
                }
            }
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for pair in &other.operations {
            insert(&mut self.operations, *pair);
        }
        for pair in &other.services {
            insert(&mut self.services, *pair);
        }
    }

    pub(crate) fn waits_for(&self, above: u64, below: u64) -> bool {
        self.operations.contains(&(above, below))
    }

    pub(crate) fn reaches(&self, operation: u64, service: &str) -> bool {
        self.services.contains(&(operation, service_key(service)))
    }

    /// The number of watched operations that one waits for.
    pub(crate) fn height(&self, operation: u64) -> usize {
        let below = (operation, 0)..=(operation, u64::MAX);
        self.operations.range(below).count()
    }

    pub(crate) fn bytes(&self) -> usize {
        (self.operations.len() + self.services.len()) * 2 * size_of::<(u64, u64)>()
    }
}
