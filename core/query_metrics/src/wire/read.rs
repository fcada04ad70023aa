//! Forms → partial results.

use std::sync::Arc;

use rkyv::vec::ArchivedVec;
use vivace_traceql::Static;
use vivace_traceql::wire::{ArchivedValueForm, Damage};

use super::{
    ArchivedBucketForm, ArchivedLeafForm, ArchivedPartialsForm, ArchivedWindowForm, Plain,
};
use crate::accumulate::{Buckets, Points, Room, Window};
use crate::compare::{Comparison, Sides};
use crate::exemplars::{Chosen, Reservoir};
use crate::labels::GroupKey;
use crate::leaf::MetricsLeaf;
use crate::partials::{Groups, LeafPartial, Partials};
use crate::plan::MetricsPlan;

impl MetricsPlan {
    /// Partial results of this plan that another process has made; only such as this one could make, too.
    pub fn read(&self, form: &ArchivedPartialsForm) -> Result<Partials, Damage> {
        let mut partials = self.no_partials();
        if form.leaves.len() != partials.leaves.len() {
            return Err(Damage("results belong to a different query"));
        }
        partials.has_run = form.has_run;
        let mut bounds = Bounds {
            intervals: self.intervals,
            room: partials.room,
        };
        let leaves = self.leaves().iter().zip(&mut partials.leaves);
        for ((leaf, into), form) in leaves.zip(form.leaves.iter()) {
            form.read(leaf, into, &mut bounds)?;
        }
        partials.room = bounds.room;
        Ok(partials)
    }
}

/// What results have to keep to.
struct Bounds {
    intervals: u32,
    room: Room,
}

impl ArchivedLeafForm {
    fn read(
        &self,
        leaf: &MetricsLeaf,
        into: &mut LeafPartial,
        bounds: &mut Bounds,
    ) -> Result<(), Damage> {
        self.read_groups(leaf, &mut into.groups, bounds)?;
        into.groups.is_cut = self.lacks_groups;
        into.is_cut = self.lacks_values;
        let is_compare = leaf.compare_filter().is_some();
        if !is_compare && !self.compared.is_empty() {
            return Err(Damage("unexpected compare() results"));
        }
        self.read_comparison(&mut into.comparison, bounds)?;
        into.comparison.is_cut = self.lacks_attributes;
        into.comparison.lacks_child_counts = self.lacks_child_counts;
        let series = if is_compare { 2 } else { self.groups.len() };
        self.read_exemplars(&mut into.exemplars, series, bounds)
    }

    fn read_groups(
        &self,
        leaf: &MetricsLeaf,
        groups: &mut Groups,
        bounds: &mut Bounds,
    ) -> Result<(), Damage> {
        for (number, group) in (0..).zip(self.groups.iter()) {
            let (key, buckets) = (&group.0, &group.1);
            if key.len() != leaf.names.len() {
                return Err(Damage("group key does not match the query's by() fields"));
            }
            let values = key.iter().map(ArchivedValueForm::read);
            let values = values.collect::<Result<Vec<Static>, _>>()?;
            let key = GroupKey::new(values.into_iter(), leaf.has_own_label());
            // Release 0.3 sends `1` and `1.0` apart. The merge joins them.
            if groups.number_by(key, |a, b| a.values() == b.values()) != number {
                return Err(Damage("duplicate group or too many groups"));
            }
            if let Some((_, points)) = groups.all.get_mut(number as usize) {
                read_points(points, buckets, leaf.is_in_seconds(), bounds)?;
            }
        }
        Ok(())
    }

