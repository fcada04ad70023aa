//! The builder's hash table of cells.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use vivace_model::prefetch;
use vivace_pause::Pause;

use super::NANOS_PER_SECOND;
use super::cell_index::{CellIndex, NUMBER_MASK};
use super::limits::{FINE_CELLS, PAUSE_EVERY, RESOLUTIONS};

/// Histogram buckets that one cell counts. Spans with others go to a second cell of the same series and interval.
const BAND: usize = 16;

/// Cells are allocated in slabs, so that growing never holds them twice.
const SLAB: usize = 4096;

/// Spans that are added together, so that the cache misses of their cells overlap. A table may exceed its limit by as many cells.
pub(super) const PENDING: usize = 32;
const _: () = assert!(FINE_CELLS + PENDING < NUMBER_MASK as usize);

/// Stands for a row where there are fewer than two.
pub(super) const NO_ROW: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    /// The interval's end, divided by the resolution.
    pub interval: u32,
    pub series: u16,
    band: u16,
}

/// Spans of one series and interval. Several cells may have the same key; the encoder adds them up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell {
    pub key: Key,
    counts: [u16; BAND],
    pub least: u64,
    pub greatest: u64,
    pub sum: u64,
    /// The first two rows of the block that have such a span.
    pub rows: [u32; 2],
}

impl Cell {
    /// Buckets with their counts. Bucket 0 has durations below 2 ns, bucket n those up to 2^n, or 2^(n/16) if the table is fine.
    pub fn buckets(&self) -> impl Iterator<Item = (usize, u64)> {
        let counts = (usize::from(self.key.band) * BAND..).zip(self.counts);
        let filled = counts.filter(|(_, count)| *count > 0);
        filled.map(|(shifted, count)| (shifted + 1 - BAND, u64::from(count)))
    }

    /// False, and unchanged, if a number would overflow.
    fn merge(&mut self, other: &Self) -> bool {
        let pairs = self.counts.iter().zip(other.counts);
        let fits = pairs.fold(true, |all, (count, more)| all & (more <= u16::MAX - count));
        if !fits || !self.merge_all_but_counts(other) {
            return false;
        }
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        true
    }

    #[inline]
    fn merge_all_but_counts(&mut self, other: &Self) -> bool {
        let Some(sum) = self.sum.checked_add(other.sum) else {
            return false;
        };
        self.sum = sum;
        self.least = self.least.min(other.least);
        self.greatest = self.greatest.max(other.greatest);
        self.rows = vivace_query_metrics::first_two_rows(self.rows, other.rows);
        true
    }
}

#[derive(Default)]
pub(super) struct CellTable {
    slabs: Vec<Vec<Cell>>,
    len: usize,
    /// The last cell of each key.
    index: CellIndex,
    hasher: RandomState,
    /// Spans that are not in the cells yet: key, position in the band, duration and row.
    pending: Vec<(Key, usize, u64, u32)>,
    /// Index in `RESOLUTIONS`.
    resolution: usize,
    /// It has 16 buckets for each power of two.
    pub is_fine: bool,
}

impl CellTable {
    pub fn fine() -> Self {
        Self {
            is_fine: true,
            ..Self::default()
        }
    }

    pub fn seconds(&self) -> u32 {
        RESOLUTIONS[self.resolution]
    }

    pub fn is_coarsest(&self) -> bool {
        self.resolution + 1 == RESOLUTIONS.len()
    }

    /// Moves to the next resolution. None: there is none.
    pub async fn coarsen(&mut self, pause: Pause) -> Option<()> {
        let factor = RESOLUTIONS.get(self.resolution + 1)? / self.seconds();
        self.resolution += 1;
        let change = |key: &mut Key| key.interval = key.interval.div_ceil(factor);
        self.regroup(change, pause).await;
        Some(())
    }

    pub fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub fn get(&self, number: usize) -> &Cell {
        &self.slabs[number / SLAB][number % SLAB]
    }

    pub fn iter(&self) -> impl Iterator<Item = &Cell> {
        self.slabs.iter().flatten()
    }

