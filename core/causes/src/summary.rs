//! What is kept of a set of traces.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use rkyv::{Archive, Deserialize, Serialize};

use crate::attributes::{Comparison, Profiles};
use crate::limits::TABLE_ROWS;
use crate::sides::Sides;
use crate::sums::{Calls, Outcomes, Requests, Sum, Timing, Totals};
use crate::timeline::Timeline;

pub(crate) use vivace_semconv::kind::{CLIENT, CONSUMER, INTERNAL, PRODUCER, SERVER};

#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize,
)]
pub(crate) struct Operation {
    pub service: Box<str>,
    pub name: Box<str>,
    /// OTLP's number.
    pub kind: u8,
}

/// Whether a trace is known to lack spans.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Archive,
    Serialize,
    Deserialize,
)]
pub(crate) enum Shape {
    #[default]
    Whole,
    /// It has a root, and a span whose parent is missing.
    Orphans,
    Rootless,
}

/// Traces that are compared with each other, so that a change in the mix of requests is no change.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize,
)]
pub(crate) struct Stratum {
    /// The endpoint. Without a root, the earliest orphan takes its place.
    pub root: Operation,
    pub shape: Shape,
}

/// What the time of a span means.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Archive, Serialize, Deserialize,
)]
pub(crate) enum Role {
    /// Self time: work of its service.
    Own,
    /// Its duration less that of the peer's span.
    Call,
    /// Self time: waiting for a peer that sends no spans.
    External,
    /// None: the peer's span lasts longer, as after a timeout, or if the caller does not wait.
    Outlasted,
    /// A second observation of a consumer: the time that its message has waited in the peer. Release 0.3 cannot decode it.
    Queue,
    /// Self time: waiting for a pooled connection to the peer. Release 0.4 cannot decode this role and the following ones.
    Pool,
    /// Like `Queue`, for a wait of whole minutes, which may have been asked for.
    RoundWait,
    /// Like `Queue`, for a message whose attributes ask for a delay. Also a second observation of its producer, without a time.
    Scheduled,
    /// A second observation of a root or a consumer: its duration, and whether it has failed.
    Request,
    /// A second observation of a retry: the pause before it.
    Backoff,
}

impl Role {
    pub fn has_callee(self) -> bool {
        matches!(self, Self::Call | Self::Outlasted)
    }
}

/// Spans whose times are comparable.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub(crate) struct Group {
    pub operation: Operation,
    /// For `Role::Own`: empty, `THROTTLED` or `FOREGROUND`. Those are not roles, since 0.2 could not decode further ones.
    pub peer: Box<str>,
    pub role: Role,
}

/// Server spans that rejected a request for overload, and are not marked as failed.
pub(crate) const THROTTLED: &str = "throttled";
/// A second observation of spans whose children outlive them: their time as if these were not there. It is compared only if both sides
/// have such children, so a timeout that is new is not mistaken for background work.
pub(crate) const FOREGROUND: &str = "foreground";

impl Group {
    pub fn is(&self, mark: &str) -> bool {
        self.role == Role::Own && *self.peer == *mark
    }

    /// Returns whether its spans are also in another group.
    pub fn is_second_observation(&self) -> bool {
        matches!(
            self.role,
            Role::Queue | Role::RoundWait | Role::Scheduled | Role::Request | Role::Backoff
        ) || self.is(FOREGROUND)
    }

    /// What the spans call; may be empty.
    pub fn called(&self) -> &str {
        match self.role {
            Role::Own => "",
            _ => &self.peer,
        }
    }
}

/// An operation below another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub(crate) struct Link {
    pub parent: Option<Operation>,
    pub child: Operation,
}

/// Where spans ran.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub(crate) struct Site {
    /// It is where the peer of a call ran.
    pub is_callee: bool,
    /// Of `PLACE_ATTRIBUTES`.
    pub values: [Box<str>; 3],
}

/// Of a table.
pub(crate) trait Key: Ord + Clone {
    /// The length of all names in it.
    fn name_bytes(&self) -> usize;
}

impl Key for Operation {
    fn name_bytes(&self) -> usize {
        self.service.len() + self.name.len()
    }
}

impl Key for Stratum {
    fn name_bytes(&self) -> usize {
        self.root.name_bytes()
    }
}

