//! Jaeger and Zipkin behind authentication, in one process and in front of a cluster.

use vivace_testkit::{PATIENCE, eventually};

use super::{Guarded, bearer, prepare};
use crate::common::Result;
use crate::receivers::{PACKET_TRACE, POST_SPANS_TRACE, Receivers};
use crate::support::cluster::{Cluster, Size};

const UNAUTHORIZED: &str = "vivace_receiver_udp_packets_dropped_total{reason=\"unauthorized\",transport=\"udp_thrift_compact\"} 1\n";

/// Writes in three ways under a policy with a write attribute, which then stands on every resource.
fn write_and_read(own: &Guarded, receivers: &Receivers, team: &str) -> Result {
    let operator = own.token("operator", "operator", &[])?;
    receivers.send_packet()?;
    eventually(PATIENCE, || {
        Ok(own
            .get("/metrics", &operator)?
            .text()
            .contains(UNAUTHORIZED))
    })?;
    let token = own.token(
        "agents",
        "traces:read,traces:write",
        &["--write-attribute", &format!("team={team}")],
    )?;
    let zipkin_trace = "ab".repeat(16);
    assert_eq!(receivers.post_zipkin(&zipkin_trace, "")?.status, 401);
    assert_eq!(
        receivers
            .post_zipkin(&zipkin_trace, &bearer(&token))?
            .status,
        202
    );
    receivers.post_spans(&bearer(&token));
    receivers.send_packet()?;
    for trace in [&zipkin_trace, POST_SPANS_TRACE, PACKET_TRACE] {
        let found = || {
            Ok(own
                .get(&format!("/api/v2/traces/{trace}"), &token)?
                .text()
                .contains(team))
        };
        eventually(PATIENCE, found)
            .map_err(|error| format!("{trace}: {error}\n{}", own.server.log()))?;
    }
    Ok(())
}

#[test]
fn a_udp_receiver_needs_an_access_policy() -> Result {
    let mut server = prepare("")?;
    Receivers::add(&server, "")?;
    server.launch()?;
    assert!(!server.wait_exit(PATIENCE)?.success());
    assert!(
        server
            .log()
            .contains("thrift_compact.access_policy: must be set"),
        "{}",
        server.log()
    );
    Ok(())
}

#[test]
fn one_process_writes_under_the_access_policy() -> Result {
    let server = prepare("")?;
    let receivers = Receivers::add(&server, "access_policy: agents")?;
    write_and_read(&Guarded::start(server)?, &receivers, "payments")
}

#[test]
fn a_gateway_forwards_them_as_otlp_over_http_or_grpc() -> Result {
    let key = tempfile::NamedTempFile::new()?;
    std::fs::write(&key, "the only key of this cluster, long enough\n")?;
    let key_file = format!("cluster_key_file: {}", key.path().display());
    let behind = format!("multitenancy_enabled: true\ngateway: {{{key_file}, enabled: true}}\n");
    let Some(mut cluster) = Cluster::start(Size::SMALL, &behind)? else {
        return Ok(());
    };
    let frontend = format!(
        "query_frontend: {{http_address: '127.0.0.1:{}'}}",
        cluster.face.http
    );
    for (round, protocol, port) in [
        (1.0, "http", cluster.face.otlp_http),
        (2.0, "grpc", cluster.face.otlp_grpc),
    ] {
        let distributor = format!("distributor: {{{protocol}_address: '127.0.0.1:{port}'}}");
        let server = prepare(&format!(
            "{key_file}, upstreams: {{{distributor}, {frontend}}}"
        ))?;
        server.insert_config("multitenancy_enabled: true\n", "target: gateway\n")?;
        let receivers = Receivers::add(&server, "access_policy: agents")?;
        let own = Guarded::start(server)?;
        match protocol {
            "http" => write_and_read(&own, &receivers, "payments")?,
            // The same spans again would be copies, so only the counters show them.
            _ => {
                let token = bearer(&own.token("agents", "traces:write", &[])?);
                assert_eq!(receivers.post_zipkin(&"cd".repeat(16), &token)?.status, 202);
                receivers.post_spans(&token);
                receivers.send_packet()?;
            }
        }
        for (receiver, transport) in [
            ("zipkin", "http_v2_json"),
            ("jaeger", "grpc"),
            ("jaeger", "udp_thrift_compact"),
        ] {
            let series = format!(
                "tempo_receiver_accepted_spans{{receiver=\"{receiver}/{receiver}_receiver\",transport=\"{transport}\"}}"
            );
            eventually(PATIENCE, || {
                Ok(cluster.metric("distributor-0", &series)? == Some(round))
            })?;
        }
        let token = bearer(&own.token("late", "traces:write", &[])?);
        assert_eq!(receivers.post_zipkin(&"0".repeat(32), &token)?.status, 500);
        if protocol == "grpc" {
            cluster.stop("distributor-0")?;
            let refused = receivers.post_zipkin(&"ef".repeat(16), &token)?;
            assert_eq!((refused.status, refused.header("retry-after")), (503, "1"));
        }
    }
    Ok(())
}
