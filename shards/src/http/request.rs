//! What a handler gets.

use std::any::Any;
use std::borrow::Cow;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use http::{HeaderMap, Method, Uri, Version};

use super::body::Body;
use super::gate::{self, Rejection};
use super::head::LongQuery;

/// The values of a template's variables, percent-decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Params(pub(crate) Vec<(String, String)>);

impl Params {
    /// The value of the variable `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }
}

/// One request on its way through a handler.
#[derive(Debug)]
pub struct RequestContext {
    /// The method.
    pub method: Method,
    /// The target as it was sent: not decoded. Of a very long one the end is missing; see [`RequestContext::query`].
    pub uri: Uri,
    /// HTTP/1.0 to 2.
    pub version: Version,
    /// Values of the path template's variables.
    pub params: Params,
    /// The headers.
    pub headers: HeaderMap,
    /// The client's address.
    pub peer: SocketAddr,
    /// How long the connection was idle before a request, as the mean of its last eight. The time before its first request does not count.
    /// A client that waits for each answer to send the next request has short pauses.
    pub pause: Duration,
    /// The body, not read yet.
    pub body: Body,
    pub(super) long_query: Option<LongQuery>,
    pub(crate) grant: Option<Rc<dyn Any>>,
}

impl RequestContext {
    pub(crate) fn new(request: http::Request<Body>, peer: SocketAddr) -> Self {
        let (parts, body) = request.into_parts();
        Self {
            method: parts.method,
            uri: parts.uri,
            version: parts.version,
            params: Params::default(),
            headers: parts.headers,
            peer,
            pause: Duration::ZERO,
            body,
            long_query: None,
            grant: None,
        }
    }

    /// Another request of the same client, with the same grant: for [`super::Router::call`].
    pub fn subrequest(&self, request: http::Request<Body>) -> Self {
        Self {
            grant: self.grant.clone(),
            ..Self::new(request, self.peer)
        }
    }

    /// What the gate has granted. A handler that needs a grant and has none refuses the request.
    pub fn grant<G: 'static>(&self) -> Result<Rc<G>, Rejection> {
        gate::grant(self.grant.as_ref())
    }

    /// The path as it was sent.
    pub fn path(&self) -> &str {
        self.uri.path()
    }

    /// The query string without its `?`; empty if there is none.
    pub fn query(&self) -> &str {
        match &self.long_query {
            Some(query) => query.as_str(),
            None => self.uri.query().unwrap_or_default(),
        }
    }

    /// Path and query string as they were sent.
    pub fn target(&self) -> Cow<'_, str> {
        match &self.long_query {
            Some(query) => format!("{}?{}", self.path(), query.as_str()).into(),
            None => match self.uri.path_and_query() {
                Some(target) => target.as_str().into(),
                None => self.path().into(),
            },
        }
    }

    /// The first value of a header, if it is visible ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }
}
