//! Settings of a tenant: defaults, overrides, and what can't be used.

use crate::support::{NOW_MS, Span, batch, settings};
use vivace_config::types::{mins, secs};
use vivace_metrics_generator::{Generator, SettingsProblem, Totals};

#[test]
fn overrides_win_over_the_configuration() {
    let (defaults, problems) = settings(&["span-metrics"], |_, _| {});
    assert_eq!(problems, []);
    let times = |own: &vivace_metrics_generator::GeneratorSettings| {
        (
            own.slack_ms,
            own.collection_interval_ms,
            own.totals.stale_ms,
        )
    };
    assert_eq!(times(&defaults), (30_000, 15_000, 900_000));
    assert_eq!(&*defaults.trace_id_label, "traceID");

    let (own, _) = settings(&["span-metrics"], |config, limits| {
        config.registry.stale_duration = mins(1);
        config.processor.span_metrics.dimensions = vec!["a".into()];
        config.processor.span_metrics.enable_target_info = true;
        limits.ingestion_time_range_slack = mins(100_000);
        limits.collection_interval = secs(5);
        limits.trace_id_label_name = "trace".into();
        limits.processor.span_metrics.enable_target_info = Some(false);
    });
    assert_eq!(times(&own), (12 * 3_600_000, 5000, 60_000));
    assert_eq!(&*own.trace_id_label, "trace");
    let span_metrics = own.span_metrics.unwrap();
    assert_eq!(
        (span_metrics.dimensions, span_metrics.target_info),
        (vec!["a".into()], false)
    );
}

#[test]
fn equal_settings_are_equal() {
    let make = |most| {
        settings(&["span-metrics"], |_, limits| {
            limits.max_active_series = most
        })
        .0
    };
    assert_eq!(make(1), make(1));
    assert_ne!(make(1), make(2));
}

#[test]
fn external_labels_are_on_every_series() {
    let (settings, _) = settings(&["span-metrics-count"], |config, limits| {
        let labels = [("cluster", "c"), ("service", "never seen"), ("empty", "")];
        let own = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        config.registry.external_labels = own.into();
        config.registry.inject_tenant_id_as = "tenant_id".into();
        limits.max_active_series = 1;
    });
    let mut generator = Generator::new(&settings);
    let names = ["one", "other"].into_iter().zip(1..);
    let spans: Vec<Span> = names
        .map(|(name, id)| Span {
            id,
            name,
            ..Span::default()
        })
        .collect();
    generator.push(&batch(&spans), NOW_MS);
    let mut totals = Totals::new(settings.totals);
    totals.add(generator.take(NOW_MS).delta, NOW_MS);
    let mut services = Vec::new();
    totals.collect(NOW_MS, |sample| {
        for label in [
            ("cluster", "c"),
            ("tenant_id", "tenant"),
            ("__metrics_gen_instance", "host"),
        ] {
            assert!(sample.all_labels().contains(&label), "{sample:?}");
        }
        assert_eq!(sample.labels.get("empty"), None);
        services.extend(sample.labels.get("service").map(str::to_owned));
    });
    services.sort();
    services.dedup();
    // The overflow has no service of its own.
    assert_eq!(services, ["never seen", "test-service"]);
}

#[test]
fn too_many_dimensions_are_cut() {
    let (settings, problems) = settings(&["span-metrics", "service-graphs"], |_, limits| {
        let names: Vec<String> = (0..300).map(|at| format!("a{at}")).collect();
        limits.processor.span_metrics.dimensions.clone_from(&names);
        limits.processor.service_graphs.dimensions = names;
    });
    assert_eq!(
        problems,
        ["span_metrics", "service_graphs"].map(SettingsProblem::TooManyDimensions)
    );
    assert_eq!(settings.span_metrics.unwrap().dimensions.len(), 256);
    assert_eq!(settings.service_graphs.unwrap().dimensions.len(), 256);
}
