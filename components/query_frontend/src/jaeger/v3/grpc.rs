//! `api_v3` over gRPC. A call whose result is incomplete ends with an error, after the traces that it has found.

use std::rc::Rc;

use bytes::Bytes;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use vivace_protocol::access::Grant;
use vivace_protocol::internal::Caller;
use vivace_protocol::tempopb::{ResourceSpans, ScopeSpans, Trace};
use vivace_shards::Class;
use vivace_shards::grpc::{Call, Sender, Server};

use super::messages::{
    FindTraceSummariesResponse, FindTracesRequest, GetOperationsRequest, GetOperationsResponse,
    GetServicesResponse, GetTraceRequest, LAST_QUERY_FIELD, Operation, Time, TraceQueryParameters,
};
use super::{summary, with_warnings};
use crate::api::Api;
use crate::error::QueryError;
use crate::jaeger::names::Names;
use crate::jaeger::search::{Range, Search};
use crate::jaeger::traces::Whole;
use crate::params::BadParameter;
use crate::query_log;
use crate::run::Progress;
use crate::stats::QueryStats;
use crate::stream::{packets, wire};

type Outcome = Result<(), QueryError>;

pub fn add_methods(api: &Rc<Api>, server: Server) -> Server {
    let server = server.run_in(Class::Query);
    let server = method(api, server, "GetTrace", get_trace);
    let server = method(api, server, "FindTraces", find_traces);
    let server = method(api, server, "FindTraceSummaries", find_summaries);
    let server = method(api, server, "GetServices", get_services);
    method(api, server, "GetOperations", get_operations)
}

/// On the wire, a unary call is a stream of one message.
fn method(
    api: &Rc<Api>,
    server: Server,
    name: &str,
    run: impl AsyncFn(&Api, &[Caller], Bytes, &Sender) -> Outcome + 'static,
) -> Server {
    let (api, is_search) = (Rc::clone(api), name != "GetTrace");
    let path = format!("/jaeger.api_v3.QueryService/{name}");
    server.server_streaming(&path, async move |call: Call, sender: Sender| {
        let grant = call.grant::<Grant>()?;
        let work = async {
            run(&api, &grant.callers, call.message, &sender).await?;
            let mut progress = Progress::default();
            progress.cost.inspected_bytes = QueryStats::current().inspected_bytes();
            Ok(progress)
        };
        api.serve_call(&grant, (query_log::JAEGER, ""), is_search, Box::pin(work))
            .await
    })
}

fn malformed(error: prost::DecodeError) -> BadParameter {
    BadParameter(format!("invalid request: {error}"))
}

async fn get_trace(api: &Api, callers: &[Caller], request: Bytes, to: &Sender) -> Outcome {
    let request = GetTraceRequest::decode(request).map_err(malformed)?;
    let range = range(request.start_time, request.end_time);
    let whole = api.whole_trace(callers, &request.trace_id, range).await?;
    send_trace(api, whole, to).await
}

async fn find_traces(api: &Api, callers: &[Caller], request: Bytes, to: &Sender) -> Outcome {
    let send = async |whole| send_trace(api, whole, to).await;
    // What a trace lacks is in its warnings.
    let (missing, _) = api.search_whole(callers, &search(request)?, send).await?;
    missing.check()
}

async fn find_summaries(api: &Api, callers: &[Caller], request: Bytes, to: &Sender) -> Outcome {
    let send = async |whole: Whole| {
        let summaries = vec![summary::of(&whole).await];
        Ok(to
            .send(wire(&FindTraceSummariesResponse { summaries }))
            .await?)
    };
    let (mut missing, of_traces) = api.search_whole(callers, &search(request)?, send).await?;
    missing.gaps.merge(&of_traces.gaps);
    missing.check()
}

async fn get_services(api: &Api, callers: &[Caller], _: Bytes, to: &Sender) -> Outcome {
    let mut names = Names::new(api, callers, Range::default());
    let services = names.services().await?.into_iter().collect();
    names.missing.check()?;
    Ok(to.send(wire(&GetServicesResponse { services })).await?)
}

async fn get_operations(api: &Api, callers: &[Caller], request: Bytes, to: &Sender) -> Outcome {
    let request = GetOperationsRequest::decode(request).map_err(malformed)?;
    let mut names = Names::new(api, callers, Range::default());
    let found = names
        .operations(&request.service, &request.span_kind)
        .await?;
    names.missing.check()?;
    let operation = |(name, kind): (String, &str)| Operation {
        name,
        span_kind: kind.to_owned(),
    };
    let operations = found.into_iter().map(operation).collect();
    Ok(to.send(wire(&GetOperationsResponse { operations })).await?)
}

/// A trace larger than `max_grpc_streaming_packet_size` takes several messages.
async fn send_trace(api: &Api, mut whole: Whole, to: &Sender) -> Outcome {
    let most = api.queries()?.config.packet_bytes;
    let send = async |resource_spans| to.send(wire(&Trace { resource_spans })).await;
    for mut resources in packets::split(with_warnings(&mut whole).resource_spans, 0, most) {
        let large = match &mut resources[..] {
            [only] if only.encoded_len() > most => only,
            _ => {
                send(resources).await?;
                continue;
            }
        };
        for mut scope in std::mem::take(&mut large.scope_spans) {
            let spans = std::mem::take(&mut scope.spans);
            // Every message repeats the resource and the scope. If they are huge, spans still get half of the room.
            let repeated = large.encoded_len() + scope.encoded_len() + packets::ELEMENT_BYTES * 2;
            for spans in packets::split(spans, repeated.min(most / 2), most) {
                let scope_spans = vec![ScopeSpans {
                    spans,
                    ..scope.clone()
                }];
                send(vec![ResourceSpans {
                    scope_spans,
                    ..large.clone()
                }])
                .await?;
            }
        }
    }
    Ok(())
}

fn nanos(time: Option<Time>) -> i128 {
    time.map_or(0, |time| {
        i128::from(time.seconds) * 1_000_000_000 + i128::from(time.nanos)
    })
}

/// Go clients send the year 1 for a time that is not set.
fn range(start: Option<Time>, end: Option<Time>) -> Range {
    let given = |time| (nanos(time) > 0).then(|| u64::try_from(nanos(time)).unwrap_or(u64::MAX));
    Range {
        start: given(start),
        end: given(end),
    }
}

fn search(request: Bytes) -> Result<Search, BadParameter> {
    let encoded = FindTracesRequest::decode(request).map_err(malformed)?.query;
    // To ignore a condition would return traces that do not match.
    let mut rest = &encoded[..];
    while !rest.is_empty() {
        let (field, kind) = decode_key(&mut rest).map_err(malformed)?;
        if field > LAST_QUERY_FIELD {
            return Err(BadParameter(format!(
                "field {field} of the query is not supported"
            )));
        }
        skip_field(kind, field, &mut rest, DecodeContext::default()).map_err(malformed)?;
    }
    let query = TraceQueryParameters::decode(encoded).map_err(malformed)?;
    let out_of_range = |name: &str| BadParameter(format!("invalid {name}: out of range"));
    let duration = |name, time| u64::try_from(nanos(time)).map_err(|_| out_of_range(name));
    Ok(Search {
        service: query.service_name,
        operation: query.operation_name,
        tags: query.attributes.into_iter().collect(),
        min_duration: duration("duration_min", query.duration_min)?,
        max_duration: duration("duration_max", query.duration_max)?,
        range: range(query.start_time_min, query.start_time_max),
        limit: u32::try_from(query.search_depth).map_err(|_| out_of_range("search_depth"))?,
    })
}
