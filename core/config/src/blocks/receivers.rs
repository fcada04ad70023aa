//! `distributor.receivers`: the receivers of the OpenTelemetry collector, in its syntax (http-api.md §14).
//!
//! A protocol is on when its key is there, even without a value.

use std::collections::BTreeMap;

use super::kafka_receiver::KafkaReceiver;
use crate::block::{block, choice};
use crate::effect::{own, refused, unsupported, unused, why};
use crate::field::{Field, KeyInfo, Reader, Secrets, read_value};
use crate::types::{Any, Csv, Duration, Enabled, MIB, Secret, mins, secs};
use crate::yaml::{Node, Value};

choice! {
    /// A TLS version in the collector's spelling.
    pub enum CollectorTlsVersion {
        Unset = "",
        Tls10 = "1.0",
        Tls11 = "1.1",
        Tls12 = "1.2",
        Tls13 = "1.3",
    }
}

block! {
    /// TLS of a receiver. A client CA file makes client certificates mandatory.
    pub struct ReceiverTls {
        /// Path to the server certificate chain.
        cert_file: String;
        /// Server certificate chain as inline PEM.
        cert_pem: String;
        /// Path to the server private key.
        key_file: String;
        /// Server private key as inline PEM.
        key_pem: Secret;
        /// File of further authorities; not used by a server.
        #[effect(unused("client certificates are verified with client_ca_file"))]
        ca_file: String;
        /// Further authorities, PEM, inline; not used by a server.
        #[effect(unused("client certificates are verified with client_ca_file"))]
        ca_pem: String;
        /// Path to the CA certificates that verify clients. Setting it requires client certificates (mTLS).
        client_ca_file: String;
        /// Read `client_ca_file` again when it changes.
        #[effect(unsupported("client_ca_file is always reloaded when it changes"))]
        client_ca_file_reload: bool;
        /// Trust the system's authorities too.
        #[effect(unsupported("only client_ca_file is trusted"))]
        include_system_ca_certs_pool: bool;
        /// Minimum TLS version. Versions below 1.2 are treated as 1.2.
        min_version: CollectorTlsVersion;
        /// Newest version.
        #[effect(unsupported("TLS 1.3 is always enabled"))]
        max_version: CollectorTlsVersion;
        /// Allowed cipher suites. Empty means the defaults.
        cipher_suites: Csv;
        /// Key exchange groups.
        #[effect(unsupported(why::TLS_DEFAULTS))]
        curve_preferences: Csv;
        /// Pause between two reads of the certificate's files; 0 = never again.
        #[effect(unsupported("certificates are always reloaded when their files change"))]
        reload_interval: Duration;
    }
}

block! {
    /// When connections end.
    pub struct KeepaliveServer {
        /// Close a connection that has been idle for this long. 0 means never.
        max_connection_idle: Duration;
        /// Close a connection at this age, which makes clients rebalance. 0 means never.
        max_connection_age: Duration;
        /// Grace period for in-flight calls after `max_connection_age`. 0 means no limit.
        max_connection_age_grace: Duration;
        /// Send a keepalive ping after this long without activity. 0 means 2h.
        time: Duration;
        /// Close the connection if a keepalive ping is not answered within this time. 0 means 20s.
        timeout: Duration;
    }
}

block! {
    /// How often clients may ping.
    pub struct KeepaliveEnforcement {
        /// Accepted: pings are always answered, and never too many.
        min_time: Duration;
        /// Accepted: they always may.
        permit_without_stream: bool;
    }
}

block! {
    /// Pings of gRPC connections.
    pub struct Keepalive {
        /// Connection lifetime and keepalive pings.
        server_parameters: Option<KeepaliveServer>;
        #[effect(unused(why::PINGS))]
        enforcement_policy: Option<KeepaliveEnforcement>;
    }
}

block! {
    /// A gRPC listener.
    pub struct GrpcReceiver {
        /// Listen address, as host:port. Empty means localhost:4317 for OTLP, localhost:14250 for Jaeger.
        endpoint: String;
        /// Network to listen on: `tcp`, `tcp4` or `tcp6`.
        transport: String = "tcp".into();
        /// Enables TLS. A certificate and its private key are required.
        tls: Option<ReceiverTls>;
        /// Maximum size of a received message, in MiB. 0 means 4.
        max_recv_msg_size_mib: u64;
        /// Maximum number of concurrent streams per connection. 0 means the maximum, 1000.
        max_concurrent_streams: u32;
        #[effect(unused(why::OWN_BUFFERS))]
        read_buffer_size: u64 = 524_288;
        #[effect(unused(why::OWN_BUFFERS))]
        write_buffer_size: u64;
        /// gRPC keepalive settings.
        keepalive: Option<Keepalive>;
        #[effect(refused(why::NO_EXTENSIONS))]
        auth: Any;
        /// Pass request metadata on; always on.
        #[effect(unused("the tenant header is always read, and no other metadata is stored"))]
        include_metadata: bool;
        #[effect(refused(why::NO_EXTENSIONS))]
        middlewares: Any;
    }
}