    /// `duration` is below 2^63.
    #[inline]
    pub fn add_span(&mut self, series: u16, start: u64, duration: u64, row: u32) {
        const FINEST: u64 = RESOLUTIONS[0] as u64 * NANOS_PER_SECOND;
        // Below 2^31 for every u64.
        let mut interval = start.div_ceil(FINEST) as u32;
        if self.resolution > 0 {
            interval = interval.div_ceil(self.seconds() / RESOLUTIONS[0]);
        }
        let bucket = match self.is_fine {
            true => vivace_query_metrics::fine_bucket(duration).0,
            false => (u64::BITS - duration.saturating_sub(1).leading_zeros()) as usize,
        };
        // The band of buckets 17 to 32 has everything from 66 us to 4 s. A band of fine buckets is a power of two.
        let (band, slot) = (bucket.div_ceil(BAND), (bucket + BAND - 1) % BAND);
        let band = band as u16;
        self.pending.push((
            Key {
                interval,
                series,
                band,
            },
            slot,
            duration,
            row,
        ));
        if self.pending.len() == PENDING {
            self.flush();
        }
    }

    /// Has to come before the cells are read.
    pub fn flush(&mut self) {
        let mut pending = std::mem::take(&mut self.pending);
        self.prepare(pending.iter().map(|span| span.0));
        for (key, slot, duration, row) in pending.drain(..) {
            self.count(key, slot, duration, row);
        }
        self.pending = pending;
    }

    /// Makes room in the index for up to [`PENDING`] keys, and prefetches their slots and then their cells.
    #[inline]
    fn prepare(&mut self, keys: impl Iterator<Item = Key> + Clone) {
        if self.len + PENDING > self.index.capacity() {
            self.grow_index();
        }
        if self.len > SLAB {
            let hashes = keys.map(|key| self.hasher.hash_one(key));
            hashes.clone().for_each(|hash| self.index.prefetch(hash));
            for number in hashes.filter_map(|hash| self.index.find(hash, |_| true).1) {
                let cell = self.get(number);
                prefetch(&cell.key);
                prefetch(&cell.counts);
                prefetch(&cell.least);
            }
        }
    }

    #[cold]
    fn grow_index(&mut self) {
        self.index = CellIndex::with_capacity(2 * self.index.capacity());
        for number in 0..self.len {
            self.add_to_index(number);
        }
    }

    #[inline]
    fn add_to_index(&mut self, number: usize) {
        let key = self.get(number).key;
        let hash = self.hasher.hash_one(key);
        let (slot, _) = self.index.find(hash, |other| self.get(other).key == key);
        self.index.set(slot, hash, number);
    }

    #[inline]
    fn count(&mut self, key: Key, slot: usize, duration: u64, row: u32) {
        let mut new = Cell {
            key,
            counts: [0; BAND],
            least: duration,
            greatest: duration,
            sum: duration,
            rows: [row, NO_ROW],
        };
        if let Some(cell) = self.find(new.key)
            && cell.counts[slot] < u16::MAX
            && cell.merge_all_but_counts(&new)
        {
            cell.counts[slot] += 1;
            return;
        }
        new.counts[slot] = 1;
        self.push(new);
    }

    #[inline]
    fn find(&mut self, key: Key) -> Option<&mut Cell> {
        let has_key = |number: usize| self.get(number).key == key;
        let number = self.index.find(self.hasher.hash_one(key), has_key).1?;
        Some(&mut self.slabs[number / SLAB][number % SLAB])
    }

    fn push(&mut self, cell: Cell) {
        if self.len.is_multiple_of(SLAB) {
            self.slabs.push(Vec::with_capacity(SLAB));
        }
        self.slabs[self.len / SLAB].push(cell);
        self.add_to_index(self.len);
        self.len += 1;
    }

    /// Changes all keys, and merges the cells that then have the same.
    pub async fn regroup(&mut self, change: impl Fn(&mut Key), pause: Pause) {
        self.flush();
        self.index.clear();
        self.len = 0;
        for (number, mut slab) in std::mem::take(&mut self.slabs).into_iter().enumerate() {
            for cells in slab.chunks_mut(PENDING) {
                cells.iter_mut().for_each(|cell| change(&mut cell.key));
                self.prepare(cells.iter().map(|cell| cell.key));
                for cell in cells {
                    if !self.find(cell.key).is_some_and(|known| known.merge(cell)) {
                        self.push(*cell);
                    }
                }
            }
            if (number + 1).is_multiple_of(PAUSE_EVERY / SLAB) {
                pause().await;
            }
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.slabs.len() * SLAB * size_of::<Cell>() + self.index.memory_bytes()
    }
}
