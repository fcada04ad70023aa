//! Calls of which one side is known, until the other one comes or the wait ends.

use std::hash::BuildHasher;
use std::ops::RangeInclusive;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use vivace_model::{SpanId, TraceId};

use crate::amount::Amount;
use crate::symbols::Symbol;

/// What both sides of a call know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct EdgeKey {
    pub trace_id: TraceId,
    /// The client's span; for a server without parent its own.
    pub span_id: SpanId,
    /// Nobody called: a trace may have several such servers, and no client meets them.
    pub root: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Side {
    Client = 0,
    Server = 1,
}

impl Side {
    pub fn other(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

/// What the attributes of a client or consumer span say that it does with messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessagingOperation {
    /// A consumer span that fetches messages, which other spans of its service may then process.
    Receive,
    /// The same as a client span.
    ClientReceive,
    Other,
}

/// One side of a call, as its span tells it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Half {
    /// 0: the name is empty.
    pub service: Symbol,
    /// Whom the span names as the other side.
    pub peer: Symbol,
    pub nanos: u64,
    /// The end of a client, the start of a server.
    pub met_nanos: u64,
    pub failed: bool,
    pub messaging: bool,
    pub operation: MessagingOperation,
    /// A consumer that also waits for the spans that it links to: those decide whether it is unmatched.
    pub has_links: bool,
    pub weight: Amount,
    pub at_ms: i64,
}

impl Half {
    pub fn is_receive(&self) -> bool {
        self.operation != MessagingOperation::Other
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub key: EdgeKey,
    pub opened_ms: i64,
    /// If the other side does not come, that was counted before a restart.
    pub end_is_counted: bool,
    /// By `Side`.
    pub halves: [Option<Half>; 2],
}

const NONE: u32 = u32::MAX;

struct Slot {
    edge: Edge,
    /// Neighbours in the order in which edges were opened.
    older: u32,
    newer: u32,
    open: bool,
}

/// Open edges, the oldest first; each has room for the dimensions of both sides.
pub(super) struct Edges {
    state: RandomState,
    table: HashTable<u32>,
    slots: Vec<Slot>,
    free: Vec<u32>,
    oldest: u32,
    newest: u32,
    most: usize,
    /// Dimensions of one side.
    width: usize,
    dimensions: Vec<Symbol>,
}

impl Edges {
    pub fn new(most: usize, width: usize) -> Self {
        Self {
            state: RandomState::default(),
            table: HashTable::new(),
            slots: Vec::new(),
            free: Vec::new(),
            oldest: NONE,
            newest: NONE,
            most,
            width,
            dimensions: Vec::new(),
        }
    }

    pub fn find(&self, key: &EdgeKey) -> Option<u32> {
        let same = |&id: &u32| self.slots[id as usize].edge.key == *key;
        self.table.find(self.state.hash_one(key), same).copied()
    }

    pub fn edge(&mut self, id: u32) -> &mut Edge {
        &mut self.slots[id as usize].edge
    }

    /// The dimensions of both sides. Those of a closed edge stay until the next one is opened.
    pub fn both_dimensions(&self, id: u32) -> [&[Symbol]; 2] {
        let own = &self.dimensions[id as usize * 2 * self.width..][..2 * self.width];
        own.split_at(self.width).into()
    }

    pub fn dimensions(&mut self, id: u32, side: Side) -> &mut [Symbol] {
        let start = (id as usize * 2 + side as usize) * self.width;
        &mut self.dimensions[start..start + self.width]
    }