    fn read_comparison(
        &self,
        comparison: &mut Comparison,
        bounds: &mut Bounds,
    ) -> Result<(), Damage> {
        for (number, form) in (0..).zip(self.compared.iter()) {
            if comparison.attribute(&form.name.as_str().into()) != Some(number) {
                return Err(Damage("duplicate attribute or too many attributes"));
            }
            for (of_value, value) in (0..).zip(form.values.iter()) {
                if comparison.value_by(number, value.0.read()?, Static::eq) != of_value {
                    return Err(Damage("duplicate value"));
                }
            }
            let Some(counts) = comparison.attributes.get_mut(number as usize) else {
                continue;
            };
            counts.totals = sides(&form.totals, bounds)?;
            for ((_, counts), form) in counts.values.iter_mut().zip(form.values.iter()) {
                *counts = sides(&form.1, bounds)?;
            }
        }
        Ok(())
    }

    fn read_exemplars(
        &self,
        exemplars: &mut Reservoir,
        series: usize,
        bounds: &Bounds,
    ) -> Result<(), Damage> {
        for form in self.exemplars.iter() {
            let (interval, of_series) = (form.interval.to_native(), form.series.to_native());
            if interval >= bounds.intervals || of_series as usize >= series {
                return Err(Damage("exemplar refers to an unknown series"));
            }
            let labels = form.labels.iter().map(|label| {
                let name: Arc<str> = label.0.as_str().into();
                Ok((name, label.1.read()?))
            });
            exemplars.offer(Chosen {
                rank: form.rank.to_native(),
                trace: form.trace.to_native(),
                unix_nano: form.unix_nano.to_native(),
                interval,
                series: of_series,
                bucket: form.bucket,
                value: form.value.to_native(),
                labels: labels.collect::<Result<_, _>>()?,
            });
        }
        Ok(())
    }
}

/// `points` are those of a new group, which tell the function.
fn read_points(
    points: &mut Points,
    form: &ArchivedVec<ArchivedBucketForm>,
    of_durations: bool,
    bounds: &mut Bounds,
) -> Result<(), Damage> {
    let only = || match form.as_slice() {
        [one] if one.number == 0 => Ok(&one.counts),
        _ => Err(Damage("values do not match the metrics function")),
    };
    match points {
        Points::Count(window) => *window = only()?.read(bounds)?,
        Points::Least(window) => *window = only()?.read(bounds)?,
        Points::Greatest(window) => *window = only()?.read(bounds)?,
        Points::Total(window) => *window = only()?.read(bounds)?,
        // Release 0.2 answers with powers of two also where the query asks for more.
        Points::Buckets(_) | Points::Histograms(_) => {
            let (mut buckets, mut last) = (Buckets::default(), None);
            for bucket in form.iter() {
                let is_known = !of_durations || (1..64).contains(&bucket.number);
                if Some(bucket.number) <= last || !is_known {
                    return Err(Damage("buckets out of order"));
                }
                last = Some(bucket.number);
                *buckets.window(bucket.number.into()) = bucket.counts.read(bounds)?;
            }
            *points = Points::Buckets(buckets);
        }
    }
    Ok(())
}

fn sides(form: &[ArchivedWindowForm; 2], bounds: &mut Bounds) -> Result<Sides, Damage> {
    let [baseline, selection] = form;
    Ok([baseline.read(bounds)?, selection.read(bounds)?])
}

impl ArchivedWindowForm {
    fn read<T: Plain>(&self, bounds: &mut Bounds) -> Result<Window<T>, Damage> {
        let (first, count) = (self.first.to_native(), self.numbers.len() / T::NUMBERS);
        let is_within = (first as usize).saturating_add(count) <= bounds.intervals as usize;
        if !self.numbers.len().is_multiple_of(T::NUMBERS) || !is_within {
            return Err(Damage("values outside the time range"));
        }
        if !bounds.room.take(count) {
            return Err(Damage("value count exceeds the per-query limit"));
        }
        let slots = self.numbers.chunks_exact(T::NUMBERS).map(|of_slot| {
            let mut numbers = [0.0; 3];
            for (number, form) in numbers.iter_mut().zip(of_slot) {
                *number = form.to_native();
            }
            T::of_numbers(numbers)
        });
        Ok(Window {
            first,
            slots: slots.collect(),
        })
    }
}
