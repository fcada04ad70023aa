//! The settings in `gateway`.

use std::net::IpAddr;

use super::fatal::{Found, is_header_name};
use crate::blocks::gateway::{
    AuditSink, AuthMode, GatewayConfig, Oidc, StateBackend, parse_network,
};
use crate::blocks::root::Config;
use crate::blocks::server::Server;
use crate::types::Duration;

pub(super) fn gateway(config: &Config, found: &mut Found) {
    let (gateway, target) = (&config.gateway, config.target.as_str());
    proxy_protocol("server", &config.server, gateway, found);
    if config.internal_server.enable {
        let internal = &config.internal_server.server;
        proxy_protocol("internal_server", internal, gateway, found);
    }
    if !gateway.enabled {
        found.add_if(
            target == "gateway",
            "gateway.enabled",
            "must be true for target gateway",
        );
        return;
    }
    found.add_if(
        target != "all" && gateway.cluster_key_file.is_empty(),
        "gateway.cluster_key_file",
        format!(
            "must be set: target {target} signs and verifies requests between components with it"
        ),
    );
    if target == "gateway" {
        let to = &gateway.upstreams;
        found.add_if(
            [&to.sampler_gateway, &to.distributor, &to.query_frontend]
                .iter()
                .all(|upstream| {
                    upstream.http_address.is_empty() && upstream.grpc_address.is_empty()
                }),
            "gateway.upstreams",
            "must have an address of sampler_gateway, distributor or query_frontend",
        );
    }
    if config.authenticates_clients() {
        periods(gateway, found);
        modes(gateway, found);
        found.add_if(
            gateway.store.backend == StateBackend::File && gateway.store.path.is_empty(),
            "gateway.store.path",
            "must be set when gateway.store.backend is file",
        );
        found.add_if(
            (gateway.audit.sink == AuditSink::File) == gateway.audit.path.is_empty(),
            "gateway.audit.path",
            "must be set if, and only if, gateway.audit.sink is file",
        );
        found.add_if(
            gateway.audit.max_files == 0,
            "gateway.audit.max_files",
            "must be at least 1",
        );
    }
}

fn periods(gateway: &GatewayConfig, found: &mut Found) {
    let (tokens, poll) = (&gateway.tokens, gateway.store.poll_interval);
    for (key, period) in [
        ("store.poll_interval", poll),
        ("tokens.default_ttl", tokens.default_ttl),
    ] {
        found.add_if(
            period <= Duration::ZERO,
            &format!("gateway.{key}"),
            "must be above 0",
        );
    }
    for (key, period) in [
        ("tokens.max_ttl", tokens.max_ttl),
        ("oidc.max_token_age", gateway.oidc.max_token_age),
        ("max_connection_age", gateway.max_connection_age),
    ] {
        found.add_if(
            period < Duration::ZERO,
            &format!("gateway.{key}"),
            "must not be negative",
        );
    }
    found.add_if(
        gateway.auth.stale_ttl <= poll,
        "gateway.auth.stale_ttl",
        format!("must be longer than gateway.store.poll_interval ({poll})"),
    );
    found.add_if(
        tokens.allow_non_expiring && !tokens.max_ttl.is_zero(),
        "gateway.tokens.allow_non_expiring",
        "contradicts gateway.tokens.max_ttl",
    );
}

