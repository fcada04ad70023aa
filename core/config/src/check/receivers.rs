//! Receivers that could not be started as they are configured.

use super::fatal::Found;
use crate::blocks::receiver_listeners::Socket;
use crate::blocks::receivers::{GrpcReceiver, HttpReceiver, Receiver, ReceiverTls, UdpReceiver};
use crate::blocks::root::Config;
use crate::effect::why;
use crate::types::Any;

/// Encodings that HTTP receivers know, as the collector names them; empty stands for none.
const ENCODINGS: &[&str] = &[
    "",
    "gzip",
    "zstd",
    "zlib",
    "snappy",
    "deflate",
    "lz4",
    "x-snappy-framed",
];

pub(super) fn receivers(config: &Config, found: &mut Found) {
    listeners(config, found);
    access_policies(config, found);
    for (name, receiver) in &config.distributor.receivers.0 {
        let path = format!("distributor.receivers.{name}");
        match receiver {
            Receiver::Kafka(kafka) => {
                super::kafka_receiver::kafka_receiver(kafka, &path, found);
            }
            Receiver::Otlp(_) | Receiver::Jaeger(_) | Receiver::Zipkin(_) => {}
        }
    }
}

fn listeners(config: &Config, found: &mut Found) {
    for (path, protocol) in config.distributor.receivers.listeners() {
        let socket = protocol.socket();
        match socket {
            Socket::Grpc(listener) => grpc(listener, &path, found),
            Socket::Http(listener) => http(listener, &path, found),
            Socket::Udp(listener) => udp(listener, &path, found),
        }
        address(socket, &path, found);
    }
}

/// An anonymous way in must be opened on purpose.
fn access_policies(config: &Config, found: &mut Found) {
    let authenticates = config.gateway.enabled && config.authenticates_clients();
    for (path, policy) in config.distributor.receivers.without_credentials() {
        found.add_if(
            authenticates && policy.is_empty(),
            &format!("{path}.access_policy"),
            "must be set when gateway.enabled is: the input of this receiver has no credentials, so name the access policy that it writes under",
        );
    }
}

fn udp(listener: &UdpReceiver, path: &str, found: &mut Found) {
    for (key, value) in [
        ("queue_size", listener.queue_size),
        ("max_packet_size", listener.max_packet_size),
        ("workers", listener.workers),
    ] {
        found.add_if(value == 0, &format!("{path}.{key}"), "must be at least 1");
    }
}

fn address(socket: Socket<'_>, path: &str, found: &mut Found) {
    let (endpoint, transport) = socket.address();
    found.add_if(
        !matches!(socket, Socket::Udp(_)) && !matches!(transport, "tcp" | "tcp4" | "tcp6"),
        &format!("{path}.transport"),
        format!("{transport:?} must be tcp, tcp4 or tcp6"),
    );
    let port = endpoint
        .rsplit_once(':')
        .map(|(_, port)| port.parse::<u16>());
    found.add_if(
        !matches!(port, Some(Ok(_))) || endpoint.contains('/'),
        &format!("{path}.endpoint"),
        format!("{endpoint:?} must be host:port, such as 0.0.0.0:4317"),
    );
}

fn grpc(listener: &GrpcReceiver, path: &str, found: &mut Found) {
    unsupported(&listener.auth, &listener.middlewares, path, found);
    tls(listener.tls.as_ref(), path, found);
}

fn http(listener: &HttpReceiver, path: &str, found: &mut Found) {
    unsupported(&listener.auth, &listener.middlewares, path, found);
    tls(listener.tls.as_ref(), path, found);
    found.add_if(
        !super::fatal::is_path(&listener.traces_url_path),
        &format!("{path}.traces_url_path"),
        format!(
            "{:?} must start with a slash, and must not contain braces",
            listener.traces_url_path
        ),
    );
    for encoding in &listener.compression_algorithms {
        found.add_if(
            !ENCODINGS.contains(&encoding.as_str()),
            &format!("{path}.compression_algorithms"),
            crate::removed::unknown_choice(encoding, ENCODINGS),
        );
    }
}

/// Leaving out an authenticator silently would open what the operator wanted closed.
fn unsupported(auth: &Any, middlewares: &Any, path: &str, found: &mut Found) {
    for (key, value) in [("auth", auth), ("middlewares", middlewares)] {
        found.add_if(
            !value.0.is_null(),
            &format!("{path}.{key}"),
            why::NO_EXTENSIONS,
        );
    }
}

fn tls(tls: Option<&ReceiverTls>, path: &str, found: &mut Found) {
    let Some(tls) = tls else { return };
    let has_cert = !tls.cert_file.is_empty() || !tls.cert_pem.is_empty();
    let has_key = !tls.key_file.is_empty() || !tls.key_pem.is_empty();
    found.add_if(
        !has_cert || !has_key,
        &format!("{path}.tls"),
        "a certificate (cert_file or cert_pem) and its private key (key_file or key_pem) must be set",
    );
    let both = (!tls.cert_file.is_empty() && !tls.cert_pem.is_empty())
        || (!tls.key_file.is_empty() && !tls.key_pem.is_empty());
    found.add_if(
        both,
        &format!("{path}.tls"),
        "set either the inline value or its file, not both",
    );
}
