//! `/api/causes` on three faults of one application: where errors begin, whom they hit, and the time in a queue.

use serde_json::{Value, json};
use vivace_protocol::internal::Caller;
use vivace_shards::rand::below;

use crate::causes::{ask, auto, first_second, list, spread};
use crate::server::{Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{SECOND, Span, Val};

const MILLI: u64 = 1_000_000;
const CUSTOMERS: [&str; 7] = ["c-\"0", "c-1", "c-2", "c-3", "c-4", "c-5", "c-6"];

/// One request a second. Version 2 repeats a query from second 200 on, one customer fails from 400 on, and messages wait from 600 on.
fn request(first: u64, second: u64) -> Vec<Span> {
    let (is_new, customer) = (second >= 200, CUSTOMERS[second as usize % 7]);
    let fails = second >= 400 && customer == CUSTOMERS[0];
    let span =
        |(id, parent), (service, name, kind), (offset, millis): (u64, u64), attributes| Span {
            trace: second + 1,
            id,
            parent,
            name,
            kind,
            attributes,
            start: (first + second) * SECOND + offset * MILLI,
            duration: millis * MILLI + below(MILLI / 4),
            status: if fails && id <= 4 { 2 } else { 0 },
            resource: vec![
                ("service.name", Val::Text(service)),
                (
                    "service.version",
                    Val::Text(if is_new && service == "billing" {
                        "2"
                    } else {
                        "1"
                    }),
                ),
            ],
            ..Span::default()
        };
    let (queries, code) = (
        if is_new { 5 } else { 1 },
        ("http.status_code", Val::Int(if fails { 500 } else { 200 })),
    );
    // The mailer's clock is 300 ms ahead.
    let wait = if second >= 600 { 50_000 } else { 305 };
    let mut spans = vec![
        span(
            (1, 0),
            ("billing", "GET /invoices", 2),
            (0, 20 + 10 * queries),
            vec![("customer id", Val::Text(customer)), code.clone()],
        ),
        span((2, 1), ("billing", "POST", 3), (1, 10), vec![]),
        span((3, 2), ("tax", "POST /rate", 2), (2, 8), vec![code]),
        span((4, 3), ("tax", "POST /rate http send", 1), (8, 0), vec![]),
        span((5, 3), ("tax", "POST /rate http send", 1), (9, 0), vec![]),
        span(
            (6, 1),
            ("billing", "send", 4),
            (12, 1),
            vec![("messaging.destination", Val::Text("mail"))],
        ),
        span((7, 6), ("mailer", "run", 5), (14 + wait, 30), vec![]),
    ];
    spans[2].events.extend(fails.then(|| {
        vec![
            ("exception.type", Val::Text("KeyError")),
            ("exception.message", Val::Text("'CHF'")),
        ]
    }));
    let query = vec![
        ("db.system", Val::Text("sqlite")),
        ("db.statement", Val::Text("SELECT * FROM lines")),
    ];
    spans.extend((0..queries).map(|number| {
        span(
            (8 + number, 1),
            ("billing", "SELECT", 3),
            (15 + 10 * number, 9),
            query.clone(),
        )
    }));
    spans
}

#[test]
fn each_of_three_faults_has_its_own_start_cause_and_details() {
    simulate(1, || async {
        let (first, mut store) = (first_second(), Store::default());
        let spans: Vec<_> = (0..800).flat_map(|second| request(first, second)).collect();
        store
            .add("together", SpanLocation::Live, &spans, None)
            .await;
        spread(&mut store, "spread", &spans).await;
        let server = Server::start(store, 64 << 20, None).await?;
        let same = async |target: &str| -> Value {
            let answer = ask(&server, &Caller::unrestricted("spread"), target).await;
            assert_eq!(
                answer,
                ask(&server, &Caller::unrestricted("together"), target).await,
                "{target}"
            );
            answer.json()
        };
        let range = format!("start={first}&end={}", first + 1000);

        let queue = same(&auto(first, "")).await;
        let changes = list(&queue["changes"]).iter().map(|one| {
            json!([
                one["signal"],
                one["service"],
                one["deploy"]["version"],
                one["endedAt"]
            ])
        });
        assert_eq!(
            Value::from_iter(changes),
            json!([
                ["queue_time", "mailer", null, null],
                ["errors", "tax", null, null],
                ["latency", "billing", "2", null]
            ])
        );
        let finding = &queue["causes"][0]["findings"][0];
        assert_eq!(
            json!([
                list(&queue["causes"]).len(),
                queue["causes"][0]["service"],
                finding["type"],
                queue["changedAt"]
            ]),
            json!([1, "mail", "queue_time", first + 600])
        );
        let query = finding["query"].as_str().unwrap();
        for (query, count) in [
            (query, 200.0),
            ("{ span:queueTime != nil }", 800.0),
            ("{ kind = producer && span:queueTime = nil }", 800.0),
        ] {
            let answer = ask(
                &server,
                &Caller::unrestricted("spread"),
                &format!("/api/metrics/query?{range}&q={query} | count_over_time()"),
            )
            .await
            .json();
            assert_eq!(answer["series"][0]["value"], count, "{query}");
        }

        let errors = same(&auto(first, &format!("&change={}", first + 400))).await;
        let finding = &errors["causes"][0]["findings"][0];
        assert_eq!(
            json!([
                finding["operation"],
                finding["exception"],
                errors["baselineErrorRatio"]
            ]),
            json!(["POST /rate", "KeyError: 'CHF'", 0.0])
        );
        assert!(
            (finding["observed"].as_f64().unwrap() - 1.0 / 7.0).abs() < 0.01
                && finding["observed"] == errors["errorRatio"],
            "{errors}"
        );
        assert!(
            !errors["message"].to_string().contains("Version"),
            "{errors}"
        );
        let attributes = format!(
            "/api/causes/attributes?{range}&q={{ status = error && kind = server }}&baselineQ={{ name = `POST /rate` }}"
        );
        for values in [finding, &same(&attributes).await].map(|one| list(&one["attributes"])) {
            assert_eq!(
                values[0]["condition"], r#"span."customer id" = `c-"0`"#,
                "{values:?}"
            );
            assert_eq!(
                values[values.len() - 1]["condition"],
                "span.http.status_code = 500"
            );
        }
        for target in [auto(first, ""), attributes] {
            let masked = ask(
                &server,
                &restricted("spread", &[r#"{ resource.service.name = "tax" }"#]),
                &target,
            )
            .await
            .2;
            assert!(
                masked.contains("status_code") && !masked.contains("customer"),
                "{masked}"
            );
        }

        let calls = same(&auto(first, &format!("&change={}", first + 200))).await;
        let finding = &calls["causes"][0]["findings"][0];
        assert_eq!(
            json!([
                finding["baseline"],
                finding["observed"],
                finding["statement"],
                finding["endpoint"]["operation"]
            ]),
            json!([1.0, 5.0, "SELECT * FROM lines", "GET /invoices"])
        );
        let examples = list(&finding["baselineExamples"])
            .iter()
            .map(|id| u64::from_str_radix(id.as_str().unwrap(), 16).unwrap());
        assert_eq!(examples.filter(|trace| *trace <= 200).count(), 3);
        Ok(())
    });
}

#[test]
fn a_few_milliseconds_are_minor() {
    simulate(1, || async {
        let (first, mut store) = (first_second(), Store::default());
        for (tenant, micros) in [("small", 5000), ("large", 50_000)] {
            let root = |trace: u64| Span {
                trace,
                id: 1,
                kind: 2,
                start: (first + trace / 2) * SECOND,
                duration: [200_000, if trace < 400 { 1000 } else { micros }][trace as usize % 2]
                    * (950 + below(100)),
                resource: vec![(
                    "service.name",
                    Val::Text(["shop", "cache"][trace as usize % 2]),
                )],
                ..Span::default()
            };
            store
                .add(
                    tenant,
                    SpanLocation::Live,
                    &Vec::from_iter((1..800).map(root)),
                    None,
                )
                .await;
        }
        let server = Server::start(store, 0, None).await?;
        for (tenant, is_minor) in [("small", true), ("large", false)] {
            let answer = ask(&server, &Caller::unrestricted(tenant), &auto(first, ""))
                .await
                .json();
            assert_eq!(
                json!([
                    answer["causes"][0]["service"],
                    answer["minor"],
                    answer["message"].to_string().contains("minor")
                ]),
                json!(["cache", is_minor, is_minor])
            );
        }
        Ok(())
    });
}
