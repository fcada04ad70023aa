//! What jobs have counted so far.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use vivace_boxed::boxed;
use vivace_pause::{Pacer, Pause, block_on, never};

use crate::accumulate::{Points, Room};
use crate::compare::{Comparison, spread};
use crate::exemplars::Reservoir;
use crate::group::IGNORED;
use crate::histogram::{Histograms, scale_for};
use crate::labels::GroupKey;
use crate::limits::{GROUP_WORK, MAX_POINTS, MAX_SCALE, PAUSE_EVERY};

/// Partial results of all leaves of one plan: owned, and free to go to another thread. Those of one plan merge in any order.
#[derive(Clone, Debug)]
pub struct Partials {
    pub(crate) leaves: Vec<LeafPartial>,
    pub(crate) room: Room,
    /// Whether the tenant has data in the range, though none may match. Only then does an empty count make a series of zeros.
    pub has_run: bool,
    /// Unix nanoseconds: the start of the first interval.
    pub(crate) start: u64,
}

impl Partials {
    /// Adds what another job of the same plan found. Parts without room are left out, and make the answer partial.
    #[boxed]
    pub async fn merge_pausing(&mut self, other: Self, pause: Pause) {
        let mut pacer = Pacer::new(pause, PAUSE_EVERY);
        self.has_run |= other.has_run;
        for (leaf, other) in self.leaves.iter_mut().zip(other.leaves) {
            leaf.merge(other, &mut self.room, &mut pacer).await;
        }
        self.fit_scale(pause).await;
    }

    /// The same without yielding.
    pub fn merge(&mut self, other: Self) {
        block_on(self.merge_pausing(other, never));
    }

    /// Frees their memory a little at a time.
    #[boxed]
    pub async fn discard(self, pause: Pause) {
        let mut pacer = Pacer::new(pause, PAUSE_EVERY);
        for leaf in self.leaves {
            for _ in leaf.groups.all {
                pacer.after(GROUP_WORK).await;
            }
            for _ in leaf
                .comparison
                .attributes
                .into_iter()
                .flat_map(|counts| counts.values)
            {
                pacer.after(GROUP_WORK).await;
            }
        }
    }

    /// Lowers the scale of all histograms to the highest at which they fit together.
    pub(crate) async fn fit_scale(&mut self, pause: Pause) {
        let scale = scale_for(self.histograms().map(Histograms::tile_count).sum());
        let leaves = self.leaves.iter_mut().filter(|_| scale < MAX_SCALE);
        let mut pacer = Pacer::new(pause, PAUSE_EVERY);
        for (_, points) in leaves.flat_map(|leaf| &mut leaf.groups.all) {
            if let Points::Histograms(histograms) = points
                && histograms.scale() > scale
            {
                histograms.lower_to(scale);
                pacer.after(GROUP_WORK + histograms.tile_count()).await;
            }
        }
    }

    fn histograms(&self) -> impl Iterator<Item = &Histograms> {
        let leaves = self.leaves.iter();
        let leaves = leaves.filter(|leaf| leaf.groups.empty.histograms().is_some());
        let groups = leaves.flat_map(|leaf| &leaf.groups.all);
        groups.filter_map(|(_, points)| points.histograms())
    }

    /// Whether they have exponential histograms, which need `wire::HistogramPartialsForm`.
    pub fn has_histograms(&self) -> bool {
        self.histograms().next().is_some()
    }

    /// Counts, sums and weights of averages times the factor: spans that were read stand for others (`Sampler::factor`).
    pub fn multiply(&mut self, factor: f64) {
        if factor == 1.0 {
            return;
        }
        for leaf in &mut self.leaves {
            for (_, points) in &mut leaf.groups.all {
                points.multiply(factor);
            }
            leaf.comparison.multiply(factor);
        }
    }

    /// Series so far, and whether some were left out.
    pub fn series(&self) -> (usize, bool) {
        let count = self.leaves.iter().map(|leaf| leaf.groups.all.len()).sum();
        let is_partial = self.leaves.iter().any(LeafPartial::is_partial);
        (count, is_partial)
    }

