//! What is remembered of the spans of one partition.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use vivace_model::View;

use super::SPANS_PER_BREATH;
use super::ids::Ids;

/// Hashes whose places fit into the first cache of a CPU.
const TOUCHED_AT_ONCE: usize = 64;

/// Hashes of spans that were looked at one after the other.
#[derive(Default)]
struct Generation {
    ids: Ids,
    /// No offset of theirs is larger.
    last: u64,
}

/// How far a tenant's batches have been looked at: up to this row of the batch with this offset.
#[derive(Clone, Copy)]
struct Reached {
    offset: u64,
    row: usize,
}

/// The spans of one partition that were looked at lately, and which rows of which batches repeat others.
#[derive(Default)]
pub struct SeenSpans {
    /// Every span that was looked at is remembered, if its offset is not below this one. None: nothing was looked at.
    known_from: Option<u64>,
    older: Generation,
    newer: Generation,
    /// By the hash of a tenant's name. Without an entry all of its batches that are live are new.
    reached: HashMap<u64, Reached>,
    /// By offset, ascending.
    copies: BTreeMap<u64, Vec<u32>>,
    /// Rows in there.
    copied: usize,
    /// Copies of earlier batches have been forgotten.
    copies_from: u64,
    /// Everything below is in blocks.
    released: u64,
    /// Scratch space, for the rows that are being looked at.
    hashes: Vec<u64>,
}

/// What may be looked at in one go.
pub struct BatchToCheck<'v> {
    pub tenant: u64,
    pub offset: u64,
    pub view: &'v View<'v>,
    /// Rows whose spans are in blocks; ascending.
    pub in_blocks: &'v [u32],
    /// The first offset that is live.
    pub first_live: u64,
}

impl SeenSpans {
    pub fn known_from(&self, first_live: u64) -> u64 {
        self.known_from.unwrap_or(first_live)
    }

    pub fn bytes(&self) -> usize {
        self.older.ids.bytes() + self.newer.ids.bytes() + self.copied * size_of::<u32>()
    }

    fn reached(&self, tenant: u64, first_live: u64) -> Reached {
        let known = self.reached.get(&tenant).copied();
        let start = Reached {
            offset: first_live,
            row: 0,
        };
        known
            .filter(|known| known.offset >= first_live)
            .unwrap_or(start)
    }

    /// Whether a batch has been looked at as a whole. What is no longer live was, before it went into a block.
    pub fn is_known(&self, tenant: u64, offset: u64, first_live: u64) -> bool {
        offset < self.reached(tenant, first_live).offset
    }

    /// Looks at the next spans of a batch, all batches before it being known. True: there are no more.
    pub fn look(&mut self, piece: &BatchToCheck<'_>, hasher: &FixedState) -> bool {
        let BatchToCheck { offset, view, .. } = *piece;
        self.known_from.get_or_insert(piece.first_live);
        let reached = self.reached(piece.tenant, piece.first_live);
        let first = match offset.cmp(&reached.offset) {
            std::cmp::Ordering::Less => return true,
            std::cmp::Ordering::Equal => reached.row,
            std::cmp::Ordering::Greater => 0,
        };
        let end = view.span_count().min(first + SPANS_PER_BREATH);
        let mut hashes = std::mem::take(&mut self.hashes);
        hashes.clear();
        for run in run_of(view, first)..view.trace_count() {
            let (trace, rows) = view.trace_run(run);
            if rows.start >= end {
                break;
            }
            let trace = hasher.hash_one((piece.tenant, trace.0));
            let rows = rows.start.max(first)..rows.end.min(end);
            hashes.extend(rows.map(|row| hasher.hash_one((view.identity(row), trace))));
        }
        let (mut copies, mut row) = (Vec::new(), first as u32);
        for hashes in hashes.chunks(TOUCHED_AT_ONCE) {
            self.newer.ids.touch(hashes);
            self.older.ids.touch(hashes);
            for &hash in hashes {
                // What comes again is remembered anew.
                let is_new = self.newer.ids.insert(hash) && !self.older.ids.contains(hash);
                if !is_new || piece.in_blocks.binary_search(&row).is_ok() {
                    copies.push(row);
                }
                row += 1;
            }
        }
        self.hashes = hashes;
        self.newer.last = self.newer.last.max(offset);
        if !copies.is_empty() {
            self.copied += copies.len();
            self.copies.entry(offset).or_default().extend(copies);
        }
        let is_done = end == view.span_count();
        let reached = match is_done {
            true => Reached {
                offset: offset + 1,
                row: 0,
            },
            false => Reached { offset, row: end },
        };
        self.reached.insert(piece.tenant, reached);
        is_done
    }

    /// The rows of a batch that repeat others. None: that has been forgotten.
    pub fn copies(&self, offset: u64) -> Option<&[u32]> {
        let rows = self.copies.get(&offset).map_or(&[][..], Vec::as_slice);
        (offset >= self.copies_from).then_some(rows)
    }

    /// Everything below `offset` is in blocks that are listed. Forgets the older half of the spans, if there are enough newer ones and
    /// none of the older ones is live. Returns whether it has.
    pub fn release(&mut self, offset: u64, generation: usize) -> bool {
        // Who took live data a moment ago still wants to know; that is over by the time that the next section is in blocks.
        self.copies_from = self.released;
        self.copies = self.copies.split_off(&self.copies_from);
        self.copied = self.copies.values().map(Vec::len).sum();
        self.released = self.released.max(offset);
        self.reached.retain(|_, reached| reached.offset >= offset);
        let forgets = self.newer.ids.len() >= generation && self.older.last < offset;
        if forgets {
            std::mem::swap(&mut self.older, &mut self.newer);
            if self.newer.ids.len() > 0 {
                self.known_from = self.known_from.max(Some(self.newer.last + 1));
            }
            self.newer.last = 0;
            self.newer.ids.clear(2 * generation);
        }
        forgets
    }
}

/// The trace that a row belongs to.
fn run_of(view: &View<'_>, row: usize) -> usize {
    let starts = view.trace_starts();
    let (mut low, mut high) = (0, view.trace_count());
    while high - low > 1 {
        let middle = low.midpoint(high);
        match starts.get(middle) as usize <= row {
            true => low = middle,
            false => high = middle,
        }
    }
    low
}
