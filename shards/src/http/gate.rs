//! The check that every request passes after its route is matched and before its body is read.

use std::any::Any;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt as _;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Method, StatusCode};

use super::request::RequestContext;
use super::response::{self, Response};
use super::run;
use crate::grpc::{Code, Status};

/// Decides which requests reach their handlers. Each [`super::Router`] has one.
pub trait Gate {
    /// The gate's number for a path template or gRPC method. A route that it does not know can't be added.
    fn endpoint(&self, path: &str) -> Option<usize>;

    /// Decides on one request.
    fn check<'a>(&'a self, endpoint: usize, request: &'a Asking<'a>) -> Check<'a>;

    /// Removes credentials after the check, before handlers and logs see the headers.
    fn strip(&self, _headers: &mut HeaderMap) {}
}

/// What a gate sees of a request.
#[derive(Clone, Copy, Debug)]
pub struct Asking<'a> {
    /// POST for gRPC.
    pub method: &'a Method,
    /// Headers, or gRPC metadata.
    pub headers: &'a HeaderMap,
    /// The query string without its `?`.
    pub query: &'a str,
    /// The address of the socket, or the one in its PROXY protocol header.
    pub peer: SocketAddr,
    /// The address of the socket, if `peer` is from a PROXY protocol header.
    pub proxy: Option<IpAddr>,
    /// The DNS and URI names of the client's certificate. Empty unless the listener has verified its chain.
    pub certificate_names: &'a [String],
    /// The length of the body, if the client has announced it. gRPC clients don't.
    pub content_length: Option<u64>,
}

/// A gate's answer. Only a gate that has to wait allocates a future.
pub enum Check<'a> {
    /// Known at once.
    Now(Result<Pass, Rejection>),
    /// Known after a wait, which the gate has to bound.
    Later(Pin<Box<dyn Future<Output = Result<Pass, Rejection>> + 'a>>),
}

/// A request may go on.
#[derive(Default)]
pub struct Pass {
    /// For the handler: [`RequestContext::grant`], [`crate::grpc::Call::grant`].
    pub grant: Option<Rc<dyn Any>>,
    /// Follows the request to its end.
    pub watch: Option<Box<dyn Watch>>,
}

impl Pass {
    /// With a grant and without a watch.
    pub fn of(grant: Rc<dyn Any>) -> Self {
        Self {
            grant: Some(grant),
            watch: None,
        }
    }
}

/// A gate's view of a request that it has let through. It is dropped when the answer has been sent or the client has gone.
pub trait Watch {
    /// Sees the message of a unary gRPC call before the handler does.
    fn message(&self, _message: &[u8]) -> Result<(), Rejection> {
        Ok(())
    }

    /// Sees the head of the answer. `received`: bytes of the request's body that were read, as they were sent.
    fn answered(&mut self, _response: &mut Response, _received: u64) {}
}

/// Why a request does not reach its handler.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Rejection {
    /// For HTTP.
    pub status: StatusCode,
    /// For gRPC.
    pub code: Code,
    /// One word for metrics, audit logs and JSON errors: `tenant_forbidden`.
    pub reason: &'static str,
    /// For the client, without a line end.
    pub text: String,
    /// When the client should try again.
    pub retry_after: Option<Duration>,
    /// The answer has `WWW-Authenticate: Bearer`.
    pub has_challenge: bool,
}

impl Rejection {
    /// Without a retry hint or a challenge.
    pub fn new(
        status: StatusCode,
        code: Code,
        reason: &'static str,
        text: impl Into<String>,
    ) -> Self {
        Self {
            status,
            code,
            reason,
            text: text.into(),
            retry_after: None,
            has_challenge: false,
        }
    }

    /// 400.
    pub fn invalid(reason: &'static str, text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, Code::InvalidArgument, reason, text)
    }

    /// 401, with a challenge.
    pub fn unauthenticated(reason: &'static str, text: impl Into<String>) -> Self {
        let (status, code) = (StatusCode::UNAUTHORIZED, Code::Unauthenticated);
        Self {
            has_challenge: true,
            ..Self::new(status, code, reason, text)
        }
    }

    /// 403.
    pub fn forbidden(reason: &'static str, text: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, Code::PermissionDenied, reason, text)
    }

    /// 429, with a retry hint.
    pub fn limited(reason: &'static str, text: impl Into<String>, after: Duration) -> Self {
        let (status, code) = (StatusCode::TOO_MANY_REQUESTS, Code::ResourceExhausted);
        Self {
            retry_after: Some(after),
            ..Self::new(status, code, reason, text)
        }
    }

    /// 503, with a retry hint of one second.
    pub fn unavailable(reason: &'static str, text: impl Into<String>) -> Self {
        let (status, code) = (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable);
        Self {
            retry_after: Some(Duration::from_secs(1)),
            ..Self::new(status, code, reason, text)
        }
    }

    /// As a plain text answer.
    pub fn to_response(&self) -> Response {
        self.with_headers(response::error(self.status, &self.text))
    }

    /// Adds the challenge and the retry hint to an answer.
    pub fn with_headers(&self, mut response: Response) -> Response {
        let headers = response.headers_mut();
        if self.has_challenge {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(after) = self.retry_after {
            let seconds = u64::try_from(after.as_millis().div_ceil(1000)).unwrap_or(u64::MAX);
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }

    /// As a gRPC status.
    pub fn to_status(&self) -> Status {
        let status = Status::new(self.code, self.text.as_str());
        match self.retry_after {
            Some(after) => status.with_retry(after),
            None => status,
        }
    }

    fn internal(text: &str) -> Self {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        Self::new(status, Code::Internal, "internal", text)
    }
}

/// The grant of a request, if it is of this type.
pub(crate) fn grant<G: 'static>(grant: Option<&Rc<dyn Any>>) -> Result<Rc<G>, Rejection> {
    let grant = grant.and_then(|grant| Rc::clone(grant).downcast().ok());
    grant.ok_or_else(|| Rejection::internal("internal error: the request has no grant"))
}

/// Knows every path, lets everything pass and grants nothing.
pub(super) struct Open;

impl Gate for Open {
    fn endpoint(&self, _: &str) -> Option<usize> {
        Some(0)
    }

    fn check<'a>(&'a self, _: usize, _: &'a Asking<'a>) -> Check<'a> {
        Check::Now(Ok(Pass::default()))
    }
}

/// Asks the gate, and gives the request its grant. A gate reads a client's bytes, so its panics are caught as those of handlers are.
pub(crate) async fn pass(
    gate: &dyn Gate,
    endpoint: usize,
    request: &mut RequestContext,
    proxy: Option<IpAddr>,
    certificate_names: &[String],
) -> Result<Option<Box<dyn Watch>>, Rejection> {
    let asking = Asking {
        method: &request.method,
        headers: &request.headers,
        query: request.query(),
        peer: request.peer,
        proxy,
        certificate_names,
        content_length: request.body.content_length(),
    };
    let checked = async {
        match gate.check(endpoint, &asking) {
            Check::Now(verdict) => verdict,
            Check::Later(verdict) => verdict.await,
        }
    };
    let verdict = AssertUnwindSafe(checked).catch_unwind().await;
    gate.strip(&mut request.headers);
    let pass = verdict.unwrap_or_else(|_| {
        run::count_panic("gate");
        Err(Rejection::internal("internal server error"))
    })?;
    request.grant = pass.grant;
    Ok(pass.watch)
}
