//! The series of `span-metrics`: those of the specification's examples, and each option.

use std::collections::BTreeMap;

use crate::support::{Series, Span, Value, batch, made, of, series, settings};
use vivace_config::blocks::generator::{
    DimensionMapping, FilterAttribute, FilterPolicy, MatchType, PolicyMatch,
};
use vivace_config::blocks::tenant_limits::SpanNameSanitization;
use vivace_config::yaml::Node;
use vivace_metrics_generator::{Generator, SettingsProblem, Totals};

const BASE: &str = r#"service="test-service",span_kind="SPAN_KIND_CLIENT",span_name="test",status_code="STATUS_CODE_OK""#;

fn expect(found: &[(&str, f64)], expected: &[(&str, f64)]) {
    assert_eq!(found, expected);
}

#[test]
fn ten_calls_of_a_second() {
    let (settings, problems) = settings(&["span-metrics"], |_, limits| {
        limits.processor.span_metrics.histogram_buckets = vec![0.5, 1.0];
    });
    assert_eq!(problems, []);
    let spans: Vec<Span> = (1..=10)
        .map(|id| Span {
            id,
            status: 1,
            ..Span::default()
        })
        .collect();
    let (found, counts) = made(&settings, &spans);
    assert_eq!(counts.received, 10);
    let expected = [
        (format!("traces_spanmetrics_calls_total{{{BASE}}}"), 10.0),
        (format!("traces_spanmetrics_latency_count{{{BASE}}}"), 10.0),
        (format!("traces_spanmetrics_latency_sum{{{BASE}}}"), 10.0),
        (
            format!("traces_spanmetrics_latency_bucket{{le=\"0.5\",{BASE}}}"),
            0.0,
        ),
        (
            format!("traces_spanmetrics_latency_bucket{{le=\"1\",{BASE}}}"),
            10.0,
        ),
        (
            format!("traces_spanmetrics_latency_bucket{{le=\"+Inf\",{BASE}}}"),
            10.0,
        ),
    ];
    for (name, value) in &expected {
        assert_eq!(found.get(name), Some(value), "{name} in {found:#?}");
    }
    assert_eq!(found.len(), 7);
    let size = found[&format!("traces_spanmetrics_size_total{{{BASE}}}")];
    // Ids, times, kind, name and status of each.
    assert_eq!(size, 10.0 * (18.0 + 10.0 + 18.0 + 2.0 + 6.0 + 4.0));
}

#[test]
fn subprocessors_make_their_own_metrics() {
    for (processor, name, series) in [
        ("span-metrics-count", "traces_spanmetrics_calls_total", 1),
        ("span-metrics-size", "traces_spanmetrics_size_total", 1),
        ("span-metrics-latency", "traces_spanmetrics_latency", 14 + 3),
    ] {
        let (settings, _) = settings(&[processor], |_, _| {});
        let (found, _) = made(&settings, &[Span::default()]);
        assert_eq!((found.len(), of(&found, name).len()), (series, series));
    }
    let (settings, problems) = settings(&["local-blocks"], |_, _| {});
    assert_eq!(
        problems,
        [SettingsProblem::Processor("local-blocks".into())]
    );
    assert_eq!(made(&settings, &[Span::default()]).0, Series::new());
}

