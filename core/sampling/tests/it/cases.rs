//! Situations that users of samplers have reported, and where a pasted block must decide as the collector does.
//! Those about rates are in `limits`, those with files in `files`.

use serde_json::json;
use vivace_sampling::{Candidate, Code, Policy, Threshold};

use crate::support::*;

#[test]
fn case_01_one_decision_for_all_spans() {
    let mut sampler = Sampler::of(&[equals("team", "blue")]);
    let red = span().with("team", "red");
    assert!(sampler.stored(A, &[red.clone(), red]).is_empty());
    let blue = [span().with("team", "blue"), span().child()];
    assert_eq!(sampler.stored(A, &blue), ["ot=th:0", "ot=th:0"]);
    let (mut first, late) = (sampler.summary(&blue[..1]), sampler.summary(&blue[1..]));
    assert!(!sampler.rules.merge(&mut first, &late));
}

#[test]
fn case_02_a_slow_root_that_comes_late_raises_the_vote() {
    let mut sampler = Sampler::new(&usual());
    let child = [span().child().millis(50.0)];
    assert_about(kept(&sampler.many(1000, &child)), 1000, 0.05);
    let (mut summary, root) = (
        sampler.summary(&child),
        sampler.summary(&[span().millis(45_000.0)]),
    );
    assert!(sampler.rules.merge(&mut summary, &root));
    let verdict = sampler.decide(&[Candidate { id: C, summary }])[0];
    assert_eq!(
        (verdict.kept, verdict.threshold),
        (true, Some(Threshold::ALWAYS))
    );
    assert_eq!(sampler.rules.policy_name(verdict.policy), Some("latency"));
}

#[test]
fn case_03_only_the_error_in_a_late_retry_asks_for_a_new_vote() {
    let mut sampler = Sampler::new(&usual());
    let (healthy, failed) = (
        sampler.summary(&[span()]),
        sampler.summary(&[span().failed()]),
    );
    let mut summary = healthy;
    let changes =
        [healthy, healthy, failed, failed].map(|part| sampler.rules.merge(&mut summary, &part));
    assert_eq!(changes, [false, false, true, false]);
    assert_eq!(summary.spans(), 5);
    assert!(sampler.decide(&[Candidate { id: C, summary }])[0].kept);
}

#[test]
fn case_05_num_traces_evicts_nothing() {
    let mut sampler =
        Sampler::new(&json!({"tail_sampling": {"num_traces": 100, "policies": [errors()]}}));
    assert_eq!(kept(&sampler.many(2000, &[span().failed()])), 2000);
}

#[test]
fn case_06_an_endless_trace_changes_no_other_decision() {
    let mut sampler = Sampler::new(&usual());
    let (mut random, summary) = (Random(6), sampler.summary(&[span()]));
    let mut candidates = random.some(1000, 1000, |random| Candidate {
        id: random.id(),
        summary,
    });
    let without = sampler.decide(&candidates);
    let second = sampler.summary(&vec![span(); 20]);
    let mut summary = second;
    for _ in 1..3600 {
        sampler.rules.merge(&mut summary, &second);
    }
    assert_eq!(summary.spans(), 72_000);
    candidates.push(Candidate { id: C, summary });
    assert_eq!(sampler.decide(&candidates)[..1000], without);
}

#[test]
fn case_07_the_upper_bound_of_latency_is_of_the_whole_trace() {
    let short = policy(
        "latency",
        json!({"threshold_ms": 0, "upper_threshold_ms": 80}),
    );
    let (root, child) = (span().millis(300.0), span().child().millis(20.0));
    assert!(!matches(&short, &[child.clone(), root.clone()]));
    assert!(!matches(&short, &[root, child.clone()]));
    assert!(matches(&short, &[child]));
}

#[test]
fn case_08_at_the_threshold() {
    let outcomes = |upper: u64| {
        let slow = policy(
            "latency",
            json!({"threshold_ms": 700, "upper_threshold_ms": upper}),
        );
        [700.0, 700.9, 701.0, 900.9, 901.0].map(|millis| matches(&slow, &[span().millis(millis)]))
    };
    assert_eq!(outcomes(900), [false, false, true, true, false]);
    assert_eq!(outcomes(0), [false, false, true, true, true]);
}

