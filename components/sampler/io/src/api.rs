//! `/adaptive-traces/api/v1/decisions/{id}`: why a trace was kept or dropped, and pinning it.

use std::rc::Rc;

use http::{Method, StatusCode};
use vivace_model::TraceId;
use vivace_policy_store::{PREFIX, PolicyApiError};
use vivace_protocol::access::Grant;
use vivace_protocol::internal::Caller;
use vivace_query_frontend_io::Samplers as _;
use vivace_sampler::limits::TENANT_PINS;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError, response};

use crate::client::SamplerClient;
use crate::limits::PIN_QUEUE;
use crate::message::Question;

/// Makes the question about a trace ID.
type Ask = fn(Vec<u8>) -> Question;

pub fn decision_routes(client: &Rc<SamplerClient>) -> Result<[Route; 2], TemplateError> {
    let prefix = client.shared.config.http_api_prefix.trim_end_matches('/');
    let route = |method: Method, suffix: &str, ask: Ask| {
        let (client, path) = (
            Rc::clone(client),
            format!("{prefix}{PREFIX}/decisions/{{id}}{suffix}"),
        );
        let handler = async move |request| match decision(&client, request, ask).await {
            Ok(json) => response::with_type(StatusCode::OK, "application/json", json),
            Err(refusal) => Response::from(refusal),
        };
        let route = Route::new(Methods::only(&[method]), &path, handler)?;
        Ok(route.refuse(|refusal, _| PolicyApiError::from(refusal.clone()).into()))
    };
    Ok([
        route(Method::GET, "", Question::Explain)?,
        route(Method::POST, "/pin", Question::Pin)?,
    ])
}

async fn decision(
    client: &SamplerClient,
    request: RequestContext,
    ask: Ask,
) -> Result<String, PolicyApiError> {
    // The gate refuses readers with label policies: a decision tells of all spans.
    let caller = Caller::unrestricted(request.grant::<Grant>()?.tenant());
    let id = TraceId::from_hex(request.params.get("id").unwrap_or_default());
    let id = id.map_err(|error| {
        PolicyApiError::new(StatusCode::BAD_REQUEST, "bad_request", error.to_string())
    })?;
    let unknown = || {
        PolicyApiError::not_found(
            "no decision is known: the trace was not sampled, or is older than adaptive_traces.recent if dropped, or late.retention if kept",
        )
    };
    let redaction = client.shared.redactions.of(&caller.tenant);
    let redaction = redaction.map_err(|error| PolicyApiError::unavailable(error.to_string()))?;
    if !client.may_have(&caller.tenant) || redaction.is_some_and(|own| own.traces.contains(&id)) {
        return Err(unknown());
    }
    let mut decision = None;
    for (partition, response) in client.ask_about(&caller, id, ask).await {
        let failed = |error| {
            PolicyApiError::unavailable(format!(
                "failed to ask the sampler of partition {partition}: {error}"
            ))
        };
        let response = response.map_err(failed)?;
        if response.has_too_many_pins {
            let message = format!(
                "too many pins in partition {partition}: {PIN_QUEUE} may wait, and {TENANT_PINS} of a tenant are remembered within late.retention, fewer if the sampler's memory is short"
            );
            let status = StatusCode::TOO_MANY_REQUESTS;
            return Err(PolicyApiError::new(status, "too_many_pins", message));
        }
        decision = decision.or(response.decision);
    }
    decision.ok_or_else(unknown)
}
