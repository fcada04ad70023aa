//! The rule for time that requests have gained and no comparison of equal operations explains: calls that moved to another peer,
//! calls that no longer run in parallel, and spans whose names differ each time.

use std::collections::BTreeMap;

use vivace_semconv::request::is_routeless_name;

use super::change_each;
use crate::evidence::{Evidence, Findings, SpanTime, TimeBasis};
use crate::sides::Sides;
use crate::strata::{Compared, TimingRow, rows_with, sum_of};
use crate::summary::{Group, Role};
use crate::sums::{MILLISECOND, Timing, Totals, ratio};
use crate::thresholds::*;

/// That time is a finding of the group in which it was spent.
pub fn add_remainders(findings: &mut Findings<'_, '_>) -> bool {
    let (compared, explained) = (findings.compared, explained_by_stratum(findings));
    let mut by_stratum = vec![Vec::new(); compared.strata.len()];
    for row in (compared.spans()).filter(|row| row.key.role != Role::Outlasted) {
        by_stratum[row.stratum].push(row);
    }
    let mut found: BTreeMap<&Group, Evidence<'_>> = BTreeMap::new();
    for request in findings.requests.iter().filter(|one| one.is_notable()) {
        let Some((group, duration)) = request.group.zip(request.time()) else {
            continue;
        };
        let (strata, nanos) = (rows_with(&compared.durations, group), duration.nanos);
        let explained = strata.iter().map(|row| explained[row.stratum]).sum();
        let added = request.delay.per_request;
        let remainder = added - compared.per_request(explained);
        if nanos.observed >= CLEAR_GROWTH * nanos.baseline
            && remainder >= LEAST_REMAINDER * added
            && let Some(group) = spent_in(compared, strata, &by_stratum)
        {
            let one = (found.entry(group)).or_insert_with(|| of_group(compared, group));
            one.delay.per_request += remainder;
            one.harm = one.delay.per_request;
            one.shift = one.shift.max(request.shift * remainder / added);
            if request.significance.cautious_z > one.significance.cautious_z {
                one.significance = request.significance;
                one.delay.per_affected = nanos.growth() * remainder / added;
                one.delay.usual_duration = nanos.baseline;
                let shift = duration.mean_shift.filter(|_| nanos.growth() < NOISE_TIME);
                one.change_time(|own| (own.is_tail, own.mean_shift) = (duration.is_tail, shift));
            }
        }
    }
    // A group with a finding of its own needs no second one.
    found.retain(|&group, remainder| {
        let mut own = findings.notable().filter(|one| one.group == Some(group));
        own.all(|one| remainder.delay.per_request >= LARGER_REMAINDER * one.delay.per_request)
    });
    change_each(found.into_values(), |one| findings.all.push(one))
}

/// Returns the weighted nanoseconds that the findings add to each stratum.
fn explained_by_stratum(findings: &Findings<'_, '_>) -> Vec<f64> {
    let compared = findings.compared;
    let mut explained = vec![0.0; compared.strata.len()];
    for one in findings.notable().filter(|one| one.is_work()) {
        for (stratum, added) in one.added_by_stratum(compared) {
            explained[stratum] += added.max(0.0);
        }
    }
    // The errors that are retried are the finding for that time.
    if findings.notable().any(Evidence::is_errors) {
        for row in &compared.backoffs {
            explained[row.stratum] += compared.added_by_retries(row);
        }
    }
    explained
}

/// Returns the group whose time in some requests has grown most, in the service whose time has. `strata` has their durations.
fn spent_in<'s>(
    compared: &Compared<'s>,
    strata: &[TimingRow<'s>],
    by_stratum: &[Vec<&TimingRow<'s>>],
) -> Option<&'s Group> {
    let mut growths: BTreeMap<&Group, f64> = BTreeMap::new();
    for request in strata.iter().filter(|row| row.sides.both().is_some()) {
        // What a consumer below a producer does is off the critical path of the trace.
        let handler = &request.key.operation;
        let is_root =
            compared.strata[request.stratum].root == *handler || is_routeless_name(&handler.name);
        let requests = request.get(|side| side.totals.calls);
        let more_requests = ratio(requests.observed, requests.baseline);
        for row in &by_stratum[request.stratum] {
            let time = match is_root {
                true => row.get(|side| side.critical_time as f64),
                false => row.get(|side| side.totals.time as f64),
            };
            *growths.entry(row.key).or_default() += time.observed - time.baseline * more_requests;
        }
    }
    let growths = Vec::from_iter(growths);
    let sum = |service: &[(&Group, f64)]| service.iter().map(|(_, growth)| growth).sum::<f64>();
    let services = growths.chunk_by(|a, b| a.0.operation.service == b.0.operation.service);
    let service = services.max_by(|a, b| sum(a).total_cmp(&sum(b)))?;
    let &(group, growth) = service.iter().max_by(|a, b| a.1.total_cmp(&b.1))?;
    (growth > 0.0).then_some(group)
}

/// Returns evidence that compares a group with all of its operation in the baseline, whichever peer that called.
fn of_group<'s>(compared: &Compared<'s>, group: &'s Group) -> Evidence<'s> {
    let all_before = sum_of(compared.spans_of(&group.operation), Timing::clone).baseline;
    let own = sum_of(rows_with(&compared.timings, group), Timing::clone);
    let spans = Sides::new(all_before.totals, own.observed.totals);
    let mut nanos = spans.map(Totals::mean_time);
    // Where a pool had no span, nothing waited.
    if group.role == Role::Pool {
        let waits = compared.per_request_of(spans.map(|side| side.calls));
        nanos.baseline *= (waits.baseline / waits.observed).min(1.0);
    }
    let calls = compared.per_request_of(own.as_ref().map(|side| side.totals.calls));
    let has_moved = !group.called().is_empty()
        && nanos.shift(MILLISECOND) >= LEAST_SHIFT
        && own.baseline.totals.calls < spans.baseline.calls
        && calls.observed > CLEAR_GROWTH * calls.baseline;
    let (basis, shift) = match has_moved {
        true => (TimeBasis::FormerPeer, nanos.shift(MILLISECOND)),
        false => (TimeBasis::CriticalTime, 0.0),
    };
    let time = SpanTime {
        nanos,
        basis,
        usual_limit: has_moved.then(|| all_before.histogram.usual_limit()),
        spans: (spans.observed.calls as f64).max(1.0),
        ..SpanTime::default()
    };
    Evidence {
        shift,
        is_relevant: true,
        examples: own.observed.slowest,
        ..Evidence::of_time(group, time)
    }
}