#[test]
fn case_09_only_a_lower_bound() {
    let high = policy("numeric_attribute", json!({"key": "n", "min_value": 500}));
    let outcomes = [499, 500, 70_000].map(|value| matches(&high, &[span().with("n", value)]));
    assert_eq!(outcomes, [false, true, true]);
}

#[test]
fn case_10_an_inverted_child_is_no_veto() {
    let not_batch = and(&[inverted(equals("service.name", "batch")), always()]);
    for meaning in [json!(null), json!("veto")] {
        let mut sampler = Sampler::new(&with(
            set_of(&[not_batch.clone(), errors()]),
            "inverted",
            meaning,
        ));
        let traces = [
            span().service("web"),
            span().service("batch"),
            span().service("batch").failed(),
        ];
        assert_eq!(
            traces.map(|span| sampler.probability(&[span])),
            [1.0, 0.0, 1.0]
        );
    }
}

#[test]
fn case_14_ids_that_count_up() {
    let kept_with = |randomness: &str| {
        let mut sampler = Sampler::new(&with(set_of(&[floor(5.0)]), "randomness", randomness));
        let summary = sampler.summary(&[span()]);
        let candidates = (1..=100_000).map(|number| Candidate {
            id: id(number),
            summary,
        });
        kept(&sampler.decide(&candidates.collect::<Vec<_>>()))
    };
    assert_eq!(kept_with("auto"), 0);
    assert_about(kept_with("hash"), 100_000, 0.05);
}

#[test]
fn case_15_a_wait_below_a_second() {
    let sampler =
        Sampler::new(&json!({"tail_sampling": {"decision_wait": "250ms", "policies": [errors()]}}));
    assert_eq!(sampler.set.wait.as_millis(), 250);
}

#[test]
fn case_18_hardly_any_traffic() {
    let (mut sampler, mut random) = (Sampler::of(&[floor(10.0)]), Random(18));
    let summary = sampler.summary(&[span()]);
    let steps = (0..4320).map(|_| {
        kept(&sampler.decide(&[Candidate {
            id: random.id(),
            summary,
        }]))
    });
    assert_about(steps.sum(), 4320, 0.1);
}

