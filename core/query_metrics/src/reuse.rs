//! Lets a query use the partial results of the same query over another range.

use std::ops::RangeInclusive;

use vivace_boxed::boxed;
use vivace_pause::{Pacer, Pause};

use crate::accumulate::{Points, Window};
use crate::exemplars::{Chosen, SlotGrid};
use crate::limits::{GROUP_WORK, MAX_INTERVALS, PAUSE_EVERY};
use crate::time::count_intervals;
use crate::{MetricsPlan, MetricsRequest, Partials};

/// Renumbers intervals for a range with another start.
#[derive(Clone, Copy)]
pub(crate) struct Shift {
    by: i64,
    /// Those of the new range.
    intervals: u32,
}

impl Shift {
    /// Returns a copy without the slots outside the new range.
    pub(crate) fn apply<T: Copy>(self, window: &Window<T>) -> Window<T> {
        let first = i64::from(window.first).saturating_add(self.by);
        let index = |interval: i64| {
            interval
                .saturating_sub(first)
                .clamp(0, window.slots.len() as i64) as usize
        };
        Window {
            first: first.clamp(0, self.intervals.into()) as u32,
            slots: window.slots[index(0)..index(self.intervals.into())].to_vec(),
        }
    }

    fn apply_to_points(self, points: &Points) -> Points {
        match points {
            Points::Count(window) => Points::Count(self.apply(window)),
            Points::Least(window) => Points::Least(self.apply(window)),
            Points::Greatest(window) => Points::Greatest(self.apply(window)),
            Points::Total(window) => Points::Total(self.apply(window)),
            Points::Buckets(buckets) => Points::Buckets(buckets.shifted(self)),
            Points::Histograms(histograms) => Points::Histograms(histograms.shifted(self)),
        }
    }
}

impl MetricsPlan {
    /// Returns all that the range and the step mean for spans with these start times. Where that is equal for two plans of a
    /// query, each can [reuse](Self::reuse) the other's partial results.
    pub fn range_key(&self, starts: &RangeInclusive<u64>) -> [u64; 6] {
        let MetricsRequest {
            start,
            end,
            step,
            is_instant,
            ..
        } = self.request;
        let (step, phase) = if is_instant {
            (0, 0)
        } else {
            (step, start % step)
        };
        let grid = SlotGrid::new(&self.request, self.exemplars());
        let (grain, grains) = grid.map_or((0, 0), |grid| (grid.grain, grid.grains));
        [
            self.counted_after.max(starts.start().saturating_sub(1)),
            end.min(*starts.end()),
            step,
            phase,
            grain,
            grains,
        ]
    }

    /// Returns the plan that reads the wire form of a job over another range. None: no plan has that range.
    pub fn with_range(&self, start: u64, end: u64) -> Option<Self> {
        let is_aligned_here = !self.request.is_instant
            && self
                .leaves()
                .iter()
                .any(|leaf| leaf.compare_filter().is_some());
        let start = if is_aligned_here {
            start - start % self.request.step
        } else {
            start
        };
        let intervals = if self.request.is_instant {
            1
        } else {
            count_intervals(start, end, self.request.step)
        };
        (start < end && intervals <= MAX_INTERVALS).then(|| {
            let mut plan = self.clone();
            (plan.request.start, plan.request.end, plan.intervals) = (start, end, intervals as u32);
            plan
        })
    }

    /// Returns a copy of partial results, with the intervals of this plan.
    #[boxed]
    pub async fn reuse(&self, partials: &Partials, pause: Pause) -> Partials {
        let MetricsRequest {
            start,
            step,
            is_instant,
            ..
        } = self.request;
        let by = match is_instant {
            true => 0,
            false => (partials.start / step)
                .wrapping_sub(start / step)
                .cast_signed(),
        };
        let (shift, mut pacer) = (
            Shift {
                by,
                intervals: self.intervals,
            },
            Pacer::new(pause, PAUSE_EVERY),
        );
        let (mut copy, mut clock) = (self.no_partials(), self.clock());
        (copy.room, copy.has_run) = (partials.room, partials.has_run);
        for (into, leaf) in copy.leaves.iter_mut().zip(&partials.leaves) {
            (into.groups, into.is_cut) = (leaf.groups.copy_of_index(), leaf.is_cut);
            for (key, points) in &leaf.groups.all {
                into.groups
                    .all
                    .push((key.clone(), shift.apply_to_points(points)));
                pacer.after(GROUP_WORK + points.points()).await;
            }
            into.comparison = leaf.comparison.shifted(shift, &mut pacer).await;
            for chosen in leaf.exemplars.slots.iter().flatten() {
                if let Some(interval) = clock.interval(chosen.unix_nano) {
                    into.exemplars.offer(Chosen {
                        interval,
                        ..chosen.clone()
                    });
                }
            }
        }
        copy
    }
}
