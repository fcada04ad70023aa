//! What a client of the HTTP port cannot do: call internal methods, choose its tenant, grow the metrics, or act for another site.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use bytes::Bytes;
use vivace_shards::grpc::client::{CallOptions, Client};
use vivace_shards::grpc::{Code, Status};
use vivace_shards::http::client::{Client as Http, Version};
use vivace_shards::testing::on_shard;

use crate::common::{Result, Server};

const REDACT: &str = "/tempopb.BackendScheduler/SubmitRedaction";

fn start(yaml: &str) -> Result<Server> {
    Server::with_yaml(format!(
        "stream_over_http_enabled: true\nmultitenancy_enabled: true\n{yaml}"
    ))
}

/// The status of a call with an empty message. None: it succeeds.
fn call(port: u16, method: &'static str) -> Result<Option<Status>> {
    let (tell, told) = std::sync::mpsc::channel();
    on_shard(move || {
        let tell = tell.clone();
        async move {
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            let client = Client::new(Http::connect(address, Version::Http2).await?);
            let answer = client
                .unary(method, Bytes::new(), &CallOptions::default())
                .await;
            Ok(tell.send(answer.err())?)
        }
    });
    Ok(told.recv()?)
}

#[test]
fn redaction_is_on_the_http_port_only_where_a_key_asks_for_it() -> Result {
    let code = |port, method| -> Result<_> { Ok(call(port, method)?.map(|status| status.code)) };
    let server = start("")?;
    let refused = call(server.http, REDACT)?.ok_or("not refused")?;
    assert_eq!(refused.code, Code::PermissionDenied);
    assert!(refused.message.contains("internal_grpc_over_http_enabled"));
    // Who is asked for a tenant has reached the method.
    assert_eq!(code(server.grpc, REDACT)?, Some(Code::Unauthenticated));
    assert_eq!(code(server.http, "/grpc.health.v1.Health/Check")?, None);
    let server = start("internal_grpc_over_http_enabled: true\n")?;
    assert_eq!(code(server.http, REDACT)?, Some(Code::Unauthenticated));
    Ok(())
}

#[test]
fn tenants_and_other_sites() -> Result {
    let server = start("")?;
    for (one, other, status) in [
        ("a", "b", 400),
        ("", "b", 400),
        ("a|b", "b", 400),
        ("a|b", "b|a", 200),
    ] {
        let mut stream = TcpStream::connect(("127.0.0.1", server.http))?;
        write!(
            stream,
            "GET /api/v2/traces/1 HTTP/1.0\r\nX-Scope-OrgID: {one}\r\nX-Scope-OrgID: {other}\r\n\r\n"
        )?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        assert!(
            answer.starts_with(&format!("HTTP/1.0 {status}")),
            "{one} {other}: {answer}"
        );
    }

    let foreign = [("origin", "https://other.test")];
    for path in ["/partition-ring", "/live-store/ring"] {
        assert_eq!(server.request("POST", path, &foreign)?.status, 403);
        assert_eq!(server.request("GET", path, &foreign)?.status, 200);
        // One process has nothing to change.
        assert_eq!(server.request("POST", path, &[])?.status, 409);
    }

    let query = |names: std::ops::Range<u32>| -> Result<usize> {
        for name in names {
            let tenant = format!("{name:0150}");
            let answer = server.get_with("/api/v2/traces/1", &[("x-scope-orgid", &tenant)])?;
            assert_eq!(answer.status, 200);
        }
        let metrics = server.get("/metrics")?.text();
        assert!(metrics.contains("tenant=\"__overflow__\""));
        Ok(metrics.matches("=\"0000").count())
    };
    assert_eq!(query(0..600)?, query(600..700)?);
    Ok(())
}