#[test]
fn dimensions_come_from_the_resource_then_from_the_span() {
    let (settings, problems) = settings(&["span-metrics-count"], |_, limits| {
        let own = &mut limits.processor.span_metrics;
        let names = [
            "region",
            "http.code",
            "span.kind",
            "span_name",
            "absent",
            "ok",
            "ratio",
        ];
        own.dimensions = names.map(String::from).into();
        own.intrinsic_dimensions = [
            ("status_code", false),
            ("status_message", true),
            ("no", true),
        ]
        .map(|(name, on)| (name.to_owned(), on))
        .into();
        let mapping = |name: &str, sources: &[&str]| DimensionMapping {
            name: name.into(),
            source_labels: sources.iter().map(|source| (*source).to_owned()).collect(),
            join: "/".into(),
        };
        own.dimension_mappings = vec![
            mapping("place", &["region", "absent", "zone"]),
            mapping("instance", &["zone"]),
            mapping("http_code", &["zone"]),
        ];
    });
    let expected = [
        SettingsProblem::Intrinsic("no".into()),
        SettingsProblem::Mapping("http_code".into()),
    ];
    assert_eq!(problems, expected);
    let span = Span {
        message: "why",
        resource: vec![("service.name", "s".into()), ("region", "eu".into())],
        attributes: vec![
            ("region", "us".into()),
            ("http.code", Value::Int(200)),
            ("http.code", Value::Int(500)),
            ("zone", "b".into()),
            ("span.kind", "k".into()),
            ("span_name", "n".into()),
            ("ok", Value::Bool(true)),
            ("ratio", Value::Double(0.25)),
        ],
        ..Span::default()
    };
    let (found, _) = made(&settings, &[span]);
    let labels = [
        r#"__instance="b",__span_kind="k",__span_name="n",http_code="200",ok="true",place="eu/b","#,
        r#"ratio="0.25",region="eu",service="s",span_kind="SPAN_KIND_CLIENT",span_name="test","#,
        r#"status_message="why""#,
    ]
    .concat();
    let name = format!("traces_spanmetrics_calls_total{{{labels}}}");
    expect(&of(&found, ""), &[(&name, 1.0)]);
}

