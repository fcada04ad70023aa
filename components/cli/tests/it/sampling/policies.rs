//! Files that policies come in.

use crate::sampling::support::{ERRORS, Output, count, request, run, span};

/// On one failed trace and two healthy ones.
fn test(policies: impl AsRef<[u8]>, flags: &[&str]) -> Output {
    let file = request([
        span(1, 0, "a", true),
        span(2, 0, "a", false),
        span(3, 0, "a", false),
    ]);
    run(
        policies,
        &[file.to_string().as_bytes()],
        &[flags, &["--json"]].concat(),
        b"",
    )
}

fn kept(policies: impl AsRef<[u8]>, flags: &[&str]) -> u64 {
    count(&test(policies, flags).json()["kept"]).0
}

const ALL: &str = "[{name: all, type: always_sample}]";

#[test]
fn the_set_is_found_in_whatever_surrounds_it() {
    for form in [
        "@",
        "policies: @",
        "decision: {wait: 5s}\npolicies: @",
        "decision_wait: 5s\nnum_traces: 10\npolicies: @",
        "tail_sampling: {policies: @}",
        "batch: {}\ntail_sampling: {policies: @}",
        "tail_sampling/errors: {policies: @}",
        "receivers: {otlp: }\nprocessors:\n  batch:\n  tail_sampling/1: {policies: @}\nservice: {pipelines: {traces: {processors: [tail_sampling/1]}}}",
        "kind: OpenTelemetryCollector\nspec: {config: {processors: {tail_sampling: {policies: @}}}}",
        "kind: OpenTelemetryCollector\nspec:\n  config: |\n    processors:\n      tail_sampling: {policies: @}\n",
        "kind: Service\n---\nkind: ConfigMap\nmetadata: {annotations: {copy: '{tail_sampling: {policies: ALL}}'}}\ndata: {relay: \"processors:\\n  tail_sampling: {policies: @}\\n\"}\n---\n",
        "kind: List\nitems:\n  - data:\n      tempo.yaml: |-\n        server: {}\n        adaptive_traces: {policies: @}",
        "kind: PrometheusRule\nspec: {text: '{{ $labels.pod }}: tail_sampling drops traces'}\n---\na: 1\na: 2\n---\ntail_sampling: {policies: @}",
        "helm:\n  values: |\n    config: |\n      tail_sampling: {policies: @}\n",
        "%YAML 1.2\n---\npolicies: @",
        "server: {http_listen_port: 1}\nadaptive_traces: {recent: 1m, forward: {vivace: true}, policies: @}",
        "adaptive_traces: {tail_sampling: {policies: @}}\noverrides: {defaults: {ingestion: {}}}",
        "adaptive_traces: {decision: {wait: 1s}, policies: ALL}\noverrides: {defaults: {adaptive_traces: {tail_sampling: {decision_wait: 2s, policies: @}}}}",
        "overrides: {team: {adaptive_traces: {policies: @}}, other: {ingestion: {}}}",
        "name: failed\ntype: status_code\nstatus_code: {status_codes: [ERROR]}",
        "{\n\t\"policies\": [{\"name\": \"failed\", \"type\": \"status_code\", \"body\": {\"status_codes\": [\"ERROR\"]}}]\n}",
    ] {
        let text = form.replace('@', ERRORS).replace("ALL", ALL);
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(
            [kept(&text, &[]), kept(windows, &[]), kept(utf16, &[])],
            [1; 3],
            "{form}"
        );
    }
}

#[test]
fn one_of_several_sets_is_selected() {
    let two = format!(
        "processors: {{tail_sampling: {{policies: {ERRORS}}}, tail_sampling/all: {{policies: {ALL}}}}}"
    );
    let output = test(&two, &[]);
    assert!(
        output
            .err
            .ends_with("--select: tail_sampling, tail_sampling/all\n"),
        "{}",
        output.err
    );
    assert_eq!(kept(&two, &["--select", "tail_sampling"]), 1);
    assert_eq!(kept(&two, &["--select", "tail_sampling/all"]), 3);
    assert_eq!(test(&two, &["--select", "other"]).code, 1);
    let manifest = format!(
        "a: {{tail_sampling: {{policies: {ERRORS}}}}}\n---\nb: {{tail_sampling: {{policies: {ALL}}}}}"
    );
    assert_eq!(kept(manifest, &["--select", "tail_sampling#2"]), 3);
}

