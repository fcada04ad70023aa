//! `gateway`: settings with which nobody could log in, or anybody could.

use vivace_config::{Invocation, Source, is_secure_url, load};

fn problems(lines: &str) -> String {
    let text = format!("{lines}\nstorage: {{trace: {{backend: local, local: {{path: /x}}}}}}\n");
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    let loaded = load(&Invocation::default(), Some(source), &|_| None);
    loaded
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[test]
fn one_key_enables_it_in_one_process() {
    assert_eq!(problems("gateway: {enabled: true}"), "");
}

#[test]
fn incomplete_settings_name_their_key() {
    for (settings, key) in [
        ("auth: {modes: []}", "auth.modes"),
        ("auth: {stale_ttl: 1s}", "auth.stale_ttl"),
        ("auth: {modes: [oidc]}", "oidc.audience"),
        ("auth: {modes: [mtls]}", "mtls.rules"),
        ("auth: {modes: [trust]}", "trust.trusted_networks"),
        ("auth: {modes: [anonymous]}", "anonymous.policy"),
        (
            "trust: {trusted_networks: [10.0.0.0/33]}",
            "trust.trusted_networks",
        ),
        (
            "mtls: {rules: [{regex: 'a)|(b', policy: abc}]}",
            "mtls.rules[0].regex",
        ),
        ("oidc: {issuer: 'http://id.example'}", "oidc.issuer"),
        ("oidc: {client_id: ui, audience: [api]}", "oidc.audience"),
        ("store: {backend: file}", "store.path"),
        ("audit: {path: /audit}", "audit.path"),
    ] {
        let found = problems(&format!("gateway: {{enabled: true, {settings}}}"));
        assert!(
            found.contains(&format!("gateway.{key}")),
            "{settings}: {found}"
        );
    }
    assert!(problems("target: gateway").contains("gateway.enabled"));
    let found = problems("target: gateway\ngateway: {enabled: true}");
    assert!(found.contains("gateway.cluster_key_file") && found.contains("gateway.upstreams"));
}

#[test]
fn clear_text_is_for_loopback_only() {
    for url in [
        "https://id.example",
        "http://localhost:1/a",
        "http://127.0.0.1",
        "http://[::1]:80",
    ] {
        assert!(is_secure_url(url), "{url}");
    }
    for url in [
        "id.example",
        "http://localhost.example",
        "http://localhost:1@id.example",
        "http://id.example/localhost",
    ] {
        assert!(!is_secure_url(url), "{url}");
    }
}
