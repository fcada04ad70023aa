//! The tree of one trace by its parent IDs, and where its time goes. Nothing here recurses, or depends on the order of spans.

mod positions;

use std::cmp::Reverse;
use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use vivace_block::nested::{Child, NestedSets};
use vivace_semconv::has_queue_time;
use vivace_traceql::Intrinsic;

use crate::cells::{CellKind, Cells, Kinds, lasting};
use crate::column::Column;

pub use self::positions::TreePosition;

/// The parent of a root, and of an orphan.
pub const NO_PARENT: u32 = u32::MAX;
/// The queue time of a span that has none.
pub const NOT_QUEUED: u64 = u64::MAX;

/// What a tree is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeSpan {
    /// Big-endian.
    pub id: u64,
    /// 0: none.
    pub parent_id: u64,
    pub start: u64,
    pub duration: u64,
    /// OTLP's number.
    pub kind: i32,
}

impl TreeSpan {
    #[inline]
    fn end(&self) -> u64 {
        self.start.saturating_add(self.duration)
    }
}

/// A cell of [`Column::TreeIds`]. The spans of a trace are numbered from 1 in the order of their IDs, and duplicates share a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeIds {
    pub id: u32,
    /// 0 for a root, and a number that no span has for an orphan.
    pub parent_id: u32,
}

impl TreeIds {
    /// The bytes of the two alternate, so the cells of traces with fewer than 255 spans have 16 bits.
    #[inline]
    fn bits(self) -> u64 {
        let ([a, b, c, d], [e, f, g, h]) = (self.id.to_le_bytes(), self.parent_id.to_le_bytes());
        u64::from_le_bytes([a, e, b, f, c, g, d, h])
    }

    #[inline]
    pub fn of_bits(bits: u64) -> Self {
        let [a, e, b, f, c, g, d, h] = bits.to_le_bytes();
        Self {
            id: u32::from_le_bytes([a, b, c, d]),
            parent_id: u32::from_le_bytes([e, f, g, h]),
        }
    }
}

/// A cell of [`Column::Relations`]: nested set numbers of a trace in which each missing parent is a root that has no span. Spans in and
/// below a cycle have zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Relations {
    pub left: u32,
    /// The parent's left; -1 for a root.
    pub parent: i32,
}

impl Relations {
    fn bits(self) -> u64 {
        let (id, parent_id) = (self.left, self.parent.wrapping_add(1).cast_unsigned());
        TreeIds { id, parent_id }.bits()
    }

    pub fn of_bits(bits: u64) -> Self {
        let TreeIds { id, parent_id } = TreeIds::of_bits(bits);
        Self {
            left: id,
            parent: match id {
                0 => 0,
                _ => parent_id.cast_signed().wrapping_sub(1),
            },
        }
    }
}

/// A column that is computed from the tree.
#[derive(Clone, Copy)]
pub(crate) enum TreeColumn {
    ParentRow,
    Ids,
    Relations,
    SelfTime,
    CriticalTime,
    QueueTime,
}

impl TreeColumn {
    pub(crate) fn of(column: &Column) -> Option<Self> {
        match column {
            Column::ParentRow => Some(Self::ParentRow),
            Column::TreeIds => Some(Self::Ids),
            Column::Relations => Some(Self::Relations),
            Column::Intrinsic(Intrinsic::SelfTime) => Some(Self::SelfTime),
            Column::Intrinsic(Intrinsic::CriticalTime) => Some(Self::CriticalTime),
            Column::Intrinsic(Intrinsic::QueueTime) => Some(Self::QueueTime),
            _ => None,
        }
    }

    pub(crate) fn kind(self) -> CellKind {
        match self {
            Self::ParentRow | Self::Ids | Self::Relations => CellKind::Int,
            Self::SelfTime | Self::CriticalTime | Self::QueueTime => CellKind::Duration,
        }
    }

    /// Makes the cells nil for which [`Tree::bits`] had no value.
    pub(crate) fn with_nils(self, mut cells: Cells) -> Cells {
        if matches!(self, Self::QueueTime) {
            let has_value = |cell: &usize| {
                cells.kind(*cell) != CellKind::Nil && cells.bits[*cell] != NOT_QUEUED
            };
            let (at, bits) = (0..cells.len())
                .filter(has_value)
                .map(|cell| (cells.owner(cell), cells.bits[cell]))
                .unzip();
            (cells.at, cells.bits, cells.kinds) = (Some(at), bits, Kinds::All(self.kind()));
        }
        cells
    }

