//! The exponential histograms of one series, one for each interval.
//!
//! A **tile** has the counts of one octave in one interval: 2^scale of them. Only tiles with spans exist. Their number does not depend on
//! the scale, and a part of the spans never has more than all have. So every split of a query into jobs ends at the same scale.

use std::ops::Range;

use vivace_model::prefetch;
use vivace_sort::ColdSort;

use crate::accumulate::{Buckets, Count, Room, Slot, Window};
use crate::exponential::Step;
use crate::limits::{MAX_FINE_COUNTS, MAX_SCALE};
use crate::quantile::bucket_of;
use crate::reuse::Shift;

/// Counts of a tile at the highest scale.
pub(crate) const TILE: usize = 1 << MAX_SCALE;

/// The highest scale at which so many tiles fit into a query.
pub(crate) fn scale_for(tiles: usize) -> u8 {
    let fits = |scale: &u8| tiles << scale <= MAX_FINE_COUNTS;
    (1..=MAX_SCALE).rev().find(fits).unwrap_or(0)
}

/// The number of a tile, from 1 on, and below it the place of its highest step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tile(u32);

impl Tile {
    #[inline(always)]
    fn counts(self, scale: u8) -> Range<usize> {
        let number = (self.0 >> Step::BITS) as usize;
        (number - 1) << scale..number << scale
    }

    pub(crate) fn top(self) -> u8 {
        self.0 as u8 & Step::LAST_PLACE
    }
}

impl Slot for Tile {
    const EMPTY: Self = Self(0);

    #[inline(always)]
    fn merge(&mut self, other: Self) {
        self.0 = self.0.max(other.0);
    }

    fn multiply(&mut self, _: f64) {}
}

/// The counts of all tiles. Most fit 16 bits, and a scan is limited by cache misses.
#[derive(Clone, Debug)]
enum Counts {
    Whole(Vec<u16>),
    Weighted(Vec<f64>),
}

impl Counts {
    fn len(&self) -> usize {
        match self {
            Self::Whole(counts) => counts.len(),
            Self::Weighted(counts) => counts.len(),
        }
    }

    #[inline(always)]
    fn get(&self, index: usize) -> f64 {
        match self {
            Self::Whole(counts) => f64::from(counts[index]),
            Self::Weighted(counts) => counts[index],
        }
    }

    fn sum(&self, range: Range<usize>) -> f64 {
        match self {
            Self::Whole(counts) => {
                counts[range].iter().map(|&one| u64::from(one)).sum::<u64>() as f64
            }
            Self::Weighted(counts) => counts[range].iter().sum(),
        }
    }

    fn grow(&mut self, more: usize) {
        fn grow<T: Clone + Default>(counts: &mut Vec<T>, more: usize) {
            if counts.capacity() - counts.len() < more {
                counts.reserve_exact(more + counts.len() / 2);
            }
            counts.resize(counts.len() + more, T::default());
        }
        match self {
            Self::Whole(counts) => grow(counts, more),
            Self::Weighted(counts) => grow(counts, more),
        }
    }

    #[inline(always)]
    fn add(&mut self, index: usize, weight: f64) {
        match self {
            Self::Whole(counts) if weight == 1.0 && counts[index] < u16::MAX => counts[index] += 1,
            Self::Weighted(counts) => counts[index] += weight,
            Self::Whole(counts) => match counts[index].checked_add(weight as u16) {
                Some(sum) if f64::from(weight as u16) == weight => counts[index] = sum,
                _ => self.weigh(1.0)[index] += weight,
            },
        }
    }

    /// Adds a tile of the highest scale at once. False, and unchanged: its counts have to be added one by one.
    #[inline(always)]
    fn add_tile<T: Copy + Into<u32>>(&mut self, first: usize, more: &[T; TILE]) -> bool {
        let Self::Whole(counts) = self else {
            return false;
        };
        let Some(counts) = counts[first..].first_chunk_mut::<TILE>() else {
            return false;
        };
        let more: [u32; TILE] = more.map(Into::into);
        let pairs = counts.iter().zip(more);
        if pairs.fold(0, |bits, (&one, more)| bits | u32::from(one) | more)
            > u32::from(u16::MAX / 2)
        {
            return false;
        }
        for (count, more) in counts.iter_mut().zip(more) {
            *count += more as u16;
        }
        true
    }

    #[inline(always)]
    fn prefetch(&self, index: usize) {
        match self {
            Self::Whole(counts) => counts.get(index).map(prefetch),
            Self::Weighted(counts) => counts.get(index).map(prefetch),
        };
    }

    #[cold]
    fn weigh(&mut self, factor: f64) -> &mut [f64] {
        let counts = (0..self.len()).map(|index| self.get(index) * factor);
        *self = Self::Weighted(counts.collect());
        match self {
            Self::Weighted(counts) => counts,
            Self::Whole(_) => &mut [],
        }
    }
}

