//! Partial results → forms.

use vivace_traceql::wire::ValueForm;

use super::{AttributeForm, BucketForm, ExemplarForm, LeafForm, PartialsForm, Plain, WindowForm};
use crate::accumulate::{Points, Window};
use crate::exemplars::Chosen;
use crate::partials::{LeafPartial, Partials};

impl From<&Partials> for PartialsForm {
    fn from(partials: &Partials) -> Self {
        Self {
            leaves: partials.leaves.iter().map(leaf_form).collect(),
            has_run: partials.has_run,
        }
    }
}

fn leaf_form(leaf: &LeafPartial) -> LeafForm {
    let groups = leaf.groups.all.iter().map(|(key, points)| {
        let key = key.values().iter().map(ValueForm::from);
        (key.collect(), buckets(points))
    });
    let compared = leaf.comparison.attributes.iter().map(|one| AttributeForm {
        name: one.name.to_string(),
        totals: one.totals.each_ref().map(window),
        values: one
            .values
            .iter()
            .map(|(value, sides)| (value.into(), sides.each_ref().map(window)))
            .collect(),
    });
    let exemplars = leaf.exemplars.slots.iter().flatten();
    LeafForm {
        groups: groups.collect(),
        lacks_groups: leaf.groups.is_cut,
        lacks_values: leaf.is_cut,
        compared: compared.collect(),
        lacks_attributes: leaf.comparison.is_cut,
        lacks_child_counts: leaf.comparison.lacks_child_counts,
        exemplars: exemplars.map(exemplar).collect(),
    }
}

fn exemplar(chosen: &Chosen) -> ExemplarForm {
    let labels = chosen.labels.iter();
    ExemplarForm {
        rank: chosen.rank,
        trace: chosen.trace,
        unix_nano: chosen.unix_nano,
        interval: chosen.interval,
        series: chosen.series,
        bucket: chosen.bucket,
        value: chosen.value,
        labels: labels
            .map(|(name, value)| (name.to_string(), value.into()))
            .collect(),
    }
}

fn buckets(points: &Points) -> Vec<BucketForm> {
    let bucket = |number, counts| BucketForm { number, counts };
    match points {
        Points::Count(values) => vec![bucket(0, window(values))],
        Points::Least(values) => vec![bucket(0, window(values))],
        Points::Greatest(values) => vec![bucket(0, window(values))],
        Points::Total(values) => vec![bucket(0, window(values))],
        Points::Buckets(buckets) => {
            let all = buckets.iter();
            all.map(|(number, counts)| bucket(number as u8, window(counts)))
                .collect()
        }
        Points::Histograms(_) => Vec::new(),
    }
}

fn window<T: Plain>(window: &Window<T>) -> WindowForm {
    let mut numbers = Vec::with_capacity(window.slots.len() * T::NUMBERS);
    for slot in &window.slots {
        numbers.extend_from_slice(&slot.numbers()[..T::NUMBERS]);
    }
    WindowForm {
        first: window.first,
        numbers,
    }
}
