//! Why an OTLP request was refused, and how to tell that from another server's response.
//!
//! A response has only a code and a text, and servers use the same code for errors that a retry can and cannot help. This is the
//! one place that reads such texts.

/// Why a whole request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// The data is bad.
    Invalid,
    /// Above a limit on size: a smaller request may pass.
    TooLarge,
    /// The text reports a limit on size, but the code asks for a retry.
    ProbablyTooLarge,
    /// Above the burst size of a rate limit: reported as throttling, but waiting does not help.
    LargerThanBurst,
    /// The tenant's rate or burst size is 0. Every request is refused until the operator corrects it.
    ZeroLimit,
    /// A rate limit, or backpressure.
    Throttled,
    /// Credentials, tenant, path or protocol are wrong. An operator has to act.
    Misconfigured,
    /// The server cannot be reached, or reports an error of its own.
    Unavailable,
}

/// How gRPC for Go reports a message above its limit, with the code `ResourceExhausted`. Vivace does the same.
const GRPC_TOO_LARGE: &str = "larger than max";

/// How servers in Go, Rust and Java report a request above their limit, whatever the status.
const TOO_LARGE: &[&str] = &[
    GRPC_TOO_LARGE,
    "body too large",
    "entity too large",
    "message length too large",
    "exceeds maximum size",
];

/// How gRPC for Go reports a malformed message, with the code `Internal`.
const MALFORMED: &[&str] = &[
    "error unmarshalling request",
    "failed to unmarshal the received message",
];

/// Texts of a 400 that blame the client's settings. Dropping such requests would drop everything.
const MISCONFIGURED: &[&str] = &[
    "http request to an https server",
    "plain http request was sent to https port",
    "ssl certificate",
    "unsupported content-encoding",
    "multiple org ids",
];

const ZERO_LIMIT: &[&str] = &["burst: 0 bytes", "is 0 for this tenant"];

impl RefusalKind {
    /// What the number of a gRPC code says by itself.
    pub fn of_grpc_code(code: i32) -> Self {
        match code {
            3 => Self::Invalid,
            8 => Self::Throttled,
            // NotFound, PermissionDenied, Unimplemented, Unauthenticated.
            5 | 7 | 12 | 16 => Self::Misconfigured,
            _ => Self::Unavailable,
        }
    }

    /// What an HTTP status says by itself.
    pub fn of_http_status(status: u16) -> Self {
        match status {
            400 => Self::Invalid,
            413 => Self::TooLarge,
            429 => Self::Throttled,
            300..400 | 401 | 403..=405 | 407 | 415 => Self::Misconfigured,
            _ => Self::Unavailable,
        }
    }

    /// Corrects the kind of a code by the text that another server sent with it.
    pub fn refine(self, text: &str) -> Self {
        let text = without_span_name(text);
        let says = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
        match self {
            // A missing tenant is a 503, an empty one a 400.
            _ if says(&["no org id"]) => Self::Misconfigured,
            Self::Throttled if says(ZERO_LIMIT) => Self::ZeroLimit,
            Self::Throttled if says(&["rate_limited: batch size"]) => Self::LargerThanBurst,
            Self::Throttled if says(&[GRPC_TOO_LARGE]) => Self::TooLarge,
            Self::Throttled | Self::Unavailable if says(TOO_LARGE) => Self::ProbablyTooLarge,
            Self::Invalid if says(TOO_LARGE) || says(&["body larger than"]) => Self::TooLarge,
            Self::Invalid if says(MISCONFIGURED) => Self::Misconfigured,
            Self::Unavailable if says(MALFORMED) => Self::Invalid,
            _ => self,
        }
    }
}

/// The discard reason of spans that `max_traces_per_user` rejects. A retry helps them: traces stop counting as live after some seconds.
pub const LIVE_TRACES_EXCEEDED: &str = "live_traces_exceeded";

/// Whether the message of another server's partial success has [`LIVE_TRACES_EXCEEDED`] among its reasons.
pub fn reports_trace_limit(message: &str) -> bool {
    without_span_name(message).contains(LIVE_TRACES_EXCEEDED)
}

/// In lower case. The quoted name of an invalid span is the user's text, not a reason.
fn without_span_name(message: &str) -> String {
    let message = message.to_ascii_lowercase();
    let (before, rest) = message.split_once(" (span \"").unwrap_or((&message, ""));
    let after = rest.rsplit('"').next().unwrap_or_default();
    format!("{before} {after}")
}

#[cfg(test)]
mod tests {
    use super::RefusalKind::*;
    use super::*;

    #[test]
    fn the_text_corrects_the_status() {
        #[rustfmt::skip]
        let cases = [
            (400, "trace ids must be 128 bit", Invalid),
            (400, "invalid span id (span \"renew ssl certificate\", spans[0])", Invalid),
            (500, "grpc: error unmarshalling request: EOF", Invalid),
            (413, "", TooLarge),
            (400, "http: request body too large", TooLarge),
            (400, "decompressed body larger than 9 bytes", TooLarge),
            (429, "grpc: received message larger than max (9 vs. 8)", TooLarge),
            (429, "gRPC message exceeds maximum size 8: 9", ProbablyTooLarge),
            (502, "Request Entity Too Large", ProbablyTooLarge),
            (429, "RATE_LIMITED: batch size (9 bytes) exceeds (burst: 10 bytes)", LargerThanBurst),
            (429, "RATE_LIMITED: batch size (9 bytes) exceeds (burst: 0 bytes)", ZeroLimit),
            (429, "RATE_LIMITED: ingestion rate limit is 0 for this tenant", ZeroLimit),
            (429, "RATE_LIMITED: ingestion rate limit exceeded", Throttled),
            (400, "Client sent an HTTP request to an HTTPS server.", Misconfigured),
            (400, "no org id", Misconfigured),
            (503, "no org id", Misconfigured),
            (401, "body too large", Misconfigured),
            (503, "starting", Unavailable),
        ];
        for (status, text, expected) in cases {
            let kind = RefusalKind::of_http_status(status).refine(text);
            assert_eq!(kind, expected, "{status} {text}");
        }
    }

    #[test]
    fn a_span_name_is_not_taken_for_the_limit_of_live_traces() {
        let invalid = "1 spans rejected: bad id (span \"live_traces_exceeded\", spans[0])";
        assert!(!reports_trace_limit(invalid));
        let both = format!("{invalid}; 2 spans rejected: live_traces_exceeded");
        assert!(reports_trace_limit(&both));
        assert!(reports_trace_limit("LIVE_TRACES_EXCEEDED: max live traces"));
    }
}
