//! A gRPC client over [`crate::http::client`]: unary calls and server streams.

use std::cell::OnceCell;
use std::time::Duration;

use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Method, Request};
use vivace_boxed::boxed;

use super::frame::{self, Outgoing};
use super::server::{
    CONTENT_TYPE, ENCODINGS, GRPC_ACCEPT_ENCODING, GRPC_ENCODING, GRPC_TIMEOUT, message_encoding,
};
use super::status::{Code, Status};
use super::stream::Messages;
use super::timeout;
use crate::http::client as http_client;
use crate::http::compression::Encoding;
use crate::{context, time};

/// Adds metadata to a call, given its method and its message before compression.
type Sign = Box<dyn Fn(&str, &[u8], &mut HeaderMap)>;

#[derive(Default)]
struct Signer(OnceCell<Sign>);

/// Shows each later call of this shard to `sign`, which may add metadata. A shard has one signer: the first.
pub fn sign_calls(sign: impl Fn(&str, &[u8], &mut HeaderMap) + 'static) {
    let signer = context::with(|shard| shard.local(Signer::default));
    signer.0.get_or_init(|| Box::new(sign));
}

/// How a call is made.
#[derive(Clone, Debug)]
pub struct CallOptions {
    /// Request metadata.
    pub metadata: HeaderMap,
    /// After which the call ends with `DeadlineExceeded`, on both sides.
    pub timeout: Option<Duration>,
    /// How the request message is compressed.
    pub encoding: Encoding,
    /// The largest answer message taken.
    pub max_recv_message_bytes: usize,
}

impl Default for CallOptions {
    fn default() -> Self {
        Self {
            metadata: HeaderMap::new(),
            timeout: None,
            encoding: Encoding::Identity,
            max_recv_message_bytes: 4 * 1024 * 1024,
        }
    }
}

/// A client on one HTTP/2 connection. Clones share it.
#[derive(Clone)]
pub struct Client {
    http: http_client::Client,
}

/// The answer of a server stream.
pub struct Streaming {
    messages: Option<Messages>,
    deadline: Option<time::Instant>,
}

/// Why a call has failed.
pub(crate) struct Failed {
    pub(crate) status: Status,
    /// The server has not seen the call.
    pub(crate) unsent: bool,
}

impl From<Status> for Failed {
    fn from(status: Status) -> Self {
        Self {
            status,
            unsent: false,
        }
    }
}

impl From<http_client::Error> for Failed {
    fn from(error: http_client::Error) -> Self {
        Self {
            status: Status::new(Code::Unavailable, error.to_string()),
            unsent: matches!(error, http_client::Error::Unsent),
        }
    }
}

impl Client {
    /// Calls go over this connection, which must speak HTTP/2.
    pub fn new(http: http_client::Client) -> Self {
        Self { http }
    }

    /// Whether the connection can carry another call.
    pub fn is_open(&self) -> bool {
        self.http.is_open()
    }

    /// One message out, one back, with the answer's headers.
    #[boxed]
    pub async fn unary(
        &self,
        path: &str,
        message: Bytes,
        options: &CallOptions,
    ) -> Result<(Bytes, HeaderMap), Status> {
        let answer = self.try_unary(path, message, options).await;
        answer.map_err(|failed| failed.status)
    }

    /// Like [`Client::unary`], and says whether the server has seen a call that failed.
    pub(crate) async fn try_unary(
        &self,
        path: &str,
        message: Bytes,
        options: &CallOptions,
    ) -> Result<(Bytes, HeaderMap), Failed> {
        let call = async {
            let (headers, mut messages) = self.start(path, message, options).await?;
            let answer = messages.next().await.map_err(broken_off)?;
            if answer.is_some() && messages.next().await.map_err(broken_off)?.is_some() {
                let text = "received multiple response messages for a unary call";
                return Err(Status::new(Code::Internal, text).into());
            }
            outcome(&messages)?;
            match answer {
                Some(answer) => Ok((answer, headers)),
                None => Err(Status::new(
                    Code::Internal,
                    "received no response message for a unary call",
                )
                .into()),
            }
        };
        match options.timeout {
            None => call.await,
            Some(limit) => time::timeout(limit, call)
                .await
                .unwrap_or_else(|_| Err(Status::deadline_exceeded().into())),
        }
    }

