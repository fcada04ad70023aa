//! Rules for which traces are compared, and with which.

use std::collections::{BTreeMap, BTreeSet};

use vivace_semconv::request::is_routeless_name;

use super::change_each;
use crate::database::{ServicesWithRequests, is_lone_command};
use crate::limits::{MIN_TRACES, OLD_NAMES};
use crate::peers::Peers;
use crate::sides::Sides;
use crate::strata::{Compared, Pooling, Strata};
use crate::summary::{Operation, Role, Shape, Stratum, Summary, Table};
use crate::sums::{Requests, Sum as _, Weights, ratio};
use crate::thresholds::*;

/// While a service is down, requests end at its proxy, and their endpoints are not known. All of that root are then compared together.
/// So they are if many belong to endpoints that alone have too few traces for a test.
pub fn join_proxied_endpoints(peers: &mut Peers<'_>) -> bool {
    let mut roots: BTreeMap<&Operation, (Vec<_>, [Sides<Weights>; 3])> = BTreeMap::new();
    let rows = Table::pair_in_order(peers.summaries.map(|side| &side.timings));
    for ((group, stratum), sides) in rows {
        if group.role == Role::Request && is_routeless_name(&group.operation.name) {
            let (endpoints, [all, unreached, rare]) = roots.entry(&group.operation).or_default();
            let own = sides.get(|side| side.weights);
            endpoints.push((&stratum.root, &group.operation));
            all.add(&own);
            if stratum.root == group.operation {
                unreached.add(&own);
            } else if stratum.shape == Shape::Whole && own.observed.traces < MIN_TRACES {
                rare.add(&own);
            }
        }
    }
    for (endpoints, [all, unreached, rare]) in roots.into_values() {
        let share = |part: Sides<Weights>| part.zip(all, |part, all| ratio(part.sum, all.sum));
        let has_outage = unreached.observed.traces >= FEW_TRACES
            && share(unreached).observed > CLEAR_GROWTH * share(unreached).baseline;
        if has_outage || share(rare).observed >= RARE_BEHIND_PROXY {
            let others = endpoints.into_iter().filter(|(own, root)| own != root);
            peers.roots.extend(others);
        }
    }
    !peers.roots.is_empty()
}

/// A database command outside any request is compared only if its service has hardly any requests.
pub fn drop_lone_commands(strata: &mut Strata<'_>) -> bool {
    let services = strata.summaries.map(|summary| {
        let rows = summary.timings.iter();
        let spans = rows.filter(|((group, _), _)| !group.is_second_observation());
        let counts = spans.map(|(key, own)| (&key.0.operation, &key.1.root, own.weights.traces));
        ServicesWithRequests::new(counts, MIN_TRACES)
    });
    let is_compared = |root: &Operation| services.iter().any(|side| side.compares(root));
    let lone = (strata.requests).extract_if(.., |stratum, _| !is_compared(&stratum.root));
    lone.count() > 0
}

/// Drops the strata that pass a test and hardly fail, if both sides have enough other requests.
fn drop_beside_others(
    strata: &mut Strata<'_>,
    test: impl Fn(&Stratum, Sides<Requests>) -> bool,
) -> bool {
    let (mut others, mut dropped) = (Sides::<Requests>::default(), Vec::new());
    for (&stratum, requests) in &strata.requests {
        let (traces, error_ratio) = traces_and_error_ratio(strata.summaries.observed, stratum);
        match test(stratum, *requests) && error_ratio * traces < FEW_TRACES as f64 {
            true => dropped.push(stratum),
            false => others.add(requests),
        }
    }
    others.iter().all(|side| side.weights.traces >= MIN_TRACES)
        && change_each(dropped, |stratum| _ = strata.requests.remove(stratum))
}

/// Polls that take no time have nothing to compare, and would dilute the harm to requests.
pub fn drop_idle_polls(strata: &mut Strata<'_>) -> bool {
    drop_beside_others(strata, |stratum, polls| {
        is_lone_command(&stratum.root) && polls.iter().all(|side| side.time == 0)
    })
}

