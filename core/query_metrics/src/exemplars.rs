//! Spans shown as examples (traceql.md §7.8): a few, spread over time. Each time slot keeps its two traces with the smallest IDs, and of
//! each the span with the smallest hash of its start's millisecond. So the choice depends on the spans alone, not on where they lie or who reads them.

use std::cmp::Ordering;

use vivace_model::TraceId;
use vivace_sort::ColdSort;

use crate::exemplar_rows::FirstRows;
use crate::labels::tie_order;
use crate::limits::{EXEMPLARS_PER_SLOT, MAX_EXEMPLARS};
use crate::series::{Labels, MetricsRequest};

/// Where the step allows, borders of slots are multiples of this: rollups are no finer.
const GRAIN: u64 = 10_000_000_000;

/// Projections store no finer start times.
const MILLISECOND: u64 = 1_000_000;

const _: () = assert!(
    MAX_EXEMPLARS / 2 + 2 < u64::BITS,
    "a set of slots is a word"
);

/// The halves of a trace's ID. Smaller ones win.
pub(crate) type TraceRank = (u64, u64);

/// A span that was chosen.
#[derive(Clone, Debug)]
pub(crate) struct Chosen {
    /// The two are a `TraceRank`. Processes of earlier releases send hashes, which order as well.
    pub(crate) rank: u64,
    pub(crate) trace: u64,
    pub(crate) unix_nano: u64,
    pub(crate) interval: u32,
    /// Number of the group in its partial results, or side of a `compare`.
    pub(crate) series: u32,
    /// Of histograms.
    pub(crate) bucket: u8,
    /// NaN: that of the sample.
    pub(crate) value: f64,
    pub(crate) labels: Labels,
}

impl Chosen {
    fn trace_rank(&self) -> TraceRank {
        (self.rank, self.trace)
    }

    /// `Less`: this one is better. Of spans that start together, what they show decides.
    fn order(&self, other: &Self) -> Ordering {
        let key = |one: &Self| {
            (
                one.trace_rank(),
                span_rank(one.unix_nano),
                one.bucket,
                one.interval,
            )
        };
        fn names(one: &Chosen) -> impl Iterator<Item = &str> {
            one.labels.iter().map(|(name, _)| &**name)
        }
        (key(self).cmp(&key(other)))
            .then_with(|| self.value.total_cmp(&other.value))
            .then_with(|| names(self).cmp(names(other)))
            .then_with(|| tie_order(&self.labels, &other.labels))
    }
}

/// The best spans of each time slot.
#[derive(Clone, Debug)]
pub(crate) struct Reservoir {
    /// Slot `i` is (`borders[i]`, `borders[i + 1]`].
    pub(crate) borders: Vec<u64>,
    max: u32,
    /// The length of an interval.
    pub(crate) step: u64,
    /// By slot, best first.
    pub(crate) slots: Vec<Vec<Chosen>>,
    /// Only within a job whose chunks have no trace IDs.
    pub(crate) first_rows: Option<FirstRows>,
}

/// Divides time into slots, from the Unix epoch on: `slots` of them in every `grains` grains. So a range that moves keeps its slots.
#[derive(Clone, Copy)]
pub(crate) struct SlotGrid {
    pub grain: u64,
    pub grains: u64,
    slots: u64,
}

impl SlotGrid {
    /// For at most `max` exemplars. Slots are made of whole intervals if there are enough, else of `GRAIN`s or milliseconds.
    pub(crate) fn new(request: &MetricsRequest, max: u32) -> Option<Self> {
        let (slots, step) = (u64::from(max / 2).max(1), request.step.max(1));
        let len = request.end.saturating_sub(request.start);
        // The last interval of a range up to now grows with each refresh.
        let len = len
            .checked_next_multiple_of(step)
            .filter(|_| len > step)
            .unwrap_or(len);
        let mut grains = [step, GRAIN, MILLISECOND].into_iter();
        let grain = grains
            .find(|&grain| len.div_ceil(grain) >= slots)
            .unwrap_or(1);
        (max > 0).then(|| Self {
            grain,
            grains: len.div_ceil(grain).max(slots),
            slots,
        })
    }

