//! Divides a track into segments that each have one level, by circular binary segmentation.

use std::ops::Range;

use vivace_sort::ColdSort;

use super::Signal;
use super::track::{Totals, Track};
use crate::limits::SPLITS;
use crate::sides::Sides;
use crate::thresholds::*;

/// A stretch that differs from the rest of a segment.
struct Split {
    segment: Range<usize>,
    inner: Range<usize>,
    gain: f64,
}

/// Returns the position that halves the probability, given twice the log-likelihood of each. It is closer to the truth than the likeliest.
pub(super) fn median(likelihoods: &[f64]) -> Option<usize> {
    let most = likelihoods.iter().copied().fold(f64::MIN, f64::max);
    let weights = || likelihoods.iter().map(|one| ((one - most) / 2.0).exp());
    let (all, mut sum) = (weights().sum::<f64>(), 0.0);
    weights().position(|weight| {
        sum += weight;
        sum > all / 2.0
    })
}

impl Track {
    /// Returns twice the log-likelihood ratio of a difference in either direction.
    fn contrast(&self, signal: Signal, one: Totals, other: Totals) -> f64 {
        if one.traces.min(other.traces) < LEAST_TRACES {
            return f64::NEG_INFINITY;
        }
        match one.level(signal) < other.level(signal) {
            true => self.likelihood(signal, Sides::new(one, other)),
            false => self.likelihood(signal, Sides::new(other, one)),
        }
    }

    /// Tries each stretch that lasts to the end, and stretches of growing lengths, a third of a length apart.
    fn best_split(&self, signal: Signal, segment: Range<usize>) -> Option<Split> {
        let (all, first, last) = (self.of(segment.clone()), segment.start, segment.end);
        let best = |stretches: &mut dyn Iterator<Item = Range<usize>>| {
            let rated = stretches.map(|inner| {
                let inside = self.of(inner.clone());
                let penalty = SPLIT_PENALTIES[usize::from(inner.end < last)];
                (self.contrast(signal, all - inside, inside) - penalty, inner)
            });
            rated.max_by(|a, b| a.0.total_cmp(&b.0))
        };
        let lengths =
            std::iter::successors(Some(1_usize), |length| Some(length + length.div_ceil(2)))
                .take_while(|length| *length < segment.len());
        let inner = lengths.flat_map(|length| {
            (first + 1..last - length)
                .step_by(length.div_ceil(3))
                .map(move |start| start..start + length)
        });
        let (_, rough) = best(&mut inner.chain((first + 1..last).map(|start| start..last)))?;
        let (_, rough) = best(&mut (rough.start + 1..=last).map(|end| rough.start..end))?;
        let (gain, inner) = best(&mut (first + 1..rough.end).map(|start| start..rough.end))?;
        (gain > 0.0).then_some(Split {
            segment,
            inner,
            gain,
        })
    }

    /// Returns the borders of the segments, with 0 and the length of the track.
    pub fn borders(&self, signal: Signal) -> Vec<usize> {
        let mut borders = vec![0, self.len()];
        let split = |segment| self.best_split(signal, segment);
        let mut splits = Vec::from_iter(split(0..self.len()));
        for _ in 0..SPLITS {
            splits.cold_sort_by(|a, b| a.gain.total_cmp(&b.gain));
            let Some(Split { segment, inner, .. }) = splits.pop() else {
                break;
            };
            borders.extend([inner.start, inner.end]);
            let parts = [segment.start..inner.start, inner.end..segment.end, inner];
            splits.extend(parts.into_iter().filter_map(split));
        }
        borders.cold_sort();
        borders.dedup();
        // Each was found before its neighbors were known.
        for at in 1..borders.len() - 1 {
            let (first, last) = (borders[at - 1], borders[at + 1]);
            let contrast = |border: usize| {
                self.contrast(signal, self.of(first..border), self.of(border..last))
            };
            if contrast(borders[at]).is_finite() {
                let contrasts = Vec::from_iter((first + 1..last).map(contrast));
                borders[at] = first + 1 + median(&contrasts).unwrap_or(0);
            }
        }
        borders
    }
}
