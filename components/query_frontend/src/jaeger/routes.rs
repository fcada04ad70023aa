//! The HTTP routes, and what their parameters have in common.

use std::rc::Rc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use vivace_protocol::internal::Caller;
use vivace_shards::Class;
use vivace_shards::http::{
    BodyError, Methods, RequestContext, Response, Route, TemplateError, response,
};
use vivace_shards::memory::Kind;

use super::json_api;
use super::search::Range;
use super::v3::gateway;
use crate::api::Api;
use crate::error::QueryError;
use crate::limits::{FORM_BYTES, JAEGER_TRANSFORM_BYTES};
use crate::params::{self, BadParameter, Pairs};
use crate::query::Question;
use crate::source::tenant_label;

/// A request that has passed the gate and the deny list.
pub struct Asked<'a> {
    pub api: &'a Api,
    pub callers: &'a [Caller],
    pub request: &'a RequestContext,
    pub params: Params<'a>,
    /// Of a POST.
    pub body: &'a [u8],
}

impl Asked<'_> {
    /// A variable of the path.
    pub fn variable(&self, name: &str) -> &str {
        self.request.params.get(name).unwrap_or_default()
    }
}

/// The parameters of a request. An empty one counts as absent.
#[derive(Clone, Copy)]
pub struct Params<'a>(pub &'a Pairs);

impl<'a> Params<'a> {
    pub fn text(self, name: &str) -> &'a str {
        params::value(self.0, name).unwrap_or_default()
    }

    pub fn all(self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let given = self
            .0
            .iter()
            .filter(move |(key, value)| key == name && !value.is_empty());
        given.map(|(_, value)| value.as_str())
    }

    /// Unix nanoseconds.
    pub fn time(self, name: &str) -> Result<Option<u64>, BadParameter> {
        params::moment(self.0, name).map_err(|why| BadParameter(format!("invalid {name}: {why}")))
    }

    /// The start or end of a range that is 0 is not given.
    pub fn range(self, start: &str, end: &str) -> Result<Range, BadParameter> {
        Ok(Range {
            start: self.time(start)?.filter(|nanos| *nanos > 0),
            end: self.time(end)?.filter(|nanos| *nanos > 0),
        })
    }

    /// Nanoseconds; 0 if absent.
    pub fn duration(self, name: &str) -> Result<u64, BadParameter> {
        params::duration_param(self.0, name)
    }

    /// 0 if absent.
    pub fn count(self, name: &str) -> Result<u32, BadParameter> {
        Ok(params::uint_param(self.0, name)?.unwrap_or(0))
    }

    /// The members of JSON objects.
    pub fn tags(self, name: &'a str) -> Result<Vec<(String, String)>, BadParameter> {
        let mut tags = Vec::new();
        for text in self.all(name) {
            let object: serde_json::Map<_, _> = serde_json::from_str(text).map_err(|why| {
                BadParameter(format!("invalid {name}: expected a JSON object: {why}"))
            })?;
            tags.extend(object.into_iter().map(|(key, value)| (key, bare(value))));
        }
        Ok(tags)
    }
}

/// A string without its quotes, and anything else as JSON.
pub fn bare(value: serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text,
        other => other.to_string(),
    }
}

/// What routes of one kind share.
#[derive(Clone)]
struct Family {
    api: Rc<Api>,
    methods: &'static [Method],
    /// The most that a POST may have.
    body_bytes: usize,
    /// `query_frontend.search.timeout` applies.
    is_search: bool,
    /// The body of an error.
    error: fn(StatusCode, &str) -> serde_json::Value,
}