    /// Returns the end of each slot that overlaps the range.
    fn ends(self, request: &MetricsRequest) -> impl Iterator<Item = u64> {
        let phase = if self.grain == request.step {
            request.start % self.grain
        } else {
            0
        };
        let [grain, grains, slots, start, end, phase] = [
            self.grain,
            self.grains,
            self.slots,
            request.start,
            request.end,
            phase,
        ]
        .map(u128::from);
        let borders = (start / grain * slots / grains + 1..)
            .map(move |slot| (slot * grains).div_ceil(slots) * grain + phase);
        borders
            .take_while(move |border| *border < end)
            .chain([end])
            .map(|border| border as u64)
    }
}

impl Reservoir {
    /// For at most `max` exemplars.
    pub(crate) fn new(request: &MetricsRequest, max: u32) -> Self {
        let ends = SlotGrid::new(request, max)
            .into_iter()
            .flat_map(|grid| grid.ends(request));
        let borders = Vec::from_iter([request.start].into_iter().chain(ends));
        let (len, slots) = (request.end.saturating_sub(request.start), borders.len() - 1);
        Self {
            borders,
            max,
            step: if request.is_instant {
                len
            } else {
                request.step
            },
            slots: vec![Vec::new(); slots],
            first_rows: None,
        }
    }

    #[inline]
    pub(crate) fn slot(&self, unix_nano: u64) -> usize {
        let inner = self.borders.get(1..self.slots.len()).unwrap_or_default();
        inner.partition_point(|&border| border < unix_nano)
    }

    /// The last trace of a slot that is full.
    pub(crate) fn worst(&self, slot: usize) -> Option<TraceRank> {
        let last = self.slots.get(slot)?.get(EXEMPLARS_PER_SLOT - 1);
        last.map(Chosen::trace_rank)
    }

    /// Runs of slots that a trace or a later one can enter: as bits, and as the borders of their time.
    pub(crate) fn open_runs(&self, trace: TraceRank) -> impl Iterator<Item = (u64, (u64, u64))> {
        let is_open = |&slot: &usize| self.worst(slot).is_none_or(|worst| trace <= worst);
        let open = (0..self.slots.len()).filter(is_open);
        let mut open = open.fold(0u64, |open, slot| open | 1 << slot);
        std::iter::from_fn(move || {
            let first = (open != 0).then(|| open.trailing_zeros())?;
            let end = first + (open >> first).trailing_ones();
            let run = open & ((1 << end) - 1);
            open -= run;
            let border = |slot: u32| self.borders[slot as usize];
            Some((run, (border(first), border(end))))
        })
    }

    /// Whether a span of a trace with that start may be kept.
    pub(crate) fn wants(&self, trace: TraceRank, unix_nano: u64) -> bool {
        let number = self.slot(unix_nano);
        let Some(slot) = self.slots.get(number) else {
            return false;
        };
        match slot.iter().find(|other| other.trace_rank() == trace) {
            Some(same) => span_rank(unix_nano) <= span_rank(same.unix_nano),
            None => self.worst(number).is_none_or(|worst| trace < worst),
        }
    }

    /// Keeps it if it is the best span of one of the best traces of its slot.
    pub(crate) fn offer(&mut self, chosen: Chosen) {
        let number = self.slot(chosen.unix_nano);
        if let Some(slot) = self.slots.get_mut(number) {
            let place = slot.partition_point(|other| other.order(&chosen).is_le());
            slot.insert(place, chosen);
            slot.dedup_by_key(|one| one.trace_rank());
            slot.truncate(EXEMPLARS_PER_SLOT);
        }
    }

    /// `series` gives the number that a series of `other` has here; None drops its exemplars.
    pub(crate) fn merge(&mut self, other: Self, series: impl Fn(u32) -> Option<u32>) {
        for mut chosen in other.slots.into_iter().flatten() {
            if let Some(number) = series(chosen.series) {
                chosen.series = number;
                self.offer(chosen);
            }
        }
    }

    /// By time, as many as are wanted, one of a trace.
    pub(crate) fn chosen(&self) -> Vec<&Chosen> {
        let mut all: Vec<_> = self.slots.iter().flatten().collect();
        all.cold_sort_by(|one, other| one.order(other));
        all.dedup_by_key(|chosen| chosen.trace_rank());
        all.truncate(self.max as usize);
        all.cold_sort_by_key(|chosen| chosen.unix_nano / MILLISECOND);
        all
    }
}

