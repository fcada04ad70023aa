//! Errors of queries on their way between processes: each kind has a gRPC code of its own.

use std::net::SocketAddr;

use bytes::Bytes;
use uuid::Uuid;
use vivace_protocol::internal::{Gaps, wire};
use vivace_query_frontend::TraceSourceError;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::RemoteError;

/// What earlier releases say, with the code `Internal`, where this one has a code: a live store lags; it has another log.
const LAGS: &str = "cannot guarantee complete results";
const OTHER_LOG: &str = "it has records of another ingest log";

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

/// What the other process has said, or why it has said nothing.
pub fn remote_error(error: RemoteError) -> TraceSourceError {
    let text = error.to_string();
    match error {
        RemoteError::Failed { status, .. } => match status.code {
            Code::ResourceExhausted => TraceSourceError::Busy(status.message),
            Code::Aborted => TraceSourceError::Outdated(status.message),
            Code::Internal if status.message.ends_with(OTHER_LOG) => {
                TraceSourceError::Outdated(status.message)
            }
            Code::FailedPrecondition => TraceSourceError::Incomplete(text),
            Code::Internal if status.message.ends_with(LAGS) => TraceSourceError::Incomplete(text),
            Code::DataLoss => damaged(&status.message).unwrap_or(TraceSourceError::Failed(text)),
            // The connection broke, or it stops.
            Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded => {
                TraceSourceError::Unavailable(text)
            }
            Code::Unimplemented => TraceSourceError::Unavailable(format!(
                "{text}; the peer runs a different release: a retry may succeed during a rolling upgrade"
            )),
            _ => TraceSourceError::Failed(text),
        },
        RemoteError::Busy { .. } | RemoteError::Memory { .. } => TraceSourceError::Busy(text),
        error if error.is_retryable() => TraceSourceError::Unavailable(text),
        _ => TraceSourceError::Failed(text),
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
    use vivace_messages::peer_status;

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
