//! `server.proxy_protocol_enabled`, and what the gateway makes of the addresses. `shards` tests the parser.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use vivace_testkit::eventually;

use super::{Guarded, init, prepare};
use crate::common::{Options, Result, Server};

const ENABLED: &str = "  proxy_protocol_enabled: true\n";

fn v1(client: &str) -> Vec<u8> {
    format!("PROXY TCP4 {client} 10.0.0.1 4711 3200\r\n").into_bytes()
}

fn v2(client: [u8; 4]) -> Vec<u8> {
    let start = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c";
    [&start[..], &client, &[10, 0, 0, 1, 0x12, 0x67, 0x0c, 0x80]].concat()
}

fn connect(port: u16) -> Result<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    Ok(stream)
}

/// The status of a search that follows `header`; empty if the connection is closed instead.
fn status(server: &Server, header: &[u8]) -> Result<String> {
    let mut stream = connect(server.http)?;
    let request = b"GET /api/search?q={} HTTP/1.1\r\nhost: a\r\nx-scope-orgid: a\r\nconnection: close\r\n\r\n";
    stream.write_all(&[header, request].concat())?;
    let mut answer = String::new();
    let _ = stream.read_to_string(&mut answer);
    Ok(answer.split(' ').nth(1).unwrap_or_default().to_owned())
}

fn cut(server: &Server, reason: &str) -> Result<Option<f64>> {
    server.metric(&format!(
        r#"vivace_connections_cut_total{{reason="{reason}",server="http"}}"#
    ))
}

#[test]
fn the_header_is_optional_and_its_wait_is_bounded() -> Result {
    let mut server = Server::prepare(Options::default())?;
    let keys = "  http_server_read_header_timeout: 1s\n  log_source_ips_enabled: true\n  log_request_at_info_level_enabled: true\n";
    server.insert_config("server:\n", &format!("{ENABLED}{keys}"))?;
    server.launch()?;
    server.wait_ready()?;
    for header in [
        v1("192.0.2.7"),
        v2([192, 0, 2, 8]),
        b"PROXY UNKNOWN\r\n".into(),
        vec![],
    ] {
        assert_eq!(status(&server, &header)?, "200");
    }
    eventually(Duration::from_secs(30), || {
        Ok(["sourceIPs=192.0.2.7", "sourceIPs=192.0.2.8"]
            .iter()
            .all(|ip| server.log().contains(ip)))
    })?;
    assert_eq!(status(&server, b"PROXY TCP4 nonsense\r\n")?, "");
    assert_eq!(cut(&server, "proxy_malformed")?, Some(1.0));

    let mut stalled = connect(server.http)?;
    stalled.write_all(b"PROXY TC")?;
    assert_eq!(stalled.read(&mut [0])?, 0);
    assert_eq!(cut(&server, "proxy_timeout")?, Some(1.0));

    // The gRPC listener answers the preface of HTTP/2 with its settings, and then acknowledges the client's.
    let mut grpc = connect(server.grpc)?;
    grpc.write_all(
        &[
            &v2([192, 0, 2, 9])[..],
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
        ]
        .concat(),
    )?;
    let mut frames = Vec::new();
    while !frames.ends_with(b"\0\0\0\x04\x01\0\0\0\0") {
        let mut byte = [0];
        grpc.read_exact(&mut byte)?;
        frames.push(byte[0]);
    }
    Ok(())
}

#[test]
fn only_listed_proxies_name_the_client_that_the_gateway_checks_and_audits() -> Result {
    let server = prepare(
        "auth: {modes: [token, trust]}, trust: {trusted_networks: [127.0.0.1, 10.0.0.0/8], policy: inside}",
    )?;
    server.insert_config("server:\n", ENABLED)?;
    let refused = init(&server, &[]).expect_err("anybody could forge an address");
    assert!(
        refused
            .to_string()
            .contains("server.proxy_protocol_trusted_networks"),
        "{refused}"
    );

    server.insert_config(
        "server:\n",
        "  proxy_protocol_trusted_networks: [127.0.0.1/32]\n",
    )?;
    let mut own = Guarded::start(server)?;
    own.token("inside", "traces:read", &[])?;
    assert_eq!(status(&own.server, &v1("10.1.2.3"))?, "200");
    assert_eq!(status(&own.server, &v2([192, 0, 2, 7]))?, "401");
    eventually(Duration::from_secs(30), || {
        let fields = [r#""source_ip":"192.0.2.7""#, r#""proxy_ip":"127.0.0.1""#];
        Ok(own
            .server
            .log()
            .lines()
            .any(|line| fields.iter().all(|field| line.contains(field))))
    })?;

    own.server.kill()?;
    own.server
        .edit_config(|config| config.replace("127.0.0.1/32", "10.0.0.9"))?;
    own.server.restart()?;
    assert_eq!(status(&own.server, &v1("10.1.2.3"))?, "");
    assert_eq!(status(&own.server, &[])?, "200");
    Ok(())
}
