//! What a request says: `If-Match`, `dry_run`, and the body as JSON or YAML.

use std::borrow::Cow;

use http::{StatusCode, header};
use serde_json::Value;
use vivace_boxed::boxed;
use vivace_config::blocks::adaptive_traces::policy_json;
use vivace_config::{text, yaml};
use vivace_protocol::access::Grant;
use vivace_sampling::Code;
use vivace_shards::http::{BodyError, RequestContext};
use vivace_shards::memory::Kind;
use vivace_shards::{rand, side};

use crate::edit::{Change, Edit};
use crate::limits::SET_BYTES;
use crate::refusal::PolicyApiError;

pub fn bad_request(message: impl Into<String>) -> PolicyApiError {
    PolicyApiError::new(StatusCode::BAD_REQUEST, "bad_request", message)
}

/// Weak tags count too: proxies that compress make them weak.
pub fn if_match(request: &RequestContext) -> Option<Vec<String>> {
    let headers = request.headers.get_all(header::IF_MATCH);
    let lists = headers.iter().map(|list| list.to_str().unwrap_or_default());
    let tags = lists.flat_map(|list| list.split(','));
    let tags: Vec<_> = tags
        .map(|tag| {
            tag.trim()
                .trim_start_matches("W/")
                .trim_matches('"')
                .to_owned()
        })
        .collect();
    (!tags.is_empty()).then_some(tags)
}

/// Any other parameter is refused: a mistyped `dry_run` must not write.
pub fn flag(request: &RequestContext, name: &str) -> Result<bool, PolicyApiError> {
    let mut is_set = false;
    for pair in request.query().split('&').filter(|pair| !pair.is_empty()) {
        match pair.to_ascii_lowercase().strip_prefix(name) {
            Some("" | "=true" | "=1") => is_set = true,
            Some("=false" | "=0") => {}
            _ => {
                let pair = yaml::shorten(pair);
                return Err(bad_request(format!(
                    "invalid parameter {pair:?}: expected {name}=true or {name}=false"
                )));
            }
        }
    }
    Ok(is_set)
}

/// An edit in the name of whoever has sent the request.
pub fn change(
    request: &RequestContext,
    edit: Edit,
    is_dry_run: bool,
) -> Result<Change, PolicyApiError> {
    let grant = request.grant::<Grant>()?;
    let mut random = [0; 16];
    rand::fill(&mut random);
    Ok(Change {
        tenant: grant.tenant().to_owned(),
        edit,
        author: match &*grant.principal.name {
            // Without the gateway.
            "" => "api".to_owned(),
            name => name.to_owned(),
        },
        if_match: if_match(request),
        is_dry_run,
        id: uuid::Builder::from_random_bytes(random).into_uuid(),
    })
}

/// The body, which is an object.
#[boxed]
pub async fn body(request: &mut RequestContext) -> Result<Value, PolicyApiError> {
    let content_type = request
        .header("content-type")
        .unwrap_or_default()
        .to_ascii_lowercase();
    let bytes = request
        .body
        .collect_as(SET_BYTES, Kind::Query)
        .await
        .map_err(|error| match error {
            BodyError::TooLarge { limit } => PolicyApiError::new(
                error.status(),
                "too_large",
                format!("the request body exceeds the limit of {limit} bytes"),
            ),
            BodyError::OverBudget => PolicyApiError::unavailable(error.to_string()),
            _ => PolicyApiError::new(error.status(), "bad_request", error.to_string()),
        })?;
    match side::blocking(move || parse(&bytes, &content_type)).await?? {
        object @ Value::Object(_) => Ok(object),
        _ => Err(bad_request(
            "the request body must be a JSON object or a YAML mapping",
        )),
    }
}

/// Without a content type that says which it is, as from `curl --data-binary`, a body that starts with `{` is JSON.
fn parse(bytes: &[u8], content_type: &str) -> Result<Value, PolicyApiError> {
    let text: Cow<'_, str> = text::decode(bytes).map_err(|error| bad_request(error.to_string()))?;
    if content_type.contains("json")
        || (!content_type.contains("yaml") && text.trim_start().starts_with('{'))
    {
        return serde_json::from_str(&text)
            .map_err(|error| bad_request(format!("invalid JSON: {error}")));
    }
    let invalid = |problem: &vivace_config::Problem| {
        let yaml::Mark { line, column } = problem.mark;
        bad_request(format!("line {line}, column {column}: {}", problem.message))
    };
    let parsed = yaml::parse(&text).map_err(|problem| invalid(&problem))?;
    match parsed.problems.first() {
        Some(problem) => Err(invalid(problem)),
        None => Ok(policy_json(&parsed.root)),
    }
}

fn remove(object: &mut Value, keys: &[&str]) {
    if let Value::Object(object) = object {
        object.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

/// Removes what responses add, and the zero values that Go clients send for fields that are not set.
fn clean_policy(policy: &mut Value) {
    remove(
        policy,
        &[
            "etag",
            "warnings",
            "version_created_at",
            "version_created_by",
        ],
    );
    for key in ["id", "expires_at", "version_recommendation_id"] {
        if matches!(
            policy.get(key).and_then(Value::as_str),
            Some("" | "0001-01-01T00:00:00Z")
        ) {
            remove(policy, &[key]);
        }
    }
}

pub fn policy(mut body: Value) -> Value {
    clean_policy(&mut body);
    body
}

/// A set, also one that `GET` returned, or the part of a configuration file that has one.
pub fn policy_set(mut body: Value) -> Value {
    if body.as_object().is_some_and(|keys| keys.len() == 1)
        && let Some(inner @ Value::Object(_)) = body.get_mut("adaptive_traces")
    {
        body = inner.take();
    }
    remove(&mut body, &["version", "source", "warnings"]);
    if let Some(Value::Array(policies)) = body.get_mut("policies") {
        policies.iter_mut().for_each(clean_policy);
    }
    body
}

/// Takes `recommendations.enabled` out of settings: it is stored with the recommendations, not in the set.
pub fn take_recommendations(settings: &mut Value) -> Result<Option<bool>, PolicyApiError> {
    let switch = settings.as_object_mut();
    let Some(switch) = switch.and_then(|keys| keys.remove("recommendations")) else {
        return Ok(None);
    };
    let invalid = || {
        let message = "must be true or false";
        PolicyApiError::at("recommendations.enabled", Code::InvalidValue, message)
    };
    switch["enabled"].as_bool().map(Some).ok_or_else(invalid)
}

pub fn settings(mut body: Value) -> Result<Value, PolicyApiError> {
    for key in ["keep", "policies", "tail_sampling"] {
        if body.get(key).is_some() {
            return Err(PolicyApiError::at(
                key,
                Code::UnknownField,
                "policies are changed at /policies or /policy-set",
            ));
        }
    }
    remove(&mut body, &["version", "source", "warnings"]);
    Ok(body)
}
