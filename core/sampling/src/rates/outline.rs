//! What the learned policies remember of one trace, and its fingerprints.

use crate::Level;
use smallvec::SmallVec;

use crate::rates::fingerprint::Fingerprinter;
use crate::rates::limits::{FIRST_SPANS, MAX_LINKED_SPANS, MAX_UNLINKED_LABELS};

/// Flags in the low bits of a label.
pub(crate) const ROOT: u32 = 1;
/// A root, server or consumer span.
pub(crate) const INBOUND: u32 = 2;

/// One span: hashes of its ID, its parent's ID, and its label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub id: u32,
    pub parent: u32,
    pub label: u32,
}

/// The span that stands for a trace. The least one wins: a root, else the earliest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub has_parent: bool,
    /// Unix nanoseconds.
    pub start: u64,
    pub label: u32,
    pub operation: u32,
    pub service: u32,
}

/// Where a trace stands with one policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Status {
    #[default]
    NotAsked,
    /// It counts against the quota of its fingerprint.
    Counted,
    QuotaMet,
    Waiting,
    OverPercentage,
    TableFull,
    Fragment,
    Weighted,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    pub status: Status,
    /// The highest so far.
    pub vote: f32,
    /// Of `diversity`: the fingerprint that `status` is about.
    pub key: u64,
    /// Of `diversity`: no other policy would have kept it.
    pub is_paid: bool,
}

/// The call graph of a trace, and the votes on it. The order in which its spans are added does not matter.
#[derive(Clone, Debug, Default)]
pub struct Outline {
    nodes: Vec<Node>,
    /// By learned policy; empty before the first vote.
    pub(crate) standings: SmallVec<Standing, 2>,
    pub(crate) entry: Option<Entry>,
    /// Unix seconds: of its last end, and when it arrived.
    pub(crate) end: u32,
    pub(crate) arrived: u32,
    /// The highest of all its verdicts.
    pub(crate) probability: f32,
    /// It has had its first decision, perhaps without this outline.
    pub(crate) is_decided: bool,
    pub(crate) is_fragment: bool,
    /// It has spans that no vote has seen.
    pub(crate) has_news: bool,
    /// It is too large: `nodes` has labels only.
    is_unlinked: bool,
}

impl Outline {
    /// For a trace that was decided before a start or a change of policies: it is not counted as traffic again.
    pub fn decided() -> Self {
        Self {
            is_decided: true,
            ..Self::default()
        }
    }

    /// For `Rules::explain_with`.
    pub fn votes(&self) -> Vec<f32> {
        let vote = |standing: &Standing| match standing.status {
            Status::NotAsked => f32::NAN,
            _ => standing.vote,
        };
        self.standings.iter().map(vote).collect()
    }

    /// Why the policy at a position in `Rules::learned` has voted as it has.
    pub fn reason(&self, position: usize) -> &'static str {
        let standing = self.standings.get(position).copied().unwrap_or_default();
        match standing.status {
            Status::NotAsked => "was not asked about this trace; the vote shown is its default",
            Status::Weighted => "the sample rate of its root operation at the time",
            Status::Fragment => {
                "it arrived long after it ended: probably a fragment of an older trace"
            }
            Status::Counted => "among the first traces with its fingerprint in the window",
            _ if standing.vote > 0.0 => "its fingerprint was new before its late spans arrived",
            Status::QuotaMet => "earlier traces in the window had the same fingerprint",
            Status::Waiting => "its fingerprint is new, but may change: waiting for late spans",
            Status::OverPercentage => {
                "its fingerprint was new, but the percentage of kept traces was reached"
            }
            Status::TableFull => "its fingerprint was new, but max_keys was reached",
        }
    }

    /// A `diversity` policy wants to see it again once it has settled: [`crate::rates::Voter::review`].
    pub fn is_waiting(&self) -> bool {
        let mut standings = self.standings.iter();
        standings.any(|standing| standing.status == Status::Waiting)
    }

    /// With its own size.
    pub fn bytes(&self) -> u64 {
        let nodes = self.nodes.capacity() * size_of::<Node>();
        let spilled = usize::from(self.standings.spilled()) * self.standings.capacity();
        (size_of::<Self>() + nodes + spilled * size_of::<Standing>()) as u64
    }

    pub(crate) fn add_nodes(&mut self, nodes: &[Node]) {
        for nodes in nodes.chunks(MAX_LINKED_SPANS) {
            let needed = self.nodes.len() + nodes.len();
            if needed > self.nodes.capacity() {
                // Most traces come in a few parts, and then stay for minutes.
                let has_root = self.entry.is_some_and(|entry| !entry.has_parent);
                let least = if has_root && self.nodes.is_empty() {
                    0
                } else {
                    FIRST_SPANS
                };
                self.nodes
                    .reserve_exact(nodes.len().max(least) + self.nodes.len() / 2);
            }
            self.nodes.extend_from_slice(nodes);
            if needed > MAX_LINKED_SPANS {
                self.unlink();
            }
        }
    }

    fn unlink(&mut self) {
        self.is_unlinked = true;
        for node in &mut self.nodes {
            (node.id, node.parent) = (0, 0);
        }
        self.nodes.sort_unstable_by_key(|node| node.label);
        self.nodes.dedup();
        self.nodes.truncate(MAX_UNLINKED_LABELS);
        self.nodes.shrink_to(MAX_LINKED_SPANS);
    }

    pub(crate) fn fingerprint(&mut self, level: Level, scratch: &mut Fingerprinter) -> u64 {
        if self.is_unlinked {
            self.unlink();
        }
        match level {
            Level::Entry => self.entry.map_or(0, |entry| entry.label.into()),
            Level::Type => scratch.of_labels(&self.nodes, |label| label & INBOUND != 0),
            Level::Shape if self.is_unlinked => scratch.of_labels(&self.nodes, |_| true),
            Level::Shape => scratch.of_edges(&self.nodes),
        }
    }
}
