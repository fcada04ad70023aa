//! Names and values of attributes that are awkward as labels.

use std::collections::BTreeSet;

use crate::support::{NOW_MS, Span, Value, batch, made, of, settings};
use vivace_metrics_generator::{Generator, GeneratorSettings, Totals};

const ALL: [&str; 3] = ["span-metrics", "service-graphs", "host-info"];

/// A client and its server, whose resources have these attributes.
fn call(keys: &[&'static str]) -> Vec<Span> {
    let side = |(id, kind)| {
        let mut span = Span {
            id,
            parent: id - 1,
            kind,
            ..Span::default()
        };
        let own = keys.iter().chain(&["host.id"]);
        span.resource.extend(own.map(|key| (*key, "x".into())));
        span
    };
    [(1, 3), (2, 2)].map(side).into()
}

/// The names of all labels. Each series has to be valid, and different from all others.
fn label_names(settings: &GeneratorSettings, spans: &[Span]) -> BTreeSet<String> {
    let mut generator = Generator::new(settings);
    generator.push(&batch(spans), NOW_MS);
    let mut totals = Totals::new(settings.totals.clone());
    totals.add(generator.take(NOW_MS).delta, NOW_MS);
    let (mut names, mut samples) = (BTreeSet::new(), BTreeSet::new());
    totals.collect(NOW_MS, |sample| {
        let labels = sample.all_labels();
        assert!(labels.is_sorted_by(|a, b| a.0 < b.0), "{labels:?}");
        assert!(samples.insert((format!("{labels:?}"), sample.at_ms)));
        names.extend(labels.iter().map(|label| label.0.to_owned()));
    });
    assert!(!names.contains(""));
    names
}

#[test]
fn no_attribute_makes_a_label_twice() {
    for (key, name_length, label) in [
        ("le", 1024, "__le"),
        ("__name__", 1024, "____name__"),
        ("..name..", 1024, "____name__"),
        ("level", 2, "__le"),
        ("__name__s", 8, "____name__"),
        ("", 1024, "service"),
    ] {
        let (settings, _) = settings(&ALL, |config, limits| {
            config.registry.max_label_name_length = name_length;
            limits.processor.span_metrics.enable_target_info = Some(true);
            limits.processor.span_metrics.dimensions = vec![key.into()];
            limits.processor.service_graphs.dimensions = vec![key.into()];
        });
        assert!(
            label_names(&settings, &call(&[key])).contains(label),
            "{key}"
        );
    }
}

#[test]
fn no_external_label_is_there_twice() {
    // With room for one series the others go to the overflow, which has labels of its own.
    for max_active_series in [0, 1] {
        let (settings, _) = settings(&ALL, |config, limits| {
            config.registry.external_labels = [("le".into(), "x".into())].into();
            config.registry.inject_tenant_id_as = "__name__".into();
            limits.max_active_series = max_active_series;
        });
        let names = label_names(&settings, &call(&[]));
        assert!(names.contains("__le") && names.contains("____name__"));
    }
}

#[test]
fn le_stays_where_there_are_no_buckets() {
    let (settings, _) = settings(&["span-metrics-count"], |_, limits| {
        limits.processor.span_metrics.dimensions = vec!["le".into()];
    });
    assert!(label_names(&settings, &call(&["le"])).contains("le"));
}

#[test]
fn arrays_and_maps_become_labels() {
    let (settings, _) = settings(&["span-metrics-count", "service-graphs"], |_, limits| {
        limits.processor.span_metrics.enable_target_info = Some(true);
        limits.processor.span_metrics.dimensions = vec!["runtime".into(), "header".into()];
        limits.processor.service_graphs.dimensions = vec!["header".into()];
    });
    let mut spans = call(&[]);
    for span in &mut spans {
        let runtime = Value::Array(vec!["go".into(), "1.1.1".into()]);
        span.resource.push(("runtime", runtime));
        let nested = Value::Array(vec![Value::Int(1), Value::Bool(true)]);
        span.attributes = vec![
            ("other", Value::Array(vec!["no".into()])),
            ("header", Value::Map(vec![("a", nested)])),
        ];
    }
    let (found, _) = made(&settings, &spans);
    let (runtime, header) = (r#"runtime="[go1.1.1]""#, r#"header="{a:[1true]}""#);
    for (metric, label) in [
        ("traces_target_info", runtime),
        ("traces_spanmetrics_calls_total", runtime),
        ("traces_spanmetrics_calls_total", header),
        ("traces_service_graph_request_total", header),
    ] {
        assert!(of(&found, metric)[0].0.contains(label), "{found:#?}");
    }
}
