//! The unit of a metric, for its comparison with a duration and its sum with another metric.

use vivace_traceql::{MathOp, MetricsFunction};

use crate::leaf::MetricsLeaf;
use crate::plan::Node;

/// Returns the nanoseconds that one unit of a node's values stands for.
pub(crate) fn nanos_per_unit(node: &Node, leaves: &[MetricsLeaf]) -> f64 {
    match thousands(node, leaves) {
        Some(3) => 1.0,
        Some(2) => 1e3,
        Some(1) => 1e6,
        _ => 1e9,
    }
}

/// Converts a metric in seconds that is added to, or subtracted from, a metric in nanoseconds.
pub(crate) fn in_unit_of(node: Node, other: &Node, leaves: &[MetricsLeaf]) -> Node {
    let is_seconds = |leaf: &MetricsLeaf| {
        leaf.is_in_seconds()
            && !leaf.is_in_nanoseconds()
            && !matches!(leaf.function(), MetricsFunction::HistogramOverTime(_))
    };
    match plain_leaf(other, leaves).is_some_and(MetricsLeaf::is_in_nanoseconds)
        && plain_leaf(&node, leaves).is_some_and(is_seconds)
    {
        true => Node::Math {
            op: MathOp::Mul,
            left: Box::new(node),
            right: Box::new(Node::Constant(1e9)),
        },
        false => node,
    }
}

/// Returns the metric of a node without arithmetic, which might have converted its unit.
fn plain_leaf<'l>(node: &Node, leaves: &'l [MetricsLeaf]) -> Option<&'l MetricsLeaf> {
    match node {
        Node::Leaf(leaf) => leaves.get(*leaf),
        Node::Stages { inner, .. } => plain_leaf(inner, leaves),
        Node::Constant(_) | Node::Math { .. } => None,
    }
}

/// Returns n if a second is 1000^n of a node's values. None: no metric in nanoseconds is a part of them.
///
/// A factor near a power of 1000 converts the unit, as in `(… max_over_time(trace:duration)) / 1000000000 > 5s`.
fn thousands(node: &Node, leaves: &[MetricsLeaf]) -> Option<i32> {
    match node {
        Node::Leaf(leaf) => leaves[*leaf].is_in_nanoseconds().then_some(3),
        Node::Constant(_) => None,
        Node::Stages { inner, .. } => thousands(inner, leaves),
        Node::Math { op, left, right } => {
            let sides = [left, right].map(|side| thousands(side, leaves));
            let highest = sides[0].max(sides[1])?;
            let (left, right) = (
                sides[0].unwrap_or(conversion(left)),
                sides[1].unwrap_or(conversion(right)),
            );
            Some(match op {
                MathOp::Add | MathOp::Sub => highest,
                MathOp::Mul => left + right,
                MathOp::Div => left - right,
            })
        }
    }
}

/// Returns n if a node is a constant near 1000^n, and otherwise 0.
fn conversion(node: &Node) -> i32 {
    let mut powers = (-3..).zip([1e-9, 1e-6, 1e-3, 1.0, 1e3, 1e6, 1e9]);
    powers
        .find(|(_, power)| matches!(node, Node::Constant(factor) if (0.2..=5.0).contains(&(factor / power))))
        .map_or(0, |(n, _)| n)
}