pub(crate) fn trace_rank(id: &TraceId) -> TraceRank {
    let bits = u128::from_be_bytes(id.0);
    ((bits >> 64) as u64, bits as u64)
}

/// Orders the spans of a trace, so that its root is not always the exemplar (the finalizer of SplitMix64).
pub(crate) fn span_rank(unix_nano: u64) -> u64 {
    let millis = unix_nano / MILLISECOND;
    let bits = (millis ^ (millis >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(trace: u64, millis: u64) -> Chosen {
        Chosen {
            rank: span_rank(trace * MILLISECOND),
            trace,
            unix_nano: millis * MILLISECOND,
            interval: 0,
            series: 7,
            bucket: 0,
            value: f64::NAN,
            labels: Vec::new(),
        }
    }

    fn with_step(end: u64, step: u64, max: u32) -> Reservoir {
        let request = MetricsRequest {
            start: 0,
            end,
            step,
            is_instant: false,
            exemplars: max,
            max_series: 0,
        };
        Reservoir::new(&request, max)
    }

    fn reservoir_of(end: u64, max: u32) -> Reservoir {
        with_step(end * MILLISECOND, MILLISECOND, max)
    }

    #[test]
    fn borders_are_those_of_intervals_or_of_rollups() {
        assert_eq!(with_step(65, 10, 6).borders, [0, 30, 50, 65]);
        let borders = [0, 4, 7].map(|grains| grains * GRAIN);
        assert_eq!(with_step(7 * GRAIN, 6 * GRAIN, 6).borders, borders);
        assert_eq!(with_step(90, 90, 6).borders, [0, 30, 60, 90]);
        let slots = [1, 30, 31, 90].map(|at| with_step(90, 90, 6).slot(at));
        assert_eq!(slots, [0, 0, 1, 2]);
    }

    fn found(reservoir: &Reservoir) -> Vec<(u64, u64)> {
        let all = reservoir.chosen();
        all.iter()
            .map(|chosen| (chosen.trace, chosen.unix_nano / MILLISECOND))
            .collect()
    }

    #[test]
    fn spread_over_time_and_bounded() {
        let mut reservoir = reservoir_of(1000, 10);
        for at in 1..=1000 {
            reservoir.offer(chosen(at, at));
        }
        let all = found(&reservoir);
        assert_eq!(all.len(), 10);
        for slot in 0..5 {
            let inside = |at: &u64| (slot * 200 + 1..=slot * 200 + 200).contains(at);
            assert_eq!(all.iter().filter(|(_, at)| inside(at)).count(), 2);
        }
        assert!(all.is_sorted_by_key(|(_, at)| *at));
    }

    #[test]
    fn one_of_a_trace_and_none_if_off() {
        let mut reservoir = reservoir_of(1000, 100);
        for at in 1..=1000 {
            reservoir.offer(chosen(1, at));
        }
        assert_eq!(found(&reservoir).len(), 1);
        let mut off = reservoir_of(1000, 0);
        off.offer(chosen(1, 1));
        assert!(found(&off).is_empty());
        let mut one = reservoir_of(1000, 1);
        (1..=9).for_each(|at| one.offer(chosen(at, at)));
        assert_eq!(found(&one).len(), 1);
    }

    #[test]
    fn merging_in_any_order_chooses_the_same() {
        let part = |from: u64| {
            let mut part = reservoir_of(999, 20);
            (from..1000)
                .step_by(3)
                .for_each(|at| part.offer(chosen(at / 7 % 41, at)));
            part
        };
        let mut forth = reservoir_of(999, 20);
        (1..=3).for_each(|from| forth.merge(part(from), |series| Some(series + 1)));
        let mut back = reservoir_of(999, 20);
        (1..=3)
            .rev()
            .for_each(|from| back.merge(part(from), |series| Some(series + 1)));
        assert_eq!(found(&forth), found(&back));
        assert!(forth.chosen().iter().all(|chosen| chosen.series == 8));
        forth.merge(part(1), |_| None);
        assert_eq!(found(&forth), found(&back));
    }
}
