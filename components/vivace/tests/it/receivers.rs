//! The Jaeger and Zipkin receivers of a real process, with the client libraries that `core/testkit/install.sh clients` installs.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use vivace_protocol::access::table;
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::testing::on_shard;
use vivace_testkit::{PATIENCE, Tool, eventually, free_ports, installed, unhex};

use crate::common::{self, Answer, Options, Result, Server};

const TRACES: usize = 10;
const SPANS_PER_TRACE: usize = 5;

/// One span of the service `svc` in compact Thrift, and its trace.
const PACKET: &str = "82810009656d697442617463681c1c1803737663191c1808686f73746e616d651500180268310000191c16c402160216c002160018026f70192c150016c402160216e00200150216c4021602168003001502168080f2818389850616904e193c18097370616e2e6b696e64150018067365727665720018056572726f721504310018016e1506460e00191c16d08ff28183898506191c18056576656e741500180265760000000000";
pub const PACKET_TRACE: &str = "000000000000000100000000000000a2";
/// The same as a `PostSpansRequest`.
const POST_SPANS: &str = "0acd010ab3010a10000000000000000100000000000000a3120800000000000000a01a026f70221c0a10000000000000000100000000000000a3120800000000000000b0221e0a10000000000000000100000000000000a3120800000000000000c0180132060880e2cfaa063a0510c096b10242130a097370616e2e6b696e641a06736572766572420b0a056572726f721001200142070a016e100228074a190a0a0880e2cfaa0610c0843d120b0a056576656e741a02657612150a03737663120e0a08686f73746e616d651a026831";
pub const POST_SPANS_TRACE: &str = "000000000000000100000000000000a3";

fn hex(text: &str) -> Bytes {
    unhex(text).into()
}

/// The ports of the receivers.
pub struct Receivers {
    pub grpc: u16,
    pub thrift_http: u16,
    pub zipkin: u16,
    compact: u16,
    binary: u16,
}

impl Receivers {
    /// Adds them to a server that is not running yet. `udp`: more keys of both UDP receivers.
    pub fn add(server: &Server, udp: &str) -> Result<Self> {
        let [grpc, thrift_http, zipkin, compact, binary] = free_ports(5)?[..] else {
            return Err("too few ports".into());
        };
        let at = |port| format!("endpoint: '127.0.0.1:{port}'");
        let block = format!(
            "  receivers:\n    jaeger: {{protocols: {{grpc: {{{}}}, thrift_http: {{{}}}}}}}\n    \
             jaeger/agent: {{protocols: {{thrift_compact: {{{}, {udp}}}, thrift_binary: {{{}, {udp}}}}}}}\n    \
             zipkin: {{{}, parse_string_tags: true}}\n",
            at(grpc),
            at(thrift_http),
            at(compact),
            at(binary),
            at(zipkin),
        );
        server.edit_config(|config| config.replacen("  receivers:\n", &block, 1))?;
        Ok(Self {
            grpc,
            thrift_http,
            zipkin,
            compact,
            binary,
        })
    }

    /// Sends [`PACKET_TRACE`].
    pub fn send_packet(&self) -> Result {
        UdpSocket::bind("127.0.0.1:0")?.send_to(&hex(PACKET), ("127.0.0.1", self.compact))?;
        Ok(())
    }

    /// Sends [`POST_SPANS_TRACE`], which has to be taken.
    pub fn post_spans(&self, authorization: &str) {
        let (address, authorization) = (
            SocketAddr::from(([127, 0, 0, 1], self.grpc)),
            authorization.to_owned(),
        );
        on_shard(move || {
            let authorization = authorization.clone();
            async move {
                let client = GrpcClient::new(Client::connect(address, Version::Http2).await?);
                let mut options = CallOptions::default();
                options
                    .metadata
                    .insert("authorization", authorization.parse()?);
                client
                    .unary(table::JAEGER_GRPC, hex(POST_SPANS), &options)
                    .await?;
                Ok(())
            }
        });
    }

    /// Sends one span with the tag `n: "7"`.
    pub fn post_zipkin(&self, trace: &str, authorization: &str) -> Result<Answer> {
        let span = json!({"traceId": trace, "id": "1", "name": "get", "timestamp": crate::load::unix_nanos() / 1000, "tags": {"n": "7"}});
        let request =
            common::agent().post(format!("http://127.0.0.1:{}/api/v2/spans", self.zipkin));
        common::answer(
            request
                .header("authorization", authorization)
                .send(json!([span]).to_string())?,
        )
    }
}

fn start(udp: &str) -> Result<(Server, Receivers)> {
    let mut server = Server::prepare(Options::default())?;
    let receivers = Receivers::add(&server, udp)?;
    server.launch()?;
    server.wait_ready()?;
    Ok((server, receivers))
}