/// Of the recent roots that last for minutes, only the short ones have ended. The average request would seem to have become faster.
pub fn drop_long_roots(strata: &mut Strata<'_>) -> bool {
    let mut all = Sides::<Requests>::default();
    strata.requests.values().for_each(|own| all.add(own));
    drop_beside_others(strata, |_, own| {
        let means = own.map(Requests::mean_time);
        let per_request = own.zip(all, |own, all| ratio(own.time, all.weights.sum));
        means.baseline >= LONG_ROOT
            && means.observed < CLEAR_GROWTH * means.baseline
            && CLEAR_GROWTH * per_request.observed < per_request.baseline
    })
}

/// A missing child looks like self time. But where spans are always missing, they are missing on both sides.
pub fn drop_incomplete_traces(strata: &mut Strata<'_>) -> bool {
    let in_baseline = |stratum: &Stratum| {
        let requests = strata.requests.get(stratum);
        requests.map_or(0, |requests| requests.baseline.weights.sum)
    };
    let all = || strata.requests.keys().copied();
    let rootless = all().filter(|stratum| stratum.shape == Shape::Rootless);
    let rootless = rootless.map(in_baseline).fold(0, u128::saturating_add);
    let baseline = all().map(in_baseline).fold(0, u128::saturating_add);
    let unusual = Vec::from_iter(all().filter(|stratum| match stratum.shape {
        Shape::Whole => false,
        Shape::Orphans => {
            in_baseline(stratum) <= in_baseline(&whole(stratum))
                && !has_abandoned_calls(strata.summaries, stratum)
        }
        Shape::Rootless => ratio(rootless, baseline) < USUAL_ROOTLESS,
    }));
    change_each(unusual, |stratum| {
        let requests = strata.requests.remove(stratum).unwrap_or_default();
        (strata.incomplete).add(&requests.map(|side| side.weights.traces));
    })
}

/// Returns the stratum of the complete traces with the same root.
fn whole(stratum: &Stratum) -> Stratum {
    let (root, shape) = (stratum.root.clone(), Shape::Whole);
    Stratum { root, shape }
}

fn traces_and_error_ratio(summary: &Summary, stratum: &Stratum) -> (f64, f64) {
    let requests = summary.requests.get(stratum).copied().unwrap_or_default();
    let outcomes = summary.details.outcomes.get(stratum);
    let (weights, failed) = (requests.weights, outcomes.map_or(0, |one| one.failed));
    (weights.traces as f64, ratio(failed, weights.sum))
}

/// Returns whether only the traces with orphans show that an endpoint fails more often.
fn has_abandoned_calls(summaries: Sides<&Summary>, stratum: &Stratum) -> bool {
    stratum.shape == Shape::Orphans && {
        let [whole, orphans] = [&whole(stratum), stratum]
            .map(|stratum| summaries.map(|side| traces_and_error_ratio(side, stratum)));
        let ((whole_before, usual), (orphans_before, _)) = (whole.baseline, orphans.baseline);
        let beyond_twice_usual = |(traces, ratio): (f64, f64)| traces * (ratio - 2.0 * usual);
        let [in_whole, in_orphans] = [whole.observed, orphans.observed].map(beyond_twice_usual);
        orphans_before < whole_before
            && orphans.observed.1 > 0.5
            && in_whole < FEW_TRACES as f64
            && in_whole + in_orphans >= MIN_TRACES as f64
    }
}

/// When callers time out on a callee that hangs, its span is missing. These traces are compared with the complete ones.
pub fn join_abandoned_calls(pooling: &mut Pooling<'_, '_>) -> bool {
    let (summaries, strata) = (pooling.compared.summaries, &pooling.compared.strata);
    let abandoned = (0..strata.len()).filter(|at| has_abandoned_calls(summaries, strata[*at]));
    let with_whole = |at: usize| Some((at, strata.binary_search(&&whole(strata[at])).ok()?));
    change_each(abandoned.filter_map(with_whole), |(at, whole)| {
        pooling.continuations.insert(at, whole);
    })
}

