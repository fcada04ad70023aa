//! Database spans that would distort a comparison: commands outside any request, and queries that two libraries report.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::is_request;

use crate::children::Node;
use crate::record::{Name, Parent, Span};
use crate::summary::{CLIENT, Operation};
use crate::sums::Sum as _;

/// The kind of the root operation of a trace that is only a database command, a poll or the opening of a connection. To release 0.3 that is one more root operation.
pub(crate) const LONE_COMMAND: u8 = 0x80 | CLIENT;

/// Returns whether the traces with this root operation are no requests.
pub(crate) fn is_lone_command(root: &Operation) -> bool {
    root.kind == LONE_COMMAND
}

/// The services that have requests. Their lone database commands are not compared.
pub(crate) struct ServicesWithRequests<'s>(BTreeSet<&'s str>);

impl<'s> ServicesWithRequests<'s> {
    /// Takes each operation with the root operation and the number of its traces. A service needs `least` requests: a span at its
    /// startup must not hide a job that only queries a database.
    pub fn new(
        operations: impl Iterator<Item = (&'s Operation, &'s Operation, u64)>,
        least: u64,
    ) -> Self {
        let mut requests: BTreeMap<&str, u64> = BTreeMap::new();
        for (operation, root, traces) in operations {
            if is_request(operation.kind, operation == root, false) {
                requests.entry(&operation.service).or_default().add(&traces);
            }
        }
        requests.retain(|_, count| *count >= least);
        Self(requests.into_keys().collect())
    }

    /// Returns whether the traces with this root operation are compared.
    pub fn compares(&self, root: &Operation) -> bool {
        !is_lone_command(root) || !self.0.contains(&*root.service)
    }
}

/// Marks the inner one of two sibling spans that an ORM and its driver report for one query. `calls` is a buffer.
pub(crate) fn mark_duplicate_queries(
    spans: &[Span],
    nodes: &mut [Node],
    calls: &mut Vec<(u32, usize)>,
) {
    calls.clear();
    calls.extend((0..spans.len()).filter_map(|at| match spans[at].parent {
        Parent::At(parent) if spans[at].database != Name::default() => Some((parent, at)),
        _ => None,
    }));
    calls.sort_unstable_by_key(|&(parent, at)| {
        let span = &spans[at];
        (parent, span.start, Reverse(span.duration), span.id)
    });
    for &[(_, first), (_, second)] in calls.array_windows() {
        let (outer, inner) = (&spans[first], &spans[second]);
        // Concurrent queries overlap too, but come from one library, which names the databases of both or of neither.
        let is_other_report = outer.scope != inner.scope
            || (outer.peer == outer.database) != (inner.peer == inner.database);
        nodes[second].is_left_out |= is_other_report
            && (outer.parent, outer.database) == (inner.parent, inner.database)
            && inner.end() <= outer.end()
            && (outer.is_error || !inner.is_error);
    }
}
