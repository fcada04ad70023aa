//! `tempopb.StreamingQuerier`: answers in pieces while jobs run, then the whole answer (http-api.md §13.1).

pub(crate) mod packets;
mod progress;
mod series;

use std::rc::Rc;

use bytes::Bytes;
use prost::Message;
use vivace_config::types::Duration;
use vivace_protocol::access::Grant;
use vivace_protocol::tempopb::{
    QueryInstantRequest, QueryRangeRequest, SearchRequest, SearchTagValuesRequest,
    SearchTagsRequest,
};
use vivace_shards::Class;
use vivace_shards::grpc::{Call, Code, Sender, Server, Status};

use crate::api::Api;
use crate::equal_queries::DetachableHandler;
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::params::{Asked, Extent, RawMetrics, RawSearch, RawTags};
use crate::query_log;

const MILLI: u64 = 1_000_000;

/// Adds the methods.
pub fn add(api: &Rc<Api>, server: Server) -> Server {
    let server = server.run_in(Class::Query);
    let server = method(api, server, "Search", |request| {
        Query::Search(search(request))
    });
    let server = method(api, server, "SearchTags", |request| {
        Query::Tags(names(request), TagsOf::Names { v1: true })
    });
    let server = method(api, server, "SearchTagsV2", |request| {
        Query::Tags(names(request), TagsOf::Names { v1: false })
    });
    let server = method(api, server, "SearchTagValues", |request| {
        Query::Tags(values(request), TagsOf::Values { v1: true })
    });
    let server = method(api, server, "SearchTagValuesV2", |request| {
        Query::Tags(values(request), TagsOf::Values { v1: false })
    });
    let server = method(api, server, "MetricsQueryRange", |request| {
        Query::Range(range(request))
    });
    method(api, server, "MetricsQueryInstant", |request| {
        Query::Instant(instant(request))
    })
}

enum Query {
    Search(RawSearch),
    Tags(RawTags, TagsOf),
    Range(RawMetrics),
    Instant(RawMetrics),
}

fn method<M: Message + Default + 'static>(
    api: &Rc<Api>,
    server: Server,
    name: &str,
    query: fn(M) -> Query,
) -> Server {
    let api = Rc::clone(api);
    let path = format!("/tempopb.StreamingQuerier/{name}");
    server.server_streaming(&path, async move |call: Call, sender: Sender| {
        let grant = call.grant::<Grant>()?;
        let message = M::decode(call.message).map_err(|error| {
            Status::new(
                Code::Internal,
                format!("grpc: error unmarshalling request: {error}"),
            )
        })?;
        let api = Rc::clone(&api);
        let work = async move { stream(&api, &grant, query(message), &sender).await };
        DetachableHandler::run(Box::pin(work)).await
    })
}

async fn stream(api: &Api, grant: &Grant, query: Query, to: &Sender) -> Result<(), Status> {
    let (messages, text) = match &query {
        Query::Search(raw) => (query_log::SEARCH, &raw.query),
        Query::Tags(raw, of) => (query_log::of_tags(*of), &raw.query),
        Query::Range(raw) => (query_log::of_metrics(false), &raw.query),
        Query::Instant(raw) => (query_log::of_metrics(true), &raw.query),
    };
    let (callers, text) = (&grant.callers, text.clone());
    let is_search = matches!(query, Query::Search(_) | Query::Tags(..));
    let work = async {
        query.check_deny_list(api)?;
        match query {
            Query::Search(raw) => api.stream_search(callers, raw, to).await,
            Query::Tags(raw, of) => api.stream_tags(callers, raw, of, to).await,
            Query::Range(raw) => api.stream_metrics(callers, raw, false, to).await,
            Query::Instant(raw) => api.stream_metrics(callers, raw, true, to).await,
        }
    };
    api.serve_call(grant, (messages, &text), is_search, Box::pin(work))
        .await
}

impl Query {
    /// Parameters are sorted by name, and times are in seconds.
    fn check_deny_list(&self, api: &Api) -> Result<(), QueryError> {
        let seconds =
            |time: Asked| [time.start, time.end].map(|nanos| nanos.unwrap_or(0) / MILLI / 1000);
        match self {
            Self::Search(raw) => {
                let ([start, end], limit, spss) = (
                    seconds(raw.time),
                    raw.limit.unwrap_or(0),
                    raw.spans_per_set.unwrap_or(0),
                );
                let tags =
                    Vec::from_iter(raw.tags.iter().map(|(key, value)| format!("{key}={value}")))
                        .join(" ");
                api.check_deny_list_as(
                    "/api/search",
                    &[
                        ("end", &end),
                        ("limit", &limit),
                        ("q", &raw.query),
                        ("spss", &spss),
                        ("start", &start),
                        ("tags", &tags),
                    ],
                )
            }
            Self::Tags(raw, of) => {
                let [start, end] = seconds(
                    raw.extent
                        .as_ref()
                        .map(|extent| extent.time)
                        .unwrap_or_default(),
                );
                api.check_deny_list_as(
                    &of.path(&raw.name),
                    &[
                        ("end", &end),
                        ("q", &raw.query),
                        ("scope", &raw.scope),
                        ("start", &start),
                    ],
                )
            }
            Self::Range(raw) | Self::Instant(raw) => {
                let ([start, end], step) = (
                    seconds(raw.time),
                    Duration::from_nanos(raw.step.cast_signed()),
                );
                let path = match self {
                    Self::Range(_) => "/api/metrics/query_range",
                    _ => "/api/metrics/query",
                };
                api.check_deny_list_as(
                    path,
                    &[
                        ("end", &end),
                        ("q", &raw.query),
                        ("start", &start),
                        ("step", &step),
                    ],
                )
            }
        }
    }
}

fn search(request: SearchRequest) -> RawSearch {
    RawSearch {
        query: request.query,
        tags: request.tags.into_iter().collect(),
        min_duration: u64::from(request.min_duration_ms) * MILLI,
        max_duration: u64::from(request.max_duration_ms) * MILLI,
        limit: Some(request.limit),
        spans_per_set: (request.spans_per_span_set > 0).then_some(request.spans_per_span_set),
        time: Asked::of_numbers(request.start.into(), request.end.into()),
        ..RawSearch::default()
    }
}

fn names(request: SearchTagsRequest) -> RawTags {
    RawTags {
        scope: request.scope,
        name: String::new(),
        query: request.query,
        extent: Ok(Extent {
            time: Asked::of_numbers(request.start.into(), request.end.into()),
            limit: request.max_tags_per_scope,
            stale: request.stale_values_threshold,
        }),
    }
}

fn values(request: SearchTagValuesRequest) -> RawTags {
    RawTags {
        scope: String::new(),
        name: request.tag_name,
        query: request.query,
        extent: Ok(Extent {
            time: Asked::of_numbers(request.start.into(), request.end.into()),
            limit: request.max_tag_values,
            stale: request.stale_value_threshold,
        }),
    }
}

fn range(request: QueryRangeRequest) -> RawMetrics {
    RawMetrics {
        query: request.query,
        time: Asked::of_numbers(request.start, request.end),
        step: request.step,
        exemplars: request.exemplars,
        max_series: request.max_series,
        instant: request.instant.unwrap_or(false),
    }
}

fn instant(request: QueryInstantRequest) -> RawMetrics {
    RawMetrics {
        query: request.query,
        time: Asked::of_numbers(request.start, request.end),
        instant: true,
        ..RawMetrics::default()
    }
}

/// A message on the wire.
pub(crate) fn wire(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}
