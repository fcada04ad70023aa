//! What a span means, by the old and the current semantic conventions of OpenTelemetry; see README.md.

pub mod bookkeeping;
pub mod call;
pub mod cases;
pub mod error;
pub mod keys;
mod peer;
mod purpose;
pub mod request;
mod status;
#[cfg(test)]
mod typescript;
mod waits;

pub use peer::{
    PEER_NAME, SERVICE_GRAPH_DATABASE, SERVICE_GRAPH_DATABASE_ADDRESS, SERVICE_GRAPH_PEER,
    is_ambiguous_name, url_host, url_port, url_without_secrets,
};
pub use purpose::SpanPurpose;
pub use status::{Overload, overload_condition, overloads, restates_failure};
pub use waits::{
    CONNECT_NAMES, LONG_POLL_SUFFIXES, LONG_POLLED_SYSTEMS, POOL_WAIT_PATTERNS, has_queue_time,
    is_connect_name, may_receive_from,
};

/// The values of [`keys::MESSAGING_OPERATION`] of a span that fetches messages, as opposed to one that processes them.
pub const RECEIVE_OPERATIONS: [&str; 2] = ["receive", "poll"];

/// An internal span whose name ends with one of these only writes its parent's response. ASGI's instrumentation fails it for a 500.
pub const RESPONSE_WRITER_NAMES: [&str; 2] = [" http send", " websocket send"];
/// The attribute that marks such a span, whatever its name.
pub const RESPONSE_WRITER_ATTRIBUTE: [&str; 1] = ["asgi.event.type"];

/// OTLP's number for the span kinds.
pub mod kind {
    pub const INTERNAL: u8 = 1;
    pub const SERVER: u8 = 2;
    pub const CLIENT: u8 = 3;
    pub const PRODUCER: u8 = 4;
    pub const CONSUMER: u8 = 5;

    /// The words of TraceQL, by number.
    pub const NAMES: [&str; 6] = [
        "unspecified",
        "internal",
        "server",
        "client",
        "producer",
        "consumer",
    ];
}

/// Returns whether a service answers a call, takes a message or runs a job in this span. A database command without a parent,
/// such as a worker's poll of Redis, is none of these.
#[inline]
pub fn is_request(span_kind: u8, is_root: bool, has_database: bool) -> bool {
    match span_kind {
        kind::SERVER | kind::CONSUMER => true,
        kind::CLIENT => is_root && !has_database,
        _ => is_root,
    }
}

/// Returns whether an attribute holds a stack trace, as `exception.stacktrace`, `error.stack` and OpenTracing's `stack` do.
pub fn is_stack_trace(key: &[u8]) -> bool {
    [
        "stacktrace",
        "stack_trace",
        "stack",
        "traceback",
        "backtrace",
    ]
    .iter()
    .any(|name| key[key.len().saturating_sub(name.len())..].eq_ignore_ascii_case(name.as_bytes()))
}
