//! Series of quantiles and histograms.

use std::borrow::Cow;

use vivace_sort::ColdSort;
use vivace_traceql::Static;

use super::{NANOS, Table, row_exemplar};
use crate::accumulate::{Buckets, Count, Points, Slot as _};
use crate::exemplars::Chosen;
use crate::exponential::Step;
use crate::histogram::{Histograms, Tile};
use crate::labels::{BUCKET, QUANTILE};
use crate::partials::{LeafPartial, Partials};
use crate::plan::MetricsPlan;
use crate::quantile::{Bound, bound, quantile};
use crate::second_stage::RowExemplar;
use crate::series::Labels;

/// What a group has counted. All groups of a leaf have the same variant.
enum Counted<'a> {
    PowersOfTwo(Cow<'a, Buckets<Count>>),
    Exponential(&'a Histograms),
}

fn has_powers_of_two(part: &LeafPartial) -> bool {
    let mut groups = part.groups.all.iter();
    groups.any(|(_, points)| matches!(points, Points::Buckets(_)))
}

impl MetricsPlan {
    /// See `Outcome::remark`.
    pub(super) fn lowered(&self, partials: &Partials) -> Option<String> {
        let mut leaves = self.leaves().iter().zip(&partials.leaves);
        leaves.find_map(|(leaf, part)| {
            let wanted = leaf.scale?;
            if has_powers_of_two(part) {
                return Some("Power-of-two buckets were used, because a process of an earlier release took part in the query.".into());
            }
            let scale = part.groups.all.first()?.1.histograms()?.scale();
            let (buckets, all) = (1 << scale, 1 << wanted);
            let error = 100.0 * ((0.5 / f64::from(buckets)).exp2() - 1.0);
            (scale < wanted).then(|| {
                format!(
                    "The resolution was lowered from {all} to {buckets} buckets for each power of two, so values are within {error:.1}%. For the full resolution, request fewer series, a longer step or a shorter range."
                )
            })
        })
    }
}

impl<'a> Table<'a> {
    /// Groups with their buckets.
    fn buckets(&self) -> impl Iterator<Item = (u32, Labels, Counted<'a>)> + use<'a> {
        let (part, leaf, is_coarse) = (self.part, self.leaf, has_powers_of_two(self.part));
        let groups = (0u32..).zip(&part.groups.all);
        groups.filter_map(move |(number, (key, points))| {
            let counted = match points {
                Points::Buckets(buckets) => Counted::PowersOfTwo(Cow::Borrowed(buckets)),
                Points::Histograms(all) if is_coarse => {
                    Counted::PowersOfTwo(Cow::Owned(all.powers_of_two()))
                }
                Points::Histograms(all) => Counted::Exponential(all),
                _ => return None,
            };
            Some((number, key.labels(&leaf.names), counted))
        })
    }

    /// Values that buckets count, for each unit of the answer.
    fn unit(&self) -> f64 {
        if self.leaf.is_in_seconds() {
            NANOS
        } else {
            1.0
        }
    }

    /// One series a group and bucket.
    pub(super) fn histograms(&mut self) {
        for (number, group, counted) in self.buckets() {
            match counted {
                Counted::Exponential(all) => self.exponential_buckets(number, &group, all),
                Counted::PowersOfTwo(buckets) => {
                    for (exponent, window) in buckets.iter() {
                        let values = self.values(window, |Count(count)| count);
                        let chosen = self.chosen(number, exponent as u8).iter().copied();
                        let bound = bound(exponent as u8, self.leaf.is_in_seconds());
                        self.push_bucket(&group, bound, values, chosen.collect());
                    }
                }
            }
        }
    }

    fn exponential_buckets(&mut self, number: u32, group: &Labels, all: &Histograms) {
        let unit = self.unit();
        let step_of = |chosen: &Chosen| match self.leaf.is_in_seconds() {
            true => Step::of((chosen.value * NANOS).round()),
            false => Step::of(chosen.value),
        };
        let chosen = self.part.exemplars.chosen().into_iter();
        let chosen = chosen.filter(|one| one.series == number);
        let chosen: Vec<_> = chosen.map(|one| (step_of(one), one)).collect();
        for (octave, window) in all.octaves() {
            for bucket in 0..1 << all.scale() {
                if self.is_full {
                    return;
                }
                let values = self.values(window, |tile| match tile {
                    Tile::EMPTY => 0.0,
                    tile => all.counts(tile).nth(bucket).unwrap_or(0.0),
                });
                if values.iter().any(|count| *count > 0.0) {
                    let (first, steps) = all.steps_of(bucket);
                    let within = Step::new(octave, first)..=Step::new(octave, first + steps - 1);
                    let own = chosen.iter().filter(|(step, _)| within.contains(step));
                    let own = own.map(|(_, one)| *one).collect();
                    self.push_bucket(group, within.end().upper() / unit, values, own);
                }
            }
        }
    }

    fn push_bucket(&mut self, group: &Labels, bound: f64, values: Vec<f64>, chosen: Vec<&Chosen>) {
        let mut labels = group.clone();
        labels.push((BUCKET.into(), Static::Float(bound)));
        let exemplars = chosen.into_iter().map(|chosen| RowExemplar {
            value: values
                .get(chosen.interval as usize)
                .copied()
                .unwrap_or(f64::NAN),
            ..row_exemplar(chosen, &[])
        });
        let exemplars = exemplars.collect();
        self.push(labels, values, exemplars);
    }

    /// One series a group and quantile.
    pub(super) fn quantiles(&mut self, quantiles: &[f64]) {
        let (in_seconds, counts_zeros) = (self.leaf.is_in_seconds(), self.leaf.counts_zeros());
        let last = if in_seconds { 63 } else { u8::MAX };
        let bounds = (0..=last).map(|number| Bound::new(bound(number, in_seconds)));
        let mut bounds: Vec<Bound> = bounds.collect();
        if counts_zeros {
            bounds[1] = Bound::new(0.0);
        }
        let unit = self.unit();
        for (number, group, counted) in self.buckets() {
            if self.rows.len() + quantiles.len() > self.max {
                self.is_full = true;
                return;
            }
            let mut values = vec![vec![0.0; self.plan.intervals as usize]; quantiles.len()];
            let mut set = |interval: u32, position: usize, found: f64| {
                if let Some(value) = values[position].get_mut(interval as usize) {
                    *value = found;
                }
            };
            match counted {
                Counted::Exponential(all) => {
                    all.quantiles(quantiles, |interval, position, value| {
                        set(interval, position, value / unit);
                    })
                }
                Counted::PowersOfTwo(buckets) => {
                    let scale = (&bounds[..], in_seconds && !counts_zeros);
                    interpolate(&buckets, scale, quantiles, set);
                }
            }
            let mut exemplars = vec![Vec::new(); quantiles.len()];
            for chosen in self.chosen(number, 0) {
                let nearest = nearest(chosen, &values);
                if let Some(exemplars) = exemplars.get_mut(nearest) {
                    exemplars.push(row_exemplar(chosen, &[]));
                }
            }
            for ((p, values), exemplars) in quantiles.iter().zip(values).zip(exemplars) {
                let mut labels = group.clone();
                labels.push((QUANTILE.into(), Static::Float(*p)));
                self.push(labels, values, exemplars);
            }
        }
    }
}

/// Like `Histograms::quantiles`, with Tempo's estimate. `bounds` are by the number of a bucket.
fn interpolate(
    buckets: &Buckets<Count>,
    (bounds, of_durations): (&[Bound], bool),
    quantiles: &[f64],
    mut found: impl FnMut(u32, usize, f64),
) {
    let windows = buckets.iter();
    let windows =
        windows.filter_map(|(number, window)| Some((bounds.get(usize::from(number))?, window)));
    let mut windows: Vec<_> = windows.collect();
    windows.cold_sort_by(|a, b| a.0.value.total_cmp(&b.0.value));
    let mut counts = vec![(&bounds[0], 0.0); windows.len()];
    for interval in buckets.intervals() {
        let mut filled = 0;
        for &(bound, window) in &windows {
            let Count(count) = window.get(interval);
            counts[filled] = (bound, count);
            filled += usize::from(count > 0.0);
        }
        for (position, p) in quantiles.iter().enumerate() {
            found(
                interval,
                position,
                quantile(*p, &counts[..filled], of_durations),
            );
        }
    }
}

/// The series whose sample is nearest to the exemplar's value.
fn nearest(chosen: &Chosen, series: &[Vec<f64>]) -> usize {
    let distance = |values: &Vec<f64>| {
        let sample = values.get(chosen.interval as usize).copied();
        (sample.unwrap_or(f64::INFINITY) - chosen.value).abs()
    };
    let best = series
        .iter()
        .enumerate()
        .min_by(|(_, a), (_, b)| distance(a).total_cmp(&distance(b)));
    best.map_or(0, |(number, _)| number)
}
