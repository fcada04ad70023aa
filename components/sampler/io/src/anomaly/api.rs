//! `/adaptive-traces/api/v1/anomalies`, and open episodes as temporary policies.

use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_model::TraceId;
use vivace_policy_store::{PREFIX, PolicyApiError, TEMPORARY_PREFIX, TemporaryPolicies};
use vivace_protocol::access::Grant;
use vivace_query_frontend_io::Samplers as _;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError, response};
use vivace_shards::side;

use super::{Ask, is_enabled};
use crate::client::SamplerClient;
use crate::limits::{ANOMALY_SOURCES, LOOKUP_TIMEOUT};
use crate::message::Question;

pub fn anomaly_routes(client: &Rc<SamplerClient>) -> Result<[Route; 2], TemplateError> {
    let prefix = client.shared.config.http_api_prefix.trim_end_matches('/');
    let route = |method: Method, suffix: &str| {
        let (client, path) = (
            Rc::clone(client),
            format!("{prefix}{PREFIX}/anomalies{suffix}"),
        );
        let handler = async move |request| match serve(&client, request).await {
            Ok(json) => response::private_json(StatusCode::OK, &json),
            Err(refusal) => Response::from(refusal),
        };
        let route = Route::new(Methods::only(&[method]), &path, handler)?;
        Ok(route.refuse(|refusal, _| PolicyApiError::from(refusal.clone()).into()))
    };
    Ok([route(Method::GET, "")?, route(Method::POST, "/{id}/close")?])
}

async fn serve(client: &SamplerClient, request: RequestContext) -> Result<Value, PolicyApiError> {
    // The gate refuses readers with label policies: an episode tells of all spans.
    let tenant = request.grant::<Grant>()?.tenant().to_owned();
    match request.params.get("id") {
        Some(id) => close(client, &tenant, id).await,
        None => listing(client, &tenant, Ask::default()).await,
    }
}

/// Any sampler has all episodes, and tells the others of a closed one within a minute.
async fn listing(client: &SamplerClient, tenant: &str, ask: Ask) -> Result<Value, PolicyApiError> {
    let redaction = client.shared.redactions.of(tenant);
    let redaction = redaction.map_err(|error| PolicyApiError::unavailable(error.to_string()))?;
    let is_enabled = is_enabled(&client.shared, tenant);
    let text = match is_enabled && client.may_have(tenant) {
        true => ask_some(client, tenant, ask).await?,
        false => None,
    };
    let finish = move || {
        let parsed = text.and_then(|text| serde_json::from_str(&text).ok());
        let mut listing = parsed.filter(Value::is_object).unwrap_or_else(|| json!({"operations": 0, "operations_with_baseline": 0, "evaluated_at": null, "episodes": []}));
        listing["enabled"] = is_enabled.into();
        // Samplers of earlier releases have none.
        if is_enabled && listing.get("incidents").is_none() {
            listing["incidents"] = json!([]);
        }
        let is_redacted = |id: &Value| {
            let id = id.as_str().and_then(|id| TraceId::from_hex(id).ok());
            id.zip(redaction.as_ref())
                .is_some_and(|(id, redaction)| redaction.traces.contains(&id))
        };
        for episode in listing["episodes"].as_array_mut().into_iter().flatten() {
            if let Some(Value::Array(examples)) = episode.get_mut("examples") {
                examples.retain(|id| !is_redacted(id));
            }
        }
        listing
    };
    Ok(side::blocking(finish).await?)
}

async fn ask_some(
    client: &SamplerClient,
    tenant: &str,
    ask: Ask,
) -> Result<Option<String>, PolicyApiError> {
    let partitions = client.all_partitions().await;
    let partitions = partitions.map_err(|error| {
        PolicyApiError::unavailable(format!("failed to find the samplers: {error}"))
    })?;
    let mut result = Ok(None);
    for partition in partitions.into_iter().take(ANOMALY_SOURCES) {
        match client
            .ask(partition, tenant, Question::Anomalies(ask), LOOKUP_TIMEOUT)
            .await
        {
            Ok(response) => return Ok(response.anomalies),
            Err(error) => {
                result = Err(PolicyApiError::unavailable(format!(
                    "failed to ask the sampler of partition {partition}: {error}"
                )))
            }
        }
    }
    result
}

fn episodes(mut listing: Value) -> impl Iterator<Item = Value> {
    let episodes = listing["episodes"].as_array_mut().map(std::mem::take);
    episodes.into_iter().flatten()
}

async fn close(client: &SamplerClient, tenant: &str, id: &str) -> Result<Value, PolicyApiError> {
    let unknown = || PolicyApiError::not_found("there is no anomaly episode with this ID");
    let number = u64::from_str_radix(id, 16).map_err(|_| unknown())?;
    let (listing, id) = (
        listing(
            client,
            tenant,
            Ask {
                close: Some(number),
            },
        )
        .await?,
        format!("{number:016x}"),
    );
    let episode = episodes(listing)
        .find(|episode| episode["id"] == *id)
        .ok_or_else(unknown)?;
    tracing::info!(tenant, episode = id, "closed an anomaly episode");
    Ok(episode)
}

fn policy(episode: &Value) -> Value {
    let id = format!(
        "{TEMPORARY_PREFIX}{}",
        episode["id"].as_str().unwrap_or_default()
    );
    json!({
        "id": id,
        "name": id,
        "type": "traceql_condition",
        "body": {"query": episode["query"]},
        "mode": "enforce",
        "expires_at": episode["expires_at"],
        "labels": {
            "type": "anomaly",
            "source_labels": {"service": episode["service"], "span_name": episode["operation"], "anomaly": episode["type"]},
        },
        "version_created_at": episode["opened_at"],
        "version_created_by": "anomaly detection",
    })
}

impl TemporaryPolicies for SamplerClient {
    fn list<'a>(
        &'a self,
        tenant: &'a str,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>, PolicyApiError>> {
        async move {
            let episodes = episodes(listing(self, tenant, Ask::default()).await?);
            let open = episodes.filter(|episode| episode["state"] == "open");
            Ok(open.map(|episode| policy(&episode)).collect())
        }
        .boxed_local()
    }

    fn remove<'a>(
        &'a self,
        tenant: &'a str,
        episode: &'a str,
    ) -> LocalBoxFuture<'a, Result<(), PolicyApiError>> {
        close(self, tenant, episode)
            .map(|closed| closed.map(drop))
            .boxed_local()
    }
}
