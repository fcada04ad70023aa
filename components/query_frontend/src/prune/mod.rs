//! Span pruning: groups of similar spans of a trace are replaced by one summary span each.

mod groups;
mod looks;
mod summary;
#[cfg(test)]
mod tests;

use crate::by_id::Stub;
use crate::params::Pruning;
use crate::spans::Breath;
pub use looks::Looks;
pub use summary::Summary;

const PRUNED: &str = "Trace was pruned while serving this request; the original spans remain in storage, query again with span_pruning=false";
const STORED_PRUNED: &str =
    "Trace was already pruned before it was received; these are all spans that are stored";

/// What becomes of a span.
#[derive(Clone)]
pub enum Change {
    Kept,
    Removed,
    Summary(Box<Summary>),
}

/// For each span, in order, and what the answer says of it. A trace that has summary spans already stays as it is.
pub async fn changes(spans: &[Stub], pruning: &Pruning) -> (Vec<Change>, Option<&'static str>) {
    let mut changes = vec![Change::Kept; spans.len()];
    if spans.iter().any(|span| span.is_summary) {
        return (changes, Some(STORED_PRUNED));
    }
    let groups = groups::find(spans, pruning).await;
    let mut breath = Breath::default();
    for group in &groups {
        let mut summary = Summary::below(group.parent);
        for &member in &group.members {
            summary.add(&spans[member]);
            changes[member] = Change::Removed;
            breath.step().await;
        }
        changes[group.first] = Change::Summary(Box::new(summary));
    }
    (changes, (!groups.is_empty()).then_some(PRUNED))
}
