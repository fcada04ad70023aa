//! User-configurable overrides, usage and forwarders in real processes.

use serde_json::{Value, json};
use vivace_testkit::tls::{Authority, Mount};
use vivace_testkit::{PATIENCE, eventually, free_port};

use crate::common::{self, Answer, Options, Result, Server};
use crate::load::unix_nanos;
use crate::support::prometheus::Prometheus;

const TENANT: [(&str, &str); 1] = [("x-scope-orgid", "shop")];

/// With `yaml` at the top level, and lines inserted after others.
fn prepare(yaml: &str, insertions: &[(&str, &str)]) -> Result<Server> {
    let server = Server::prepare(Options::yaml(format!("multitenancy_enabled: true\n{yaml}")))?;
    for (after, lines) in insertions {
        server.insert_config(after, lines)?;
    }
    Ok(server)
}

fn start(yaml: &str, insertions: &[(&str, &str)]) -> Result<Server> {
    let mut server = prepare(yaml, insertions)?;
    server.launch()?;
    server.wait_ready()?;
    Ok(server)
}

fn patch(server: &Server, body: &Value) -> Result<Answer> {
    let request = common::agent().patch(server.url("/api/overrides"));
    common::answer(
        request
            .header(TENANT[0].0, TENANT[0].1)
            .send(body.to_string())?,
    )
}

/// A trace with the spans `work` and `health`.
fn send(server: &Server, trace: u64) -> Result {
    let span = |id: u64, name: &str| {
        let (trace, id, now) = (
            format!("{trace:032x}"),
            format!("{id:016x}"),
            unix_nanos().to_string(),
        );
        json!({"traceId": trace, "spanId": id, "name": name, "startTimeUnixNano": now, "endTimeUnixNano": now})
    };
    let resource =
        json!({"attributes": [{"key": "service.name", "value": {"stringValue": "cart"}}]});
    let body = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span(1, "work"), span(2, "health")]}]}]});
    let headers = [TENANT[0], ("content-type", "application/json")];
    let answer = server.post("/v1/traces", body.to_string().as_bytes(), &headers)?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    Ok(())
}

fn trace(server: &Server, trace: u64) -> Result<String> {
    Ok(server
        .get_with(&format!("/api/v2/traces/{trace:x}"), &TENANT)?
        .text())
}

