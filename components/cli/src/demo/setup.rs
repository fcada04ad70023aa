//! The addresses and the configuration of the demo's server.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

use reqwest::Url;
use serde_json::json;
use vivace_config::{Config, Invocation, Source, load};

use super::Arguments;

pub const HTTP_PORT: u16 = 3200;

pub struct Addresses {
    pub http: SocketAddr,
    pub otlp_grpc: SocketAddr,
    pub otlp_http: SocketAddr,
}

impl Addresses {
    /// Fails if a port is in use.
    pub(super) fn choose(arguments: &Arguments) -> Result<Self, String> {
        // Held until all are chosen, so that they differ.
        let mut sockets = Vec::new();
        let mut choose = |flag: &str, port: Option<u16>, default: u16| {
            let default = if arguments.free_ports { 0 } else { default };
            let wanted = SocketAddr::from((Ipv4Addr::LOCALHOST, port.unwrap_or(default)));
            let bound = TcpListener::bind(wanted).and_then(|socket| {
                let address = socket.local_addr();
                sockets.push(socket);
                address
            });
            bound.map_err(|error| {
                format!(
                    "cannot listen on {wanted}: {error}; choose another port with {flag}, or run vivace demo --free-ports"
                )
            })
        };
        Ok(Self {
            http: choose("--port", arguments.port, HTTP_PORT)?,
            otlp_grpc: choose("--otlp-grpc-port", arguments.otlp_grpc_port, 4317)?,
            otlp_http: choose("--otlp-http-port", arguments.otlp_http_port, 4318)?,
        })
    }
}

/// Everything that the server writes is in `folder`. Its memory and its logs are bounded, and its blocks expire.
pub fn config(
    addresses: &Addresses,
    folder: &Path,
    remote_write: Option<&Url>,
) -> Result<Config, String> {
    let folder = folder.to_str().ok_or("TMPDIR must be valid UTF-8")?;
    let path = |name: &str| format!("{folder}/{name}");
    let mut document = json!({
        "shards": 1,
        "runtime": {"pin": "never"},
        "memory": {"limit": "512MiB"},
        "stream_over_http_enabled": true,
        "internal_grpc_over_http_enabled": true,
        "query_frontend": {"mcp_server": {"enabled": true}},
        "server": {
            "http_listen_address": "127.0.0.1",
            "http_listen_port": addresses.http.port(),
            // Grafana's streams and redaction use the HTTP port, so any free one will do.
            "grpc_listen_address": "127.0.0.1",
            "grpc_listen_port": 0,
            "log_level": "warn",
        },
        "distributor": {"receivers": {"otlp": {"protocols": {
            "grpc": {"endpoint": addresses.otlp_grpc.to_string()},
            "http": {"endpoint": addresses.otlp_http.to_string()},
        }}}},
        // The folder may be on a small file system in memory.
        "ingest_log": {"embedded": {
            "segment_size": "16MiB",
            "max_record_size": "8MiB",
            "max_bytes": "1GiB",
            "min_free_bytes": "32MiB",
        }},
        "adaptive_traces": {"recent_bytes": "256MiB"},
        "storage": {"trace": {
            "backend": "local",
            "local": {"path": path("blocks")},
            "wal": {"path": path("wal")},
        }},
        "backend_scheduler": {"local_work_path": path("scheduler")},
        "backend_worker": {"compaction": {"block_retention": "6h"}},
        // The history arrives within a second or two.
        "overrides": {"defaults": {"ingestion": {
            "max_traces_per_user": 0,
            "rate_limit_bytes": 100_000_000,
            "burst_size_bytes": 100_000_000,
        }}},
    });
    if let Some(url) = remote_write {
        document["metrics_generator"] = json!({
            "registry": {"collection_interval": "5s"},
            "storage": {
                "path": path("generator"),
                "remote_write": [{"url": url.as_str(), "send_exemplars": true}],
            },
        });
        document["overrides"]["defaults"]["metrics_generator"] =
            json!({"processors": ["service-graphs", "span-metrics"]});
    }
    let source = Source {
        name: "the demo's configuration",
        text: &document.to_string(),
    };
    let loaded = load(&Invocation::default(), Some(source), &|_| None);
    Ok(loaded.map_err(|error| error.to_string())?.config)
}