    /// Whether it is computed for all traces, whichever are asked for: columns of the parent scope share it, or several plans do.
    pub(crate) fn is_for_all(self) -> bool {
        matches!(self, Self::ParentRow | Self::Relations)
    }
}

/// Some of a span's time.
#[derive(Clone, Copy)]
struct Piece {
    from: u64,
    to: u64,
    place: u32,
}

/// One trace at a time; spans are named by their places in it. It keeps its memory for the next trace.
#[derive(Default)]
pub struct Tree {
    spans: Vec<TreeSpan>,
    parents: Vec<u32>,
    /// Spans that name no parent. Orphans are not among them.
    roots: Vec<u32>,
    /// Places by the hash of their IDs, with linear probing. Clients choose IDs, so the hash is seeded.
    slots: Vec<u32>,
    hasher: RandomState,
    /// Has the rules for repeated IDs.
    sets: NestedSets,
    by_id: Vec<(u64, u32)>,
    /// Children as linked lists, in the order of places.
    first_child: Vec<u32>,
    next_sibling: Vec<u32>,
    siblings: Vec<Piece>,
    /// Pieces of the critical path that are not divided among children yet.
    open: Vec<Piece>,
    /// By place: what was computed last.
    times: Vec<u64>,
}

/// Building the tree of a span takes about as long as making so many cells.
pub(crate) const CELLS_PER_TREE_SPAN: usize = 8;

/// An empty slot, and the end of a list.
const NONE: u32 = NO_PARENT;

impl Tree {
    /// Finds the parents of the spans of a trace, as the structural operators do. Duplicates must be left out.
    pub fn build(&mut self, spans: impl IntoIterator<Item = TreeSpan>) {
        self.spans.clear();
        self.spans.extend(spans);
        self.link();
    }

    /// The same, and quicker, for spans that have the IDs of [`Tree::ids`] and come in their order.
    pub fn build_numbered(&mut self, spans: impl IntoIterator<Item = TreeSpan>) {
        self.spans.clear();
        self.spans.extend(spans);
        self.parents.clear();
        self.roots.clear();
        for (place, span) in (0..).zip(&self.spans) {
            if span.parent_id == 0 {
                self.roots.push(place);
            }
            let parent = span.parent_id.wrapping_sub(1);
            self.parents.push(match parent < self.spans.len() as u64 {
                true => parent as u32,
                false => NO_PARENT,
            });
        }
    }