/// What becomes of small values in power-of-two buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Small {
    Kept,
    /// Below 2.
    Skipped,
    /// From 0 to 2.
    InFirstBucket,
}

#[derive(Clone, Debug)]
pub(crate) struct Histograms {
    /// By octave, as a `u16`.
    tiles: Buckets<Tile>,
    counts: Counts,
    scale: u8,
    small: Small,
}

impl Histograms {
    pub(crate) fn new(scale: u8, small: Small) -> Self {
        Self {
            tiles: Buckets::default(),
            counts: Counts::Whole(Vec::new()),
            scale,
            small,
        }
    }

    pub(crate) fn shifted(&self, shift: Shift) -> Self {
        Self {
            tiles: self.tiles.shifted(shift),
            counts: self.counts.clone(),
            ..*self
        }
    }

    pub(crate) fn scale(&self) -> u8 {
        self.scale
    }

    pub(crate) fn tile_count(&self) -> usize {
        self.counts.len() >> self.scale
    }

    /// Slots of windows, as many as power-of-two buckets would take.
    pub(crate) fn points(&self) -> usize {
        self.tiles.points()
    }

    pub(crate) fn count_bytes(&self) -> usize {
        match &self.counts {
            Counts::Whole(counts) => counts.capacity() * size_of::<u16>(),
            Counts::Weighted(counts) => counts.capacity() * size_of::<f64>(),
        }
    }

    /// Ascending.
    pub(crate) fn octaves(&self) -> Vec<(i16, &Window<Tile>)> {
        let octaves = self.tiles.iter();
        let octaves = octaves.map(|(number, window)| (number.cast_signed(), window));
        let mut octaves: Vec<_> = octaves.collect();
        octaves.cold_sort_by_key(|(octave, _)| *octave);
        octaves
    }

