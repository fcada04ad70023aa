//! Errors of queries between processes. Each kind has a gRPC code, and its name in a trailer. Only this module knows the texts by which
//! earlier releases tell kinds apart.

use std::net::SocketAddr;
use std::sync::LazyLock;

use bytes::Bytes;
use http::HeaderValue;
use uuid::Uuid;
use vivace_protocol::error_kind::{ERROR_KIND_HEADER, TOO_LARGE};
use vivace_protocol::internal::{Gaps, wire};
use vivace_shards::SharedThrottle;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::RemoteError;

use crate::TraceSourceError;

/// What releases before 0.2 say with the code `Internal`: a live store lags; it has another log.
const LAGS: &str = "cannot guarantee complete results";
const OTHER_LOG: &str = "it has records of another ingest log";

/// Whether a text is that of [`wire::WireError::TooLarge`]. Query frontends of 0.2 ask for pages only after this text.
fn says_too_large(text: &str) -> bool {
    text.contains("message of ") && text.contains(" bytes exceeds the limit of ")
}

/// The status that another process receives. Earlier releases go by the code, and take one that they don't know for `Internal`.
pub fn peer_status(error: &TraceSourceError) -> Status {
    use TraceSourceError as Error;
    let code = match error {
        Error::Busy(_) | Error::TooLarge(_) => Code::ResourceExhausted,
        Error::Unavailable(_) | Error::Unsupported(_) => Code::Unavailable,
        Error::Outdated(_) => Code::Aborted,
        Error::Damaged { .. } => Code::DataLoss,
        Error::Incomplete(_) => Code::FailedPrecondition,
        Error::TimedOut(_) => Code::DeadlineExceeded,
        Error::Failed(_) => Code::Internal,
    };
    let text = match error {
        Error::Damaged { block, cause } => format!("{}: {cause}", Uuid::from_u128(*block)),
        _ => error.to_string(),
    };
    let (mut status, kind) = (
        Status::new(code, text),
        HeaderValue::from_static(error.kind()),
    );
    status.metadata_mut().insert(ERROR_KIND_HEADER, kind);
    status
}

/// An answer and what it lacks. One in messages of another release is none: somebody else may be asked.
pub fn understood(peer: SocketAddr, answer: &Bytes) -> Result<(Bytes, Gaps), RemoteError> {
    wire::split_gaps(answer).map_err(|error| RemoteError::Failed {
        peer,
        status: Status::new(Code::Unimplemented, error.to_string()),
    })
}

/// Whether the other process is of a release that has other messages.
pub fn is_of_other_release(error: &RemoteError) -> bool {
    matches!(error, RemoteError::Failed { status, .. } if status.code == Code::Unimplemented)
}

/// Whether the connection broke or the other process is stopping, as opposed to an error that its work has ended with.
pub fn is_interrupted(error: &RemoteError) -> bool {
    matches!(error, RemoteError::Failed { status, .. }
        if matches!(status.code, Code::Unavailable | Code::Cancelled)
            && status.metadata().is_none_or(|all| !all.contains_key(ERROR_KIND_HEADER)))
}

/// Whether the other process has declined a request because it is shutting down gracefully.
pub fn is_stopping(error: &RemoteError) -> bool {
    is_interrupted(error)
        && matches!(error, RemoteError::Failed { status, .. } if status.message.ends_with("server is stopping"))
}

/// Whether the other process could not parse a request.
pub fn is_unknown_request(error: &RemoteError) -> bool {
    matches!(error, RemoteError::Failed { status, .. } if status.code == Code::InvalidArgument)
}

/// What the other process has said, or why it has said nothing.
pub fn remote_error(error: RemoteError) -> TraceSourceError {
    let text = error.to_string();
    match error {
        RemoteError::Failed { status, .. } => of_status(status, text),
        RemoteError::Busy { .. } | RemoteError::Memory { .. } => TraceSourceError::Busy(text),
        RemoteError::TooLarge { .. } => TraceSourceError::TooLarge(text),
        RemoteError::NoConnection { .. } | RemoteError::Late { .. } => {
            TraceSourceError::Unavailable(text)
        }
    }
}

/// `text` also names the peer.
fn of_status(status: Status, text: String) -> TraceSourceError {
    use TraceSourceError as Error;
    let kind = status.metadata().and_then(|all| all.get(ERROR_KIND_HEADER));
    let is_too_large =
        kind.map_or_else(|| says_too_large(&status.message), |kind| kind == TOO_LARGE);
    let says = |end: &str| kind.is_none() && status.message.ends_with(end);
    match status.code {
        Code::ResourceExhausted if is_too_large => Error::TooLarge(status.message),
        Code::ResourceExhausted => Error::Busy(status.message),
        Code::Aborted => Error::Outdated(status.message),
        Code::Internal if says(OTHER_LOG) => Error::Outdated(status.message),
        Code::FailedPrecondition => Error::Incomplete(text),
        Code::Internal if says(LAGS) => Error::Incomplete(text),
        Code::DataLoss => damaged(&status.message).unwrap_or(Error::Failed(text)),
        // The connection broke, or the peer is stopping.
        Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded => Error::Unavailable(text),
        Code::Unimplemented => Error::Unavailable(format!(
            "{text}; the peer runs a different release: a retry may succeed during a rolling upgrade"
        )),
        // A peer has this code only for requests that it cannot parse.
        Code::InvalidArgument => unsupported(&text),
        // The client gets the text that one process would give.
        Code::Internal if kind.is_some() => {
            log_failure(&text);
            Error::Failed(status.message)
        }
        _ => Error::Failed(text),
    }
}

