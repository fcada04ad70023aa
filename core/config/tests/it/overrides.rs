//! Who gets which limits (configuration.md §8.1).

use std::time::Duration;

use vivace_config::{Config, Invocation, LimitSource, Resolver, Source, TenantFile, load};

const CONFIG: &str = "
storage: {trace: {backend: local, local: {path: /x}}}
distributor: {artificial_delay: 7ms}
overrides:
  defaults:
    ingestion: {rate_strategy: global, max_traces_per_user: 77, retry_info_enabled: false}
    read: {max_condition_groups_per_tag_query: 9, engine_bytes_tracking: true}
    metrics_generator: {native_histogram_bucket_factor: 2}
";

fn config(text: &str) -> Config {
    let source = Source {
        name: "c.yaml",
        text,
    };
    load(&Invocation::default(), Some(source), &|_| None)
        .unwrap_or_else(|error| panic!("{error}"))
        .config
}

fn tenants(config: &Config, text: &str) -> TenantFile {
    let source = Source {
        name: "o.yaml",
        text,
    };
    TenantFile::parse(source, config, false, &|_| None).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn defaults_apply_to_tenants_without_entries() {
    let config = config(CONFIG);
    let resolver = Resolver::new(&config, None);
    let limits = resolver.limits("anyone");
    assert_eq!(limits.source, LimitSource::Defaults);
    assert_eq!(
        (limits.rate_limit_bytes, limits.burst_size_bytes),
        (30_000_000, 30_000_000)
    );
    assert_eq!(
        (limits.max_traces_per_user, limits.max_bytes_per_trace),
        (77, 5_000_000)
    );
    assert_eq!(limits.max_attribute_bytes, 2048);
    assert_eq!(limits.artificial_delay, Some(Duration::from_millis(7)));
    assert_eq!(limits.retry_after, None);
}

#[test]
fn an_entry_replaces_the_defaults_as_a_whole_with_the_known_exceptions() {
    let config = config(CONFIG);
    let file = tenants(
        &config,
        "overrides:\n  a:\n    ingestion: {rate_strategy: local, burst_size_bytes: 5, max_attribute_bytes: 10}\n    read: {max_condition_groups_per_tag_query: 1}\n  '*':\n    ingestion: {retry_info_enabled: true, artificial_delay: 0s}\n",
    );
    let resolver = Resolver::new(&config, Some(&file));
    let own = resolver.limits("a");
    assert_eq!(own.source, LimitSource::Tenant);
    assert_eq!((own.rate_limit_bytes, own.burst_size_bytes), (0, 5));
    assert_eq!((own.max_traces_per_user, own.max_bytes_per_trace), (0, 0));
    assert_eq!(own.max_attribute_bytes, 10);
    assert_eq!(own.rate_strategy.as_str(), "global");
    assert_eq!(own.limits.read.max_condition_groups_per_tag_query, 9);
    assert_eq!(own.limits.read.engine_bytes_tracking, Some(true));
    assert_eq!(own.limits.read.max_bytes_per_tag_values_query, 0);
    assert_eq!(
        own.limits.metrics_generator.native_histogram_bucket_factor,
        Some(2.0)
    );
    assert_eq!(own.artificial_delay, Some(Duration::from_millis(7)));
    assert_eq!(own.retry_after, None);

    let other = resolver.limits("b");
    assert_eq!(other.source, LimitSource::Wildcard);
    assert_eq!(other.retry_after, Some(Duration::from_secs(5)));
    assert_eq!(other.artificial_delay, None);
    assert_eq!(other.max_attribute_bytes, 2048);
    assert_eq!(
        resolver
            .tenants()
            .map(|(tenant, _)| tenant)
            .collect::<Vec<_>>(),
        ["a"]
    );
}

#[test]
fn flat_names_mean_the_same_as_scoped_ones() {
    let flat = config(
        "storage: {trace: {backend: local, local: {path: /x}}}
overrides:
  enable_legacy_overrides: true
  per_tenant_override_config: /o.yaml
  ingestion_rate_limit_bytes: 1
  ingestion_burst_size_bytes: 2
  ingestion_artificial_delay: 3s
  max_traces_per_user: 4
  max_bytes_per_trace: 5
  max_search_duration: 6d
  block_retention: 7h
  metrics_generator_processors: [span-metrics]
  metrics_generator_forwarder_queue_size: 8
  metrics_generator_processor_span_metrics_dimensions: [a]
  metrics_generator_processor_service_graphs_histogram_buckets: [1, 2]
  parquet_dedicated_columns: [{scope: span, name: b, type: int}]
  forwarders: [c]
  cost_attribution: {max_cardinality: 9}
",
    );
    let scoped = config(
        "storage: {trace: {backend: local, local: {path: /x}}}
overrides:
  enable_legacy_overrides: true
  per_tenant_override_config: /o.yaml
  defaults:
    ingestion: {rate_limit_bytes: 1, burst_size_bytes: 2, artificial_delay: 3s, max_traces_per_user: 4}
    global: {max_bytes_per_trace: 5}
    read: {max_search_duration: 6d}
    compaction: {block_retention: 7h}
    metrics_generator:
      processors: [span-metrics]
      forwarder: {queue_size: 8}
      processor: {span_metrics: {dimensions: [a]}, service_graphs: {histogram_buckets: [1, 2]}}
    storage: {parquet_dedicated_columns: [{scope: span, name: b, type: int}]}
    forwarders: [c]
    cost_attribution: {max_cardinality: 9}
",
    );
    assert_eq!(flat, scoped);
    let file = tenants(
        &flat,
        "overrides: {a: {ingestion_rate_limit_bytes: 1, max_traces_per_user: 2}}",
    );
    assert!(file.is_legacy);
    assert_eq!(file.entries["a"].ingestion.rate_limit_bytes, 1);
    assert_eq!(file.entries["a"].ingestion.max_traces_per_user.value, 2);

    let strict = config("storage: {trace: {backend: local, local: {path: /x}}}");
    let source = Source {
        name: "o.yaml",
        text: "overrides: {a: {ingestion_rate_limit_bytes: 1}}",
    };
    let error = TenantFile::parse(source, &strict, false, &|_| None)
        .expect_err("refused")
        .to_string();
    assert!(error.contains("-config.enable-legacy-overrides"), "{error}");
}

#[test]
fn an_entry_without_a_rate_limit_is_warned_of() {
    let text = "overrides:
  retention: {compaction: {block_retention: 48h}}
  no.burst: {ingestion: {rate_limit_bytes: 5}}
  whole: {ingestion: {rate_limit_bytes: 5, burst_size_bytes: 5}}
  blocked: {ingestion: {rate_limit_bytes: 0, burst_size_bytes: 0}}
  '*': {}
";
    let warnings = tenants(&config(CONFIG), text).warnings;
    let messages: Vec<_> = warnings.iter().map(|warning| &warning.message).collect();
    let expected = "ingestion.rate_limit_bytes or ingestion.burst_size_bytes is not set in \
                    overrides.retention (line 2), overrides.no.burst (line 3), overrides.* (line 6)";
    assert_eq!(messages, [expected]);
}

#[test]
fn entries_can_inherit_the_defaults() {
    let mut config = config(CONFIG);
    config.overrides.per_tenant_inherit_defaults = true;
    config.overrides.defaults.forwarders = vec!["one".to_owned()];
    let file = tenants(
        &config,
        "overrides:\n  a:\n    ingestion: {burst_size_bytes: 5}\n    global: {max_bytes_per_trace: 0}\n    forwarders: []\n  '*':\n    ingestion: {max_traces_per_user: 1}\n",
    );
    assert!(file.warnings.is_empty(), "{:?}", file.warnings);
    let resolver = Resolver::new(&config, Some(&file));
    let (own, other) = (resolver.limits("a"), resolver.limits("b"));
    assert_eq!(
        (own.rate_limit_bytes, own.burst_size_bytes),
        (30_000_000, 5)
    );
    assert_eq!((own.max_traces_per_user, own.max_bytes_per_trace), (77, 0));
    assert!(own.limits.forwarders.is_empty());
    assert_eq!(
        (other.max_traces_per_user, other.max_bytes_per_trace),
        (1, 5_000_000)
    );
    assert_eq!(other.limits.forwarders, ["one"]);
}

#[test]
fn the_limit_of_responses_follows_that_of_storing_unless_it_is_set() {
    let config = config(CONFIG);
    let entry = |read: &str| format!("{{global: {{max_bytes_per_trace: 7}}, read: {{{read}}}}}");
    let text = format!(
        "overrides: {{unset: {}, set: {}, zero: {}}}",
        entry(""),
        entry("max_bytes_per_trace_response: 3"),
        entry("max_bytes_per_trace_response: 0")
    );
    let resolver = Resolver::new(&config, Some(&tenants(&config, &text)));
    let limits = ["other", "unset", "set", "zero"]
        .map(|tenant| resolver.limits(tenant).max_bytes_per_trace_response);
    assert_eq!(limits, [5_000_000, 7, 3, 0]);
}

#[test]
fn own_attribute_limits_go_before_that_of_long_attributes() {
    let config = config(CONFIG);
    let text = "overrides: {a: {ingestion: {max_long_attribute_bytes: 9, attribute_limits: [{keys: ['db.*'], max_bytes: 4}]}}}";
    let resolver = Resolver::new(&config, Some(&tenants(&config, text)));
    let rules = resolver.limits("a").attribute_limits.iter();
    let rules: Vec<_> = rules.map(|rule| (&*rule.keys[0], rule.max_bytes)).collect();
    assert_eq!(rules, [("db.*", 4), ("gen_ai.*", 9)]);
    assert!(resolver.limits("b").attribute_limits.is_empty());

    let wrong = |rules: &str| {
        let text = format!("overrides: {{a: {{ingestion: {{attribute_limits: {rules}}}}}}}");
        let source = Source {
            name: "o.yaml",
            text: &text,
        };
        let file = TenantFile::parse(source, &config, false, &|_| None);
        file.unwrap_err().to_string()
    };
    let error = wrong("[{keys: [a]}, {max_bytes: 1}]");
    assert!(
        error.contains("attribute_limits[1].keys: must be"),
        "{error}"
    );
    let error = wrong(&format!("[{{keys: [{}]}}]", ["a"; 65].join(", ")));
    assert!(error.contains("65 key patterns exceed"), "{error}");
}
