//! Errors of queries on their way between processes: each kind has a gRPC code of its own.

use std::net::SocketAddr;

use bytes::Bytes;
use vivace_protocol::internal::wire;
use vivace_query_frontend::SourceError;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::RemoteError;

/// What the other process is told.
pub fn refusal(error: &SourceError) -> Status {
    let code = match error {
        SourceError::Busy(_) => Code::ResourceExhausted,
        SourceError::Unavailable(_) => Code::Unavailable,
        SourceError::Outdated(_) => Code::Aborted,
        SourceError::Failed(_) => Code::Internal,
    };
    Status::new(code, error.to_string())
}

/// An answer in messages of another release is none: somebody else may be asked.
pub fn understood(peer: SocketAddr, answer: Bytes) -> Result<Bytes, RemoteError> {
    match wire::check_version(&answer) {
        Ok(()) => Ok(answer),
        Err(error) => Err(RemoteError::Failed {
            peer,
            status: Status::new(Code::Unimplemented, error.to_string()),
        }),
    }
}

/// Whether the other process is of a release that has other messages.
pub fn is_of_other_release(error: &RemoteError) -> bool {
    matches!(error, RemoteError::Failed { status, .. } if status.code == Code::Unimplemented)
}

/// What the other process has said, or why it has said nothing.
pub fn remote_error(error: RemoteError) -> SourceError {
    let text = error.to_string();
    match error {
        RemoteError::Failed { status, .. } => match status.code {
            Code::ResourceExhausted => SourceError::Busy(status.message),
            Code::Aborted => SourceError::Outdated(status.message),
            // The connection broke, or it stops.
            Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded => {
                SourceError::Unavailable(text)
            }
            Code::Unimplemented => SourceError::Unavailable(format!(
                "{text}; it is of another release than this process: a retry may help while they are being replaced"
            )),
            _ => SourceError::Failed(text),
        },
        RemoteError::Busy { .. } | RemoteError::Memory { .. } => SourceError::Busy(text),
        error if error.is_retryable() => SourceError::Unavailable(text),
        _ => SourceError::Failed(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_release_is_named_and_may_be_replaced() {
        let peer = SocketAddr::from(([10, 0, 0, 1], 9095));
        let answer = Bytes::from_static(&[wire::VERSION, 7]);
        assert_eq!(understood(peer, answer.clone()), Ok(answer));
        let error = understood(peer, Bytes::from_static(&[9, 7])).unwrap_err();
        assert!(is_of_other_release(&error));
        let told = remote_error(error);
        assert!(told.is_retryable());
        let text = told.to_string();
        for part in ["10.0.0.1:9095", "version 9", "version 1"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