    /// About what they take in memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        const GROUP_BYTES: usize = 200;
        const POINT_BYTES: usize = 24;
        const TILE_BYTES: usize = 8;
        const EXEMPLAR_BYTES: usize = 256;
        let leaves = self.leaves.iter().map(|leaf| {
            let groups = &leaf.groups.all;
            // This is asked after every chunk. The room has counted the points of a single leaf.
            let points = match self.leaves.len() {
                1 if !groups.is_empty() => MAX_POINTS.saturating_sub(self.room.0),
                _ => groups.iter().map(|(_, points)| points.points()).sum(),
            };
            let point_bytes = match groups.first() {
                Some((_, Points::Histograms(_))) => TILE_BYTES,
                _ => POINT_BYTES,
            };
            let exemplars: usize = leaf.exemplars.slots.iter().map(Vec::len).sum();
            groups.len() * GROUP_BYTES
                + points * point_bytes
                + exemplars * EXEMPLAR_BYTES
                + leaf.comparison.memory_bytes()
        });
        leaves
            .chain(self.histograms().map(Histograms::count_bytes))
            .sum()
    }
}

/// Partial results of one leaf.
#[derive(Clone, Debug)]
pub(crate) struct LeafPartial {
    pub(crate) groups: Groups,
    /// Of `compare`; empty for all others.
    pub(crate) comparison: Comparison,
    pub(crate) exemplars: Reservoir,
    /// Values by interval had no room.
    pub(crate) is_cut: bool,
}

impl LeafPartial {
    pub(crate) fn is_partial(&self) -> bool {
        self.is_cut || self.groups.is_cut || self.comparison.is_cut
    }

    async fn merge(&mut self, other: Self, room: &mut Room, pacer: &mut Pacer) {
        self.is_cut |= other.is_cut;
        self.groups.is_cut |= other.groups.is_cut;
        let mut numbers = Vec::with_capacity(other.groups.all.len());
        for (key, points) in other.groups.all {
            pacer.after(GROUP_WORK + points.points()).await;
            // Those of a group that is new here are moved.
            let known = self.groups.all.len();
            let number = self.groups.number_of(key);
            numbers.push(number);
            match self.groups.all.get_mut(number as usize) {
                Some((_, mine)) if number as usize >= known && room.take(points.points()) => {
                    *mine = points
                }
                Some((_, mine)) => self.is_cut |= !mine.merge(&points, room),
                None => {}
            }
        }
        let of_comparison = !other.comparison.is_empty();
        self.is_cut |= !self.comparison.merge(other.comparison, room, pacer).await;
        self.exemplars.merge(other.exemplars, |series| {
            if of_comparison {
                return Some(series);
            }
            let number = numbers.get(series as usize).copied();
            number.filter(|&number| number != IGNORED)
        });
    }
}

/// Groups of spans with their values, numbered in the order in which they came.
#[derive(Clone, Debug)]
pub(crate) struct Groups {
    /// The hash and the number of each group. With the hashes here, growing reads no key.
    index: HashTable<(u32, u32)>,
    hasher: RandomState,
    pub(crate) all: Vec<(GroupKey, Points)>,
    /// What a new group begins with.
    empty: Points,
    max: u32,
    /// There were more groups than `max`.
    pub(crate) is_cut: bool,
}

impl Groups {
    pub(crate) fn new(empty: Points, max: u32) -> Self {
        Self {
            index: HashTable::new(),
            hasher: RandomState::default(),
            all: Vec::new(),
            empty,
            max,
            is_cut: false,
        }
    }

    /// Returns a copy whose `all` the caller fills, with the same keys in the same order.
    pub(crate) fn copy_of_index(&self) -> Self {
        Self {
            index: self.index.clone(),
            hasher: self.hasher.clone(),
            all: Vec::with_capacity(self.all.len()),
            empty: self.empty.clone(),
            ..*self
        }
    }

    /// The number of a group, which is made if there is room for it; else `IGNORED`.
    pub(crate) fn number_of(&mut self, key: GroupKey) -> u32 {
        self.number_by(key, GroupKey::eq)
    }

    /// Like `number_of`, with another test for equal keys.
    pub(crate) fn number_by(
        &mut self,
        key: GroupKey,
        is_equal: impl Fn(&GroupKey, &GroupKey) -> bool,
    ) -> u32 {
        let hash = self.hasher.hash_one(&key) as u32;
        let is_it =
            |known: &(u32, u32)| known.0 == hash && is_equal(&self.all[known.1 as usize].0, &key);
        if let Some(&(_, number)) = self.index.find(spread(hash), is_it) {
            self.all[number as usize].0.unify(&key);
            return number;
        }
        let number = self.all.len() as u32;
        if number >= self.max {
            self.is_cut = true;
            return IGNORED;
        }
        self.all.push((key, self.empty.clone()));
        self.index
            .insert_unique(spread(hash), (hash, number), |known| spread(known.0));
        number
    }
}
