//! Which gRPC methods the HTTP port serves with `stream_over_http_enabled`.
//!
//! That port is open to whoever may query. It serves streaming queries, health checks and a gateway's OTLP; any other method, also one that is added
//! later, only where the configuration asks for it.

use vivace_config::Config;
use vivace_querier_io::JOIN;
use vivace_shards::dns::Address;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer;

use crate::tls;

const PUBLIC_SERVICES: [&str; 4] = [
    "/jaeger.api_v3.QueryService/",
    "/tempopb.StreamingQuerier/",
    "/grpc.health.v1.Health/",
    "/opentelemetry.proto.collector.trace.v1.TraceService/",
];

const NO_CERTIFICATE: &str = "the gRPC port requires a client certificate and the HTTP port does not: use the gRPC port, or set \
     server.http_tls_config.client_auth_type as in grpc_tls_config and internal_grpc_over_http_enabled: true";
const NOT_ENABLED: &str =
    "use the gRPC port (server.grpc_listen_port), or set internal_grpc_over_http_enabled: true";

/// Why a method is not served on the HTTP port. None: it is.
pub fn refusal(config: &Config, method: &str) -> Option<Status> {
    if PUBLIC_SERVICES
        .iter()
        .any(|service| method.starts_with(service))
    {
        return None;
    }
    let why = if tls::is_laxer_over_http(&config.server) {
        NO_CERTIFICATE
    } else if config.internal_grpc_over_http_enabled || is_sent_to_http_port(config, method) {
        return None;
    } else {
        NOT_ENABLED
    };
    let message = format!("{method} is not served on the HTTP port; {why}");
    Some(Status::new(Code::PermissionDenied, message))
}

/// Whether the configuration, which components usually share, points the callers of a method at the HTTP port.
fn is_sent_to_http_port(config: &Config, method: &str) -> bool {
    let port = config.server.http_listen_port;
    let has_port = |addresses: &str| {
        let mut addresses = addresses.split(',').map(|text| Address::parse(text, None));
        addresses.any(|address| address.is_ok_and(|address| address.port == port))
    };
    port != 0
        && match method {
            JOIN => has_port(&config.querier.frontend_worker.frontend_address),
            peer::METHOD => {
                (config.target == "live-store" || config.is_scalable_single_binary())
                    && config.live_store.ring.instance_port == port
            }
            "/tempopb.BackendScheduler/Next"
            | "/tempopb.BackendScheduler/UpdateJob"
            | "/vivace.BackendScheduler/NextCompaction"
            | "/vivace.BackendScheduler/Heartbeat" => {
                has_port(&config.backend_worker.backend_scheduler_addr)
            }
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    use vivace_config::blocks::tls::ClientAuth;

    use super::*;

    /// The methods that are served, by their last names.
    fn served(config: &Config) -> String {
        let methods = [
            "/tempopb.StreamingQuerier/Search",
            "/grpc.health.v1.Health/Check",
            JOIN,
            peer::METHOD,
            "/tempopb.BackendScheduler/Next",
            "/tempopb.BackendScheduler/UpdateJob",
            "/tempopb.BackendScheduler/SubmitRedaction",
        ];
        let served = methods
            .iter()
            .filter(|method| refusal(config, method).is_none());
        let names: Vec<_> = served
            .filter_map(|method| method.rsplit('/').next())
            .collect();
        names.join(" ")
    }

    #[test]
    fn internal_methods_are_served_only_where_the_configuration_asks_for_them() {
        let mut config = Config::default();
        config.server.http_listen_port = 3200;
        config.querier.frontend_worker.frontend_address = "frontend:9095".into();
        assert_eq!(served(&config), "Search Check");
        config.backend_worker.backend_scheduler_addr = "dns:///scheduler:3200".into();
        assert_eq!(served(&config), "Search Check Next UpdateJob");
        config.querier.frontend_worker.frontend_address = "a:9095, b:3200".into();
        config.live_store.ring.instance_port = 3200;
        assert_eq!(served(&config), "Search Check Join Next UpdateJob");
        config.target = "live-store".into();
        assert_eq!(served(&config), "Search Check Join Ask Next UpdateJob");
        config.internal_grpc_over_http_enabled = true;
        assert!(served(&config).ends_with("SubmitRedaction"));

        // Nothing gets around mTLS.
        let tls = &mut config.server.grpc_tls_config;
        (tls.cert_file, tls.key_file) = ("cert.pem".into(), "key.pem".into());
        tls.client_auth_type = ClientAuth::RequireAndVerify;
        assert_eq!(served(&config), "Search Check");
        config.server.http_tls_config = config.server.grpc_tls_config.clone();
        assert!(served(&config).ends_with("SubmitRedaction"));
    }
}
