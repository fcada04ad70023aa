//! `distributor.forwarders`, checked, with certificates read and filters compiled.

use std::sync::Arc;

use vivace_config::Config;
use vivace_config::blocks::adaptive_traces::{Forward, ForwardCompression, ForwardProtocol};
use vivace_config::blocks::forwarders::{ForwarderConfig, ForwarderTls};
use vivace_config::types::secs;
use vivace_otlp_client::ExporterSettings;

use super::filter::ForwarderFilter;
use crate::forwarders::limits::SEND_TIMEOUT_SECONDS;

/// A forwarder that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("distributor.forwarders: forwarder {name:?}: {why}")]
pub struct ForwarderError {
    name: String,
    why: String,
    /// It names a file that does not exist.
    pub is_missing_file: bool,
}

/// Of one forwarder. Made once for all shards.
pub struct ForwarderSettings {
    pub(super) name: String,
    /// Empty if the forwarder is disabled.
    pub(super) endpoints: Vec<ExporterSettings>,
    pub(super) filter: Option<Arc<ForwarderFilter>>,
}

impl ForwarderSettings {
    /// Blocks while it reads certificates. An unusable forwarder is logged and disabled: a best-effort copy must not stop ingestion,
    /// and without its filter it would send spans that are meant to stay here.
    pub fn all(config: &Config) -> Vec<Self> {
        let or_disabled = |forwarder| {
            Self::new(forwarder).unwrap_or_else(|error| {
                tracing::error!(%error, "disabling a forwarder");
                Self {
                    name: error.name,
                    endpoints: Vec::new(),
                    filter: None,
                }
            })
        };
        (config.distributor.forwarders.iter())
            .map(or_disabled)
            .collect()
    }

    /// Why forwarders would be disabled.
    pub fn problems(config: &Config) -> impl Iterator<Item = ForwarderError> {
        (config.distributor.forwarders.iter()).filter_map(|forwarder| Self::new(forwarder).err())
    }

    fn new(forwarder: &ForwarderConfig) -> Result<Self, ForwarderError> {
        let error = |(why, is_missing_file)| ForwarderError {
            name: forwarder.name.clone(),
            why,
            is_missing_file,
        };
        let (otlp, traces) = (&forwarder.otlpgrpc, &forwarder.filter.traces);
        let filter = ForwarderFilter::new(&traces.span, &traces.spanevent);
        let filter = filter.map_err(|why| error((format!("filter.traces.{why}"), false)))?;
        let endpoints = otlp.endpoints.iter().map(|one| endpoint(one, &otlp.tls));
        let endpoints: Result<Vec<_>, _> = endpoints.filter_map(Result::transpose).collect();
        Ok(Self {
            name: forwarder.name.clone(),
            endpoints: endpoints.map_err(error)?,
            filter: filter.map(Arc::new),
        })
    }
}

/// An error says whether a file is missing.
fn endpoint(address: &str, tls: &ForwarderTls) -> Result<Option<ExporterSettings>, (String, bool)> {
    let malformed = || {
        (
            format!("otlpgrpc.endpoints: {address:?} must be host:port"),
            false,
        )
    };
    // gRPC's resolvers. Names are resolved in any case.
    let authority = (address.strip_prefix("dns:///")).or(address.strip_prefix("passthrough:///"));
    // `dns:4317` is a host and a port.
    let short = || {
        address
            .strip_prefix("dns:")
            .filter(|rest| rest.contains(':'))
    };
    let authority = authority.or_else(short).unwrap_or(address);
    if authority.contains(['/', '@', '?', '#']) {
        return Err(malformed());
    }
    let scheme = if tls.insecure { "http" } else { "https" };
    let has_port = (authority.rsplit_once(':')).is_some_and(|(_, port)| !port.ends_with(']'));
    let port = if has_port { "" } else { ":443" };
    let mut forward = Forward {
        endpoint: format!("{scheme}://{authority}{port}"),
        protocol: ForwardProtocol::Grpc,
        compression: ForwardCompression::None,
        timeout: secs(SEND_TIMEOUT_SECONDS),
        ..Forward::default()
    };
    if !tls.insecure {
        forward.tls.tls_ca_path = tls.cert_file.clone();
    }
    ExporterSettings::new(&forward).map_err(|error| match error.key.starts_with("tls") {
        true => (
            format!("otlpgrpc.tls.cert_file: {}", error.why),
            error.is_missing_file,
        ),
        false => malformed(),
    })
}