pub fn routes(api: &Rc<Api>) -> Result<Vec<Route>, TemplateError> {
    let search = Family {
        api: Rc::clone(api),
        methods: &[Method::GET],
        body_bytes: FORM_BYTES,
        is_search: true,
        error: json_api::error,
    };
    let lookup = Family {
        is_search: false,
        ..search.clone()
    };
    let post = Family {
        methods: &[Method::POST],
        body_bytes: JAEGER_TRANSFORM_BYTES,
        ..lookup.clone()
    };
    let v3 = |family: &Family, methods| Family {
        methods,
        error: gateway::error,
        ..family.clone()
    };
    let (v3_list, v3_lookup) = (v3(&search, search.methods), v3(&lookup, lookup.methods));
    const GET_OR_POST: &[Method] = &[Method::GET, Method::POST];
    let v3_search = v3(&search, GET_OR_POST);
    [
        search.route("/jaeger/api/services", json_api::services),
        search.route(
            "/jaeger/api/services/{*service}/operations",
            json_api::operation_names,
        ),
        search.route("/jaeger/api/operations", json_api::operations),
        search.route("/jaeger/api/traces", json_api::search),
        search.route("/api/traces", json_api::search),
        search.route("/jaeger/api/dependencies", json_api::dependencies),
        lookup.route("/jaeger/api/traces/{traceID}", json_api::trace),
        lookup.route("/jaeger/api/metrics/{name}", json_api::metrics),
        post.route("/jaeger/api/archive/{traceID}", json_api::archive),
        post.route("/jaeger/api/transform", json_api::transform),
        v3_list.route("/jaeger/api/v3/services", gateway::services),
        v3_list.route("/jaeger/api/v3/operations", gateway::operations),
        v3_search.route("/jaeger/api/v3/traces", gateway::search),
        v3_search.route("/jaeger/api/v3/trace-summaries", gateway::summaries),
        v3_lookup.route("/jaeger/api/v3/traces/{traceID}", gateway::trace),
    ]
    .into_iter()
    .collect()
}

impl Family {
    fn route(
        &self,
        path: &str,
        answer: impl AsyncFn(&Asked<'_>) -> Result<Response, QueryError> + 'static,
    ) -> Result<Route, TemplateError> {
        let own = self.clone();
        let path = format!("{}{path}", self.api.deps.prefix.trim_end_matches('/'));
        let handler = async move |mut request: RequestContext| {
            let body = match request.method {
                Method::POST => request.body.collect_as(own.body_bytes, Kind::Query).await,
                _ => Ok(Bytes::new()),
            };
            // The body is JSON, whatever its type says.
            request.headers.remove(CONTENT_TYPE);
            let answer = async |question: &Question, callers: &[Caller]| {
                let body = match &body {
                    Ok(body) => body,
                    Err(error) => return own.unreadable(error),
                };
                let asked = Asked {
                    api: &own.api,
                    callers,
                    request: &question.request,
                    params: Params(&question.pairs),
                    body,
                };
                let outcome = own.api.in_time_of(own.is_search, answer(&asked)).await;
                outcome.unwrap_or_else(|error| own.failed(&error, callers))
            };
            own.api.query(request, answer).await
        };
        let route = Route::new(Methods::only(self.methods), &path, handler)?;
        Ok(route.class(Class::Query).vary())
    }

    fn failed(&self, error: &QueryError, callers: &[Caller]) -> Response {
        if error.status().is_server_error() && !matches!(error, QueryError::Unsupported(_)) {
            let tenant = tenant_label(callers);
            tracing::warn!(msg = "query failed", of = "jaeger request", tenant, %error);
        }
        let mut response = self.refusal(error.status(), &error.to_string());
        error.add_kind(response.headers_mut());
        response
    }

    fn unreadable(&self, error: &BodyError) -> Response {
        match error {
            BodyError::TooLarge { limit } => self.refusal(
                error.status(),
                &format!("the request body exceeds the limit of {limit} bytes"),
            ),
            _ => self.refusal(error.status(), &error.to_string()),
        }
    }

    fn refusal(&self, status: StatusCode, text: &str) -> Response {
        let body = (self.error)(status, text).to_string();
        response::with_type(status, "application/json", body)
    }
}
