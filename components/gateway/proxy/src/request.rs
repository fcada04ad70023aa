//! The request that a component gets. It is built anew: of the client's headers only those of a list are copied.

use std::fmt::Write as _;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};
use vivace_config::Config;
use vivace_protocol::access::{Endpoint, Form, Part, Tenants};
use vivace_shards::http::{Rejection, RequestContext};
use vivace_shards::trace::Span;

use crate::assertion;
use crate::limits::URL_BYTES;

/// Not `x-vivace-sampled`: no client may claim that a sampler has kept its spans.
const HEADERS: [&str; 16] = [
    "accept",
    "accept-encoding",
    "content-encoding",
    "content-type",
    "grpc-accept-encoding",
    "grpc-encoding",
    "grpc-timeout",
    "if-match",
    "if-none-match",
    "no-generate-metrics",
    "te",
    "traceparent",
    "tracestate",
    "user-agent",
    "x-forwarded-for",
    "x-real-ip",
];
/// For `/api/mcp` only: elsewhere `Origin` would be compared with the component's own host.
const MCP_HEADERS: [&str; 4] = ["mcp-method", "mcp-name", "mcp-protocol-version", "origin"];
const FORM: &str = "application/x-www-form-urlencoded";

/// Builds requests.
pub(crate) struct Builder {
    headers: Vec<HeaderName>,
    /// `traces_url_path` of the components' OTLP/HTTP receiver.
    pub traces_path: Uri,
}

impl Builder {
    pub fn new(config: &Config, traces_path: &str) -> Self {
        // Query frontends log these.
        let logged = config.query_frontend.log_query_request_headers.split(',');
        let names = HEADERS.into_iter().chain(logged.map(str::trim));
        let mut headers = Vec::new();
        for name in names.filter_map(|name| HeaderName::try_from(name).ok()) {
            if !headers.contains(&name) && name != assertion::HEADER {
                headers.push(name);
            }
        }
        let traces_path = traces_path.parse().unwrap_or_default();
        Self {
            headers,
            traces_path,
        }
    }

    /// Without the tenant and the assertion.
    pub fn build(
        &self,
        endpoint: &Endpoint,
        from: &RequestContext,
        mut body: Bytes,
    ) -> Result<Request<Bytes>, Rejection> {
        let mut headers = HeaderMap::with_capacity(from.headers.len() + 2);
        for (name, value) in &from.headers {
            let is_for_mcp = endpoint.path == "/api/mcp" && MCP_HEADERS.contains(&name.as_str());
            if self.headers.contains(name) || is_for_mcp {
                headers.append(name, value.clone());
            }
        }
        Span::current().inject(&mut headers);
        // The router leaves the body out of an answer to HEAD.
        let mut method = match from.method {
            Method::HEAD => Method::GET,
            _ => from.method.clone(),
        };
        let uri = match (endpoint.form, endpoint.part) {
            (Form::Grpc, _) => Uri::from_static(endpoint.path),
            (_, Part::Receiver) => self.traces_path.clone(),
            _ => {
                let mut query = escaped(from.query());
                let takes_form =
                    endpoint.tenants == Tenants::Several && endpoint.methods.is_empty();
                if query.len() > URL_BYTES && takes_form {
                    // The fields of the URL go before those of a form, and any other body is ignored.
                    let mut form = std::mem::take(&mut query).into_bytes();
                    if is_form(from) && !body.is_empty() {
                        form.push(b'&');
                        form.extend_from_slice(&body);
                    }
                    headers.insert(CONTENT_TYPE, HeaderValue::from_static(FORM));
                    (method, body) = (Method::POST, form.into());
                }
                let mark = if query.is_empty() { "" } else { "?" };
                let target = format!("{}{mark}{query}", from.path());
                let uri = Some(target).filter(|target| target.len() <= URL_BYTES + 4096);
                let uri = uri.and_then(|target| Uri::try_from(target).ok());
                uri.ok_or_else(|| {
                    Rejection::invalid("bad_path", "the URL is too long or malformed")
                })?
            }
        };
        let mut request = Request::new(body);
        (*request.method_mut(), *request.uri_mut()) = (method, uri);
        *request.headers_mut() = headers;
        Ok(request)
    }
}

fn is_form(request: &RequestContext) -> bool {
    let kind = request.header("content-type").unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default();
    kind.trim().eq_ignore_ascii_case(FORM)
}

/// HTTP/1 listeners accept characters in a query that an HTTP/2 URL can't have.
fn escaped(query: &str) -> String {
    let mut out = String::with_capacity(query.len());
    for byte in query.bytes() {
        if byte.is_ascii_graphic() && !b"\"#<>".contains(&byte) {
            out.push(char::from(byte));
        } else {
            let _ = write!(out, "%{byte:02X}");
        }
    }
    out
}
