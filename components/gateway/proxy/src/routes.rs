//! The routes and gRPC methods of a gateway, made of the table of endpoints.

use std::rc::Rc;

use http::Method;
use vivace_distributor::{HttpReceiver, refusal_response, refuse_other_signals};
use vivace_protocol::access::{ENDPOINTS, Endpoint, Form, Need, Part};
use vivace_shards::Class;
use vivace_shards::grpc::{Server, trailers_only};
use vivace_shards::http::{Gate, Methods, RequestContext, Response, Route, Router, TemplateError};

use crate::forward::ReverseProxy;
use crate::limits::BODY_BYTES;

/// In front of each gRPC message.
pub(crate) const FRAME_HEAD_BYTES: usize = 5;

impl ReverseProxy {
    /// The listener of an OTLP/HTTP receiver.
    pub fn otlp_router(
        &self,
        receiver: &HttpReceiver,
        max_body_bytes: usize,
        gate: Rc<dyn Gate>,
    ) -> Result<Router, TemplateError> {
        receiver.router(gate, self.export(max_body_bytes))
    }

    /// OTLP/HTTP on the gateway's HTTP port. Pages of other sites may call these: add them before `Router::same_origin`.
    pub fn otlp_routes(
        &self,
        receiver: &HttpReceiver,
        max_body_bytes: usize,
    ) -> Result<Vec<Route>, TemplateError> {
        let route = |path| {
            Ok(receiver
                .route(path, self.export(max_body_bytes))?
                .class(Class::Ingest))
        };
        ["/v1/traces", "/otlp/v1/traces"]
            .map(route)
            .into_iter()
            .collect()
    }

    fn export(&self, limit: usize) -> impl AsyncFn(RequestContext) -> Response + 'static {
        let own = self.clone();
        let mut endpoints = ENDPOINTS.iter();
        let endpoint = endpoints.find(|one| one.part == Part::Receiver && one.form != Form::Grpc);
        let endpoint = endpoint.expect("the table has OTLP/HTTP");
        async move |mut request: RequestContext| {
            let forwarded = own.forward(endpoint, &mut request, limit).await;
            forwarded.unwrap_or_else(|refusal| refusal_response(&refusal, &request))
        }
    }

    /// Adds the HTTP API of the query frontends and the backend scheduler. Routes that are added after it refuse cross-site requests.
    pub fn add_api(&self, mut router: Router, api_prefix: &str) -> Result<Router, TemplateError> {
        let forwarded = |one: &&Endpoint| {
            matches!(one.part, Part::QueryFrontend | Part::BackendScheduler)
                && one.form != Form::Grpc
        };
        let endpoints = ENDPOINTS.iter().filter(forwarded);
        // Queries change nothing, whatever their method.
        let (queries, others): (Vec<_>, Vec<_>) =
            endpoints.partition(|one| one.need("POST") == Need::TracesRead);
        for endpoint in queries {
            router = router.add_route(self.route(endpoint, api_prefix)?);
        }
        router = router.same_origin();
        for endpoint in others {
            router = router.add_route(self.route(endpoint, api_prefix)?);
        }
        Ok(router)
    }

    fn route(&self, endpoint: &'static Endpoint, api_prefix: &str) -> Result<Route, TemplateError> {
        let methods = endpoint
            .methods
            .iter()
            .filter_map(|name| name.parse::<Method>().ok());
        let methods = match endpoint.methods {
            [] => Methods::Any,
            _ => Methods::Only(methods.collect()),
        };
        let own = self.clone();
        let handler = async move |mut request: RequestContext| {
            let forwarded = own.forward(endpoint, &mut request, BODY_BYTES).await;
            forwarded.unwrap_or_else(|refusal| refusal.to_response())
        };
        // The component compresses.
        Ok(Route::new(methods, &endpoint.path_below(api_prefix), handler)?.compress(false))
    }

    /// Adds the gRPC methods that a kind of component serves.
    pub fn add_methods(&self, server: Server, part: Part, max_message_bytes: usize) -> Server {
        let limit = max_message_bytes.saturating_add(FRAME_HEAD_BYTES);
        let server = match part {
            Part::Receiver => refuse_other_signals(server).run_in(Class::Ingest),
            _ => server.run_in(Class::Query),
        };
        let endpoints = ENDPOINTS
            .iter()
            .filter(|one| one.part == part && one.form == Form::Grpc);
        endpoints.fold(server, |server, endpoint| {
            let own = self.clone();
            server.relay(endpoint.path, async move |mut request: RequestContext| {
                let forwarded = own.forward(endpoint, &mut request, limit).await;
                forwarded.unwrap_or_else(|refusal| trailers_only(&refusal.to_status()))
            })
        })
    }
}
