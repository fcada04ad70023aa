//! Puts a report and its findings into words. It decides nothing.

use crate::evidence::{Evidence, Findings, Measure, SpanTime, TimeBasis};
use crate::harm::Severity;
use crate::limits::MIN_TRACES;
use crate::ranking::Outcome;
use crate::report::{Finding, FindingType, Report};
use crate::score::Suspect;
use crate::sides::Sides;
use crate::summary::{FOREGROUND, Operation, Role, SERVER, THROTTLED};
use crate::sums::{Requests, SECOND};
use crate::thresholds::CLEAR_GROWTH;

/// For people. Spans need not have a `service.name`.
pub fn service_name(service: &str) -> &str {
    match service {
        "" => "unknown service",
        _ => service,
    }
}

pub(crate) fn percent(share: f64) -> String {
    number(100.0 * share) + "%"
}

/// Three significant digits, or a whole number.
fn number(value: f64) -> String {
    let decimals = 2 - usize::from(value >= 10.0) - usize::from(value >= 100.0);
    let text = format!("{value:.decimals$}");
    match decimals {
        0 => text,
        _ => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
    }
}

pub(crate) fn duration(nanos: f64) -> String {
    let units = [(1e9, "s"), (1e6, "ms")];
    let found = units.into_iter().find(|(size, _)| nanos >= *size);
    let (size, unit) = found.unwrap_or((1e3, "µs"));
    format!("{}{unit}", number(nanos / size))
}

fn rose(Sides { baseline, observed }: Sides<String>) -> String {
    format!("rose from {baseline} to {observed}")
}

fn name_of(operation: &Operation) -> String {
    format!("{}: {}", service_name(&operation.service), operation.name)
}

pub(crate) fn of_report(
    report: &Report,
    outcome: Outcome,
    findings: &Findings<'_, '_>,
    first: Option<&Suspect<'_, '_>>,
) -> String {
    let (traces, baseline_traces) = (report.traces, report.baseline_traces);
    let counts = format!("{traces} traces and {baseline_traces} of the baseline");
    let durations = findings.compared.totals.map(Requests::mean_time);
    let Sides { baseline, observed } = durations.map(duration);
    let mut text = match (outcome, first) {
        (Outcome::TooFewTraces, _) if baseline_traces == 0 && traces > 0 => format!(
            "Found {traces} traces, but the baseline has no traces; each side needs at least {MIN_TRACES}."
        ),
        (Outcome::TooFewTraces, _) => {
            format!("Found {counts}; each side needs at least {MIN_TRACES}.")
        }
        (Outcome::NothingInCommon, _) => {
            format!("Found {counts}, with too few operations in common.")
        }
        (Outcome::Unchanged, _) => format!(
            "Compared {counts}. No operation is significantly slower, called more often or failing more often."
        ),
        (Outcome::Changed(_), None) => format!(
            "Compared {counts}. The average request takes {observed}, and {baseline} in the baseline. That is noise: it is small, brief, or spread over all operations as on a busy host."
        ),
        (Outcome::Changed(Severity::Minor), Some(first)) => {
            let why = why_minor(first.evidence[0], findings, &observed);
            let cause = service_name(first.service);
            format!("Compared {counts}. There is a minor change in {cause}: {why}.")
        }
        (Outcome::Changed(_), Some(first)) => {
            let cause = match first.service {
                queue if first.evidence[0].is_queue() => &format!("the queue {queue}"),
                "" => "an unknown service: its spans have no service.name",
                service => service,
            };
            format!("Compared {counts}. The most likely cause is {cause}.")
        }
    };
    if matches!(outcome, Outcome::NothingInCommon | Outcome::Unchanged)
        && durations.observed > CLEAR_GROWTH * durations.baseline
    {
        text += &format!(
            " But the average request takes {observed} instead of {baseline}. The mix of requests or new endpoints may explain that; see the critical path."
        );
    }
    if let Some(harm) = report.harm.as_ref().filter(|_| !report.minor) {
        let share = 100.0 * harm.explained_share;
        text += &format!(" The findings explain {share:.0}% of the harm.");
    }
    if findings.change.is_some_and(|one| one.has_harmed_baseline) {
        text += " The baseline has part of a larger change, so this one may be larger than it looks; widen the range.";
    }
    text += &match (report.incomplete_traces, report.baseline_incomplete_traces) {
        (0, 0) => String::new(),
        (own, 0) => format!(" Left out {own} incomplete traces."),
        (0, before) => format!(" Left out {before} incomplete traces of the baseline."),
        (own, before) => format!(" Left out {own} incomplete traces and {before} of the baseline."),
    };
    if report.truncated {
        text += " There are too many operations; those with the longest names were not compared.";
    }
    text
}

fn why_minor(first: &Evidence<'_>, findings: &Findings<'_, '_>, average: &str) -> String {
    let brief = findings.change.filter(|change| change.is_brief);
    match (brief.map(|change| change.report.ended_at), first.measure) {
        (Some(None), _) => "it is too recent to tell from a pause or a burst".into(),
        (Some(Some(_)), _) => "it is brief, like a pause or a burst".into(),
        (_, Measure::Silence(_)) => "it no longer answers its callers, but their calls succeed, so they may have moved to another host".into(),
        (_, Measure::Errors(errors)) => format!("{} more of its requests fail", percent(errors.ratio.growth())),
        _ if first.is_tail() => "a few of its requests are slower".into(),
        _ => {
            let [added, own] = [first.delay.per_affected, first.delay.usual_duration].map(duration);
            format!("it adds {added} to requests of {own}, and the average request takes {average}")
        }
    }
}