#[test]
fn flags_supply_what_a_collectors_file_cannot_say() {
    let inverted = "processors: {tail_sampling: {policies: [
        {name: not-free, type: string_attribute, string_attribute: {key: tier, values: [free], invert_match: true}},
        {name: failed, type: status_code, status_code: {status_codes: ['${env:VIVACE_UNSET_VARIABLE:-ERROR}']}}]}}";
    assert!(test(inverted, &["--expand-env"]).err.contains("--inverted"));
    let chart = "destinations: [{processors: {tailSampling: {policies: [{name: a, type: latency, threshold_ms: 5}]}}}]";
    assert!(test(chart, &[]).err.contains("k8s-monitoring"));
    assert_eq!(kept(inverted, &["--expand-env", "--inverted", "veto"]), 1);
    assert_eq!(kept(inverted, &["--expand-env", "--inverted", "vote"]), 3);
}

#[test]
fn errors_and_warnings_name_file_and_line() {
    for (text, expected) in [
        (
            "policies:\n  - name: a\n    type: latancy\n",
            "policies:3:11: policies[0].type: ",
        ),
        (
            "adaptive_traces:\n  polices: []\n",
            "policies:2:12: polices: ",
        ),
        (
            "kind: Service\n---\ndata:\n  relay: |\n    tail_sampling:\n      policies:\n        - {name: a, type: latancy}\n",
            "policies:7:27: ",
        ),
        ("policies: [\n", "policies:"),
        ("policies: []", "policies: the policy set has no policies"),
        ("server: {}", "policies: no policies found"),
        ("", "policies: no policies found"),
    ] {
        let output = test(text, &[]);
        assert!(output.err.starts_with(expected), "{}", output.err);
        assert_eq!(output.code, 1);
    }
    let report = test("policies:\n  - {name: all, type: always_sample}", &[]).json();
    let warning = report["warnings"][0].as_str().unwrap();
    assert!(
        warning.starts_with("policies:2:") && warning.contains("keeps every trace"),
        "{warning}"
    );
}

#[test]
fn values_are_truncated_as_the_server_would() {
    let mut long = span(1, 0, "a", false);
    let message = format!("{}OutOfMemory", "x".repeat(3000));
    long["attributes"] = serde_json::json!([{"key": "message", "value": {"stringValue": message}}]);
    let file = request([long]).to_string();
    let set = "adaptive_traces: {policies: [{name: oom, type: string_attribute, body: {key: message, values: ['.*OutOfMemory'], enabled_regex_matching: true}}]}";
    for (form, flags, is_whole) in [
        ("@", &[][..], false),
        ("@", &["--max-attribute-bytes", "0"], true),
        ("@\ndistributor: {max_attribute_bytes: 4096}", &[], true),
        (
            "@\ndistributor: {max_attribute_bytes: 0}\noverrides: {defaults: {ingestion: {max_attribute_bytes: 100}}}",
            &[],
            false,
        ),
        (
            "overrides: {team: {@, ingestion: {max_attribute_bytes: 4096}}}",
            &[],
            true,
        ),
    ] {
        let flags = [flags, &["--json"]].concat();
        let report = run(form.replace('@', set), &[file.as_bytes()], &flags, b"").json();
        assert_eq!(count(&report["kept"]).0, u64::from(is_whole), "{form}");
        let is_named = report["warnings"]
            .to_string()
            .contains("max_attribute_bytes");
        assert_eq!(is_named, !is_whole, "{form}");
    }
}

#[test]
fn a_no_break_space_is_named() {
    for text in [
        "adaptive_traces:\n\u{a0}\u{a0}keep: 5%\n",
        "policies:\n  - name: e\n    type: status_code\u{a0}\n",
    ] {
        let output = test(text, &[]);
        assert_eq!(output.code, 1);
        assert!(output.err.contains("no-break space"), "{}", output.err);
    }
}