impl Key for (Group, Stratum) {
    fn name_bytes(&self) -> usize {
        self.0.operation.name_bytes() + self.0.peer.len() + self.1.name_bytes()
    }
}

impl Key for (Link, Stratum) {
    fn name_bytes(&self) -> usize {
        let parent = self.0.parent.as_ref().map_or(0, Key::name_bytes);
        parent + self.0.child.name_bytes() + self.1.name_bytes()
    }
}

impl Key for (Group, Site) {
    fn name_bytes(&self) -> usize {
        let site: usize = self.1.values.iter().map(|value| value.len()).sum();
        self.0.operation.name_bytes() + self.0.peer.len() + site
    }
}

/// Keeps the rows with the shortest names. A row that is dropped can never return, so the result does not depend on the order of additions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table<K, V> {
    /// By the length of the key's names.
    rows: BTreeMap<(usize, K), V>,
    name_bytes: usize,
    pub is_cut: bool,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self {
            rows: BTreeMap::new(),
            name_bytes: 0,
            is_cut: false,
        }
    }
}

impl<K: Key, V: Sum> Table<K, V> {
    pub fn add(&mut self, key: K, value: &V) {
        match self.rows.entry((key.name_bytes(), key)) {
            Entry::Occupied(mut row) => row.get_mut().add(value),
            Entry::Vacant(row) => {
                self.name_bytes += row.key().0;
                row.insert(value.clone());
            }
        }
        if self.rows.len() > TABLE_ROWS
            && let Some(((bytes, _), _)) = self.rows.pop_last()
        {
            self.name_bytes -= bytes;
            self.is_cut = true;
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.is_cut |= other.is_cut;
        for (key, value) in other.iter() {
            self.add(key.clone(), value);
        }
    }

    /// Returns its rows under other keys. Rows with equal keys become one, and those without any are dropped.
    pub fn with_keys(&self, key_of: impl Fn(&K) -> Option<K>) -> Self {
        let mut table = Self::default();
        for (key, value) in self.iter().filter_map(|row| Some((key_of(row.0)?, row.1))) {
            table.add(key, value);
        }
        table.is_cut |= self.is_cut;
        table
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(&(key.name_bytes(), key.clone()))
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> {
        self.rows.iter().map(|((_, key), value)| (key, value))
    }

    /// Returns the rows of two tables by key, without those that one of them may have dropped.
    pub fn pair(tables: Sides<&Self>) -> BTreeMap<&K, Sides<Option<&V>>> {
        BTreeMap::from_iter(Self::pair_in_order(tables))
    }

    /// The same in the order of the tables.
    pub fn pair_in_order(tables: Sides<&Self>) -> Vec<(&K, Sides<Option<&V>>)> {
        let cut = tables.iter().filter(|table| table.is_cut);
        let last = cut.filter_map(|table| table.rows.keys().next_back()).min();
        let mut rows = tables.map(|table| table.rows.iter().peekable());
        let pairs = std::iter::from_fn(|| {
            let next = rows.as_mut().map(|rows| Some(rows.peek()?.0));
            let key = *next.iter().flatten().min()?;
            let values = (rows.as_mut()).map(|rows| Some(rows.next_if(|row| row.0 == key)?.1));
            (last.is_none_or(|last| key <= last)).then_some((&key.1, values))
        });
        pairs.collect()
    }

    /// The nodes of a B-tree are about two thirds full.
    pub fn memory_bytes(&self) -> usize {
        self.rows.len() * size_of::<((usize, K), V)>() * 3 / 2 + self.name_bytes
    }
}

/// A service, a span name, and OTLP's number for a kind.
pub type OperationKey = (String, String, u8);

/// The release whose rules a summary follows. Only summaries of one dialect merge, so during a rolling upgrade all processes use
/// that of the oldest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SummaryDialect {
    /// Without queues and details, and with errors by span.
    Release03,
    /// Without the durations of requests, kinds of waiting, ports, and means over time.
    Release04,
    /// With roots as endpoints, calls only from client spans, late answers, and the long polls of servers as requests.
    Release05,
    #[default]
    Current,
}

impl SummaryDialect {
    /// Returns the dialect to fall back to if a peer refuses this one.
    pub fn previous(self) -> Self {
        match self {
            Self::Current => Self::Release05,
            Self::Release05 => Self::Release04,
            Self::Release04 | Self::Release03 => Self::Release03,
        }
    }
}

/// What a summary is made for.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum SummaryKind {
    /// One side of [`rank`](crate::rank).
    Side,
    /// Traces over time, for [`find_changes`](crate::find_changes).
    Timeline,
    /// Single spans over time, without those of these operations, which ascend.
    RareOperations { common: Vec<OperationKey> },
    /// The [`Profiles`] of each comparison.
    Attributes(Vec<Comparison>),
}

