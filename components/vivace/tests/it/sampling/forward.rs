//! A sampler in front of another OTLP backend, which is a second server here.

use super::*;

fn forwards(is_http: bool) -> Result {
    let limits = "overrides: {defaults: {ingestion: {max_traces_per_user: 10}}}";
    let mut backend = Server::prepare(Options::yaml(format!(
        "{NO_CUTOFF}multitenancy_enabled: true\n{limits}\n"
    )))?;
    let config = std::fs::read_to_string(backend.config_path())?;
    let trusting = config.replace(
        "distributor:\n",
        "distributor:\n  trust_sampler_header: true\n",
    );
    std::fs::write(backend.config_path(), trusting)?;
    backend.restart()?;
    let (protocol, port) = if is_http {
        ("http", backend.otlp_http)
    } else {
        ("grpc", backend.otlp_grpc)
    };
    let forward =
        format!("endpoint: 'http://127.0.0.1:{port}', protocol: {protocol}, vivace: true");
    let mut sampler = start(&format!(
        "multitenancy_enabled: true\nadaptive_traces: {{forward: {{{forward}}}}}"
    ))?;
    put_set(
        &sampler,
        "a",
        &format!("decision: {{wait: 100ms}}\npolicies: [{ERRORS}]"),
    )?;

    // The backend's answer is the client's. Shards admit the parts of a request concurrently, so each part exceeds the limit.
    let spans: Vec<Span> = (1..=100).map(|trace| Span::child(trace, 1)).collect();
    let partial = post(sampler.otlp_http, "b", &spans)?.json()?;
    let rejected: f64 = partial["partialSuccess"]["rejectedSpans"]
        .as_str()
        .unwrap_or("0")
        .parse()?;
    assert!(rejected > 0.0, "{partial}");
    assert_eq!(stored(&backend, "b")?, 100.0 - rejected);

    backend.kill()?;
    assert_eq!(post(sampler.otlp_http, "b", &spans)?.status, 503);
    let spans = (1..=100).flat_map(|trace| {
        [
            Span::error(trace, 1),
            Span::child(trace, 2),
            Span::child(trace + 100, 1),
        ]
    });
    send(sampler.otlp_http, "a", &spans.collect::<Vec<_>>())?;
    wait_for_decision(&sampler, "a", 1, "keep")?;
    sampler.restart()?;
    backend.restart()?;
    // Beyond the backend's limit of live traces.
    wait_for_stored(&backend, "a", 200)?;
    assert_eq!(states(&backend, "a", 1)?, ["ot=th:0", "ot=th:0"]);
    assert_eq!(stored(&sampler, "a")? + stored(&sampler, "b")?, 0.0);
    Ok(())
}

#[test]
fn kept_spans_wait_for_a_grpc_endpoint_and_other_tenants_are_proxied() -> Result {
    forwards(false)
}

#[test]
fn kept_spans_wait_for_an_http_endpoint_and_other_tenants_are_proxied() -> Result {
    forwards(true)
}
