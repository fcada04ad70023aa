//! Sets from the configuration and the overrides.

use std::sync::Arc;

use serde_json::json;
use vivace_config::Resolver;
use vivace_policy_store::{PolicySource, check_config, check_overrides};
use vivace_shards::time::sleep;

use crate::support::*;

const DEFAULTS: &str = "
adaptive_traces:
  tail_sampling:
    decision_wait: 20s
    policies: [{name: floor, type: probabilistic, probabilistic: {sampling_percentage: 5}}]
  budget: {kept_spans_per_second: 100}
";

#[test]
fn problems_name_file_line_path_and_column() {
    let text = "adaptive_traces:
  head: {percentage: 101}
  policies:
    - name: json
      type: ottl_condition
      body:
        span: ['name == \"a\" and ParseJSON(name)']";
    let problems = check_config(&config(text), "a.yaml")
        .unwrap_err()
        .to_string();
    let lines: Vec<_> = problems.lines().collect();
    assert_eq!(lines.len(), 2, "{problems}");
    assert!(
        lines[0].starts_with("a.yaml:2:22: adaptive_traces.head.percentage: "),
        "{problems}"
    );
    assert!(
        lines[1].starts_with("a.yaml:7:16: adaptive_traces.policies[0].body.span[0]: column 17: "),
        "{problems}"
    );

    let text = "overrides: {defaults: {adaptive_traces: {annotate: most}}}";
    let problems = check_config(&config(text), "a.yaml")
        .unwrap_err()
        .to_string();
    assert!(
        problems.starts_with("a.yaml:1:52: overrides.defaults.adaptive_traces.annotate: "),
        "{problems}"
    );

    let warnings = check_config(&config("adaptive_traces: {head: {percentage: 50}}"), "").unwrap();
    assert!(
        warnings
            .iter()
            .any(|one| one.explain.contains("head_loses_errors")),
        "{warnings:?}"
    );
    assert_eq!(check_config(&config(""), ""), Ok(Vec::new()));
}

#[test]
fn overrides_replace_single_keys_and_a_wrong_reload_changes_nothing() {
    simulate(1, async |_| {
        let file = tempfile::NamedTempFile::new().unwrap();
        let write =
            |entries: &str| std::fs::write(&file, format!("overrides:\n{entries}")).unwrap();
        write(
            "  own: {adaptive_traces: {policies: [{name: all, type: always_sample}]}}
  quick: {adaptive_traces: {decision: {wait: 1s}}}
  off: {adaptive_traces: {enabled: false}}
  plain: {global: {max_bytes_per_trace: 1}}",
        );
        let config = config(&format!(
            "{DEFAULTS}overrides: {{per_tenant_override_config: {:?}}}",
            file.path()
        ));
        let server = Frontend::with(config.clone());
        server.policies.until_known().await;
        let of = |tenant| server.policies.of(tenant).unwrap();
        assert_eq!(server.names("own"), ["all"]);
        assert_eq!(
            (of("own").source, of("own").set.budget.kept_spans_per_second),
            (PolicySource::Overrides, 100.0)
        );
        assert_eq!(
            (server.names("quick"), of("quick").set.wait),
            (server.names("x"), SECOND)
        );
        assert_eq!(
            (of("plain").source, of("plain").set.wait),
            (PolicySource::Configuration, 20 * SECOND)
        );
        assert!(server.policies.of("off").is_none() && !server.policies.has_or_had("off"));

        write("  own:\n    adaptive_traces: {policies: [{name: x, type: sometimes}]}");
        let error = vivace_tenants::check(&config, false, check_overrides)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(":3:50: overrides.own.adaptive_traces.policies[0].type: "),
            "{error}"
        );
        sleep(2 * POLL).await;
        assert_eq!(server.names("own"), ["all"]);

        let changes = server.policies.changes();
        server.post("quick", floor("stored", 1)).await;
        write("  '*': {adaptive_traces: {policies: []}}");
        sleep(2 * POLL).await;
        assert!(server.policies.changes() > changes + 1);
        assert!(server.policies.of("own").is_none());
        assert_eq!(server.names("quick"), ["floor", "stored"]);
    });
}