    /// By place: the bits of [`TreeIds`]. A tree with these IDs has the same parents and times.
    pub fn ids(&mut self) -> &[u64] {
        let spans = &self.spans;
        self.by_id.clear();
        self.by_id.extend(spans.iter().map(|span| span.id).zip(0..));
        let rest = |place: u32| {
            let span = &spans[place as usize];
            (span.kind, span.start, span.duration)
        };
        (self.by_id).sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| rest(a.1).cmp(&rest(b.1))));
        let ids = &mut self.slots;
        ids.resize(spans.len(), 0);
        for (id, &(_, place)) in (1..).zip(&self.by_id) {
            ids[place as usize] = id;
        }
        self.times.clear();
        for (place, &parent) in (0_u32..).zip(&self.parents) {
            let parent_id = match ids.get(parent as usize) {
                Some(&id) => id,
                None if self.roots.binary_search(&place).is_ok() => 0,
                None => spans.len() as u32 + 1,
            };
            let id = ids[place as usize];
            self.times.push(TreeIds { id, parent_id }.bits());
        }
        &self.times
    }

    /// By place: the bits of [`Relations`].
    fn relations(&mut self) -> &[u64] {
        self.list_children();
        self.times.clear();
        self.times.resize(self.spans.len(), 0);
        let tops = self.take_tops();
        let mut counter = 0_u32;
        for siblings in tops.chunk_by(|a, b| a.0 == b.0) {
            counter += 1;
            let parent = match siblings[0].0 {
                0 => -1,
                _ => counter.cast_signed(),
            };
            for &(_, top) in siblings {
                self.number_below(top, parent, &mut counter);
            }
        }
        self.by_id = tops;
        &self.times
    }

    /// Returns the spans without a parent, each behind its parent ID: roots first, then the orphans of each missing parent.
    fn take_tops(&mut self) -> Vec<(u64, u32)> {
        let mut tops = std::mem::take(&mut self.by_id);
        tops.clear();
        let places = (0..).zip(&self.parents);
        let places = places.filter(|(_, parent)| **parent == NO_PARENT);
        tops.extend(places.map(|(place, _)| match self.is_root(place) {
            true => (0, place),
            false => (self.spans[place as usize].parent_id, place),
        }));
        tops.sort_unstable();
        tops
    }

    /// Numbers a span and its descendants depth first. Entering and leaving a span each take a number.
    fn number_below(&mut self, top: u32, mut parent: i32, counter: &mut u32) {
        let mut at = top as usize;
        loop {
            *counter += 1;
            let left = *counter;
            self.times[at] = Relations { left, parent }.bits();
            if self.first_child[at] != NONE {
                (at, parent) = (self.first_child[at] as usize, left.cast_signed());
                continue;
            }
            *counter += 1;
            while at != top as usize && self.next_sibling[at] == NONE {
                at = self.parents[at] as usize;
                *counter += 1;
            }
            if at == top as usize {
                return;
            }
            parent = Relations::of_bits(self.times[at]).parent;
            at = self.next_sibling[at] as usize;
        }
    }

    /// By place. Spans of a cycle have parents too.
    pub fn parents(&self) -> &[u32] {
        &self.parents
    }

    /// False for an orphan, whose parent is not in the trace.
    pub fn is_root(&self, place: u32) -> bool {
        self.roots.binary_search(&place).is_ok()
    }

    /// By place: the span's duration, less the time within it in which any of its children runs.
    pub fn self_times(&mut self) -> &[u64] {
        self.list_children();
        self.times.clear();
        for place in 0..self.spans.len() {
            let span = self.spans[place];
            self.clip_children(place as u32, span.start, span.end());
            self.siblings.sort_unstable_by_key(|child| child.from);
            let (mut left, mut until) = (span.duration, span.start);
            for child in &self.siblings {
                left -= child.to.saturating_sub(child.from.max(until));
                until = until.max(child.to);
            }
            self.times.push(left);
        }
        &self.times
    }

    /// By place: the part of the critical path that is in the span and in none of its children.
    ///
    /// Roots divide the trace's time as siblings do. Orphans take their place if there is no root.
    pub fn critical_times(&mut self) -> &[u64] {
        self.list_children();
        self.times.clear();
        self.times.resize(self.spans.len(), 0);
        self.siblings.clear();
        let whole = |place: u32| {
            let span = &self.spans[place as usize];
            let (from, to) = (span.start, span.end());
            Piece { from, to, place }
        };
        if self.roots.is_empty() {
            let places = 0..self.spans.len() as u32;
            let orphans = places.filter(|place| self.parents[*place as usize] == NO_PARENT);
            self.siblings.extend(orphans.map(whole));
        } else {
            self.siblings.extend(self.roots.iter().copied().map(whole));
        }
        self.open_siblings();
        while let Some(Piece { from, to, place }) = self.open.pop() {
            self.clip_children(place, from, to);
            self.times[place as usize] = to - from - self.open_siblings();
        }
        &self.times
    }

    /// By place: how long after the end of the span that has sent a message its receiver starts.
    pub fn queue_times(&mut self) -> &[u64] {
        let kind = |span: &TreeSpan| u8::try_from(span.kind).unwrap_or(0);
        self.times.clear();
        self.times
            .extend(self.spans.iter().zip(&self.parents).map(|(span, &parent)| {
                match self.spans.get(parent as usize) {
                    Some(parent)
                        if has_queue_time(kind(parent), kind(span), span.start > parent.end()) =>
                    {
                        lasting(span.start.saturating_sub(parent.end()))
                    }
                    _ => NOT_QUEUED,
                }
            }));
        &self.times
    }

    /// By place: the bits of a column. `row_of` gives the number that a place has in the chunk.
    pub(crate) fn bits(&mut self, column: TreeColumn, row_of: impl Fn(u32) -> u32) -> &[u64] {
        match column {
            TreeColumn::Ids => self.ids(),
            TreeColumn::Relations => self.relations(),
            TreeColumn::SelfTime => self.self_times(),
            TreeColumn::CriticalTime => self.critical_times(),
            TreeColumn::QueueTime => self.queue_times(),
            TreeColumn::ParentRow => {
                let row = |&parent: &u32| match parent {
                    NO_PARENT => u64::from(NO_PARENT),
                    place => u64::from(row_of(place)),
                };
                self.times.clear();
                self.times.extend(self.parents.iter().map(row));
                &self.times
            }
        }
    }

    /// Goes back in time: the sibling that ends last is on the path, and each next one up to where the path so far begins. Returns
    /// the time that they take.
    #[inline]
    fn open_siblings(&mut self) -> u64 {
        let spans = &self.spans;
        let time = |piece: &Piece| (Reverse(piece.to), piece.from);
        let identity = |piece: &Piece| {
            let span = &spans[piece.place as usize];
            (span.id, span.kind, span.start, span.duration)
        };
        self.siblings.sort_unstable_by(|a, b| {
            (time(a).cmp(&time(b))).then_with(|| identity(a).cmp(&identity(b)))
        });
        let (mut taken, mut until) = (0, u64::MAX);
        for sibling in &self.siblings {
            let to = sibling.to.min(until);
            if sibling.from < to {
                self.open.push(Piece { to, ..*sibling });
                taken += to - sibling.from;
                until = sibling.from;
            }
        }
        taken
    }

    /// `siblings` become what the children of a span have between two times.
    #[inline]
    fn clip_children(&mut self, parent: u32, from: u64, to: u64) {
        self.siblings.clear();
        let mut place = self.first_child[parent as usize];
        while place != NONE {
            let child = &self.spans[place as usize];
            let (from, to) = (child.start.max(from), child.end().min(to));
            if from < to {
                self.siblings.push(Piece { from, to, place });
            }
            place = self.next_sibling[place as usize];
        }
    }

    fn list_children(&mut self) {
        for list in [&mut self.first_child, &mut self.next_sibling] {
            list.clear();
            list.resize(self.spans.len(), NONE);
        }
        for (place, &parent) in self.parents.iter().enumerate().rev() {
            if let Some(first) = self.first_child.get_mut(parent as usize) {
                self.next_sibling[place] = std::mem::replace(first, place as u32);
            }
        }
    }

    fn link(&mut self) {
        let count = self.spans.len();
        self.parents.clear();
        self.roots.clear();
        self.slots.clear();
        self.slots.resize((3 * count).next_power_of_two(), NONE);
        for place in 0..count {
            let slot = self.slot_of(self.spans[place].id);
            if self.slots[slot] != NONE {
                return self.link_repeated();
            }
            self.slots[slot] = place as u32;
        }
        for (place, span) in (0..).zip(&self.spans) {
            // Some clients name a span that has no parent as its own.
            let parent = if span.parent_id == 0 || span.parent_id == span.id {
                self.roots.push(place);
                NO_PARENT
            } else {
                self.slots[self.slot_of(span.parent_id)]
            };
            self.parents.push(parent);
        }
    }

    /// The slot that has an ID, or the empty one that would.
    #[inline]
    fn slot_of(&self, id: u64) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = self.hasher.hash_one(id) as usize & mask;
        while (self.spans.get(self.slots[slot] as usize)).is_some_and(|span| span.id != id) {
            slot = (slot + 1) & mask;
        }
        slot
    }

    #[cold]
    fn link_repeated(&mut self) {
        let spans = &self.spans;
        self.by_id.clear();
        self.by_id.extend(spans.iter().map(|span| span.id).zip(0..));
        self.by_id.sort_unstable();
        let child = |place: u32| Child {
            parent_id: spans[place as usize].parent_id,
            kind: spans[place as usize].kind,
        };
        let times = |place: u32| (spans[place as usize].start, spans[place as usize].duration);
        let nodes = self.sets.compute(&self.by_id, child, times);
        let roots = (0..).zip(nodes).filter(|(_, node)| node.parent == -1);
        self.roots.extend(roots.map(|(place, _)| place));
        let parents = self.sets.parents();
        (self.parents).extend(parents.map(|parent| parent.unwrap_or(NO_PARENT)));
    }
}