fn modes(gateway: &GatewayConfig, found: &mut Found) {
    found.add_if(
        gateway.auth.modes.is_empty(),
        "gateway.auth.modes",
        "must have at least one mode",
    );
    let (trust, mtls) = (&gateway.trust, &gateway.mtls);
    for (mode, key, is_empty) in [
        (
            AuthMode::Oidc,
            "oidc.issuer",
            gateway.oidc.issuer.is_empty(),
        ),
        (
            AuthMode::Oidc,
            "oidc.audience",
            gateway.oidc.audience.is_empty(),
        ),
        (AuthMode::Oidc, "oidc.rules", gateway.oidc.rules.is_empty()),
        (AuthMode::Mtls, "mtls.rules", mtls.rules.is_empty()),
        (
            AuthMode::Trust,
            "trust.trusted_networks",
            trust.trusted_networks.is_empty(),
        ),
        (AuthMode::Trust, "trust.policy", trust.policy.is_empty()),
        (
            AuthMode::Anonymous,
            "anonymous.policy",
            gateway.anonymous.policy.is_empty(),
        ),
    ] {
        found.add_if(
            is_empty && gateway.accepts(mode),
            &format!("gateway.{key}"),
            format!("must be set when gateway.auth.modes has {}", mode.as_str()),
        );
    }
    for network in &trust.trusted_networks {
        found.add_if(
            parse_network(network).is_none(),
            "gateway.trust.trusted_networks",
            format!("{network:?} is neither an IP address nor a network such as 10.0.0.0/8"),
        );
    }
    for (index, mapping) in mtls.rules.iter().enumerate() {
        rule(
            &format!("gateway.mtls.rules[{index}]"),
            &mapping.regex,
            &mapping.policy,
            found,
        );
    }
    oidc(&gateway.oidc, found);
}

/// Access policies and the audit log rely on the client's address, so not everybody may choose it.
fn proxy_protocol(section: &str, server: &Server, gateway: &GatewayConfig, found: &mut Found) {
    let key = format!("{section}.proxy_protocol_trusted_networks");
    let networks = &server.proxy_protocol_trusted_networks;
    found.add_if(
        gateway.enabled && server.proxy_protocol_enabled && networks.is_empty(),
        &key,
        "must list the load balancers when proxy_protocol_enabled and gateway.enabled are both true; \
         otherwise any client could forge its address",
    );
    for network in networks {
        found.add_if(
            parse_network(network).is_none(),
            &key,
            format!("{network:?} is neither an IP address nor a network such as 10.0.0.0/8"),
        );
    }
}

fn oidc(oidc: &Oidc, found: &mut Found) {
    for (key, url) in [("issuer", &oidc.issuer), ("jwks_url", &oidc.jwks_url)] {
        found.add_if(
            !url.is_empty() && !is_secure_url(url),
            &format!("gateway.oidc.{key}"),
            "must be an https:// URL; http:// is allowed only for localhost",
        );
    }
    found.add_if(
        !is_header_name(&oidc.header) || oidc.header.eq_ignore_ascii_case("authorization"),
        "gateway.oidc.header",
        "must be a header name other than Authorization",
    );
    for (index, mapping) in oidc.rules.iter().enumerate() {
        let path = format!("gateway.oidc.rules[{index}]");
        found.add_if(
            mapping.claim.is_empty(),
            &format!("{path}.claim"),
            "must be set",
        );
        rule(&path, &mapping.regex, &mapping.policy, found);
    }
    if !oidc.client_id.is_empty() {
        found.add_if(
            !oidc.audience.contains(&oidc.client_id),
            "gateway.oidc.audience",
            "must include gateway.oidc.client_id, the audience of its ID tokens",
        );
        found.add_if(
            oidc.redirect_url.is_empty(),
            "gateway.oidc.redirect_url",
            "must be set when gateway.oidc.client_id is",
        );
    }
}

fn rule(path: &str, regex: &str, policy: &str, found: &mut Found) {
    found.add_if(policy.is_empty(), &format!("{path}.policy"), "must be set");
    found.add_if(regex.is_empty(), &format!("{path}.regex"), "must be set");
    if let Err(error) = regex::Regex::new(regex) {
        let error = error.to_string();
        let cause = error.lines().last().unwrap_or_default();
        found.add(
            &format!("{path}.regex"),
            format!("is not a regular expression: {cause}"),
        );
    }
}

/// Whether nobody on the network can change what is fetched from a URL.
pub fn is_secure_url(url: &str) -> bool {
    let Some(rest) = url.strip_prefix("http://") else {
        return url.starts_with("https://");
    };
    let authority = rest.split(['/', '?', '#', '\\']).next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => authority,
    };
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}
