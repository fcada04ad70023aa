//! `gateway`: authentication, authorization, audit and routing. Vivace's own block.

use std::net::IpAddr;

use super::tls::SwitchedTls;
use crate::block::{block, choice};
use crate::effect::{own, unused, why};
use crate::types::{Duration, MIB, Secret, Size, hours, mins, secs};

choice! {
    /// A way to authenticate.
    pub enum AuthMode {
        Token = "token",
        Oidc = "oidc",
        Mtls = "mtls",
        Trust = "trust",
        Anonymous = "anonymous",
    }
}

block! {
    /// How requests are authenticated.
    pub struct Auth {
        /// Accepted ways to authenticate. A token or JWT decides if there is one; else a client certificate, a trusted network and
        /// the anonymous policy are tried in this order.
        modes: Vec<AuthMode> = vec![AuthMode::Token];
        /// How long the last known tokens and policies stay in use while their store can't be read. After that, reads and
        /// administration fail with 503; known writers continue.
        stale_ttl: Duration = hours(1);
    }
}

block! {
    /// The lifetime of new tokens.
    pub struct Tokens {
        /// Lifetime of a token that is created without an expiration.
        default_ttl: Duration = hours(365 * 24);
        /// Maximum lifetime of a new token. 0 means no limit.
        max_ttl: Duration;
        /// Allow tokens with the expiration `never`.
        allow_non_expiring: bool;
    }
}

block! {
    /// Maps a claim of a JWT to an access policy.
    pub struct ClaimRule {
        /// Name of a claim. Dots lead into nested objects and lists of objects. The values of an object are its keys.
        claim: String;
        /// Regular expression that must match a whole value.
        regex: String = ".+".into();
        /// Name of the access policy. `$1` is the first group of `regex`.
        policy: String;
    }
}

block! {
    /// OpenID Connect.
    pub struct Oidc {
        /// Issuer URL of the provider, exactly as in the `iss` claim.
        issuer: String;
        /// Accepted values of the `aud` and `azp` claims.
        audience: Vec<String>;
        /// URL of the provider's keys. Empty means the one in its discovery document.
        jwks_url: String;
        /// Path to the CA certificates that verify the provider. Empty means the system's.
        ca_file: String;
        /// File with a bearer token for the requests of the discovery document and the keys, as the Kubernetes API server needs. It is
        /// reloaded when it changes.
        bearer_token_file: String;
        /// Header that carries the JWT instead of `Authorization`. Use `X-Id-Token` for Grafana's forwarded OAuth identity.
        header: String;
        /// Claim that names the user in the audit log and in limits.
        username_claim: String = "sub".into();
        /// Maximum time since a JWT was issued. 0 means no limit but its expiry.
        max_token_age: Duration = hours(24);
        /// Rules from claims to access policies. A user gets the policies of all rules that match.
        rules: Vec<ClaimRule>;
        /// Client ID for logins with the authorization code flow. Empty disables `/auth/token`.
        client_id: String;
        /// Client secret. Empty means a public client.
        client_secret: Secret;
        /// Redirect URI that is registered for the client.
        redirect_url: String;
        /// Scopes that a login requests.
        scopes: Vec<String> = vec!["openid".into(), "profile".into(), "email".into()];
    }
}

block! {
    /// Maps a name of a client certificate to an access policy.
    pub struct CertificateRule {
        /// Regular expression that must match a whole DNS or URI subject alternative name.
        regex: String;
        /// Name of the access policy. `$1` is the first group of `regex`.
        policy: String;
    }
}

block! {
    /// Client certificates.
    pub struct Mtls {
        /// Rules from names in verified client certificates to access policies. A client gets the policies of all rules that match.
        rules: Vec<CertificateRule>;
    }
}

block! {
    /// A proxy in front that authenticates clients itself.
    pub struct Trust {
        /// Networks, such as `10.1.0.0/16`, whose requests need no credentials.
        trusted_networks: Vec<String>;
        /// Access policy of these requests. Its `admin` scope is ignored.
        policy: String;
    }
}

block! {
    /// Requests without credentials.
    pub struct Anonymous {
        /// Access policy of requests without credentials. Its `admin` scope is ignored.
        policy: String;
    }
}

choice! {
    /// Where tokens and policies are kept.
    pub enum StateBackend {
        Object = "object",
        File = "file",
    }
}