pub(crate) fn of_finding(evidence: &Evidence<'_>, finding: &Finding) -> String {
    let (service, name) = (service_name(&finding.service), &finding.operation);
    let mut text = match evidence.measure {
        Measure::Silence(answers) => {
            let Sides { baseline, observed } = answers.per_call.map(|one| percent(one.min(1.0)));
            let (caller, call) = (service_name(&answers.caller.service), &answers.caller.name);
            return format!(
                "{service} has fallen silent: {caller} goes on with {call}, but {name} follows in {observed} of the cases instead of {baseline}. It has stopped, or exports no spans."
            );
        }
        Measure::Time(time) => of_time(evidence, time),
        Measure::Errors(errors) => of_errors(evidence, &rose(errors.ratio.map(percent))),
        Measure::Calls(caller, calls) if calls.baseline > 0.0 => {
            let (caller, rose) = (name_of(caller), rose(calls.map(number)));
            format!("Calls from {caller} to {name} {rose} per request")
        }
        Measure::Calls(caller, calls) => {
            let (caller, calls) = (name_of(caller), number(calls.observed));
            format!("{caller} has begun to call {name}, {calls} times per request")
        }
    };
    if evidence.is_tail() {
        text += " on average, mostly in a slow tail";
    }
    if evidence.is_work() {
        let added = duration(evidence.delay.per_request);
        text += &format!(", which adds {added} to the average request");
    }
    if let Some(place) = &finding.concentrated_in {
        let (share, attribute, value) = (100.0 * place.share, &place.attribute, &place.value);
        text += &format!(". {share:.0}% of the change is in {attribute}={value}");
    }
    if let Some(retries) = &finding.retries {
        let [before, after] = [retries.baseline_attempts, retries.attempts].map(number);
        text += &format!(". They are retried: a call takes {after} attempts instead of {before}");
        if retries.backoff_seconds >= 0.001 {
            let backoff = duration(retries.backoff_seconds * SECOND);
            text += &format!(", with {backoff} of backoff");
        }
    }
    if let Some(endpoint) = &finding.competing_endpoint {
        let busier = |growth| format!("{} times as busy", number(growth));
        let state = endpoint.growth.map_or("new".to_owned(), busier);
        let (owner, route) = (service_name(&endpoint.service), &endpoint.operation);
        let peer = evidence.peer;
        let shared = if peer.is_empty() { service } else { peer };
        text += &format!(". The endpoint {owner}: {route} is {state}, and uses {shared} too");
    }
    text + "."
}

fn pooled_connection(peer: &str) -> String {
    match peer {
        "" => "a pooled connection".to_owned(),
        _ => format!("a pooled connection to {peer}"),
    }
}

fn of_errors(evidence: &Evidence<'_>, rose: &str) -> String {
    let (spans, pool) = (
        name_of(evidence.operation),
        pooled_connection(evidence.peer),
    );
    match (evidence.peer, evidence.role()) {
        (_, Some(Role::Pool)) => format!("Failures of {spans} to get {pool} {rose}"),
        ("", _) if evidence.is(THROTTLED) => {
            format!("Errors that begin in {spans} {rose}, mostly as 429 or RESOURCE_EXHAUSTED")
        }
        ("", _) => format!("Errors that begin in {spans} {rose}"),
        (peer, _) if evidence.operation.kind == SERVER => {
            format!("Errors of {spans} {rose}, as it has stopped calling {peer}")
        }
        (peer, _) => format!("Errors that begin in the call of {spans} to {peer} {rose}"),
    }
}

fn of_time(evidence: &Evidence<'_>, time: SpanTime) -> String {
    let (spans, peer) = (name_of(evidence.operation), evidence.peer);
    let (callee, rose) = (service_name(peer), rose(time.nanos.map(duration)));
    let Sides { baseline, observed } = time.nanos.map(duration);
    let unexplained = "No single operation is clearly slower, but requests spend more time in";
    match (time.basis, evidence.kind()) {
        _ if evidence.role() == Some(Role::Pool) => {
            let pool = pooled_connection(peer);
            format!("The time that {spans} waits for {pool} {rose}")
        }
        (TimeBasis::FormerPeer, _) => format!(
            "Calls of {spans} have moved to {callee}, and take {observed} there instead of {baseline}"
        ),
        (TimeBasis::CriticalTime, _) if peer.is_empty() => {
            let Operation { service, name, .. } = evidence.operation;
            let service = service_name(service);
            format!("{unexplained} {service}, most of all in {name}")
        }
        (TimeBasis::CriticalTime, _) => format!("{unexplained} the calls of {spans} to {callee}"),
        (TimeBasis::OtherCalls, _) => format!(
            "The baseline has no call from {spans} to {callee}. The time between the two is {observed}, against {baseline} for other calls"
        ),
        (_, FindingType::QueueTime) => {
            format!("The time that messages wait in {peer} for {spans} {rose}")
        }
        (_, FindingType::CallGap) => {
            format!("The time between {spans} and the span of {callee} {rose}")
        }
        _ if evidence.is(FOREGROUND) => {
            format!("The time of {spans} beside its background work {rose}")
        }
        _ if peer.is_empty() => format!("The self time of {spans} {rose}"),
        _ => format!("The time that {spans} waits for {peer} {rose}"),
    }
}