    /// One message out, a stream back.
    #[boxed]
    pub async fn server_streaming(
        &self,
        path: &str,
        message: Bytes,
        options: &CallOptions,
    ) -> Result<Streaming, Status> {
        let deadline = options
            .timeout
            .map(|limit| time::Instant::now().saturating_add(limit));
        let start = async {
            let started = self.start(path, message, options).await;
            started.map_err(|failed| failed.status)
        };
        let (_, messages) = match options.timeout {
            None => start.await?,
            Some(limit) => time::timeout(limit, start)
                .await
                .unwrap_or_else(|_| Err(Status::deadline_exceeded()))?,
        };
        Ok(Streaming {
            messages: Some(messages.unhurried()),
            deadline,
        })
    }

    async fn start(
        &self,
        path: &str,
        message: Bytes,
        options: &CallOptions,
    ) -> Result<(HeaderMap, Messages), Failed> {
        let how = Outgoing {
            encoding: options.encoding,
            max_bytes: usize::MAX,
        };
        let mut metadata = options.metadata.clone();
        crate::trace::Span::current().inject(&mut metadata);
        if let Some(sign) = context::with(|shard| shard.local(Signer::default)).0.get() {
            sign(path, &message, &mut metadata);
        }
        let body = frame::encode(message, how).await?;
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = path.parse().map_err(|error| {
            Status::new(
                Code::Internal,
                format!("invalid method name {path:?}: {error}"),
            )
        })?;
        let headers = request.headers_mut();
        *headers = metadata;
        headers.insert(header::CONTENT_TYPE, CONTENT_TYPE);
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        headers.insert(GRPC_ACCEPT_ENCODING, ENCODINGS);
        if options.encoding != Encoding::Identity {
            headers.insert(
                GRPC_ENCODING,
                HeaderValue::from_static(options.encoding.name()),
            );
        }
        if let Some(limit) = options.timeout
            && let Ok(value) = HeaderValue::try_from(timeout::format(limit))
        {
            headers.insert(GRPC_TIMEOUT, value);
        }
        let response = self.http.send_streaming(request).await?;
        let (parts, body) = response.into_parts();
        if parts.status != http::StatusCode::OK {
            return Err(Status::from_http(parts.status).into());
        }
        if let Some(outcome) = Status::read_from(&parts.headers) {
            outcome?;
        }
        let encoding = message_encoding(parts.headers.get(GRPC_ENCODING))?;
        let messages = Messages::new(body, encoding, options.max_recv_message_bytes);
        Ok((parts.headers, messages))
    }
}

/// A stream that breaks off tells a server that its client has cancelled, and a client that another connection may do better.
fn broken_off(mut status: Status) -> Status {
    if status.code == Code::Cancelled {
        status.code = Code::Unavailable;
    }
    status
}

/// The outcome in the trailers, after the last message.
fn outcome(messages: &Messages) -> Result<(), Status> {
    match messages.body().trailers().and_then(Status::read_from) {
        Some(outcome) => outcome,
        // The headers had it (an answer without messages), or the stream was cut.
        None => Ok(()),
    }
}

impl Streaming {
    /// The next message, or `None` when the call has ended well.
    pub async fn message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(messages) = &mut self.messages else {
            return Ok(None);
        };
        let next = async {
            let message = messages.next().await.map_err(broken_off)?;
            if message.is_none() {
                outcome(messages)?;
            }
            Ok(message)
        };
        let result = match self.deadline {
            None => next.await,
            Some(deadline) => {
                let left = deadline - time::Instant::now();
                time::timeout(left, next)
                    .await
                    .unwrap_or_else(|_| Err(Status::deadline_exceeded()))
            }
        };
        if !matches!(result, Ok(Some(_))) {
            self.messages = None;
        }
        result
    }
}
