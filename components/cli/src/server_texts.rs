//! The texts by which commands recognize a server's answers. The server may be Tempo or an earlier release, whose answers have no kind.

/// Whether a request was refused because it names no tenant.
pub fn lacks_tenant(message: &str) -> bool {
    message.contains("no org id")
}

/// Whether the message of an OTLP partial success already says how many spans were rejected.
pub fn counts_rejected_spans(message: &str) -> bool {
    message.contains("spans rejected")
}

/// Whether the message of a partial result says that live data is missing.
pub fn lacks_live_data(message: &str) -> bool {
    message.contains("Could not read recent spans")
}
