//! Tests each operation, and the requests of each endpoint, for more errors.

use std::collections::BTreeMap;

use vivace_semconv::is_connect_name;

use super::{ErrorRatio, Evidence, Measure};
use crate::limits::MIN_TRACES;
use crate::sides::Sides;
use crate::statistics::{Events, Significance};
use crate::strata::{Compared, TimingRow, by_key, sum_of};
use crate::summary::{Group, Role, THROTTLED};
use crate::sums::{Sum, Timing, Weights, ratio, sums};
use crate::thresholds::*;

pub(super) fn test<'s>(compared: &Compared<'s>) -> Vec<Evidence<'s>> {
    let failed = compared.added_failures();
    let operations = (compared.timings).chunk_by(|a, b| a.key.operation == b.key.operation);
    let tests = operations.flat_map(|rows| of_operation(compared, rows, failed.as_deref()));
    // An error that requests have always had below them hides their failures from the other tests.
    let requests = by_key(&compared.durations).filter_map(|rows| errors(compared, rows, None));
    let requests = requests.filter(Evidence::is_notable).map(|one| Evidence {
        group: None,
        peer: "",
        harm: FAILED_REQUEST * one.added_errors(),
        ..one
    });
    tests.chain(requests).collect()
}

/// Returns one test of an operation, or one for each peer without spans if several of them fail.
fn of_operation<'s>(
    compared: &Compared<'s>,
    rows: &[TimingRow<'s>],
    failed_requests: Option<&[f64]>,
) -> Vec<Evidence<'s>> {
    let Some(whole) = errors(compared, rows, failed_requests) else {
        return Vec::new();
    };
    let peers = by_key(rows).filter(|rows| {
        let traces = sum_of(*rows, |side| side.weights.traces);
        rows[0].key.role == Role::External && traces.baseline >= MIN_TRACES
    });
    let tests = peers.filter_map(|rows| errors(compared, rows, failed_requests));
    let failing = Vec::from_iter(tests.filter(Evidence::is_notable));
    let added: f64 = failing.iter().map(Evidence::added_errors).sum();
    match failing.len() > 1 && added >= OWN_ERRORS * whole.added_errors() {
        true => failing,
        false => vec![whole],
    }
}

sums! {
    /// The weights of some traces, and how much of them has failed.
    #[derive(Copy)]
    Failures {
        weights: Weights,
        failed: u128,
        failed_squares: u128,
    }
}

impl Failures {
    fn of(timing: &Timing) -> Self {
        Self {
            weights: timing.weights,
            failed: timing.failed,
            failed_squares: timing.failed_squares,
        }
    }

    fn share(self) -> f64 {
        ratio(self.failed, self.weights.sum).min(1.0)
    }

    /// A sampler that keeps all failed traces tells their share better than `size` says. That counts only for the observed side,
    /// where failures that a sample has missed cannot raise a false alarm.
    fn observed_size(self, size: f64) -> f64 {
        let (weight, share) = (self.weights.sum as f64, self.share());
        let of_failed = ratio(self.failed_squares, self.failed);
        match of_failed >= 1.0 {
            true => size.max(weight / ((1.0 - share) * of_failed + share * weight / size)),
            false => size,
        }
    }
}

/// Where most of the added errors of an operation are.
struct Origin<'s> {
    group: &'s Group,
    /// The service that has answered these calls before, and no longer does.
    lost_callee: Option<&'s str>,
    /// The calls of the operation to its other peers would dilute the ratio.
    is_alone: bool,
}

