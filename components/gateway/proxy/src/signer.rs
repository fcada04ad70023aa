//! Signs the calls that a component makes to other components, and no others.

use http::{HeaderMap, Uri};
use ring::digest::{SHA256, digest};
use vivace_config::Config;
use vivace_config::tenant::{METADATA_KEY, SINGLE_TENANT};
use vivace_protocol::access::{ENDPOINTS, Endpoint, Grant, Need, table};
use vivace_shards::dns::Address;

use crate::assertion::{self, HEADER};
use crate::keys::ClusterKeys;

/// From now on this shard signs its `peer` calls, and the spans that it forwards to the cluster's own distributors.
pub fn sign_calls(config: &Config, keys: ClusterKeys) {
    let exports = forwards_to_own_distributors(config);
    let is_signed = |one: &&Endpoint| {
        one.need("POST") == Need::Peer || (exports && one.path == table::OTLP_GRPC)
    };
    let signed: Vec<&Endpoint> = ENDPOINTS.iter().filter(is_signed).collect();
    let distributors = forward_authority(config);
    let is_multitenant = config.is_multitenant();
    let sign = move |method: &str, message: &[u8], metadata: &mut HeaderMap| {
        // The exporter names its method by a whole URL.
        let Some(endpoint) = signed.iter().find(|one| method.ends_with(one.path)) else {
            return;
        };
        let need = endpoint.need("POST");
        // Forwarders and the export of own traces call the same method elsewhere.
        let url = method.parse::<Uri>().unwrap_or_default();
        if need != Need::Peer && url.authority().is_some_and(|one| *one != *distributors) {
            return;
        }
        let (tenant, hash) = match (need, is_multitenant) {
            (Need::Peer, _) => (None, Some(digest(&SHA256, message))),
            (_, true) => (
                metadata.get(METADATA_KEY).and_then(|id| id.to_str().ok()),
                None,
            ),
            (_, false) => (Some(SINGLE_TENANT), None),
        };
        let grant = Grant::unauthenticated(tenant);
        let hash = hash.as_ref().map_or(&[][..], AsRef::as_ref);
        if let Ok(value) = assertion::sign(&keys, (endpoint, need), &grant, hash, assertion::now())
        {
            metadata.insert(HEADER, value);
        }
    };
    vivace_shards::grpc::client::sign_calls(sign);
}

/// The `:authority` of calls to `adaptive_traces.forward.endpoint`.
fn forward_authority(config: &Config) -> String {
    let forward = &config.adaptive_traces.forward;
    let mut headers = forward.headers.iter();
    if let Some((_, host)) = headers.find(|(name, _)| name.eq_ignore_ascii_case("host")) {
        return host.reveal().trim().to_owned();
    }
    let url = forward.endpoint.parse::<Uri>().unwrap_or_default();
    url.authority().map(ToString::to_string).unwrap_or_default()
}

/// Whether `adaptive_traces.forward.endpoint` is in `gateway.upstreams.distributor.grpc_address`. Any other receiver may be a vendor.
fn forwards_to_own_distributors(config: &Config) -> bool {
    let Ok(url) = config.adaptive_traces.forward.endpoint.parse::<Uri>() else {
        return false;
    };
    let place = |text: &str| Address::parse(text, None).map(|one| (one.host, one.port));
    let Some(Ok(endpoint)) = url.authority().map(|own| place(own.as_str())) else {
        return false;
    };
    let mut own = config.gateway.upstreams.distributor.grpc_address.split(',');
    own.any(|text| place(text).is_ok_and(|own| own == endpoint))
}
