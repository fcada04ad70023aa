//! A server that speaks TLS, probes that need none, and the health of gRPC.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use vivace_shards::grpc;
use vivace_shards::http::client::{Client, Version};
use vivace_shards::testing::on_shard;
use vivace_testkit::{eventually, free_port};

use super::support::LONG;
use crate::common::{Options, Result, Server, send};

#[test]
fn tls_probes_and_grpc_health() -> Result {
    let folder = tempfile::tempdir()?;
    let (cert, key) = (
        folder.path().join("cert.pem"),
        folder.path().join("key.pem"),
    );
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])?;
    std::fs::write(&cert, made.cert.pem())?;
    std::fs::write(&key, made.signing_key.serialize_pem())?;
    let internal = free_port()?;
    let mut server = Server::prepare(Options::default())?;
    let mut config = std::fs::read_to_string(server.config_path())?;
    config = config.replacen(
        "server:\n",
        &format!(
            "stream_over_http_enabled: true\ninternal_server: {{enable: true, http_listen_address: 127.0.0.1, http_listen_port: {internal}}}\nserver:\n  http_tls_config: {{cert_file: {}, key_file: {}}}\n",
            cert.display(),
            key.display()
        ),
        1,
    );
    std::fs::write(server.config_path(), config)?;
    server.launch()?;
    let probe = format!("http://127.0.0.1:{internal}");
    eventually(LONG, || {
        let ready = send("GET", &format!("{probe}/ready"), &[]);
        Ok(ready.is_ok_and(|ready| ready.status == 200 && ready.text() == "ready\n"))
    })?;
    for path in ["/metrics", "/status", "/api/echo"] {
        assert_eq!(
            send("GET", &format!("{probe}{path}"), &[])?.status,
            404,
            "{path}"
        );
    }
    let health = |url: &str| -> Result<_> {
        let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
            .args(["-health", &format!("-health.url={url}")])
            .output()?;
        let text = [output.stdout, output.stderr].concat();
        Ok((
            output.status.code(),
            String::from_utf8_lossy(&text).into_owned(),
        ))
    };
    assert_eq!(
        health(&format!("{probe}/ready"))?,
        (Some(0), "Tempo is healthy\n".into())
    );
    let (code, text) = health(&format!("https://localhost:{}/ready", server.http))?;
    assert!(
        code == Some(1) && text.contains("internal_server"),
        "{text}"
    );

    assert!(
        server.get("/ready").is_err(),
        "the main port speaks TLS only"
    );
    let mut roots = rustls::RootCertStore::empty();
    roots.add(made.cert.der().clone())?;
    let provider = Arc::new(vivace_shards::tls::provider());
    let client = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connection = rustls::ClientConnection::new(Arc::new(client), "localhost".try_into()?)?;
    let socket = TcpStream::connect(("127.0.0.1", server.http))?;
    let mut stream = rustls::StreamOwned::new(connection, socket);
    stream.write_all(b"GET /api/echo HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    assert!(
        answer.starts_with("HTTP/1.1 200") && answer.ends_with("echo\n"),
        "{answer}"
    );

    // The gRPC port and the receiver speak clear text; SERVING is 1.
    let ports = [server.grpc, server.otlp_grpc];
    on_shard(move || async move {
        for port in ports {
            let http =
                Client::connect(SocketAddr::from(([127, 0, 0, 1], port)), Version::Http2).await?;
            let client = grpc::client::Client::new(http);
            let options = grpc::client::CallOptions::default();
            let check = "/grpc.health.v1.Health/Check";
            let (serving, _) = client.unary(check, bytes::Bytes::new(), &options).await?;
            assert_eq!(&serving[..], [8, 1], "port {port}");
            let unknown = client
                .unary(check, bytes::Bytes::from_static(b"\x0a\x01x"), &options)
                .await;
            assert_eq!(
                unknown.map_err(|status| status.code),
                Err(grpc::Code::NotFound)
            );
            let nothing = client.unary("/a.B/C", bytes::Bytes::new(), &options).await;
            assert_eq!(
                nothing.map_err(|status| status.code),
                Err(grpc::Code::Unimplemented)
            );
        }
        Ok(())
    });
    assert_eq!(server.stop(Duration::from_secs(30))?.code(), Some(0));
    Ok(())
}
