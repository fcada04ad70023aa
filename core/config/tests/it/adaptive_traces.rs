//! `adaptive_traces`: what reaches the policy set, and the checks of the process's settings.

use serde_json::json;
use vivace_config::{Config, Error, Invocation, Source, TenantFile, View, load};

fn try_load(lines: &str) -> Result<Config, Error> {
    let text = format!("{lines}\nstorage: {{trace: {{backend: local, local: {{path: /x}}}}}}\n");
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    load(&Invocation::default(), Some(source), &|_| None).map(|loaded| loaded.config)
}

#[test]
fn only_what_was_written_is_passed_on() {
    let config = try_load(
        "adaptive_traces:
  decision: {wait: 90s}
  head:
  hash_salt: 007
  recent: 1m
  tail_sampling:
    num_traces: 80_000
    policies:
      - &codes {name: 404, mode: off, string_attribute: {values: [500, 1.10, no], invert_match: yes}}
      - {<<: *codes, name: b, string_attribute: ~, latency: {threshold_ms: '5', upper_threshold_ms: 1e3, x: .5, y: .inf}}",
    )
    .unwrap();
    let want = json!({
        "decision": {"wait": "1m30s"},
        "hash_salt": "007",
        "tail_sampling": {"num_traces": 80_000, "policies": [
            {"name": "404", "mode": "off", "string_attribute": {"values": ["500", "1.10", "no"], "invert_match": true}},
            {"name": "b", "mode": "off", "string_attribute": null,
             "latency": {"threshold_ms": "5", "upper_threshold_ms": 1000, "x": 0.5, "y": ".inf"}},
        ]},
    });
    assert_eq!(config.adaptive_traces.set.document(), want);
    let printed = config.to_yaml(View::Full);
    let source = Source {
        name: "printed",
        text: &printed,
    };
    let again = load(&Invocation::default(), Some(source), &|_| None)
        .unwrap()
        .config;
    assert_eq!(again.adaptive_traces.set.document(), want);
    assert_eq!(Config::default().adaptive_traces.set.document(), json!({}));
}

#[test]
fn legacy_overrides_take_a_set_too() {
    let entry = "max_bytes_per_trace: 5, adaptive_traces: {enabled: false}";
    let config = try_load(&format!(
        "overrides: {{enable_legacy_overrides: true, {entry}}}"
    ))
    .unwrap();
    let text = format!("overrides: {{a: {{{entry}}}}}");
    let file = TenantFile::parse(
        Source {
            name: "o",
            text: &text,
        },
        &config,
        false,
        &|_| None,
    )
    .unwrap();
    for limits in [&config.overrides.defaults, &file.entries["a"]] {
        assert_eq!(limits.adaptive_traces.document(), json!({"enabled": false}));
    }
}

#[test]
fn wrong_settings_are_refused() {
    for (setting, path) in [
        ("partitions: 0", "partitions"),
        ("replicas: 13", "replicas"),
        ("poll_interval: 0s", "poll_interval"),
        ("path: /var/tempo/wal/ingest-log/", "path"),
        ("kafka: {topic: spans}", "kafka.topic"),
        (
            "kafka: {decisions_topic: vivace-adaptive}",
            "kafka.decisions_topic",
        ),
        ("forward: {endpoint: 'tempo:4317'}", "forward.endpoint"),
        ("forward: {endpoint: 'http://tempo:x'}", "forward.endpoint"),
        (
            "forward: {endpoint: 'http://me:secret@tempo'}",
            "forward.endpoint",
        ),
        (
            "forward: {endpoint: 'http://tempo/otlp', protocol: grpc}",
            "forward.endpoint",
        ),
        (
            "forward: {headers: {a: \"secret\\n\"}}",
            "forward.headers.a",
        ),
    ] {
        let error = try_load(&format!(
            "adaptive_traces: {{{setting}}}\ningest: {{kafka: {{topic: spans}}}}"
        ));
        let error = error.unwrap_err().to_string();
        assert!(
            error.contains(&format!("adaptive_traces.{path}: ")) && error.contains("a.yaml:1:"),
            "{error}"
        );
        assert!(!error.contains("secret"), "{error}");
    }
}

#[test]
fn forwarding_needs_no_ingest_topic_and_hides_its_headers() {
    assert!(try_load("target: sampler").is_err());
    for (endpoint, is_http) in [
        ("http://tempo:4317/", false),
        ("https://[::1]", false),
        ("http://tempo:4318", true),
        ("https://vendor/otlp", true),
    ] {
        let forward =
            format!("forward: {{endpoint: '{endpoint}', headers: {{authorization: hunter2}}}}");
        let config = try_load(&format!("target: sampler\nadaptive_traces: {{{forward}}}")).unwrap();
        assert_eq!(
            config.adaptive_traces.forward.is_http(),
            is_http,
            "{endpoint}"
        );
        assert!(!config.to_yaml(View::Full).contains("hunter2"));
    }
}

#[test]
fn forwarding_to_an_own_receiver_is_refused() {
    for (receiver, endpoint, is_own) in [
        ("127.0.0.1:4318", "localhost:4318", true),
        ("localhost:4318", "127.0.0.1:4318", true),
        ("0.0.0.0:4318", "0.0.0.0:4318", true),
        ("[::1]:4318", "localhost:4318", true),
        ("[::1]:4318", "127.0.0.1:4318", false),
        ("127.0.0.2:4318", "localhost:4318", false),
        ("0.0.0.0:4318", "localhost:4418", false),
    ] {
        let loaded = try_load(&format!(
            "distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '{receiver}'}}}}}}}}}}
adaptive_traces: {{forward: {{endpoint: 'http://{endpoint}'}}}}"
        ));
        let error = loaded.err().map(|error| error.to_string());
        let is_refused = error.is_some_and(|text| text.contains("a receiver of this process"));
        assert_eq!(is_refused, is_own, "{receiver}, {endpoint}");
    }
}