/// Pairs each new root with a fading one of its service that had a similar share of the traffic, and mostly the same operations.
pub fn join_renamed_endpoints(pooling: &mut Pooling<'_, '_>) -> bool {
    let (compared, all) = (pooling.compared, 0..pooling.compared.strata.len());
    let share = |at: usize| compared.per_request_of(compared.weights(at).map(|side| side.sum));
    let is_new = |at: &usize| {
        let traces = compared.weights(*at).map(|side| side.traces);
        traces.baseline < FEW_TRACES && traces.observed >= MIN_TRACES
    };
    let is_fading = |at: &usize| {
        share(*at).baseline * compared.totals.observed.weights.traces as f64 >= MIN_TRACES as f64
            && 3.0 * share(*at).observed < share(*at).baseline
    };
    let mut fading = Vec::from_iter(all.clone().filter(is_fading).take(OLD_NAMES));
    if fading.is_empty() {
        return false;
    }
    // The operations below each root that a fifth of its traces have.
    let mut below: Vec<BTreeSet<&Operation>> = vec![BTreeSet::new(); all.len()];
    for row in &compared.timings {
        let (own, all) = match is_new(&row.stratum) {
            true => (row.sides.observed, compared.weights(row.stratum).observed),
            false => (row.sides.baseline, compared.weights(row.stratum).baseline),
        };
        let is_usual = own.is_some_and(|own| own.weights.sum >= all.sum / 5);
        if is_usual && row.key.operation != compared.strata[row.stratum].root {
            below[row.stratum].insert(&row.key.operation);
        }
    }
    let kind = |at: usize| {
        let Stratum { root, shape } = compared.strata[at];
        (&root.service, root.kind, shape)
    };
    for new in all.filter(is_new) {
        let similarities = fading.iter().enumerate().filter_map(|(place, &old)| {
            let growth = (share(new).observed + share(old).observed) / share(old).baseline;
            let doublings = growth.log2().abs();
            let common = (kind(old) == kind(new) && doublings < 1.0)
                .then(|| below[old].intersection(&below[new]).count())?;
            let overlap = common as f64 / below[old].len().max(below[new].len()).max(1) as f64;
            (overlap > 0.5).then_some((place, overlap - doublings / 10.0))
        });
        if let Some((place, _)) = similarities.max_by(|a, b| a.1.total_cmp(&b.1)) {
            pooling.continuations.insert(fading.remove(place), new);
        }
    }
    !pooling.continuations.is_empty()
}

/// Returns the strata whose numbers of traces pass a test, and their share of each side.
fn strata_with(compared: &Compared<'_>, test: fn(Sides<u64>) -> bool) -> (Vec<usize>, Sides<f64>) {
    let (mut chosen, mut sum) = (Vec::new(), Sides::<u128>::default());
    for (at, requests) in compared.requests.iter().enumerate() {
        if test(requests.map(|side| side.weights.traces)) {
            chosen.push(at);
            sum.add(&requests.map(|side| side.weights.sum));
        }
    }
    (chosen, compared.per_request_of(sum))
}

/// Rare endpoints are compared together if they are much of both sides, as when the names of roots contain free text.
pub fn pool_rare_endpoints(pooling: &mut Pooling<'_, '_>) -> bool {
    let is_rare = |traces: Sides<u64>| traces.baseline.max(traces.observed) < FEW_TRACES;
    let (rare, shares) = strata_with(pooling.compared, is_rare);
    shares.min() >= POOLED_SHARE && change_each(rare, |at| _ = pooling.pooled.insert(at))
}

/// All traces are compared together if the sides have hardly any endpoint in common, as when a query compares two endpoints.
pub fn pool_all_endpoints(pooling: &mut Pooling<'_, '_>) -> bool {
    let (_, shares) = strata_with(pooling.compared, |traces| traces.baseline >= FEW_TRACES);
    let has_none_in_common = shares.observed < POOLED_SHARE;
    if has_none_in_common {
        pooling.pooled.extend(0..pooling.compared.strata.len());
        pooling.continuations.clear();
    }
    has_none_in_common && pooling.pooled.len() > 1
}