fn origin<'s>(rows: &[&TimingRow<'s>], is_new: bool) -> Option<Origin<'s>> {
    let sum = |rows: &[&TimingRow<'s>]| sum_of(rows.iter().copied(), Failures::of);
    let groups = || (rows.chunk_by(|a, b| a.key == b.key)).map(|rows| (rows[0].key, sum(rows)));
    let added = |Sides { baseline, observed }: Sides<Failures>| match is_new {
        true => observed.failed as f64,
        false => observed.failed as f64 - observed.weights.sum as f64 * baseline.share(),
    };
    let (group, own) = groups().max_by(|a, b| added(a.1).total_cmp(&added(b.1)))?;
    let all = sum(rows);
    let weight = all.observed.weights.sum as f64;
    let rise = added(all).max(0.0) / weight.max(1.0);
    // How much more of the operation's traffic a group has.
    let share = |own: Failures, all: Failures| ratio(own.weights.sum, all.weights.sum);
    let gain = |own: Sides<Failures>| own.zip(all, share).growth();
    let is_unanswered = group.role != Role::Call
        && !group.is(THROTTLED)
        && gain(own) >= rise / 2.0
        && gain(own) * weight >= own.observed.weights.sum as f64 / 2.0;
    let lost_callee = groups()
        .filter(|(group, _)| group.role == Role::Call)
        .map(|(group, calls)| (group.called(), -gain(calls)))
        .max_by(|a, b| a.1.total_cmp(&b.1))
        .filter(|(_, loss)| is_unanswered && *loss >= rise / 2.0);
    let is_known = !group.called().is_empty() && own.baseline.weights.traces >= MIN_TRACES;
    Some(Origin {
        group,
        lost_callee: lost_callee.map(|(callee, _)| callee),
        is_alone: added(own) >= OWN_ERRORS * added(all) && (lost_callee.is_some() || is_known),
    })
}

/// By operation, not by group: a call that nobody answers has lost its peer.
fn errors<'s>(
    compared: &Compared<'s>,
    rows: &[TimingRow<'s>],
    failed_requests: Option<&[f64]>,
) -> Option<Evidence<'s>> {
    let is_tested = |group: &Group| group.role == Role::Request || !group.is_second_observation();
    let rows = Vec::from_iter(rows.iter().filter(|row| is_tested(row.key)));
    let Sides { baseline, observed } = sum_of(rows.iter().copied(), Failures::of);
    if baseline.failed == 0 && observed.failed == 0 {
        return None;
    }
    // An operation that is new or nearly so, or is only reported when it fails, has no error ratio that could rise.
    let is_new = baseline.failed >= baseline.weights.sum
        || baseline.weights.traces < MIN_TRACES
            && observed.weights.traces > 10 * baseline.weights.traces;
    let origin = origin(&rows, is_new)?;
    let (group, mut strata) = (origin.group, BTreeMap::<usize, Sides<Failures>>::new());
    let peer = origin.lost_callee.unwrap_or(group.called());
    for row in &rows {
        if !origin.is_alone || row.key == group || row.key.called() == peer {
            (strata.entry(row.stratum).or_default()).add(&row.get(Failures::of));
        }
    }
    let is_connect = is_connect_name(&group.operation.name);
    let (mut events, mut failed, mut calls) = <(Events, Sides<f64>, f64)>::default();
    for (stratum, mut failures) in strata {
        // The share of requests in which it fails can rise. That also does if it was renamed, or only probes for something, so it
        // counts only if more requests fail. A failure to connect always does.
        if is_new && failed_requests.is_some_and(|added| is_connect || added[stratum] > 0.0) {
            let weights = compared.weights(stratum);
            failures = failures.zip(weights, |own, weights| Failures { weights, ..own });
        }
        if let Some(mut sizes) = compared.sizes(failures.map(|side| side.weights)) {
            sizes.observed = failures.observed.observed_size(sizes.observed);
            events.add(sizes, failures.map(Failures::share));
            failed += failures.map(Failures::share) * failures.observed.weights.sum as f64;
            calls += failures.observed.weights.sum as f64;
        }
    }
    let ratio = failed / calls.max(1.0);
    let (z, rise) = (events.z(), ratio.growth().max(0.0));
    let shift = (rise / (ratio.baseline + ERROR_RATIO_OFFSET)).ln_1p() * (1.0 - 2.0 / z.max(2.0));
    let errors = ErrorRatio {
        ratio,
        per_request: compared.per_request(rise * calls),
        may_be_cleanup: false,
    };
    let of_group = rows.into_iter().filter(|row| row.key == group);
    Some(Evidence {
        group: Some(group),
        peer,
        blamed: match origin.lost_callee.is_some() || group.role == Role::External {
            true => peer,
            false => &group.operation.service,
        },
        shift,
        significance: Significance::of(z).for_shift(shift),
        is_relevant: rise >= LEAST_ADDED_ERRORS,
        harm: HANDLED_ERROR * errors.per_request,
        examples: sum_of(of_group, |side| side.failures.clone()).observed,
        ..Evidence::new(&group.operation, Measure::Errors(errors))
    })
}