    /// Opens an edge whose key is not there yet; None when there are too many.
    pub fn open(&mut self, key: EdgeKey, opened_ms: i64) -> Option<u32> {
        if self.table.len() >= self.most {
            return None;
        }
        let slot = Slot {
            edge: Edge {
                key,
                opened_ms,
                end_is_counted: false,
                halves: [None; 2],
            },
            older: self.newest,
            newer: NONE,
            open: true,
        };
        let id = match self.free.pop() {
            Some(id) => {
                self.slots[id as usize] = slot;
                self.dimensions(id, Side::Client).fill(0);
                self.dimensions(id, Side::Server).fill(0);
                id
            }
            None => {
                self.slots.push(slot);
                self.dimensions.resize(self.slots.len() * 2 * self.width, 0);
                (self.slots.len() - 1) as u32
            }
        };
        match self.slots.get_mut(self.newest as usize) {
            Some(before) => before.newer = id,
            None => self.oldest = id,
        }
        self.newest = id;
        let (state, slots) = (&self.state, &self.slots);
        self.table.insert_unique(state.hash_one(key), id, |&other| {
            state.hash_one(slots[other as usize].edge.key)
        });
        Some(id)
    }

    pub fn close(&mut self, id: u32) -> Edge {
        let slot = &mut self.slots[id as usize];
        slot.open = false;
        let (edge, older, newer) = (slot.edge, slot.older, slot.newer);
        match self.slots.get_mut(older as usize) {
            Some(slot) => slot.newer = newer,
            None => self.oldest = newer,
        }
        match self.slots.get_mut(newer as usize) {
            Some(slot) => slot.older = older,
            None => self.newest = older,
        }
        if let Ok(known) = self
            .table
            .find_entry(self.state.hash_one(edge.key), |&other| other == id)
        {
            known.remove();
        }
        self.free.push(id);
        edge
    }

    /// The edge that was opened first, unless it still waits: those that were opened at these times do.
    pub fn oldest_outside(&self, waiting: &RangeInclusive<i64>) -> Option<u32> {
        let slot = self.slots.get(self.oldest as usize)?;
        (!waiting.contains(&slot.edge.opened_ms)).then_some(self.oldest)
    }

    pub fn heap_bytes(&self) -> usize {
        self.slots.capacity() * size_of::<Slot>()
            + (self.dimensions.capacity() + self.free.capacity()) * size_of::<u32>()
            + self.table.allocation_size()
    }

    /// Symbols that open edges hold.
    pub fn symbols(&self) -> impl Iterator<Item = Symbol> {
        let open = self.slots.iter().enumerate().filter(|(_, slot)| slot.open);
        open.flat_map(|(id, slot)| {
            let halves = slot.edge.halves.iter().flatten();
            let width = 2 * self.width;
            let dimensions = &self.dimensions[id * width..(id + 1) * width];
            halves
                .flat_map(|half| [half.service, half.peer])
                .chain(dimensions.iter().copied())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edges_close_in_any_order_and_the_oldest_is_known() {
        let key = |n: u8| EdgeKey {
            trace_id: TraceId([n; 16]),
            span_id: SpanId([n; 8]),
            root: false,
        };
        let mut edges = Edges::new(3, 1);
        let ids: Vec<u32> = (0..3)
            .map(|n| edges.open(key(n), i64::from(n)).unwrap())
            .collect();
        assert_eq!(edges.open(key(3), 3), None);
        edges.dimensions(ids[1], Side::Server)[0] = 7;
        assert_eq!(edges.symbols().filter(|&symbol| symbol == 7).count(), 1);
        edges.close(ids[1]);
        assert_eq!(
            (edges.find(&key(1)), edges.find(&key(2))),
            (None, Some(ids[2]))
        );
        assert_eq!(edges.symbols().filter(|&symbol| symbol == 7).count(), 0);
        let again = edges.open(key(1), 5).unwrap();
        assert_eq!(*edges.dimensions(again, Side::Server), [0]);
        let mut order = Vec::new();
        while let Some(id) = edges.oldest_outside(&(5..=i64::MAX)) {
            order.push(edges.close(id).opened_ms);
        }
        assert_eq!(order, [0, 2]);
        assert_eq!(edges.oldest_outside(&(6..=i64::MAX)), Some(again));
    }
}