block! {
    /// The store of tokens, access policies and tenants.
    pub struct StateStore {
        /// Where `vivace_gateway.json` is kept: `object` is the bucket of `storage.trace`, `file` a directory.
        backend: StateBackend;
        /// Directory of the `file` backend. It can be read-only.
        path: String;
        /// How often the store is checked for changes. This bounds how long a revoked token keeps working.
        poll_interval: Duration = secs(5);
        /// Directory for a copy of the last state, used when the store is unavailable at startup. Empty means `gateway` in
        /// `storage.trace.wal.path`.
        cache_path: String;
    }
}

block! {
    /// Limits of each principal in each process. An access policy can set its own.
    pub struct PrincipalLimits {
        /// Queries per second of one principal. 0 means no limit.
        read_requests_per_second: u32;
        /// Concurrent queries of one principal. 0 means no limit.
        concurrent_reads: u32;
        /// Write requests per second of one principal. 0 means no limit.
        write_requests_per_second: u32;
        /// Bytes per second that one principal writes, as sent. 0 means no limit.
        write_bytes_per_second: Size;
    }
}

choice! {
    /// Where the audit log goes.
    pub enum AuditSink {
        Stdout = "stdout",
        File = "file",
        None = "none",
    }
}

choice! {
    /// Which allowed reads are audited.
    pub enum AuditReads {
        Restricted = "restricted",
        All = "all",
        None = "none",
    }
}

block! {
    /// The audit log.
    pub struct Audit {
        /// Where the audit log is written.
        sink: AuditSink;
        /// File of the `file` sink. Each process needs its own.
        path: String;
        /// Size at which the file is rotated to `<path>.1`. 0 means never.
        max_size: Size = Size(100 * MIB);
        /// Number of rotated files to keep.
        max_files: u32 = 10;
        /// Which allowed queries are logged: those under a label policy, all, or none.
        reads: AuditReads;
    }
}

block! {
    /// The instances of a component.
    pub struct Upstream {
        /// Comma-separated `host:port` addresses of the component's HTTP port (OTLP/HTTP for writes). Every address that a name
        /// resolves to is used.
        http_address: String;
        /// Comma-separated `host:port` addresses of the component's gRPC port (OTLP/gRPC for writes).
        grpc_address: String;
    }
}

block! {
    /// Where the `gateway` target forwards requests.
    pub struct Upstreams {
        sampler_gateway: Upstream;
        distributor: Upstream;
        query_frontend: Upstream;
        backend_scheduler: Upstream;
        [inline] tls: SwitchedTls;
    }
}

block! {
    /// Authentication, authorization, audit and routing.
    pub struct GatewayConfig {
        /// Require credentials. Targets `all` and `gateway` check them; other components accept only requests that are signed with
        /// the cluster key.
        #[effect(own())]
        enabled: bool;
        #[effect(own())]
        auth: Auth;
        #[effect(own())]
        tokens: Tokens;
        #[effect(own())]
        oidc: Oidc;
        #[effect(own())]
        mtls: Mtls;
        #[effect(own())]
        trust: Trust;
        #[effect(own())]
        anonymous: Anonymous;
        #[effect(own())]
        store: StateStore;
        #[effect(own())]
        limits: PrincipalLimits;
        #[effect(own())]
        audit: Audit;
        /// File with the keys that sign requests between components, one per line. The first signs and all verify. It is reloaded
        /// when it changes.
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        cluster_key_file: String;
        /// With `false`, components still serve unsigned requests, and count them. Use it to enable the gateway in a running cluster.
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        enforce: bool = true;
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        upstreams: Upstreams;
        /// Age at which the `gateway` target closes a client connection, so that clients rebalance. 0 means never.
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        max_connection_age: Duration = mins(5);
    }
}

impl GatewayConfig {
    pub fn accepts(&self, mode: AuthMode) -> bool {
        self.auth.modes.contains(&mode)
    }
}

/// An address with its prefix length, from `10.0.0.0/8` or a single address.
pub fn parse_network(text: &str) -> Option<(IpAddr, u8)> {
    let (address, length) = text
        .split_once('/')
        .map_or((text, None), |(address, length)| (address, Some(length)));
    let address: IpAddr = address.parse().ok()?;
    let bits = if address.is_ipv4() { 32 } else { 128 };
    let length = length.map_or(Some(bits), |length| length.parse().ok())?;
    (length <= bits).then_some((address, length))
}
