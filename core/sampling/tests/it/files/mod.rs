//! Whole blocks of a collector, read from YAML. `VIVACE_TEST_POLICY_FILES` names a folder with other spellings of them.

use std::path::PathBuf;

use serde_json::Value;
use vivace_config::yaml;
use vivace_sampling::Code;

use crate::limits::{Flow, World};
use crate::support::*;

fn file(name: &str) -> Value {
    let own = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/it/files");
    let folder = std::env::var_os("VIVACE_TEST_POLICY_FILES").map_or(own, PathBuf::from);
    let text = std::fs::read_to_string(folder.join(name)).unwrap();
    json(&yaml::parse(&text).unwrap().root)
}

/// Numbers and booleans stay text.
fn json(node: &yaml::Node) -> Value {
    match &node.value {
        yaml::Value::Null => Value::Null,
        yaml::Value::Scalar(scalar) => scalar.text.as_str().into(),
        yaml::Value::List(items) => items.iter().map(json).collect(),
        yaml::Value::Map(entries) => {
            let entries = entries.iter();
            entries
                .map(|entry| (&entry.key, json(&entry.value)))
                .collect()
        }
    }
}

#[test]
fn errors_slow_traces_and_a_floor() {
    let mut sampler = Sampler::new(&file("errors-slow-floor.yaml"));
    assert_eq!(sampler.set.wait.as_secs(), 10);
    for (span, probability) in [
        (span(), 0.05),
        (span().failed(), 1.0),
        (span().millis(1501.0), 1.0),
        (span().with("http.response.status_code", 503), 1.0),
        (span().with("http.response.status_code", 404), 0.05),
        (span().with("url.path", "/v1/internal/ping"), 0.0),
        (span().with("url.path", "/livez/all"), 0.05),
    ] {
        assert_eq!(
            sampler.probability(std::slice::from_ref(&span)),
            probability,
            "{span:?}"
        );
    }
}

#[test]
fn case_32_drop_wins_in_any_order() {
    let mut document = file("errors-slow-floor.yaml");
    for _ in 0..5 {
        document["tail_sampling"]["policies"]
            .as_array_mut()
            .unwrap()
            .rotate_left(1);
        let mut sampler = Sampler::new(&document);
        let verdict = sampler.verdict(
            A,
            &[
                span().failed().millis(9000.0),
                span().with("url.path", "/readyz"),
            ],
        );
        assert_eq!((verdict.kept, verdict.threshold), (false, None));
        assert_eq!(sampler.rules.policy_name(verdict.policy), Some("no-probes"));
    }
}

#[test]
fn case_23_probes_the_old_way() {
    let document = file("old-invert-match.yaml");
    let problem = refusal(&document);
    assert_eq!(problem.code, Code::AmbiguousInvertMatch);
    assert!(
        problem.path.ends_with("].string_attribute.invert_match"),
        "{problem}"
    );
    assert!(
        problem.message.contains("`inverted: veto`")
            && problem.message.contains("`inverted: vote`")
    );

    let (scrape, order) = (
        span().with("http.target", "/metrics"),
        span().with("http.target", "/order"),
    );
    let traces = [
        scrape.clone(),
        scrape.failed(),
        order.clone().failed(),
        order,
    ];
    let outcomes = |meaning: &str| {
        let mut sampler = Sampler::new(&with(document.clone(), "inverted", meaning));
        traces.clone().map(|span| sampler.probability(&[span]))
    };
    assert_eq!(outcomes("veto"), [0.0, 0.0, 1.0, 0.1]);
    assert_eq!(outcomes("vote"), [0.1, 1.0, 1.0, 1.0]);
}

#[test]
fn rates_by_service() {
    let mut sampler = Sampler::new(&file("shop-by-service.yaml"));
    let of = |service| {
        span()
            .service(service)
            .on_resource("deployment.environment.name", "production")
    };
    let search = |millis| of("web").with("http.route", "/search").millis(millis);
    for (spans, probability) in [
        (vec![of("web")], 0.005),
        (vec![of("web"), of("basket")], 0.25),
        (vec![of("basket"), of("till")], 1.0),
        (vec![span().service("basket")], 0.5),
        (vec![span().service("web"), of("web")], 0.005),
        (vec![search(900.0)], 1.0),
        (vec![search(61_000.0)], 0.005),
        (vec![of("web").with("shop.debug", true)], 1.0),
        (vec![of("web").with("shop.debug", false)], 0.005),
        (vec![of("web"); 399], 0.005),
        (vec![of("web"); 400], 1.0),
    ] {
        assert_eq!(sampler.probability(&spans), probability, "{:?}", spans[0]);
    }
}

#[test]
fn a_budget_and_ottl() {
    let document = file("budget-and-ottl.yaml");
    let mut sampler = Sampler::new(&document);
    assert_eq!(sampler.set.wait.as_secs(), 30);
    let client = Span { kind: 3, ..span() };
    for (span, policy) in [
        (
            span().service("till").with("order.total", 1000.5),
            "notable",
        ),
        (span().service("till").with("order.total", 1000), "budget"),
        (client.clone().millis(3001.0), "notable"),
        (client.millis(3000.0), "budget"),
        (span().with("http.response.status_code", 429), "notable"),
        (span().with("support.ticket", ""), "notable"),
        (
            span().event("exception", "exception.type", "SqlDeadlockError"),
            "notable",
        ),
        (
            span()
                .event("log", "exception.type", "Deadlock")
                .event("exception", "a", 1),
            "budget",
        ),
        (span().named("poll orders").failed(), "budget"),
        (span().named("poll orders").child(), "budget"),
    ] {
        let verdict = sampler.verdict(C, std::slice::from_ref(&span));
        assert!(verdict.kept);
        assert_eq!(
            sampler.rules.policy_name(verdict.policy),
            Some(policy),
            "{span:?}"
        );
    }
    assert_eq!(sampler.probability(&[span().named("poll orders")]), 0.0);

    let flows =
        [span().failed(), span().millis(2600.0), span()].map(|span| Flow::new(span, 10, 2500.0));
    let rates = World::new(&document).run(&flows);
    for (rate, expected) in rates.iter().zip([1100.0, 600.0, 300.0]) {
        assert_within(rate.kept, expected, 0.05);
    }
}