    pub(crate) fn counts(&self, tile: Tile) -> impl Iterator<Item = f64> + '_ {
        tile.counts(self.scale).map(|index| self.counts.get(index))
    }

    /// The steps of a bucket of a tile: the first, and how many.
    pub(crate) fn steps_of(&self, bucket: usize) -> (u8, u8) {
        let steps = 1 << (Step::BITS as u8 - self.scale);
        (bucket as u8 * steps, steps)
    }

    /// Notes a step in its tile, which is made if need be. Returns the tile's first count. None: there is no room for it.
    #[inline(always)]
    fn open(&mut self, interval: u32, step: Step, room: &mut Room) -> Option<usize> {
        let window = self.tiles.window(step.octave().cast_unsigned());
        let tile = window.slot(interval, room)?;
        if *tile == Tile::EMPTY {
            *tile = new_tile(&mut self.counts, self.scale);
        }
        tile.merge(Tile(
            tile.0 - u32::from(tile.top()) + u32::from(step.place()),
        ));
        Some(tile.counts(self.scale).start)
    }

    /// False: there is no room for it.
    #[inline(always)]
    pub(crate) fn add(&mut self, interval: u32, step: Step, weight: f64, room: &mut Room) -> bool {
        let index = self.locate(interval, step, room);
        index.map(|index| self.add_at(index, weight)).is_some()
    }

    /// Begins to load what `locate` will need.
    #[inline(always)]
    pub(crate) fn prefetch_tile(&self, interval: u32, step: Step) {
        let window = self.tiles.common(step.octave().cast_unsigned());
        let tile = window.and_then(|window| {
            window
                .slots
                .get(interval.wrapping_sub(window.first) as usize)
        });
        tile.into_iter().for_each(prefetch);
    }

    /// The first half of `add`. It begins to load the count, so that the cache misses of many spans overlap.
    #[inline(always)]
    pub(crate) fn locate(&mut self, interval: u32, step: Step, room: &mut Room) -> Option<usize> {
        let bucket = step.place() >> (Step::BITS as u8 - self.scale);
        let index = self.open(interval, step, room)? + usize::from(bucket);
        self.counts.prefetch(index);
        Some(index)
    }

    #[inline(always)]
    pub(crate) fn add_at(&mut self, index: usize, weight: f64) {
        self.counts.add(index, weight);
    }

    /// Adds the buckets of the highest scale in the octave of `top`. That step must lie in the last filled bucket: when release
    /// 0.4 or an earlier one reads the wire form, it adds a tile's last count at `top`.
    #[inline(always)]
    pub(crate) fn add_tile(
        &mut self,
        (interval, top): (u32, Step),
        counts: &[u32; TILE],
        weight: f64,
        room: &mut Room,
    ) -> bool {
        let Some(first) = self.open(interval, top, room) else {
            return false;
        };
        let shift = MAX_SCALE - self.scale;
        if !(shift == 0 && weight == 1.0 && self.counts.add_tile(first, counts)) {
            for (bucket, &count) in counts.iter().enumerate() {
                self.counts
                    .add(first + (bucket >> shift), f64::from(count) * weight);
            }
        }
        true
    }

    /// False: some of it had no room.
    pub(crate) fn merge(&mut self, other: &Self, room: &mut Room) -> bool {
        self.lower_to(other.scale);
        let (shift, mut fits, mut pairs) = (other.scale - self.scale, true, Vec::new());
        for (octave, window) in other.tiles.iter() {
            for (interval, tile) in window.iter().filter(|(_, tile)| *tile != Tile::EMPTY) {
                let top = Step::new(octave.cast_signed(), tile.top());
                let Some(first) = self.open(interval, top, room) else {
                    fits = false;
                    continue;
                };
                self.counts.prefetch(first);
                other.counts.prefetch(tile.counts(other.scale).start);
                pairs.push((first, tile));
            }
            for (first, tile) in pairs.drain(..) {
                if let (MAX_SCALE, Counts::Whole(counts)) = (self.scale, &other.counts)
                    && let Some(counts) = counts[tile.counts(MAX_SCALE)].first_chunk()
                    && self.counts.add_tile(first, counts)
                {
                    continue;
                }
                for (bucket, count) in other.counts(tile).enumerate() {
                    self.counts.add(first + (bucket >> shift), count);
                }
            }
        }
        fits
    }

    /// Merges neighboring buckets, unless the scale is that low already.
    pub(crate) fn lower_to(&mut self, scale: u8) {
        if scale >= self.scale {
            return;
        }
        let shift = self.scale - scale;
        let mut counts = Counts::Whole(vec![0; self.counts.len() >> shift]);
        for index in 0..counts.len() {
            counts.add(index, self.counts.sum(index << shift..(index + 1) << shift));
        }
        (self.counts, self.scale) = (counts, scale);
    }

    pub(crate) fn multiply(&mut self, factor: f64) {
        self.counts.weigh(factor);
    }

    /// What a process of release 0.2 counts of the same spans.
    pub(crate) fn powers_of_two(&self) -> Buckets<Count> {
        let (mut buckets, mut room) = (Buckets::default(), Room::default());
        for (octave, window) in self.octaves() {
            let bound = Step::new(octave, Step::LAST_PLACE).upper();
            let number = match self.small {
                Small::Skipped if bound < 2.0 => continue,
                Small::InFirstBucket => bucket_of(bound.max(2.0)),
                _ => bucket_of(bound),
            };
            for (interval, tile) in window.iter().filter(|(_, tile)| *tile != Tile::EMPTY) {
                let count = Count(self.counts.sum(tile.counts(self.scale)));
                buckets
                    .window(number.into())
                    .add(interval, count, &mut room);
            }
        }
        buckets
    }

    /// Calls `found` with each interval that has spans, the position of a quantile, and its value.
    ///
    /// That is the middle of the bucket with the rank ⌈p·n⌉, or the lower bound of the highest step if that is less: never more than
    /// the maximum.
    pub(crate) fn quantiles(&self, quantiles: &[f64], mut found: impl FnMut(u32, usize, f64)) {
        /// Of sums of fractional weights, which depend on the order, and of products such as 0.55 · 100.
        const ROUNDING: f64 = 1e-13;
        let (octaves, mut tiles) = (self.octaves(), Vec::new());
        for interval in self.tiles.intervals() {
            tiles.clear();
            let mut all = 0.0;
            for (octave, window) in &octaves {
                let tile = window.get(interval);
                if tile != Tile::EMPTY {
                    tiles.push((*octave, tile, all));
                    all += self.counts.sum(tile.counts(self.scale));
                }
            }
            let Some(&(octave, tile, _)) = tiles.last() else {
                continue;
            };
            let (top, slack) = (Step::new(octave, tile.top()), all * ROUNDING);
            for (position, p) in quantiles.iter().enumerate() {
                let rank = (p * all - slack).ceil().max(1.0).min(all) - slack;
                let reached = tiles.partition_point(|(.., below)| *below < rank);
                let (octave, tile, mut done) = tiles[reached.saturating_sub(1)];
                let below = self.counts(tile).take_while(|count| {
                    done += count;
                    done < rank
                });
                let (first, steps) = self.steps_of(below.count().min((1 << self.scale) - 1));
                let middle = Step::new(octave, first + steps / 2);
                found(interval, position, middle.min(top).lower());
            }
        }
    }
}

#[cold]
fn new_tile(counts: &mut Counts, scale: u8) -> Tile {
    counts.grow(1 << scale);
    Tile(((counts.len() >> scale) as u32) << Step::BITS)
}