#[test]
fn stored_overrides_reach_the_distributor_and_the_generator_of_another_process() -> Result {
    let Some(prometheus) = Prometheus::start()? else {
        return Ok(());
    };
    let store = tempfile::tempdir()?;
    let overrides = format!(
        "overrides:\n  user_configurable_overrides: {{enabled: true, poll_interval: 200ms, client: {{backend: local, local: {{path: {}}}}}}}\n",
        store.path().display()
    );
    // The endpoint is a Vivace with TLS. It also serves the API.
    let mount = Mount::new(&Authority::new("forwarders")?.issue()?)?;
    let [ca, cert, key] = mount.paths();
    let tls = format!("          tls: {{cert_file: {cert}, key_file: {key}}}\n");
    let endpoint = start(&overrides, &[("        grpc:\n", &tls)])?;
    let address = format!("127.0.0.1:{}", endpoint.otlp_grpc);
    let other = Mount::new(&Authority::new("another")?.issue()?)?;
    let [other_ca, ..] = other.paths();
    let distributor = format!(
        "  usage: {{cost_attribution: {{enabled: true}}}}\n  forwarders:\n    \
         - {{name: copy, backend: otlpgrpc, otlpgrpc: {{endpoints: ['{address}'], tls: {{cert_file: {ca}}}}}, filter: {{traces: {{span: ['name == \"health\"']}}}}}}\n    \
         - {{name: untrusted, backend: otlpgrpc, otlpgrpc: {{endpoints: ['{address}'], tls: {{cert_file: {other_ca}}}}}}}\n"
    );
    let mut server = start(
        &prometheus.generator(&overrides),
        &[("distributor:\n", &distributor)],
    )?;
    send(&server, 1)?;
    assert_eq!(server.get("/usage_metrics")?.text(), "");
    assert_eq!(endpoint.get("/usage_metrics")?.status, 404);

    let document = json!({
        "cost_attribution": {"dimensions": {"service.name": ""}},
        "metrics_generator": {"processors": ["span-metrics"]},
    });
    assert_eq!(patch(&endpoint, &document)?.status, 200);
    let page = |server: &Server, path: &str| {
        server
            .get_with(path, &[("accept", "application/json")])?
            .json()
    };
    let listed = json!([{"name": "shop", "has_runtime_overrides": false, "has_user_configurable_overrides": true}]);
    eventually(PATIENCE, || {
        Ok(page(&server, "/status/overrides")?["tenants"] == listed)
    })?;
    let own = page(&server, "/status/overrides/shop")?;
    assert_eq!(
        own["user_configurable_overrides"]["cost_attribution"],
        document["cost_attribution"]
    );
    assert!(
        server
            .get("/status/runtime_config")?
            .text()
            .contains("user_configurable_overrides:\n    shop:\n")
    );

    assert_eq!(
        patch(&server, &json!({"forwarders": ["copy", "untrusted"]}))?.status,
        200
    );
    send(&server, 2)?;
    eventually(PATIENCE, || Ok(trace(&endpoint, 2)?.contains("work")))?;
    let failures = r#"tempo_distributor_forwarder_pushes_failures_total{tenant="shop"}"#;
    eventually(PATIENCE, || Ok(server.metric(failures)? == Some(1.0)))?;
    assert!(!trace(&endpoint, 2)?.contains("health") && !trace(&endpoint, 1)?.contains("work"));
    assert!(trace(&server, 2)?.contains("health"));
    let usage = r#"tempo_usage_tracker_bytes_received_total{service_name="cart",tenant="shop",tracker="cost-attribution"} "#;
    assert!(server.get("/usage_metrics")?.text().contains(usage));
    let calls = r#"traces_spanmetrics_calls_total{tenant="shop",span_name="work"} > 0"#;
    // An idle generator takes up to a second to begin, at the end of the log.
    let mut id = 100;
    eventually(PATIENCE, || {
        id += 1;
        send(&server, id)?;
        Ok(!prometheus.query(calls)?.is_empty())
    })?;

    // The first request after a start has the overrides, and a stop drains the queues.
    server.restart()?;
    send(&server, 3)?;
    assert!(server.stop(PATIENCE)?.success());
    assert!(trace(&endpoint, 3)?.contains("work"));
    Ok(())
}

#[test]
fn an_unusable_forwarder_or_store_does_not_stop_ingestion() -> Result {
    let lines = "  forwarders: [{name: f, otlpgrpc: {endpoints: ['127.0.0.1:1']}, filter: {traces: {span: [nome]}}}]\n";
    let overrides =
        "overrides: {defaults: {forwarders: [f]}, user_configurable_overrides: {enabled: true}}\n";
    let server = start(overrides, &[("distributor:\n", lines)])?;
    send(&server, 1)?;
    assert!(trace(&server, 1)?.contains("work"));
    assert_eq!(patch(&server, &json!({}))?.status, 503);
    for failures in [
        r#"tempo_distributor_queue_pushes_failures_total{name="f",tenant="shop"}"#,
        "tempo_overrides_user_configurable_overrides_reload_failed_total",
    ] {
        assert!(server.metric(failures)? > Some(0.0), "{failures}");
    }
    for cause in ["filter.traces.span[0]", "client.backend is not set"] {
        assert!(server.log().contains(cause), "{}", server.log());
    }
    Ok(())
}

/// Distributors behind a gateway know no tokens, so Prometheus has no other way.
#[test]
fn with_the_gateway_on_the_internal_server_has_usage_without_credentials() -> Result {
    let port = free_port()?;
    let yaml = format!(
        "gateway: {{enabled: true}}\ninternal_server: {{enable: true, http_listen_address: 127.0.0.1, http_listen_port: {port}}}\n"
    );
    let usage = "  usage: {cost_attribution: {enabled: true}}\n";
    let server = start(&yaml, &[("distributor:\n", usage)])?;
    let url = format!("http://127.0.0.1:{port}/usage_metrics");
    assert_eq!(
        common::answer(common::agent().get(url).call()?)?.status,
        200
    );
    assert_ne!(server.get("/usage_metrics")?.status, 200);
    Ok(())
}
