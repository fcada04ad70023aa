//! The routes of the query API.

use std::rc::Rc;

use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use vivace_protocol::internal::Caller;
use vivace_shards::Class;
use vivace_shards::grpc;
use vivace_shards::http::response;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError};
use vivace_shards::memory::Kind;

use crate::api::{Api, ApiDeps};
use crate::equal_queries::DetachableHandler;
use crate::execute::TagsOf;
use crate::limits::DIFF_REQUEST_BYTES;
use crate::params::CausesRoute;
use crate::query::Question;
use crate::skeleton::Part;
use crate::{jaeger, stream};

/// The query API of a shard. HTTP and gRPC share its queue of jobs, so there should be one.
#[derive(Clone)]
pub struct Frontend(Rc<Api>);

/// The routes of a front end that serves HTTP only.
pub fn routes(deps: ApiDeps) -> Result<Vec<Route>, TemplateError> {
    Frontend::new(deps).routes()
}

fn only_post() -> Response {
    response::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
}

impl Frontend {
    pub fn new(deps: ApiDeps) -> Self {
        Self(Rc::new(Api::new(deps)))
    }

    /// `/api/traces/...`, `/api/v2/traces/...`, `/api/echo`, and, if there is a source for queries, `/api/search`, `/api/search/...`,
    /// `/api/v2/search/...`, `/api/metrics/...`, `/api/causes` and `/jaeger/api/...`.
    pub fn routes(&self) -> Result<Vec<Route>, TemplateError> {
        let mut routes = vec![
            self.trace("/api/traces/{traceID}", false)?,
            self.trace("/api/v2/traces/{traceID}", true)?,
            Route::new(
                Methods::Any,
                &format!("{}/api/echo", self.prefix()),
                async |_| response::text(StatusCode::OK, "echo\n"),
            )?,
        ];
        routes.push(self.diff()?);
        if self.0.deps.skeletons.is_some() {
            routes.push(self.part("/api/v2/traces/{traceID}/summary", Part::Summary)?);
            routes.push(self.part("/api/v2/traces/{traceID}/children", Part::Children)?);
            routes.push(self.part("/api/v2/traces/{traceID}/spans", Part::Spans)?);
        }
        if self.0.deps.queries.is_some() {
            routes.push(self.route("/api/search", async |api, request, callers| {
                api.answer_search(request, callers).await
            })?);
            routes.push(self.tags("/api/search/tags", TagsOf::Names { v1: true })?);
            routes.push(self.tags("/api/v2/search/tags", TagsOf::Names { v1: false })?);
            routes.push(self.tags(
                "/api/search/tag/{*tagName}/values",
                TagsOf::Values { v1: true },
            )?);
            routes.push(self.tags(
                "/api/v2/search/tag/{*tagName}/values",
                TagsOf::Values { v1: false },
            )?);
            routes.push(self.metrics("/api/metrics/query_range", false)?);
            routes.push(self.metrics("/api/metrics/query", true)?);
            routes.push(self.route("/api/causes", async |api, request, callers| {
                api.answer_causes(CausesRoute::Causes, request, callers)
                    .await
            })?);
            routes.push(
                self.route("/api/causes/attributes", async |api, request, callers| {
                    api.answer_causes(CausesRoute::Attributes, request, callers)
                        .await
                })?,
            );
            routes.extend(jaeger::routes(&self.0)?);
        }
        Ok(routes)
    }

    /// Adds the services `tempopb.StreamingQuerier` and `jaeger.api_v3.QueryService`.
    pub fn add_streaming(&self, server: grpc::Server) -> grpc::Server {
        jaeger::add_methods(&self.0, stream::add(&self.0, server))
    }

    fn prefix(&self) -> &str {
        self.0.deps.prefix.trim_end_matches('/')
    }

    fn trace(&self, path: &str, v2: bool) -> Result<Route, TemplateError> {
        self.route(path, async move |api, request, callers| {
            api.trace_by_id(request, callers, v2).await
        })
    }

    fn part(&self, path: &str, part: Part) -> Result<Route, TemplateError> {
        self.route(path, async move |api, request, callers| {
            api.answer_part(request, callers, part).await
        })
    }

    /// The body is read before anything looks for a form in it.
    fn diff(&self) -> Result<Route, TemplateError> {
        let api = Rc::clone(&self.0);
        let path = format!("{}/api/v2/traces/diff", self.prefix());
        let route = Route::new(
            Methods::Any,
            &path,
            async move |mut request: RequestContext| {
                if request.method != Method::POST {
                    return only_post();
                }
                let body = request.body.collect_as(DIFF_REQUEST_BYTES, Kind::Query);
                let body = body.await.map_err(|error| error.to_string());
                request.headers.remove(CONTENT_TYPE);
                api.query(request, async |_, callers| {
                    api.compare(&body, callers).await
                })
                .await
            },
        )?;
        let route = route.refuse(|refusal, request| match request.method {
            Method::POST => refusal.to_response(),
            _ => only_post(),
        });
        Ok(route.class(Class::Query).vary())
    }

    fn tags(&self, path: &str, of: TagsOf) -> Result<Route, TemplateError> {
        self.route(path, async move |api, request, callers| {
            api.answer_tags(request, callers, of).await
        })
    }

    fn metrics(&self, path: &str, instant: bool) -> Result<Route, TemplateError> {
        self.route(path, async move |api, request, callers| {
            api.answer_metrics(request, callers, instant).await
        })
    }

    fn route(
        &self,
        path: &str,
        answer: impl AsyncFn(&Api, &Question, &[Caller]) -> Response + 'static,
    ) -> Result<Route, TemplateError> {
        let api = Rc::clone(&self.0);
        let answer = Rc::new(answer);
        let path = format!("{}{path}", self.prefix());
        let route = Route::new(Methods::Any, &path, async move |request: RequestContext| {
            let (api, answer) = (Rc::clone(&api), Rc::clone(&answer));
            let work = async move {
                api.query(request, async |request, callers| {
                    answer(&api, request, callers).await
                })
                .await
            };
            DetachableHandler::run(Box::pin(work)).await
        })?;
        Ok(route.class(Class::Query).vary())
    }
}