fn log_failure(error: &str) {
    static LINES: LazyLock<SharedThrottle> = LazyLock::new(|| SharedThrottle::per_minute(10));
    LINES.log(|suppressed| tracing::info!(error, suppressed, "a job has failed on a peer"));
}

/// A peer does not know a request.
pub fn unsupported(cause: &str) -> TraceSourceError {
    TraceSourceError::Unsupported(format!(
        "{cause}; this query needs queriers, live stores and samplers of this release; retry after the upgrade"
    ))
}

/// An error of a sampler that has told no kind.
pub fn of_earlier_sampler(text: String, is_busy: bool) -> TraceSourceError {
    match is_busy {
        true => TraceSourceError::Busy(text),
        false if text.contains("malformed message") => unsupported(&text),
        false => TraceSourceError::Failed(text),
    }
}

fn damaged(message: &str) -> Option<TraceSourceError> {
    let (block, cause) = message.split_once(": ")?;
    Some(TraceSourceError::Damaged {
        block: Uuid::parse_str(block).ok()?.as_u128(),
        cause: cause.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_told_from_other_failures() {
        let peer = SocketAddr::from(([10, 0, 0, 1], 9095));
        let received = |status| remote_error(RemoteError::Failed { peer, status });
        let cause = "data.parquet: no Parquet file".to_owned();
        let sent = peer_status(&TraceSourceError::Damaged { block: 7, cause });
        assert!(matches!(
            received(sent),
            TraceSourceError::Damaged { block: 7, cause } if cause == "data.parquet: no Parquet file"
        ));
        let sent = peer_status(&TraceSourceError::Incomplete("it lags".into()));
        assert!(matches!(received(sent), TraceSourceError::Incomplete(_)));
        let sent = peer_status(&TraceSourceError::Failed("division by zero".into()));
        assert_eq!(received(sent).to_string(), "division by zero");
        // As earlier releases send them.
        let old = |text: &str| received(Status::new(Code::Internal, text));
        let lags = old("live-store: it lags behind, and cannot guarantee complete results");
        assert!(matches!(lags, TraceSourceError::Incomplete(_)));
        let other_log = old("live-store: it has records of another ingest log");
        assert!(matches!(other_log, TraceSourceError::Outdated(_)));
        assert!(matches!(
            old("division by zero"),
            TraceSourceError::Failed(_)
        ));
    }

    #[test]
    fn a_permanent_error_keeps_its_kind_and_the_code_that_earlier_releases_expect() {
        let peer = SocketAddr::from(([10, 0, 0, 1], 9095));
        let received = |status| remote_error(RemoteError::Failed { peer, status });
        let sent = peer_status(&TraceSourceError::TooLarge("raise it".into()));
        assert_eq!(sent.code, Code::ResourceExhausted);
        assert!(matches!(received(sent), TraceSourceError::TooLarge(text) if text == "raise it"));
        let too_large = wire::WireError::TooLarge { bytes: usize::MAX };
        assert!(says_too_large(
            &peer_status(&too_large.clone().into()).message
        ));
        let of_old = Status::new(Code::ResourceExhausted, too_large.to_string());
        assert!(matches!(received(of_old), TraceSourceError::TooLarge(_)));
        // With a kind, the text decides nothing.
        let busy = peer_status(&TraceSourceError::Busy(too_large.to_string()));
        assert!(matches!(received(busy), TraceSourceError::Busy(_)));
        let unknown = received(Status::new(Code::InvalidArgument, "unknown request type"));
        assert!(matches!(unknown, TraceSourceError::Unsupported(_)) && unknown.is_retryable());
    }

    #[test]
    fn another_release_is_named_and_may_be_replaced() {
        let peer = SocketAddr::from(([10, 0, 0, 1], 9095));
        let answer = Bytes::from_static(&[wire::VERSION, 7]);
        assert_eq!(understood(peer, &answer), Ok((answer, Gaps::default())));
        let error = understood(peer, &Bytes::from_static(&[9, 7])).unwrap_err();
        assert!(is_of_other_release(&error));
        let told = remote_error(error);
        assert!(told.is_retryable());
        let text = told.to_string();
        for part in ["10.0.0.1:9095", "version 9", "version 1"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
