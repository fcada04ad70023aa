//! Rules for which errors have failed the requests, and what the others count for.

use std::collections::BTreeMap;

use vivace_semconv::is_connect_name;
use vivace_sort::ColdSort;

use super::change_each;
use crate::evidence::{Evidence, Findings, Measure};
use crate::summary::Operation;
use crate::thresholds::*;

type Selection<'f, 's> = Vec<&'f mut Evidence<'s>>;

/// Returns the findings of errors in operations, and those of spans that are slow enough to make requests fail.
///
/// The rarer errors come first: one that is far more common than failures is mostly survived. Cleanups come last.
fn errors_and_slowdowns<'f, 's>(all: &'f mut [Evidence<'s>]) -> [Selection<'f, 's>; 2] {
    let notable = (all.iter_mut()).filter(|one| one.is_notable() && one.group.is_some());
    let (mut errors, mut slow): (Vec<_>, Vec<_>) = notable.partition(|one| one.is_errors());
    slow.retain(|one| one.is_work() && (one.is_tail() || one.added_per_span() >= LEAST_TIMEOUT));
    errors.cold_sort_by(|a, b| a.added_errors().total_cmp(&b.added_errors()));
    errors.cold_sort_by_key(|one| one.errors().map(|errors| errors.may_be_cleanup));
    [errors, slow]
}

/// Changes each finding of errors, given the slowdowns. Returns whether the harm or the shift of one is another afterwards.
fn weigh_errors<'s>(
    findings: &mut Findings<'_, 's>,
    mut weigh: impl FnMut(&mut Evidence<'s>, &Selection<'_, 's>),
) -> bool {
    let ([errors, slow], mut has_changed) = (errors_and_slowdowns(&mut findings.all), false);
    // Summaries of releases up to 0.4 do not say which requests have failed.
    for one in (errors.into_iter()).filter(|_| !findings.compared.durations.is_empty()) {
        let before = (one.total_harm(), one.shift);
        weigh(one, &slow);
        has_changed |= before != (one.total_harm(), one.shift);
    }
    has_changed
}

/// Failed requests are a finding of their own only if nothing else fails or is much slower.
pub fn dismiss_explained_failures(findings: &mut Findings<'_, '_>) -> bool {
    let [errors, slow] = errors_and_slowdowns(&mut findings.all);
    let is_explained = !errors.is_empty() || !slow.is_empty();
    let failures = (findings.all).extract_if(.., |one| one.is_errors() && one.group.is_none());
    is_explained && failures.count() > 0
}

/// An operation that has never succeeded may only follow a failure, as a cleanup or an error report does.
pub fn mark_cleanups(findings: &mut Findings<'_, '_>) -> bool {
    let [errors, _] = errors_and_slowdowns(&mut findings.all);
    let (has_several, mut has_cleanup) = (errors.len() > 1, false);
    for one in errors {
        let rows = findings.compared.spans_of(one.operation);
        let own = rows.filter(|row| row.key.called() == one.peer);
        let mut baseline = own.filter_map(|row| row.sides.baseline);
        if baseline.all(|timing| timing.failed >= timing.weights.sum)
            && !is_connect_name(&one.operation.name)
            && let Measure::Errors(errors) = &mut one.measure
        {
            (errors.may_be_cleanup, has_cleanup) = (true, true);
        }
    }
    has_several && has_cleanup
}

/// Each failed request of an endpoint counts for one of the errors in its traces.
pub fn assign_failed_requests(findings: &mut Findings<'_, '_>) -> bool {
    let compared = findings.compared;
    let Some(mut unexplained) = compared.added_failures() else {
        let [errors, _] = errors_and_slowdowns(&mut findings.all);
        return change_each(errors, |one| {
            one.fatal_harm = ERROR_WEIGHT * FAILED_REQUEST * one.added_errors();
        });
    };
    weigh_errors(findings, |one, _| {
        let (added, mut fatal) = (one.added_errors(), 0.0);
        for row in compared.spans_of(one.operation) {
            let own = compared.per_request(row.get(|side| side.failed).observed as f64);
            let taken = own.min(unexplained[row.stratum]).min(added - fatal);
            unexplained[row.stratum] -= taken;
            fatal += taken;
        }
        one.fatal_harm = FAILED_REQUEST * fatal;
    })
}

/// Of two peers of one operation that fail equally often, either may have failed the requests.
pub fn share_among_equal_peers(findings: &mut Findings<'_, '_>) -> bool {
    let mut last_peers: BTreeMap<&Operation, (f64, f64)> = BTreeMap::new();
    weigh_errors(findings, |one, _| {
        let (last_added, last_harm) = last_peers.entry(one.operation).or_default();
        if one.added_errors() < ABOUT_EQUAL * *last_added {
            one.fatal_harm = one.fatal_harm.max(*last_harm);
        }
        (*last_added, *last_harm) = (one.added_errors(), one.fatal_harm);
    })
}

/// Beside findings that cost time, an error that is survived counts little more than its retries.
pub fn discount_survived_errors(findings: &mut Findings<'_, '_>) -> bool {
    let compared = findings.compared;
    weigh_errors(findings, |one, _| {
        let retries = (compared.backoffs.iter()).filter(|row| row.key.operation == *one.operation);
        let retry_time = retries.map(|row| compared.added_by_retries(row)).sum();
        one.harm = ERROR_WEIGHT * one.harm + compared.per_request(retry_time);
    })
}

/// Failed requests may follow from another operation that is slow, which must not look small beside them.
pub fn discount_errors_of_slowdown(findings: &mut Findings<'_, '_>) -> bool {
    weigh_errors(findings, |one, slow| {
        if slow.iter().any(|other| other.operation != one.operation) {
            one.fatal_harm *= ERROR_WEIGHT;
        }
    })
}

/// Some SDKs do not mark a call that times out, so the error begins in its service. These errors get at most half of its shift.
pub fn discount_unmarked_timeouts(findings: &mut Findings<'_, '_>) -> bool {
    weigh_errors(findings, |errors, slow| {
        if let Some(call) = slow.iter().find(|call| are_timeouts_of(errors, call)) {
            errors.shift = errors.shift.min(call.shift / 2.0);
        }
    })
}

/// Returns whether a call has gained as much time as if it took as long as its slowest spans once for each error of its service.
fn are_timeouts_of(errors: &Evidence<'_>, call: &Evidence<'_>) -> bool {
    let usual = call.time().map_or(0.0, |time| time.nanos.baseline);
    let timeouts = errors.added_errors() * (call.examples.least() as f64 - usual);
    errors.peer.is_empty()
        && !call.peer.is_empty()
        && errors.operation.service == call.operation.service
        && timeouts.max(call.delay.per_request) < ABOUT_EQUAL * timeouts.min(call.delay.per_request)
}