impl GrpcReceiver {
    /// Listening on this address, all else as the collector has it.
    pub fn at(endpoint: &str) -> GrpcReceiver {
        GrpcReceiver {
            endpoint: endpoint.to_string(),
            ..GrpcReceiver::default()
        }
    }

    /// Largest message, in bytes.
    pub fn max_message_bytes(&self) -> u64 {
        const DEFAULT_MIB: u64 = 4;
        let mib = if self.max_recv_msg_size_mib == 0 {
            DEFAULT_MIB
        } else {
            self.max_recv_msg_size_mib
        };
        mib.saturating_mul(MIB)
    }
}

block! {
    /// Requests from pages of other origins.
    pub struct Cors {
        /// Allowed origins. `*` matches any characters.
        allowed_origins: Csv;
        /// Additional request headers that browsers may send.
        allowed_headers: Csv;
        /// Response headers that browsers expose to scripts.
        exposed_headers: Csv;
        /// How long browsers may cache a preflight response, in seconds.
        max_age: u32;
    }
}

block! {
    /// An HTTP listener.
    pub struct HttpReceiver {
        /// Listen address, as host:port. Empty means localhost:4318 for OTLP, localhost:14268 for Jaeger, localhost:9411 for Zipkin.
        endpoint: String;
        /// Network to listen on: `tcp`, `tcp4` or `tcp6`.
        transport: String = "tcp".into();
        /// Enables TLS. A certificate and its private key are required.
        tls: Option<ReceiverTls>;
        /// Enables cross-origin requests (CORS) from browsers.
        cors: Option<Cors>;
        /// Maximum size of a request body after decompression, in bytes. 0 means 20 MiB.
        max_request_body_size: u64;
        /// Pass request headers on; always on.
        #[effect(unused("the tenant header is always read, and no other metadata is stored"))]
        include_metadata: bool;
        /// Headers added to every response.
        response_headers: BTreeMap<String, Secret>;
        /// Accepted values of `Content-Encoding`, with "" for uncompressed. Empty accepts all.
        compression_algorithms: Csv<true>;
        /// Timeout for reading a whole request. 0 means none.
        read_timeout: Duration;
        /// Timeout for reading the request headers.
        read_header_timeout: Duration = mins(1);
        /// Timeout for writing a response.
        write_timeout: Duration = secs(30);
        /// How long an idle keep-alive connection stays open.
        idle_timeout: Duration = mins(1);
        /// Reuse connections (HTTP keep-alive).
        keep_alives_enabled: bool = true;
        #[effect(refused(why::NO_EXTENSIONS))]
        auth: Any;
        #[effect(refused(why::NO_EXTENSIONS))]
        middlewares: Any;
        /// URL path that accepts traces.
        traces_url_path: String = "/v1/traces".into();
        /// Path of metrics; not received.
        #[effect(unused("only traces are received"))]
        metrics_url_path: String = "/v1/metrics".into();
        /// Path of logs; not received.
        #[effect(unused("only traces are received"))]
        logs_url_path: String = "/v1/logs".into();
        /// Path of profiles; not received.
        #[effect(unused("only traces are received"))]
        profiles_url_path: String = "/v1development/profiles".into();
    }
}

impl HttpReceiver {
    /// Listening on this address, all else as the collector has it.
    pub fn at(endpoint: &str) -> HttpReceiver {
        HttpReceiver {
            endpoint: endpoint.to_string(),
            ..HttpReceiver::default()
        }
    }

    /// Largest body after decompression, in bytes.
    pub fn max_body_bytes(&self) -> u64 {
        if self.max_request_body_size == 0 {
            20 * MIB
        } else {
            self.max_request_body_size
        }
    }
}

block! {
    /// The protocols of OTLP.
    pub struct OtlpProtocols {
        /// Enables OTLP over gRPC. The key may have no value.
        grpc: Enabled<GrpcReceiver>;
        /// Enables OTLP over HTTP. The key may have no value.
        http: Enabled<HttpReceiver>;
    }
}

block! {
    /// OTLP.
    pub struct OtlpReceiver {
        protocols: OtlpProtocols;
    }
}

block! {
    /// A UDP listener for Jaeger clients.
    pub struct UdpReceiver {
        /// Listen address, as host:port. Empty means localhost:6831 for `thrift_compact`, localhost:6832 for `thrift_binary`.
        endpoint: String;
        /// Packets that may wait on each shard. Further ones are dropped and counted.
        queue_size: u32 = 1000;
        /// Maximum size of a packet, in bytes. Larger ones are dropped and counted.
        max_packet_size: u32 = 65_000;
        /// Concurrent writes on each shard. A write takes several waiting packets at once.
        workers: u32 = 10;
        /// Receive buffer of each shard's socket, in bytes, up to `net.core.rmem_max`. 0 means the system's default.
        socket_buffer_size: u32;
        /// Access policy that the packets are written under. Required with `gateway.enabled`.
        #[effect(own())]
        access_policy: String;
    }
}

