//! Tests each parent for more calls.

use std::collections::BTreeMap;

use vivace_semconv::bookkeeping::BOOKKEEPING_NAMES;

use super::{Delay, Evidence, Measure};
use crate::sides::Sides;
use crate::statistics::{Sample, difference_of_counts};
use crate::strata::{Compared, Row, by_key};
use crate::summary::{Link, Operation};
use crate::sums::{Calls, Examples, Sum as _};
use crate::thresholds::*;

/// An operation's spans in a stratum.
#[derive(Clone, Copy, Default)]
struct Spans {
    weights: Sides<u128>,
    /// For each request: the calls that they no longer make, and the nanoseconds that these took.
    lost_calls: f64,
    lost_time: f64,
}

type SpansOf<'s> = BTreeMap<(&'s Operation, usize), Spans>;

pub(super) fn test<'s>(compared: &Compared<'s>) -> Vec<Evidence<'s>> {
    let mut spans = SpansOf::new();
    for row in &compared.calls {
        let weights = row.get(|side| side.calls);
        let own = spans.entry((&row.key.child, row.stratum)).or_default();
        own.weights.add(&weights);
        if let (Some(parent), Some(baseline)) = (&row.key.parent, row.sides.baseline) {
            let counts = compared.per_request_in(row.stratum, weights);
            let lost = (counts.baseline - counts.observed).max(0.0);
            let parent = spans.entry((parent, row.stratum)).or_default();
            parent.lost_calls += lost;
            parent.lost_time += lost * baseline.mean_time();
        }
    }
    let is_call = |child: &Operation| !BOOKKEEPING_NAMES.contains(&&*child.name);
    let links = by_key(&compared.calls).filter(|rows| is_call(&rows[0].key.child));
    Vec::from_iter(links.filter_map(|rows| calls(compared, rows, &spans)))
}

/// Calls count only as far as they outgrow those of their parent, so an N+1 is found where it begins, and not in all spans below.
fn calls<'s>(
    compared: &Compared<'s>,
    rows: &[Row<'s, Link, Calls>],
    spans: &SpansOf<'s>,
) -> Option<Evidence<'s>> {
    let (parent, child) = (rows[0].key.parent.as_ref()?, &rows[0].key.child);
    let (mut samples, mut examples) = (Vec::new(), Examples::default());
    let [mut counts, mut all_sizes] = [Sides::<f64>::default(); 2];
    let (mut requests, mut added, mut usual_time) = (0.0_f64, 0.0_f64, 0.0);
    let (mut lost_calls, mut lost_time) = (0.0, 0.0);
    for row in rows {
        let (weights, parents) = (
            compared.weights(row.stratum),
            spans.get(&(parent, row.stratum)),
        );
        let parents = parents.filter(|parents| parents.weights.iter().all(|side| *side > 0));
        let Some((parents, sizes)) = parents.zip(compared.sizes(weights)) else {
            continue;
        };
        let mean = |sums| compared.per_request_in(row.stratum, sums);
        let growth = match parent == child {
            true => 1.0,
            false => (mean(parents.weights).observed / mean(parents.weights).baseline).max(1.0),
        };
        let mut means = mean(row.get(|side| side.calls));
        let mut squares = mean(row.get(|side| side.squares));
        means.observed /= growth;
        squares.observed /= growth * growth;
        let baseline = Sample::new(sizes.baseline, means.baseline, squares.baseline);
        let observed = Sample::new(sizes.observed, means.observed, squares.observed);
        samples.push(Sides { baseline, observed });
        let weight = weights.observed.sum as f64;
        added += means.growth() * growth * weight * row.get(Calls::mean_time).observed;
        usual_time += weight * compared.requests[row.stratum].baseline.mean_time();
        counts += means * weight;
        all_sizes += sizes;
        requests += weight;
        lost_calls += parents.lost_calls * weight;
        lost_time += parents.lost_time * weight;
        row.sides.observed.inspect(|side| examples.add(&side.most));
    }
    let is_constant = |pair: &Sides<Sample>| {
        pair.map(|side| side.variance).sum() + pair.map(|side| side.mean).growth().abs() < 1e-9
    };
    if all_sizes.min() < LEAST_COUNT_SAMPLE || samples.iter().all(is_constant) {
        return None;
    }
    let (difference, per_request) = (difference_of_counts(&samples), counts / requests);
    let certain = 1.0 - 2.0 * difference.error / difference.value.max(2.0 * difference.error);
    let mut shift = per_request.shift(CALL_COUNT_OFFSET).max(0.0) * certain;
    // An operation that takes the place of others is compared with their time, and counts against its own service.
    let replaces = counts.baseline <= counts.observed / 4.0 && lost_calls >= counts.observed / 2.0;
    if replaces {
        if added < SLOWER_REPLACEMENT * lost_time {
            shift = 0.0;
        }
        added -= lost_time;
    }
    let delay = Delay::new(compared, added.max(0.0), usual_time, requests);
    Some(Evidence {
        blamed: &if replaces { child } else { parent }.service,
        shift,
        significance: difference.significance.for_shift(shift),
        is_relevant: added > LEAST_ADDED_SHARE * usual_time,
        delay,
        harm: delay.per_request,
        examples,
        ..Evidence::new(child, Measure::Calls(parent, per_request))
    })
}
