//! What the learned policies remember of one trace, and its fingerprints.

use vivace_operations::mix;
use vivace_sampling::Level;

use crate::limits::{MAX_LINKED_SPANS, MAX_UNLINKED_LABELS};

/// Flags in the low bits of a label.
pub(crate) const ROOT: u32 = 1;
/// A root, server or consumer span.
pub(crate) const INBOUND: u32 = 2;

/// One span: hashes of its ID, its parent's ID, and its label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    pub(crate) standings: Box<[Standing]>,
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
            Status::NotAsked => "has not voted on this trace",
            Status::Weighted => "the sample rate of its root operation at the time",
            Status::Fragment => "it has no root and arrived late: a fragment of an older trace",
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

    /// A `diversity` policy wants to see it again once it has settled: [`crate::Voter::review`].
    pub fn is_waiting(&self) -> bool {
        let mut standings = self.standings.iter();
        standings.any(|standing| standing.status == Status::Waiting)
    }

    /// With its own size.
    pub fn bytes(&self) -> u64 {
        let nodes = self.nodes.capacity() * size_of::<Node>();
        (size_of::<Self>() + nodes + size_of_val(&*self.standings)) as u64
    }

    pub(crate) fn add_nodes(&mut self, nodes: &[Node]) {
        for nodes in nodes.chunks(MAX_LINKED_SPANS) {
            let needed = self.nodes.len() + nodes.len();
            if needed > self.nodes.capacity() {
                // Most traces come in a few parts, and then stay for minutes.
                self.nodes.reserve_exact(nodes.len() + self.nodes.len() / 2);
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

    /// The hash of a set, so that repeated calls and spans that were sent twice change nothing.
    pub(crate) fn fingerprint(&mut self, level: Level, set: &mut Vec<u64>) -> u64 {
        if self.is_unlinked {
            self.unlink();
        }
        set.clear();
        let label = |node: &Node| u64::from(node.label);
        match level {
            Level::Entry => set.extend(self.entry.map(|entry| u64::from(entry.label))),
            Level::Type => {
                let inbound = self.nodes.iter().filter(|node| node.label & INBOUND != 0);
                set.extend(inbound.map(label));
            }
            Level::Shape if self.is_unlinked => set.extend(self.nodes.iter().map(label)),
            Level::Shape => {
                self.nodes.sort_unstable();
                let nodes = &self.nodes;
                set.extend(nodes.iter().map(|node| {
                    let at = nodes.partition_point(|other| other.id < node.parent);
                    let is_parent = |other: &&Node| other.id == node.parent;
                    let parent = nodes.get(at).filter(is_parent);
                    let parent = parent.filter(|_| node.label & ROOT == 0);
                    parent.map_or(0, label) << 32 | label(node)
                }));
            }
        }
        set.sort_unstable();
        set.dedup();
        set.iter().fold(1, |hash, member| mix(hash, *member))
    }
}