#[test]
fn a_tenant_stays_sampled_after_a_restart_without_policies() {
    simulate(2, async |store| {
        let querier = Frontend::start(&format!(
            "{DEFAULTS}target: querier\ningest: {{kafka: {{topic: t}}}}"
        ));
        sleep(POLL).await;
        assert!(querier.policies.has_or_had("a") && store.objects().is_empty());
        drop(querier);

        let server = Frontend::start(DEFAULTS);
        sleep(POLL).await;
        let written = store.objects();
        sleep(10 * POLL).await;
        assert_eq!(store.objects(), written);
        drop(server);

        let server = Frontend::start("");
        server.policies.until_known().await;
        assert!(!server.policies.any() && server.policies.has_or_had("a"));
    });
}

#[test]
fn head_sampling_turns_on_weights_in_the_metrics_generator() {
    simulate(3, async |_| {
        let server = Frontend::start(DEFAULTS);
        let plain = Arc::clone(Resolver::new(&config(""), None).defaults());
        let limits = |tenant| server.policies.generator_limits(tenant, Arc::clone(&plain));
        server
            .call("PUT", "/config", json!({"head": {"percentage": 10}}))
            .await;
        assert!(Arc::ptr_eq(&limits("b"), &plain));
        assert!(Arc::ptr_eq(&limits("a"), &limits("a")));
        let processor = limits("a").limits.metrics_generator.processor.clone();
        assert_eq!(
            processor.span_metrics.enable_tracestate_span_multiplier,
            Some(true)
        );
        assert_eq!(
            processor.service_graphs.enable_tracestate_span_multiplier,
            Some(true)
        );
    });
}

#[test]
fn behind_the_gateway_policies_are_stamped_only_on_request() {
    simulate(1, async |_| {
        let server = Frontend::start(&format!("{DEFAULTS}gateway: {{enabled: true}}"));
        server.policies.until_known().await;
        let annotate = async || server.get("/policy-set").await.body["annotate"].take();
        assert_eq!(annotate().await, "none");
        let mut set = json!({"annotate": "root", "policies": [floor("a", 1)]});
        for expected in ["root", "none"] {
            let before = server.get("/policy-set").await;
            let put = server.call_if("PUT", "/policy-set", before.etag(), set.clone());
            assert_eq!(put.await.status, 200);
            assert_eq!(annotate().await, expected);
            set.as_object_mut().unwrap().remove("annotate");
        }
    });
}

#[test]
fn keep_replaces_the_policies_below_it_or_only_their_percentage() {
    simulate(1, async |_| {
        let file = tempfile::NamedTempFile::new().unwrap();
        let entries = "overrides:
  more: {adaptive_traces: {keep: 20}}
  own: {adaptive_traces: {policies: [{name: all, type: always_sample}]}}";
        std::fs::write(&file, entries).unwrap();
        let server = Frontend::with(config(&format!(
            "adaptive_traces: {{policies: [{{name: replaced, type: always_sample}}]}}
overrides:
  per_tenant_override_config: {:?}
  defaults:
    adaptive_traces:
      keep: 5%
      policies: [{{name: slow, type: latency, body: {{threshold_ms: 900}}}}]",
            file.path()
        )));
        server.policies.until_known().await;
        for (tenant, percentage) in [("x", 5), ("more", 20)] {
            let names = ["slow", "errors", "anomalies", "diversity", "volumetric"];
            assert_eq!(server.names(tenant), names);
            let last = server.policies.of(tenant).unwrap().set.policies[4].clone();
            assert_eq!(last.body, json!({"sampling_percentage": percentage}));
        }
        assert_eq!(server.names("own"), ["all"]);
    });
}

#[test]
fn a_bare_keep_is_echoed_as_a_percentage() {
    let notes = |keep: &str| {
        let config = config(&format!("adaptive_traces: {{keep: {keep}}}"));
        format!("{:?}", check_config(&config, "").unwrap())
    };
    assert!(notes("10").contains("is read as 10%"));
    assert!(!notes("10%").contains("is read as"));
}
