//! Which requests are traced, and what their spans say.

use std::collections::HashMap;
use std::rc::Rc;

use http::{HeaderName, HeaderValue, Method};
use vivace_config::Config;
use vivace_protocol::access::{ENDPOINTS, Endpoint, Form, Need, Part, Tenants};
use vivace_shards::http::RequestContext;
use vivace_shards::rand;
use vivace_shards::trace::{Kind, Parent, Record, Span, Tracer};

use crate::self_tracing::limits::HEADERS;
use crate::self_tracing::propagation;
use crate::self_tracing::queue::Queue;
use crate::self_tracing::sampler::Sampler;

/// The value of a header as it may be shown; None if it may hold a credential.
pub type ShownHeader = fn(&HeaderName, &HeaderValue) -> Option<String>;

pub struct RequestTracer {
    queue: Rc<Queue>,
    sampler: Sampler,
    /// By their paths, with and without `http_api_prefix`.
    endpoints: HashMap<String, &'static Endpoint>,
    creates_new_traces: bool,
    /// None: headers are not recorded.
    shown: Option<ShownHeader>,
    excluded_headers: Vec<String>,
}

impl RequestTracer {
    pub fn new(config: &Config, sampler: Sampler, queue: Rc<Queue>, shown: ShownHeader) -> Self {
        let server = &config.server;
        let paths = |one: &'static Endpoint| {
            ["", &config.http_api_prefix].map(|prefix| (one.path_below(prefix), one))
        };
        let excluded = server.trace_request_exclude_headers_list.split(',');
        Self {
            queue,
            sampler,
            endpoints: ENDPOINTS.iter().flat_map(paths).collect(),
            creates_new_traces: server.create_new_traces,
            shown: server.trace_request_headers.then_some(shown),
            excluded_headers: excluded
                .map(|name| name.trim().to_ascii_lowercase())
                .collect(),
        }
    }

    /// None: the request has no span, not even one that is only propagated.
    fn parent(&self, endpoint: &Endpoint, request: &RequestContext) -> Option<Parent> {
        let need = endpoint.need(request.method.as_str());
        let is_continued = !self.creates_new_traces || need == Need::Peer;
        let caller = is_continued.then(|| propagation::parent(&request.headers));
        let mut parent = match (caller.flatten(), starts_traces(endpoint, need)) {
            (Some(caller), starts) if starts || caller.is_sampled => caller,
            (None, true) => Parent {
                trace_id: (u128::from(rand::u64().max(1)) << 64) | u128::from(rand::u64()),
                span_id: 0,
                is_sampled: false,
                state: None,
            },
            _ => return None,
        };
        let decided = (parent.span_id != 0).then_some(parent.is_sampled);
        parent.is_sampled = self.sampler.samples(parent.trace_id, decided);
        Some(parent)
    }

    fn describe(&self, span: &Span, endpoint: &Endpoint, request: &RequestContext) {
        if endpoint.form == Form::Grpc {
            let (service, method) = endpoint.path[1..].split_once('/').unwrap_or_default();
            span.text("rpc.system", "grpc");
            span.text("rpc.service", service);
            span.text("rpc.method", method);
        } else {
            span.text("http.request.method", method_name(&request.method));
            span.text("http.route", endpoint.path);
            span.text("url.path", request.path());
        }
        span.text(
            "client.address",
            &request.peer.ip().to_canonical().to_string(),
        );
        if let Some(agent) = request.header("user-agent") {
            span.text("user_agent.original", agent);
        }
        let Some(shown) = self.shown else {
            return;
        };
        for (name, value) in request.headers.iter().take(HEADERS) {
            let is_excluded = self.excluded_headers.iter().any(|one| name == &**one);
            if let Some(text) = shown(name, value).filter(|_| !is_excluded) {
                span.text(format!("http.request.header.{name}"), &text);
            }
        }
    }
}

/// Only calls of the APIs start traces. A write must not: the export of its span would be another write, for ever, and a collector in
/// between would remove any header that marks it. Probes, scrapes, static files and heartbeats would be noise.
fn starts_traces(endpoint: &Endpoint, need: Need) -> bool {
    match endpoint.part {
        Part::Own | Part::Receiver => false,
        Part::Gateway => need == Need::Admin,
        Part::QueryFrontend | Part::BackendScheduler => endpoint.tenants != Tenants::None,
    }
}

/// Clients can invent methods, and span names become labels of metrics.
fn method_name(method: &Method) -> &str {
    match method.as_str() {
        known @ ("GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS") => known,
        _ => "_OTHER",
    }
}

impl Tracer for RequestTracer {
    fn request(self: Rc<Self>, endpoint: &str, request: &RequestContext) -> Span {
        let Some(&endpoint) = self.endpoints.get(endpoint) else {
            return Span::default();
        };
        let Some(parent) = self.parent(endpoint, request) else {
            return Span::default();
        };
        let name = match endpoint.form {
            Form::Grpc => endpoint.path[1..].into(),
            _ => format!("{} {}", method_name(&request.method), endpoint.path).into(),
        };
        let span = Span::start(self.clone(), parent, name, Kind::Server);
        if span.is_recording() {
            self.describe(&span, endpoint, request);
        }
        span
    }

    fn finished(&self, record: Record) {
        self.queue.push(record);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_probes_and_peer_calls_never_start_a_trace() {
        let starts = |one: &Endpoint| starts_traces(one, one.need("POST"));
        for endpoint in ENDPOINTS {
            if matches!(
                endpoint.need("POST"),
                Need::TracesWrite | Need::Peer | Need::Open
            ) {
                assert!(!starts(endpoint), "{}", endpoint.path);
            }
        }
        for path in [
            "/api/search",
            "/api/mcp",
            "/tempopb.StreamingQuerier/Search",
        ] {
            assert!(ENDPOINTS.iter().any(|one| one.path == path && starts(one)));
        }
    }
}