block! {
    /// The protocols of Jaeger.
    pub struct JaegerProtocols {
        /// Enables Jaeger over gRPC, by default on localhost:14250. The key may have no value.
        grpc: Enabled<GrpcReceiver>;
        /// Enables Thrift over HTTP, by default on localhost:14268. The key may have no value.
        #[effect(unused("the path is always /api/traces").keys("traces_url_path"))]
        thrift_http: Enabled<HttpReceiver>;
        /// Enables binary Thrift over UDP. The key may have no value.
        thrift_binary: Enabled<UdpReceiver>;
        /// Enables compact Thrift over UDP. The key may have no value.
        thrift_compact: Enabled<UdpReceiver>;
    }
}

block! {
    /// Jaeger.
    pub struct JaegerReceiver {
        protocols: JaegerProtocols;
        /// Sampling strategies for clients; the collector no longer serves them either.
        #[effect(unsupported("sampling strategies are not served to clients"))]
        remote_sampling: Any;
    }
}

block! {
    /// Zipkin.
    pub struct ZipkinReceiver {
        #[effect(unused("every path accepts spans").keys("traces_url_path"))]
        [inline] http: HttpReceiver;
        /// Store tags that look like integers, decimals or booleans with that type.
        parse_string_tags: bool;
    }
}

/// One receiver.
#[derive(Clone, Debug, PartialEq)]
pub enum Receiver {
    Otlp(Box<OtlpReceiver>),
    Jaeger(Box<JaegerReceiver>),
    Zipkin(Box<ZipkinReceiver>),
    Kafka(Box<KafkaReceiver>),
}

/// The kinds of receivers, as they are written.
pub const RECEIVER_KINDS: &[&str] = &["otlp", "jaeger", "zipkin", "kafka"];

impl Receiver {
    /// The receiver of a key such as `otlp` or `otlp/second`, with the collector's defaults.
    fn of(key: &str) -> Option<Receiver> {
        match key.split('/').next().unwrap_or_default() {
            "otlp" => Some(Receiver::Otlp(Box::default())),
            "jaeger" => Some(Receiver::Jaeger(Box::default())),
            "zipkin" => {
                let http = HttpReceiver::at("localhost:9411");
                Some(Receiver::Zipkin(Box::new(ZipkinReceiver {
                    http,
                    ..ZipkinReceiver::default()
                })))
            }
            "kafka" => Some(Receiver::Kafka(Box::default())),
            _ => None,
        }
    }

    /// Fills the addresses that the file leaves out: each protocol has its own.
    fn fill_addresses(&mut self) {
        fn fill(endpoint: Option<&mut String>, default: &str) {
            if let Some(endpoint) = endpoint
                && endpoint.is_empty()
            {
                *endpoint = default.to_string();
            }
        }
        match self {
            Receiver::Otlp(otlp) => {
                fill(
                    otlp.protocols
                        .grpc
                        .0
                        .as_mut()
                        .map(|grpc| &mut grpc.endpoint),
                    "localhost:4317",
                );
                fill(
                    otlp.protocols
                        .http
                        .0
                        .as_mut()
                        .map(|http| &mut http.endpoint),
                    "localhost:4318",
                );
            }
            Receiver::Jaeger(jaeger) => {
                let protocols = &mut jaeger.protocols;
                fill(
                    protocols.grpc.0.as_mut().map(|grpc| &mut grpc.endpoint),
                    "localhost:14250",
                );
                fill(
                    protocols
                        .thrift_http
                        .0
                        .as_mut()
                        .map(|http| &mut http.endpoint),
                    "localhost:14268",
                );
                fill(
                    protocols
                        .thrift_binary
                        .0
                        .as_mut()
                        .map(|udp| &mut udp.endpoint),
                    "localhost:6832",
                );
                fill(
                    protocols
                        .thrift_compact
                        .0
                        .as_mut()
                        .map(|udp| &mut udp.endpoint),
                    "localhost:6831",
                );
            }
            Receiver::Zipkin(zipkin) => fill(Some(&mut zipkin.http.endpoint), "localhost:9411"),
            Receiver::Kafka(_) => {}
        }
    }