#[test]
fn target_info_has_the_other_attributes_of_the_resource() {
    let resource = vec![
        ("service.name", "test-service".into()),
        ("service.namespace", "test-namespace".into()),
        ("service.instance.id", "abc-instance-id-test-def".into()),
        ("ip", "1.1.1.1".into()),
        ("job", "x".into()),
        ("1st", "x".into()),
        ("secret", "x".into()),
    ];
    let make = |resource: &crate::support::Attributes, instance_label| {
        let (settings, _) = settings(&["span-metrics-count"], |_, limits| {
            let own = &mut limits.processor.span_metrics;
            own.enable_target_info = Some(true);
            own.enable_instance_label = Some(instance_label);
            own.target_info_excluded_dimensions = vec!["secret".into()];
        });
        let span = |id| Span {
            id,
            resource: resource.clone(),
            ..Span::default()
        };
        made(&settings, &[span(1), span(2)]).0
    };
    let found = make(&resource, true);
    let info = r#"traces_target_info{__job="x",instance="abc-instance-id-test-def",ip="1.1.1.1",job="test-namespace/test-service"}"#;
    expect(&of(&found, "traces_target_info"), &[(info, 1.0)]);
    let (calls, value) = of(&found, "traces_spanmetrics")[0];
    assert!(
        calls.contains(r#"instance="abc-instance-id-test-def",job="test-namespace/test-service""#)
    );
    assert_eq!(value, 2.0);
    let calls = make(&resource, false);
    assert!(!of(&calls, "traces_spanmetrics")[0].0.contains("instance"));
    // Nothing to say, or nobody to say it of.
    assert_eq!(make(&resource[..3].to_vec(), true).len(), 1);
    assert_eq!(make(&resource[3..].to_vec(), true).len(), 1);
}

#[test]
fn sampled_spans_count_for_those_that_were_not() {
    let (settings, _) = settings(&["span-metrics"], |_, limits| {
        let own = &mut limits.processor.span_metrics;
        own.span_multiplier_key = "ratio".into();
        own.enable_tracestate_span_multiplier = Some(true);
        own.histogram_buckets = vec![2.0];
    });
    let ratio = |value| vec![("ratio", value)];
    let spans = [
        // 4, by the threshold.
        ("ot=th:c", ratio(Value::Double(0.1))),
        // 0: stored only to make its trace whole.
        ("ot=th:c,vivace=w:0", ratio(Value::Double(0.1))),
        // 10, by the attribute.
        ("ot=th:x", ratio(Value::Double(0.1))),
        // An integer, or nothing above 0: 1.
        ("", ratio(Value::Int(5))),
        ("", ratio(Value::Double(-1.0))),
        // A fraction.
        ("", ratio(Value::Double(0.8))),
    ];
    let spans = spans
        .into_iter()
        .zip(1..)
        .map(|((state, attributes), id)| Span {
            id,
            state,
            attributes,
            ..Span::default()
        });
    let (found, _) = made(&settings, &spans.collect::<Vec<_>>());
    let value = |name| of(&found, name)[0].1;
    assert_eq!(value("traces_spanmetrics_calls_total"), 17.25);
    assert_eq!(value("traces_spanmetrics_latency_count"), 17.25);
    assert_eq!(value("traces_spanmetrics_latency_sum"), 17.25);
    // Bytes are what came.
    assert!(value("traces_spanmetrics_size_total") < 6.0 * 90.0);
}

fn policy(kind: MatchType, attributes: &[(&str, Node)]) -> PolicyMatch {
    let attributes = attributes.iter().map(|(key, value)| FilterAttribute {
        key: (*key).to_owned(),
        value: vivace_config::types::Any(value.clone()),
    });
    PolicyMatch {
        match_type: kind,
        attributes: attributes.collect(),
    }
}

/// Names of the spans that are counted under these policies.
fn kept(policies: Vec<FilterPolicy>) -> String {
    let (settings, problems) = settings(&["span-metrics-count"], |_, limits| {
        limits.processor.span_metrics.filter_policies = policies;
    });
    assert_eq!(problems, []);
    let span = |id, name, kind, code| Span {
        id,
        name,
        kind,
        attributes: vec![("code", Value::Int(code)), ("path", "/api/users".into())],
        ..Span::default()
    };
    let spans = [
        span(1, "a", 2, 200),
        span(2, "b", 3, 200),
        span(3, "c", 2, 500),
    ];
    let (found, counts) = made(&settings, &spans);
    assert_eq!(counts.span_metrics_filtered, 3 - found.len() as u64);
    let name = |series: &String| series.split("span_name=\"").nth(1).unwrap()[..1].to_owned();
    let mut names: Vec<String> = found.keys().map(name).collect();
    names.sort();
    names.concat()
}

#[test]
fn filter_policies() {
    use MatchType::{Regex, Strict};
    let server = || policy(Strict, &[("kind", Node::plain("SPAN_KIND_SERVER"))]);
    let code = |code: &str| policy(Strict, &[("span.code", Node::plain(code))]);
    let none = FilterPolicy::default;
    let include = |part| FilterPolicy {
        include: Some(part),
        ..none()
    };
    let include_any = |part| FilterPolicy {
        include_any: Some(part),
        ..none()
    };
    let exclude = |part| FilterPolicy {
        exclude: Some(part),
        ..none()
    };

    assert_eq!(kept(vec![]), "abc");
    assert_eq!(kept(vec![include(server())]), "ac");
    assert_eq!(kept(vec![exclude(code("500"))]), "ab");
    assert_eq!(kept(vec![include(server()), include(code("200"))]), "a");
    assert_eq!(kept(vec![include(server()), exclude(code("500"))]), "a");
    assert_eq!(
        kept(vec![include_any(code("500")), include_any(code("7"))]),
        "c"
    );
    assert_eq!(
        kept(vec![include(code("200")), include_any(server())]),
        "abc"
    );
    // All attributes of a part, and types as they are written.
    let both = [
        ("kind", Node::plain("SPAN_KIND_SERVER")),
        ("span.code", Node::plain("200")),
    ];
    assert_eq!(kept(vec![exclude(policy(Strict, &both))]), "bc");
    assert_eq!(
        kept(vec![include(policy(
            Strict,
            &[("span.code", Node::text("200"))]
        ))]),
        ""
    );
    // Anywhere in the text.
    for (pattern, expected) in [
        ("user", "abc"),
        ("^user", ""),
        ("s$", "abc"),
        ("x|api", "abc"),
    ] {
        let part = policy(Regex, &[("span.path", Node::text(pattern))]);
        assert_eq!(kept(vec![include(part)]), expected, "{pattern}");
    }
    let service = policy(
        Regex,
        &[
            ("resource.service.name", Node::text("test")),
            ("name", Node::text("[ab]")),
        ],
    );
    assert_eq!(kept(vec![include(service)]), "ab");
}

#[test]
fn a_policy_that_cannot_be_read_costs_its_processor() {
    for (kind, key, value) in [
        (MatchType::Regex, "span.a", Node::text("(")),
        (MatchType::Regex, "span.a", Node::text("a)(b")),
        (MatchType::Strict, "a", Node::text("b")),
        (MatchType::Strict, "span.a", Node::null()),
    ] {
        let (settings, problems) = settings(&["span-metrics", "host-info"], |_, limits| {
            limits.processor.span_metrics.filter_policies = vec![FilterPolicy {
                exclude: Some(policy(kind, &[(key, value)])),
                ..FilterPolicy::default()
            }];
        });
        assert!(
            matches!(problems[..], [SettingsProblem::Filter { .. }]),
            "{problems:?}"
        );
        assert!(settings.span_metrics.is_none() && settings.host_info.is_some());
    }
}

#[test]
fn lateness_is_judged_by_arrival_and_copies_count_once() {
    let (settings, _) = settings(&["span-metrics-count"], |_, _| {});
    let mut generator = Generator::new(&settings);
    let spans: Vec<Span> = [-30_000, -31_001, 29_000, 29_001]
        .into_iter()
        .zip(1..)
        .map(|(start_ms, id)| Span {
            id,
            start_ms,
            ..Span::default()
        })
        .collect();
    // Read an hour later, in two batches.
    for _ in 0..2 {
        generator.push(&batch(&spans), crate::support::NOW_MS);
    }
    let taken = generator.take(crate::support::NOW_MS + 3_600_000);
    assert_eq!((taken.counts.received, taken.counts.copies), (8, 2));
    assert_eq!(
        taken.counts.discarded()[0],
        ("all", "outside_metrics_ingestion_slack", 4)
    );
    let mut totals = Totals::new(settings.totals.clone());
    totals.add(taken.delta, crate::support::NOW_MS);
    let found = series(&mut totals, crate::support::NOW_MS);
    assert_eq!(of(&found, "")[0].1, 2.0);
}

#[test]
fn a_span_that_ends_before_it_starts_takes_no_time() {
    let (settings, _) = settings(&["span-metrics-latency"], |_, _| {});
    let span = Span {
        millis: 0,
        ..Span::default()
    };
    let (found, _) = made(&settings, &[span]);
    let sums: BTreeMap<_, _> = of(&found, "traces_spanmetrics_latency_sum")
        .into_iter()
        .collect();
    assert_eq!(sums.into_values().collect::<Vec<_>>(), [0.0]);
}

#[test]
fn names_that_differ_in_an_id_become_one() {
    let (settings, _) = settings(&["span-metrics-count"], |_, limits| {
        limits.span_name_sanitization = Some(SpanNameSanitization::Enabled);
    });
    let names = [
        "GET /users/1",
        "GET /users/2",
        "GET /users/2",
        "GET /users/3",
        "GET /teams",
    ];
    let spans = names.into_iter().zip(1..).map(|(name, id)| Span {
        id,
        name,
        ..Span::default()
    });
    let (found, counts) = made(&settings, &spans.collect::<Vec<_>>());
    let name = |series: &String| series.split('"').nth(5).unwrap().to_owned();
    let found: Vec<(String, f64)> = found
        .iter()
        .map(|(key, value)| (name(key), *value))
        .collect();
    let expected = [
        ("GET /teams", 1.0),
        ("GET /users/1", 1.0),
        ("GET /users/<_>", 3.0),
    ];
    assert_eq!(
        found,
        expected.map(|(name, value)| (name.to_owned(), value))
    );
    assert_eq!(counts.renamed, 3);
}

#[test]
fn sampled_spans_with_randomness_count_without_bias() {
    let (settings, _) = settings(&["span-metrics-count"], |_, limits| {
        let own = &mut limits.processor.span_metrics;
        own.enable_tracestate_span_multiplier = Some(true);
    });
    // Sampled at 0.75: the randomness is uniform from 0x40 on.
    let span = |id: u8| Span {
        id,
        state: format!("ot=th:4;rv:{id:02x}800000000000").leak(),
        ..Span::default()
    };
    let spans: Vec<Span> = (0x40..=0xff).map(span).collect();
    let (found, _) = made(&settings, &spans);
    assert_eq!(found.into_values().sum::<f64>(), 256.0);
}