/// The parts of a summary that release 0.3 does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Details {
    pub outcomes: Table<Stratum, Outcomes>,
    /// The internal operations that a timeline has left out because they are no roots.
    pub internal: Table<Operation, ()>,
    /// Counted traces by the first byte of their ID; empty without any.
    pub first_bytes: Vec<u64>,
    /// By the position of their comparison.
    pub profiles: Vec<Profiles>,
}

impl Details {
    pub fn profiles_mut(&mut self, comparison: usize) -> &mut Profiles {
        self.profiles
            .resize_with(self.profiles.len().max(comparison + 1), Profiles::default);
        &mut self.profiles[comparison]
    }

    pub fn count_ids(&mut self, first_byte: u8, count: u64) {
        self.first_bytes.resize(256, 0);
        self.first_bytes[usize::from(first_byte)].add(&count);
    }

    pub fn merge(&mut self, other: &Self) {
        self.outcomes.merge(&other.outcomes);
        self.internal.merge(&other.internal);
        for (byte, count) in (0..=u8::MAX).zip(&other.first_bytes) {
            self.count_ids(byte, *count);
        }
        for (comparison, profiles) in other.profiles.iter().enumerate() {
            self.profiles_mut(comparison).merge(profiles);
        }
    }
}

/// Sums over a set of traces, of bounded size. A [`Recorder`](crate::Recorder) makes one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    pub(crate) recorded: u64,
    pub(crate) left_out: u64,
    pub(crate) earliest: Option<u64>,
    pub(crate) requests: Table<Stratum, Requests>,
    pub(crate) timings: Table<(Group, Stratum), Timing>,
    pub(crate) calls: Table<(Link, Stratum), Calls>,
    pub(crate) sites: Table<(Group, Site), Totals>,
    /// In the place of the tables.
    pub(crate) timeline: Timeline,
    pub(crate) details: Details,
}

impl Summary {
    /// Adds the summary of other traces. The result is the same in any order.
    pub fn merge(&mut self, other: &Self) {
        self.recorded.add(&other.recorded);
        self.left_out.add(&other.left_out);
        self.earliest = self.earliest.into_iter().chain(other.earliest).min();
        self.requests.merge(&other.requests);
        self.timings.merge(&other.timings);
        self.calls.merge(&other.calls);
        self.sites.merge(&other.sites);
        self.timeline.merge(&other.timeline);
        self.details.merge(&other.details);
    }

    /// Returns the traces of a comparison of [`SummaryKind::Attributes`], if it has any.
    pub fn profiles(&self, comparison: usize) -> Option<&Profiles> {
        self.details.profiles.get(comparison)
    }

    /// Those that were recorded or left out.
    pub fn traces(&self) -> u64 {
        self.recorded.saturating_add(self.left_out)
    }

    /// The least value that a recorder has noted, in Unix nanoseconds.
    pub fn earliest_start(&self) -> Option<u64> {
        self.earliest
    }

    /// Merging, encoding and ranking take time in proportion to these.
    pub fn rows(&self) -> usize {
        let profiles = self.details.profiles.iter().map(Profiles::rows);
        self.requests.rows.len()
            + self.timings.rows.len()
            + self.calls.rows.len()
            + self.sites.rows.len()
            + self.timeline.rows()
            + profiles.sum::<usize>()
    }

    pub fn memory_bytes(&self) -> usize {
        let profiles = self.details.profiles.iter().map(Profiles::memory_bytes);
        self.requests.memory_bytes()
            + self.timings.memory_bytes()
            + self.calls.memory_bytes()
            + self.sites.memory_bytes()
            + self.timeline.memory_bytes()
            + self.details.outcomes.memory_bytes()
            + self.details.internal.memory_bytes()
            + size_of_val(&self.details.first_bytes[..])
            + profiles.sum::<usize>()
    }

    /// Whether rows that the tests need were dropped.
    pub(crate) fn is_cut(&self) -> bool {
        self.requests.is_cut || self.timings.is_cut || self.calls.is_cut
    }
}
