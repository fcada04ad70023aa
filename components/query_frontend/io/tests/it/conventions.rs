//! `/api/causes` reads spans by the old and the current semantic conventions.

use serde_json::Value;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;

use crate::causes::{ask, auto, first_second, list, spread};
use crate::server::{Server, Store, simulate};
use crate::spans::{SECOND, Span, Val};

const MILLI: u64 = 1_000_000;
type Attributes = Vec<(&'static str, Val)>;

fn span(
    service: &'static str,
    kind: u8,
    (id, parent): (u64, u64),
    (from, to): (u64, u64),
    attributes: Attributes,
) -> Span {
    Span {
        id,
        parent,
        name: ["", "", "GET /", "call"][usize::from(kind)],
        kind: kind.into(),
        start: from * MILLI,
        duration: (to - from) * MILLI,
        resource: vec![("service.name", Val::Text(service))],
        attributes,
        ..Span::default()
    }
}

/// The report on 200 traces, of which the last 80 are late. The query of its first finding must match some.
async fn report(trace: impl Fn(u64, bool) -> Vec<Span>) -> Result<Value, BoxError> {
    let (first, mut store, mut spans) = (first_second(), Store::default(), Vec::new());
    for number in 1..=200 {
        let placed = |span: Span| Span {
            trace: number,
            start: span.start + (first + number) * SECOND,
            ..span
        };
        spans.extend(trace(number, number > 120).into_iter().map(placed));
    }
    spread(&mut store, "a", &spans).await;
    let (server, caller) = (
        Server::start(store, 0, None).await?,
        Caller::unrestricted("a"),
    );
    let report: Value = ask(&server, &caller, &auto(first, "")).await.2.parse()?;
    let query = report["causes"][0]["findings"][0]["query"]
        .as_str()
        .ok_or_else(|| report.to_string())?;
    let found: Value = ask(
        &server,
        &caller,
        &format!("/api/search?start={first}&end={}&q={query}", first + 300),
    )
    .await
    .2
    .parse()?;
    assert!(!list(&found["traces"]).is_empty(), "{report}");
    Ok(report)
}

fn texts(pairs: &[(&'static str, &'static str)]) -> Attributes {
    pairs
        .iter()
        .map(|&(key, value)| (key, Val::Text(value)))
        .collect()
}

#[test]
fn a_slow_peer_is_named() {
    for (attributes, name) in [
        (
            &[
                ("service.peer.name", "bank"),
                ("server.address", "10.0.0.1"),
            ][..],
            "bank",
        ),
        (
            &[("url.full", "https://ada:secret@bank.test:8443/pay")],
            "bank.test",
        ),
        (
            &[("db.system.name", "redis"), ("db.namespace", "0")],
            "redis 0",
        ),
    ] {
        simulate(1, move || async move {
            let report = report(|number, is_late| {
                let time = number % 5 + if is_late { 200 } else { 20 };
                vec![
                    span("web", 2, (1, 0), (0, time + 5), vec![]),
                    span("web", 3, (2, 1), (0, time), texts(attributes)),
                ]
            });
            assert_eq!(report.await?["causes"][0]["service"], name);
            Ok(())
        });
    }
}

#[test]
fn overload_counts_against_the_callee() {
    for code in &[
        ("rpc.status_code", Val::Text("resource_exhausted")),
        ("http.status_code", Val::Text("429")),
        ("http.response.status_code", Val::Float(429.0)),
    ] {
        simulate(1, move || async move {
            let report = report(|number, is_late| {
                let is_rejected = is_late && number % 2 == 0;
                let codes = Vec::from_iter(is_rejected.then(|| code.clone()));
                vec![
                    Span {
                        status: if is_rejected { 2 } else { 0 },
                        ..span("web", 3, (1, 0), (0, 9), vec![])
                    },
                    span("stock", 2, (2, 1), (1, 8), codes),
                ]
            });
            assert_eq!(report.await?["causes"][0]["service"], "stock");
            Ok(())
        });
    }
}

#[test]
fn lone_commands_are_no_requests_and_a_query_with_two_spans_counts_once() {
    simulate(1, || async {
        let report = report(|number, is_late| {
            if number % 2 == 0 {
                let time = if number > 50 { 900 } else { 1 };
                return vec![Span {
                    name: "BRPOP",
                    ..span(
                        "web",
                        3,
                        (1, 0),
                        (0, time),
                        texts(&[("db.system", "redis")]),
                    )
                }];
            }
            let queries = if is_late { 10 } else { 2 };
            let mut spans = vec![span("web", 2, (1, 0), (0, 5 * queries + 10), vec![])];
            for at in (1..=queries).map(|query| 5 * query) {
                spans.push(span(
                    "web",
                    3,
                    (at, 1),
                    (at, at + 4),
                    texts(&[("db.system", "sqlite"), ("db.name", "shop.db")]),
                ));
                spans.push(Span {
                    name: "SELECT",
                    ..span(
                        "web",
                        3,
                        (at + 1, 1),
                        (at + 1, at + 3),
                        texts(&[("db.system", "sqlite")]),
                    )
                });
            }
            spans
        })
        .await?;
        assert_eq!(
            [&report["baselineDuration"], &report["duration"]],
            [0.02, 0.06],
            "{report}"
        );
        let findings = list(&report["causes"][0]["findings"]).iter();
        assert_eq!(
            findings.filter(|one| one["type"] == "call_count").count(),
            1,
            "{report}"
        );
        Ok(())
    });
}
