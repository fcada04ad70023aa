//! Faults that are planted in chosen places of the call graph.

use std::collections::BTreeSet;
use std::ops::Range;

use fastrand::Rng;

use super::topology::Node;
use super::{Fault, Kind, MINUTE, Role, Workload};

/// Anomaly detection is made for operations with so many calls a minute.
const LEAST_CALLS: f64 = 60.0;
const POPULAR_SHAPES: usize = 10;

impl Workload {
    /// Adds a fault to a server operation that lies at least `hops` calls between services below the root of a popular request. No
    /// operation waits both for it and for an earlier fault. False: there is no such operation.
    pub fn plant(&mut self, kind: Kind, hops: usize, seconds: Range<u32>, rng: &mut Rng) -> bool {
        let topology = &self.topology;
        let traces = self.options.rate_at(seconds.start) * f64::from(MINUTE);
        let mut deep = BTreeSet::new();
        let roots = topology.shapes[..POPULAR_SHAPES].iter();
        let mut left: Vec<(&Node, usize)> = roots.map(|root| (root, 0)).collect();
        while let Some((node, depth)) = left.pop() {
            let role = topology.operations[node.operation].role;
            if depth >= hops && !matches!(role, Role::Call | Role::Query | Role::Consumer) {
                deep.insert(node.operation);
            }
            let below = depth + usize::from(role == Role::Call);
            left.extend(node.children.iter().map(|child| (child, below)));
        }
        let affected = |at: usize| {
            let callers = topology.callers[at].iter().copied();
            callers.chain([at]).collect::<Vec<usize>>()
        };
        let service = |at: usize| topology.operations[at].service;
        let fits = |at: &usize| {
            let is_unrelated = |other: &Fault| {
                service(other.operation) != service(*at)
                    && !affected(*at).iter().any(|one| other.affected.contains(one))
            };
            topology.calls[*at] * traces >= LEAST_CALLS
                && !self.chronic.contains(at)
                && self.faults.iter().all(is_unrelated)
        };
        let Some(operation) = rng.choice(deep.into_iter().filter(fits).collect::<Vec<_>>()) else {
            return false;
        };
        let fault = Fault {
            kind,
            operation,
            seconds,
            calls_per_minute: topology.calls[operation] * traces,
            affected: affected(operation),
            shape: None,
            exception: 0,
        };
        self.faults.push(fault);
        true
    }
}
