//! The recorder follows the definitions of a call and a request, by the tables of `vivace-semconv`.

use std::collections::BTreeSet;

use vivace_causes::{Parent, Recorder, Report, Rules, Span, Summary, SummaryDialect};
use vivace_model::TraceId;
use vivace_semconv::cases::{CALLS, Case, REQUESTS, cases};
use vivace_semconv::kind::{CONSUMER, SERVER};

/// Of each kind on a side.
const TRACES: u8 = 20;

/// Returns the summary of ordinary requests to the service of a case's root, and of so many copies of its trace.
fn summary(case: Case, copies: u8, dialect: SummaryDialect) -> Summary {
    let mut recorder = Recorder::default();
    recorder.dialect = dialect;
    let spans = Vec::from_iter(case.spans().iter().map(|span| {
        let mut attribute = |key| recorder.name(span.attributes.get(key).unwrap_or_default());
        Span {
            id: span.id,
            parent: (span.parent).map_or(Parent::Root, |id| Parent::At(id as u32 - 1)),
            start: span.start,
            duration: span.duration,
            // With it, each span has a row of the critical path.
            critical_time: 1,
            peer: attribute("server.address"),
            database: attribute("db.system.name"),
            service: recorder.name(span.service),
            name: recorder.name(span.name),
            kind: span.kind,
            is_error: span.is_error,
            weight: 1.0,
            ..Span::default()
        }
    }));
    let ordinary = Span {
        service: spans[0].service,
        name: recorder.name("GET /ordinary"),
        kind: SERVER,
        weight: 1.0,
        ..Span::default()
    };
    (0..TRACES).for_each(|id| recorder.add(TraceId([id; 16]), &[ordinary]));
    (0..copies).for_each(|id| recorder.add(TraceId([!id; 16]), &spans));
    recorder.finish()
}

/// Returns a report in which the trace of a case is new, and every call has its peer.
fn report(case: Case, dialect: SummaryDialect) -> Report {
    let [baseline, observed] = [0, TRACES].map(|copies| summary(case, copies, dialect));
    Rules::without("working_handler").rank(&baseline, &observed, None)
}

/// Returns the callers and the peers that they wait for.
fn waits(report: &Report) -> BTreeSet<String> {
    let calls = report
        .critical_path
        .iter()
        .filter(|row| !row.peer.is_empty());
    BTreeSet::from_iter(calls.map(|row| format!("{} -> {}", row.service, row.peer)))
}

fn endpoint(report: &Report) -> Option<(&str, &str)> {
    let mut rows = report.critical_path.iter();
    let new = rows.find_map(|row| row.competing_endpoint.as_ref())?;
    Some((&new.service, &new.operation))
}

#[test]
fn each_caller_of_the_table_waits_for_its_callee_or_else_for_its_peer() {
    for case in cases(CALLS) {
        let mut expected = BTreeSet::from_iter(case.fields("unanswered").map(str::to_owned));
        // Nobody waits for a consumer.
        if expected.is_empty() && case.spans().iter().all(|span| span.kind != CONSUMER) {
            expected.extend(case.fields("call").map(str::to_owned));
        }
        let found = waits(&report(case, SummaryDialect::Current));
        assert_eq!(found, expected, "{}", case.field("case"));
    }
}

#[test]
fn each_request_of_the_table_is_compared_under_its_endpoint() {
    for case in cases(REQUESTS) {
        let (report, spans) = (report(case, SummaryDialect::Current), case.spans());
        let named = case.field("endpoint").parse::<usize>().ok();
        let expected = named.map(|id| (spans[id - 1].service, spans[id - 1].name));
        let requests = u64::from(TRACES) * if named.is_some() { 2 } else { 1 };
        let found = (endpoint(&report), report.traces);
        assert_eq!(found, (expected, requests), "{}", case.field("case"));
    }
}

/// During a rolling upgrade, its summaries are merged with those of that release.
#[test]
fn the_dialect_of_release_05_keeps_its_own_definitions() {
    let of = |table, name| {
        let case = cases(table)
            .into_iter()
            .find(|case| case.field("case") == name);
        report(case.unwrap(), SummaryDialect::Release05)
    };
    let proxied = of(REQUESTS, "a proxy whose root is named after the method");
    assert_eq!(endpoint(&proxied), Some(("traefik", "GET")));
    for name in [
        "a long poll, as its server reports it",
        "a driver's bookkeeping",
    ] {
        assert_eq!(of(REQUESTS, name).traces, 2 * u64::from(TRACES), "{name}");
    }
    assert!(waits(&of(CALLS, "a proxy with only a server span")).is_empty());
    let late = of(CALLS, "a span that starts after its caller has timed out");
    assert_eq!(waits(&late), ["orders -> etcd".to_owned()].into());
}