/// Runs a client, and compares the stored spans with those that it has sent.
fn send_and_compare(mut client: Command, kind: &str, server: &Server, to: &Receivers) -> Result {
    let port = match kind {
        "grpc" => to.grpc,
        "thrift_http" => to.thrift_http,
        "thrift_compact" => to.compact,
        "thrift_binary" => to.binary,
        _ => to.zipkin,
    };
    let numbers = [port.into(), TRACES, SPANS_PER_TRACE].map(|number| number.to_string());
    let output = client.arg(kind).args(numbers).output()?;
    let complaints = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{kind}: {complaints}");
    let sent: BTreeMap<String, Vec<String>> = serde_json::from_slice(&output.stdout)?;
    assert_eq!(sent.len(), TRACES);
    for (trace, mut expected) in sent {
        expected.sort();
        let is_whole = || {
            let mut found = server.span_ids(&trace)?;
            found.sort();
            Ok(found == expected)
        };
        eventually(PATIENCE, is_whole)
            .map_err(|error| format!("{kind} {trace}: {error}\n{complaints}\n{}", server.log()))?;
        let text = server.get(&format!("/api/v2/traces/{trace}"))?.text();
        for part in ["\"shop\"", "\"tea\"", "\"parentSpanId\""] {
            assert!(text.contains(part), "{kind}: {text}");
        }
    }
    Ok(())
}

fn script(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/receivers")
        .join(name)
}

#[test]
fn python_clients() -> Result {
    let Some(clients) = installed(Tool::Clients) else {
        return Ok(());
    };
    let (server, receivers) = start("socket_buffer_size: 200000")?;
    for kind in [
        "grpc",
        "thrift_http",
        "thrift_compact",
        "V1_JSON",
        "V1_THRIFT",
        "V2_JSON",
        "V2_PROTO3",
    ] {
        let mut client = Command::new(clients.join("receivers/python/bin/python"));
        client.arg(script("send.py"));
        send_and_compare(client, kind, &server, &receivers)?;
    }
    Ok(())
}

#[test]
fn node_clients() -> Result {
    let Some(clients) = installed(Tool::Clients) else {
        return Ok(());
    };
    let (server, receivers) = start("socket_buffer_size: 200000")?;
    for kind in ["thrift_http", "thrift_binary", "V1_JSON", "V2_JSON"] {
        let mut client = Command::new("node");
        client
            .arg(script("send.mjs"))
            .current_dir(clients.join("receivers/node"));
        send_and_compare(client, kind, &server, &receivers)?;
    }
    Ok(())
}

#[test]
fn acknowledged_spans_are_found_at_once_and_survive_a_kill() -> Result {
    let (mut server, receivers) = start("")?;
    let zipkin_trace = "ab".repeat(16);
    assert_eq!(receivers.post_zipkin(&zipkin_trace, "")?.status, 202);
    receivers.post_spans("");
    let created = "tempo_live_store_traces_created_total{tenant=\"single-tenant\"}";
    assert_eq!(server.metric(created)?, Some(2.0));
    let page = server.get("/ui/server.json")?.json()?;
    for (name, spans) in [("otlp grpc", 0.0), ("jaeger grpc", 1.0), ("zipkin", 1.0)] {
        let listed = common::list(&page["receivers"])
            .iter()
            .find(|one| one["name"] == name);
        assert_eq!(
            listed.and_then(|one| one["accepted_spans"].as_f64()),
            Some(spans),
            "{page}"
        );
    }
    for _ in 0..2 {
        assert_eq!(server.span_ids(POST_SPANS_TRACE)?.len(), 1);
        let text = server
            .get(&format!("/api/v2/traces/{zipkin_trace}"))?
            .text();
        assert!(text.contains(r#""intValue":"7""#), "{text}");
        server.restart()?;
    }
    Ok(())
}

#[test]
fn a_packet_that_came_before_the_stop_is_stored() -> Result {
    let (mut server, receivers) = start("")?;
    assert!(
        server.log().contains("jaeger_thrift_compact"),
        "{}",
        server.log()
    );
    // The packet waits in the socket until the signal is there too.
    server.signal("STOP")?;
    receivers.send_packet()?;
    server.signal("TERM")?;
    server.signal("CONT")?;
    assert!(
        server.wait_exit(Duration::from_secs(30))?.success(),
        "{}",
        server.log()
    );
    server.restart()?;
    assert_eq!(server.span_ids(PACKET_TRACE)?.len(), 1);
    Ok(())
}

#[test]
fn a_udp_port_in_use_stops_the_start() -> Result {
    let mut server = Server::prepare(Options::default())?;
    let receivers = Receivers::add(&server, "")?;
    let _other = UdpSocket::bind(("127.0.0.1", receivers.binary))?;
    server.launch()?;
    assert!(!server.wait_exit(PATIENCE)?.success());
    assert!(
        server
            .log()
            .contains("jaeger_thrift_binary: cannot listen on"),
        "{}",
        server.log()
    );
    Ok(())
}
