//! Asking another process.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::pki_types::ServerName;
use thiserror::Error;
use tokio::sync::Semaphore;
use vivace_boxed::boxed;

use super::link::Link;
use super::serve::METHOD;
use crate::Class;
use crate::grpc::client::CallOptions;
use crate::grpc::{Code, Status};
use crate::http::MinimumProgress;
use crate::http::client::{ClientOptions, Version};
use crate::limits::{
    PEER_ANSWER_TIMEOUT, PEER_CONNECT_TIMEOUT, PEER_CONNECT_WAIT, PEER_MESSAGE_BYTES,
    PEER_REQUESTS, PEER_RESPONSE_BYTES, PEER_SILENCE, PEER_WAITING,
};
use crate::memory::{self, Kind, OverBudget};
use crate::time::{self, Instant};

/// Messages up to this size are sent however full the memory budget is.
const SMALL_MESSAGE_BYTES: usize = 1024;

/// How another process is asked.
#[derive(Clone, Debug)]
pub struct ConnectionOptions {
    /// TLS with the server name that is checked.
    pub tls: Option<(Arc<rustls::ClientConfig>, ServerName<'static>)>,
    /// What the requests are for: their share of this shard's time and memory.
    pub class: Class,
    /// How long a request waits while there is no connection.
    pub connect_wait: Duration,
    /// From asking to the whole answer. The other side drops its work then, too.
    pub answer_timeout: Duration,
}

impl ConnectionOptions {
    /// Clear text.
    pub fn new(class: Class) -> Self {
        Self {
            tls: None,
            class,
            connect_wait: PEER_CONNECT_WAIT,
            answer_timeout: PEER_ANSWER_TIMEOUT,
        }
    }
}

/// Why another process has not answered.
#[derive(Clone, Debug, Error, PartialEq)]
pub enum RemoteError {
    /// Too many requests to it wait already, or this one has waited for its turn until its time was up.
    #[error("too many pending requests to {peer}; a retry may help")]
    Busy {
        /// Who was asked.
        peer: SocketAddr,
    },
    /// It could not be reached; the request was not sent.
    #[error("no connection to {peer}: {reason}; a retry may help")]
    NoConnection {
        /// Who was asked.
        peer: SocketAddr,
        /// What went wrong last.
        reason: Arc<str>,
    },
    /// It has taken too long.
    #[error("request to {peer} timed out after {limit:?}; a retry may help")]
    Late {
        /// Who was asked.
        peer: SocketAddr,
        /// How long it had, with the wait for a turn and a connection.
        limit: Duration,
    },
    /// The request is too large.
    #[error("request of {bytes} bytes to {peer} exceeds the limit of {limit} bytes")]
    TooLarge {
        /// Who was asked.
        peer: SocketAddr,
        /// The message's size.
        bytes: usize,
        /// The largest message.
        limit: usize,
    },
    /// This shard has no memory for the request.
    #[error("failed to send request to {peer}: {source}; a retry may help")]
    Memory {
        /// Who was asked.
        peer: SocketAddr,
        /// What is used up.
        source: OverBudget,
    },
    /// The other side has refused or failed, or the connection broke before the whole answer was there.
    #[error("request to {peer} failed: {status}")]
    Failed {
        /// Who was asked.
        peer: SocketAddr,
        /// What it said.
        status: Status,
    },
}

impl RemoteError {
    /// Whether the same request may be answered later. Whether this one had an effect is known only where it was not sent.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Busy { .. }
            | Self::NoConnection { .. }
            | Self::Late { .. }
            | Self::Memory { .. } => true,
            Self::TooLarge { .. } => false,
            Self::Failed { status, .. } => status.is_retryable(),
        }
    }
}

/// Another process that can be asked. It is connected to when it is asked, and again after a cut. Clones share the connection, which
/// lives on the shard that made it.
#[derive(Clone)]
pub struct Connection(Rc<Inner>);

struct Inner {
    peer: SocketAddr,
    answer_timeout: Duration,
    kind: Kind,
    link: Link,
    /// For requests under way and those that wait.
    places: Semaphore,
    /// For requests under way.
    turns: Semaphore,
}

impl Connection {
    /// Connects to nobody yet.
    pub fn new(peer: SocketAddr, options: ConnectionOptions) -> Self {
        let ConnectionOptions {
            tls,
            class,
            connect_wait,
            answer_timeout,
        } = options;
        let link = ClientOptions {
            tls,
            class,
            connect_timeout: PEER_CONNECT_TIMEOUT,
            max_silence: Some(PEER_SILENCE),
            // The time for the answer is limited as a whole.
            body_progress: MinimumProgress {
                bytes: 0,
                ..MinimumProgress::default()
            },
            ..ClientOptions::new(Version::Http2)
        };
        Self(Rc::new(Inner {
            peer,
            answer_timeout,
            kind: match class {
                Class::Ingest => Kind::Ingest,
                Class::Query => Kind::Query,
                Class::Background => Kind::Background,
            },
            link: Link::new(peer, link, connect_wait),
            places: Semaphore::new(PEER_REQUESTS + PEER_WAITING),
            turns: Semaphore::new(PEER_REQUESTS),
        }))
    }

    /// Who is asked.
    pub fn peer(&self) -> SocketAddr {
        self.0.peer
    }

    /// Sends a message, which begins with the version of its format, and returns the answer. It is sent at most once: whoever asks
    /// knows what may be repeated. Dropping the future ends the work on the other side.
    #[boxed]
    pub async fn ask(&self, message: Bytes) -> Result<Bytes, RemoteError> {
        let inner = &*self.0;
        let (peer, limit) = (inner.peer, inner.answer_timeout);
        let bytes = message.len();
        if bytes > PEER_MESSAGE_BYTES {
            return Err(RemoteError::TooLarge {
                peer,
                bytes,
                limit: PEER_MESSAGE_BYTES,
            });
        }
        let asked = Instant::now();
        let deadline = asked + limit;
        let Ok(_place) = inner.places.try_acquire() else {
            return Err(RemoteError::Busy { peer });
        };
        let Ok(Ok(_turn)) = time::timeout(limit, inner.turns.acquire()).await else {
            return Err(RemoteError::Busy { peer });
        };
        // For the copy that is sent. A lookup's small request must not fail because queries have the memory.
        let _charge = match bytes <= SMALL_MESSAGE_BYTES {
            true => memory::charge(bytes as u64, inner.kind),
            false => memory::try_charge(bytes as u64, inner.kind)
                .map_err(|source| RemoteError::Memory { peer, source })?,
        };
        loop {
            let client = inner.link.client(asked, deadline).await;
            let client = client.map_err(|reason| RemoteError::NoConnection { peer, reason })?;
            let options = CallOptions {
                timeout: Some(deadline - Instant::now()),
                max_recv_message_bytes: PEER_RESPONSE_BYTES,
                ..CallOptions::default()
            };
            let status = match client.try_unary(METHOD, message.clone(), &options).await {
                Ok((answer, _)) => {
                    inner.link.answered();
                    return Ok(answer);
                }
                // The connection has ended in this moment: the next one will do.
                Err(failed) if failed.unsent => continue,
                Err(failed) => failed.status,
            };
            return Err(
                if status.code == Code::DeadlineExceeded && Instant::now() >= deadline {
                    RemoteError::Late { peer, limit }
                } else {
                    RemoteError::Failed { peer, status }
                },
            );
        }
    }
}