    pub(crate) fn has_protocol(&self) -> bool {
        match self {
            Receiver::Otlp(otlp) => {
                otlp.protocols.grpc.0.is_some() || otlp.protocols.http.0.is_some()
            }
            Receiver::Jaeger(jaeger) => {
                let protocols = &jaeger.protocols;
                protocols.grpc.0.is_some()
                    || protocols.thrift_http.0.is_some()
                    || protocols.thrift_binary.0.is_some()
                    || protocols.thrift_compact.0.is_some()
            }
            Receiver::Zipkin(_) | Receiver::Kafka(_) => true,
        }
    }
}

/// The receivers by their names: `otlp`, or `otlp/second` for a further one of a kind.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Receivers(pub BTreeMap<String, Receiver>);

impl Receivers {
    /// What is listened to: the configured receivers, or what Tempo listens to when there are none.
    pub fn effective(&self) -> Receivers {
        if !self.0.is_empty() {
            return self.clone();
        }
        let otlp = OtlpReceiver {
            protocols: OtlpProtocols {
                grpc: Enabled(Some(GrpcReceiver::at("localhost:4317"))),
                http: Enabled(None),
            },
        };
        let jaeger = JaegerReceiver {
            protocols: JaegerProtocols {
                grpc: Enabled(Some(GrpcReceiver::at("localhost:14250"))),
                thrift_http: Enabled(Some(HttpReceiver::at("localhost:14268"))),
                ..JaegerProtocols::default()
            },
            ..JaegerReceiver::default()
        };
        Receivers(BTreeMap::from([
            ("otlp".to_string(), Receiver::Otlp(Box::new(otlp))),
            ("jaeger".to_string(), Receiver::Jaeger(Box::new(jaeger))),
        ]))
    }

    /// Every OTLP listener over gRPC, of all OTLP receivers.
    pub fn otlp_grpc(&self) -> impl Iterator<Item = &GrpcReceiver> {
        self.otlp().filter_map(|otlp| otlp.protocols.grpc.get())
    }

    /// Every OTLP listener over HTTP, of all OTLP receivers.
    pub fn otlp_http(&self) -> impl Iterator<Item = &HttpReceiver> {
        self.otlp().filter_map(|otlp| otlp.protocols.http.get())
    }

    fn otlp(&self) -> impl Iterator<Item = &OtlpReceiver> {
        self.0.values().filter_map(|receiver| match receiver {
            Receiver::Otlp(otlp) => Some(otlp.as_ref()),
            _ => None,
        })
    }
}

impl Field for Receivers {
    fn read(&mut self, node: &Node, reader: &mut Reader) {
        let Value::Map(entries) = &node.value else {
            reader.mismatch(node, "a map of receivers");
            return;
        };
        for entry in entries {
            reader.within(&entry.key, |reader| {
                let Some(mut receiver) = Receiver::of(&entry.key) else {
                    crate::removed::unknown_key(entry, RECEIVER_KINDS, reader);
                    return;
                };
                match &mut receiver {
                    Receiver::Otlp(otlp) => read_value(otlp.as_mut(), &entry.value, reader),
                    Receiver::Jaeger(jaeger) => read_value(jaeger.as_mut(), &entry.value, reader),
                    Receiver::Zipkin(zipkin) => read_value(zipkin.as_mut(), &entry.value, reader),
                    Receiver::Kafka(kafka) => {
                        read_value(kafka.as_mut(), &entry.value, reader);
                        kafka.adopt_older_keys(&entry.value);
                    }
                }
                // The collector starts with an empty `jaeger`.
                if !receiver.has_protocol() && !matches!(receiver, Receiver::Jaeger(_)) {
                    reader.problem(
                        entry.mark,
                        "no protocol is enabled; add at least one under `protocols`",
                    );
                }
                receiver.fill_addresses();
                self.0.insert(entry.key.clone(), receiver);
            });
        }
    }

    fn write(&self, secrets: Secrets) -> Node {
        Node::map(self.0.iter().map(|(name, receiver)| {
            let node = match receiver {
                Receiver::Otlp(otlp) => otlp.write(secrets),
                Receiver::Jaeger(jaeger) => jaeger.write(secrets),
                Receiver::Zipkin(zipkin) => zipkin.write(secrets),
                Receiver::Kafka(kafka) => kafka.write(secrets),
            };
            (name.clone(), node)
        }))
    }

    fn zero() -> Self {
        Receivers::default()
    }

    fn kind() -> String {
        "map of receivers".to_string()
    }

    fn describe(&self, path: &str, doc: &'static str, out: &mut Vec<KeyInfo>) {
        out.push(KeyInfo::new(path, Self::kind(), "{}".to_string(), doc));
        OtlpReceiver::default().describe(&format!("{path}.otlp"), doc, out);
        JaegerReceiver::default().describe(&format!("{path}.jaeger"), doc, out);
        ZipkinReceiver::default().describe(&format!("{path}.zipkin"), doc, out);
        KafkaReceiver::default().describe(&format!("{path}.kafka"), doc, out);
    }
}
