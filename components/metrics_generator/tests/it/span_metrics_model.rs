//! Random spans, cut into batches at random and spread over shards by trace, make the series that a naive model makes
//! of texts.

use std::collections::{BTreeMap, HashSet};

use crate::support::{Attributes, NOW_MS, Series, Shards, Span, Value, expect, series, settings};
use proptest::prelude::*;
use vivace_metrics_generator::GeneratorSettings;

const BORDERS: [f64; 3] = [0.25, 1.0, 2.5];

fn tenant() -> GeneratorSettings {
    let (settings, problems) = settings(&["span-metrics"], |_, limits| {
        let own = &mut limits.processor.span_metrics;
        own.dimensions = vec!["zone".into(), "http.code".into()];
        own.histogram_buckets = BORDERS.into();
        own.enable_target_info = Some(true);
        own.span_multiplier_key = "ratio".into();
    });
    assert_eq!(problems, []);
    settings
}

fn value() -> impl Strategy<Value = Value> {
    prop_oneof![
        prop::sample::select(vec!["", "a", "b"]).prop_map(Value::from),
        (0..3_i64).prop_map(Value::Int),
        any::<bool>().prop_map(Value::Bool),
        prop::sample::select(vec![0.5, 0.3, 2.0]).prop_map(Value::Double),
    ]
}

fn attributes(keys: Vec<&'static str>) -> impl Strategy<Value = Attributes> {
    prop::collection::vec((prop::sample::select(keys), value()), 0..4)
}

fn span() -> impl Strategy<Value = Span> {
    let ids = (0..5_u8, 1..20_u8);
    let row = (
        prop::sample::select(vec!["", "get", "put"]),
        0..7_i32,
        prop::sample::select(vec![-40_000, -20_000, 0, 29_000]),
        prop::sample::select(vec![0_u64, 250, 251, 1000, 5000]),
        0..4_i32,
    );
    let resource = attributes(vec!["service.name", "service.namespace", "zone", "ip"]);
    let own = attributes(vec!["zone", "http.code", "ratio", "other"]);
    (ids, row, resource, own).prop_map(|((trace, id), row, resource, attributes)| {
        let (name, kind, start_ms, millis, status) = row;
        Span {
            trace,
            id,
            name,
            kind,
            start_ms,
            millis,
            status,
            resource,
            attributes,
            ..Span::default()
        }
    })
}

fn text(value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        Value::Int(value) => value.to_string(),
        Value::Double(value) => value.to_string(),
        Value::Bool(value) => value.to_string(),
        Value::Array(_) | Value::Map(_) => unreachable!("the model has scalars only"),
    }
}

fn first<'a>(attributes: &'a Attributes, key: &str) -> Option<&'a Value> {
    attributes
        .iter()
        .find_map(|(own, value)| (*own == key).then_some(value))
}

fn name(metric: &str, labels: &BTreeMap<&str, String>) -> String {
    let own = labels.iter().filter(|(_, value)| !value.is_empty());
    let own: Vec<String> = own
        .map(|(name, value)| format!("{name}={value:?}"))
        .collect();
    format!("{metric}{{{}}}", own.join(","))
}

/// The series of the spans, one text at a time.
fn model(spans: &[Span]) -> Series {
    let kinds = [
        "UNSPECIFIED",
        "INTERNAL",
        "SERVER",
        "CLIENT",
        "PRODUCER",
        "CONSUMER",
    ];
    let codes = ["UNSET", "OK", "ERROR"];
    let mut made = Series::new();
    for span in spans {
        let end = span.start_ms + span.millis as i64;
        if end.abs() > 30_000 {
            continue;
        }
        let of = |key| first(&span.resource, key).map(text).unwrap_or_default();
        let any = |key| {
            let found = first(&span.resource, key).or_else(|| first(&span.attributes, key));
            found.map(text).unwrap_or_default()
        };
        let (service, namespace) = (of("service.name"), of("service.namespace"));
        let job = match (namespace.as_str(), service.as_str()) {
            ("", _) | (_, "") => service.clone(),
            (namespace, name) => format!("{namespace}/{name}"),
        };
        let named = |names: &[&str], prefix: &str, at: i32| match names.get(at as usize) {
            Some(name) => format!("{prefix}{name}"),
            None => at.to_string(),
        };
        let labels: BTreeMap<&str, String> = [
            ("service", service),
            ("job", job.clone()),
            ("span_name", span.name.to_owned()),
            ("span_kind", named(&kinds, "SPAN_KIND_", span.kind)),
            ("status_code", named(&codes, "STATUS_CODE_", span.status)),
            ("zone", any("zone")),
            ("http_code", any("http.code")),
        ]
        .into();
        let weight = match first(&span.attributes, "ratio") {
            Some(Value::Double(ratio)) => 1.0 / ratio,
            _ => 1.0,
        };
        let mut add = |name: &str, labels: &BTreeMap<&str, String>, le: Option<&str>, value| {
            let mut all = labels.clone();
            all.extend(le.map(|le| ("le", le.to_owned())));
            *made.entry(self::name(name, &all)).or_default() += value;
        };
        let seconds = span.millis as f64 / 1000.0;
        add("traces_spanmetrics_calls_total", &labels, None, weight);
        add("traces_spanmetrics_latency_count", &labels, None, weight);
        add(
            "traces_spanmetrics_latency_sum",
            &labels,
            None,
            weight * seconds,
        );
        for border in BORDERS.into_iter().chain([f64::INFINITY]) {
            let le = if border.is_finite() {
                border.to_string()
            } else {
                "+Inf".into()
            };
            let inside = if seconds <= border { weight } else { 0.0 };
            add(
                "traces_spanmetrics_latency_bucket",
                &labels,
                Some(&le),
                inside,
            );
        }
        // Of labels with one name the last one wins.
        let last = |key| {
            let own = span.resource.iter().filter(|(own, _)| *own == key);
            own.map(|(_, value)| text(value))
                .rfind(|text| !text.is_empty())
        };
        let mut info: BTreeMap<&str, String> = BTreeMap::new();
        info.extend(
            ["ip", "zone"]
                .into_iter()
                .filter_map(|key| Some((key, last(key)?))),
        );
        if !job.is_empty() && !info.is_empty() {
            info.insert("job", job);
            made.insert(name("traces_target_info", &info), 1.0);
        }
    }
    made
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn random_batches_make_the_series_of_the_model(
        spans in prop::collection::vec(span(), 1..60),
        lengths in prop::collection::vec(1..20_usize, 1..10),
        shards in 1..4_usize,
        again in any::<prop::sample::Index>(),
    ) {
        // Each span once: a copy with other attributes would make the result depend on which one comes first.
        let mut seen = HashSet::new();
        let spans: Vec<Span> = spans
            .into_iter()
            .filter(|span| seen.insert((span.trace, span.id, span.kind)))
            .collect();
        let settings = tenant();
        let mut tenant = Shards::new(&settings, shards);
        tenant.push_all(&spans, &lengths);
        // A copy of one span.
        tenant.push(std::slice::from_ref(again.get(&spans)));
        tenant.take(NOW_MS);

        let mut found = series(&mut tenant.totals, NOW_MS);
        found.retain(|name, _| !name.starts_with("traces_spanmetrics_size_total"));
        expect(&found, &model(&spans));
    }
}
