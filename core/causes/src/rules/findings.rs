//! Rules for findings of time, calls and silence that are a side effect of something else.

use std::collections::BTreeSet;

use vivace_semconv::{SpanPurpose, is_connect_name};

use crate::evidence::{Evidence, Findings, Measure};
use crate::strata::{Compared, rows_with};
use crate::summary::Role;
use crate::sums::Timing;
use crate::thresholds::*;

/// Time off the critical path is harm as far as the requests and messages of its traces have gained it. If these have slowed by far
/// less, something else has harmed them.
pub fn discount_background_work(findings: &mut Findings<'_, '_>) -> bool {
    let compared = findings.compared;
    let mut gained = vec![0.0; compared.strata.len()];
    let mut has_slowed = vec![false; compared.strata.len()];
    for (request, group) in (findings.requests.iter()).filter_map(|one| Some((one, one.group?))) {
        for row in rows_with(&compared.durations, group) {
            gained[row.stratum] += request.delay.per_request;
            has_slowed[row.stratum] |= request.is_notable();
        }
    }
    let mut has_background = false;
    for one in findings.all.iter_mut().filter(|one| one.is_notable()) {
        if findings.requests.is_empty() || one.time().is_none() || one.is_new_call() {
            continue;
        }
        let strata = one.added_by_stratum(compared);
        let gained: f64 = strata.keys().map(|stratum| gained[*stratum]).sum();
        one.felt_share = (gained.max(one.harm) / one.delay.per_request).min(1.0);
        has_background |= one.felt_share < BACKGROUND_SHARE;
        if one.felt_share < BACKGROUND_SHARE && strata.keys().any(|at| has_slowed[*at]) {
            one.harm = one.harm.min(OFF_PATH_WEIGHT * gained);
            one.change_time(|time| time.is_background = true);
        }
    }
    has_background
}

/// Some spans exist only when a pool is dry or a connection fails. More of them are not their caller's choice, so their time is left
/// to the remainder.
pub fn dismiss_symptom_calls(findings: &mut Findings<'_, '_>) -> bool {
    let compared = findings.compared;
    let symptoms = findings.all.extract_if(.., |one| is_symptom(compared, one));
    symptoms.filter(Evidence::is_notable).count() > 0
}

fn is_symptom(compared: &Compared<'_>, calls: &Evidence<'_>) -> bool {
    let name = &*calls.operation.name;
    let has_only_failed = |timing: &Timing| timing.totals.failed == timing.totals.calls;
    matches!(calls.measure, Measure::Calls(_, per_request) if per_request.baseline < RARE_CALLS)
        && compared.timings_of(calls.operation).iter().any(|row| {
            // Pools that are dry in several services have the role of their peer.
            row.key.role == Role::Pool
                || SpanPurpose::of_name(name) == SpanPurpose::PoolWait
                || is_connect_name(name) && row.sides.observed.is_some_and(has_only_failed)
        })
}

/// A backlog, a slowdown or errors of a service explain its partial silence.
pub fn dismiss_explained_silence(findings: &mut Findings<'_, '_>) -> bool {
    let others = findings.notable().filter(|one| !one.is_silence());
    let services = BTreeSet::from_iter(others.flat_map(|one| [one.blamed, &one.operation.service]));
    let explained = findings.all.extract_if(.., |one| {
        one.is_silence() && one.shift < SILENCE_SHIFT && services.contains(one.blamed)
    });
    explained.count() > 0
}
