//! `distributor.forwarders`: copies of what is received, to other OTLP receivers.

use crate::block::{block, choice};

choice! {
    /// How a forwarder sends.
    pub enum ForwarderBackend {
        OtlpGrpc = "otlpgrpc",
    }
}

block! {
    /// TLS of a forwarder.
    pub struct ForwarderTls {
        /// Connect without TLS.
        insecure: bool;
        /// CA certificates that verify the endpoints. Empty means those of the system.
        cert_file: String;
    }
}

block! {
    /// Where a forwarder sends to.
    pub struct ForwarderOtlp {
        /// OTLP/gRPC endpoints as `host:port`. Each gets every request.
        endpoints: Vec<String>;
        tls: ForwarderTls;
    }
}

block! {
    /// What is left out, as OTTL conditions.
    pub struct ForwarderTraceFilter {
        /// OTTL conditions. A span that matches any of them is not forwarded.
        span: Vec<String>;
        /// OTTL conditions. An event that matches any of them is removed from the forwarded span.
        spanevent: Vec<String>;
    }
}

block! {
    /// What is left out.
    pub struct ForwarderFilter {
        traces: ForwarderTraceFilter;
    }
}

block! {
    /// One forwarder; tenants choose it by name.
    pub struct ForwarderConfig {
        /// Name by which the `forwarders` override selects it.
        name: String;
        /// Protocol of the endpoints.
        backend: ForwarderBackend;
        otlpgrpc: ForwarderOtlp;
        filter: ForwarderFilter;
    }
}