#[test]
fn case_21_two_conditions_on_one_span() {
    let trace = [
        span().service("db").millis(5.0),
        span().service("web").millis(1500.0),
    ];
    assert!(matches(
        &and(&[equals("service.name", "db"), slower_than(1000)]),
        &trace
    ));
    let one_span = traceql(r#"{ resource.service.name = "db" && duration > 1s }"#);
    assert!(!matches(&one_span, &trace));
    assert!(matches(&one_span, &[span().service("db").millis(1500.0)]));
}

#[test]
fn case_22_half_of_the_probes() {
    let mut sampler = Sampler::of(&[
        always(),
        dropping(&[equals("http.route", "/ping"), floor(50.0)]),
    ]);
    assert_eq!(
        sampler.stored(C, &[span().with("http.route", "/")]),
        ["ot=th:0"]
    );
    let probe = [span().with("http.route", "/ping")];
    assert_eq!(sampler.stored(A, &probe), ["ot=th:8"]);
    assert_about(kept(&sampler.many(10_000, &probe)), 10_000, 0.5);
}

#[test]
fn case_24_lines_in_an_event() {
    let outcomes = |pattern: &str| {
        let noted = ottl_on_events(&format!(r#"IsMatch(attributes["note"], "{pattern}")"#));
        ["no\nretry\n", "a\nb"].map(|note| matches(&noted, &[span().event("log", "note", note)]))
    };
    assert_eq!(outcomes("retry"), [true, false]);
    assert_eq!(outcomes("^a.b$"), [false, false]);
}

#[test]
fn case_25_the_same_coin() {
    let stored = |percentage| {
        [A, B, C].map(|id| {
            Sampler::of(&[floor(percentage)])
                .stored(id, &[span()])
                .concat()
        })
    };
    assert_eq!(stored(5.0), ["ot=th:f333", "", ""]);
    assert_eq!(stored(10.0), ["ot=th:e666", "ot=th:e666", ""]);
}

#[test]
fn case_26_sampled_before() {
    for state in ["ot=th:0", "ot=th:8"] {
        let stored = [A, C].map(|id| {
            Sampler::of(&[floor(5.0)])
                .stored(id, &[span().state(state)])
                .concat()
        });
        assert_eq!(stored, ["", "ot=th:f333"]);
    }
}

#[test]
fn case_27_a_regex_is_not_anchored() {
    let body = json!({"key": "route", "values": ["ping"], "enabled_regex_matching": true});
    let ping = policy("string_attribute", body);
    let outcomes =
        ["/ping", "/shopping", "/pong"].map(|route| matches(&ping, &[span().with("route", route)]));
    assert_eq!(outcomes, [true, true, false]);
}

#[test]
fn case_28_resource_or_span() {
    assert!(matches(
        &equals("zone", "a"),
        &[span().on_resource("zone", "a").with("zone", "b")]
    ));
}

#[test]
fn case_29_types() {
    let trace = [span().with("code", 500)];
    assert!(!matches(&equals("code", "500"), &trace));
    assert!(matches(
        &ottl(r#"IsMatch(attributes["code"], "^5")"#),
        &trace
    ));
}

#[test]
fn case_30_a_missing_attribute() {
    for paying in [
        ottl(r#"attributes["tier"] != "free""#),
        inverted(equals("tier", "free")),
    ] {
        assert!(matches(&paying, &[span()]));
        assert!(!matches(&paying, &[span().with("tier", "free")]));
    }
}

#[test]
fn case_31_a_bound_of_zero_is_none() {
    let high = policy(
        "numeric_attribute",
        json!({"key": "n", "min_value": 400, "max_value": 0}),
    );
    assert!(matches(&high, &[span().with("n", 404)]));
}

#[test]
fn case_33_a_body_comes_back_as_it_was_sent() {
    let body = json!({"and_sub_policy": [
        {"name": "slow", "type": "latency", "latency": {"threshold_ms": 100}},
        {"type": "string_attribute", "string_attribute": {"key": "a", "values": ["b"]}},
    ]});
    let read = Policy::from_value(&policy("and", body.clone())).unwrap();
    assert_eq!(read.to_value()["body"], body);
    assert!(matches(
        &read.to_value(),
        &[span().millis(200.0).with("a", "b")]
    ));
}

#[test]
fn case_34_doubles() {
    let between = policy(
        "numeric_attribute",
        json!({"key": "n", "min_value": 10, "max_value": 20}),
    );
    assert!(matches(&between, &[span().with("n", 12.5)]));
    let low = policy("numeric_attribute", json!({"key": "n", "max_value": 20}));
    assert!(!matches(&low, &[span().with("n", "x")]));
}

#[test]
fn case_35_arrays() {
    assert!(matches(
        &equals("tag", "a"),
        &[span().with("tag", json!(["b", "a"]))]
    ));
}

#[test]
fn case_36_only_drop() {
    let problem = refusal(&set_of(&[dropping(&[errors()])]));
    assert_eq!(problem.code, Code::OnlyDrop);
    assert!(problem.message.contains("would keep nothing"));
}

#[test]
fn case_37_unknown_ottl() {
    let parsing = named(
        "parsing",
        ottl(r#"name == "é" and ParseJSON(attributes["a"])["b"] == 1"#),
    );
    assert_eq!(
        refusal(&set_of(&[parsing])).to_string(),
        "policies[0].body.span[0], column 17: policy \"parsing\": the function \"ParseJSON\" is not supported; \
         the supported functions are IsMatch, IsRootSpan, Duration, SpanID, TraceID (bad_ottl)"
    );
}
