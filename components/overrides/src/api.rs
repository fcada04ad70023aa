//! `/api/overrides`; docs/reference/overrides-api.md describes it.

use std::sync::Arc;

use http::header::{CACHE_CONTROL, ETAG, IF_MATCH};
use http::{HeaderValue, Method, StatusCode};
use serde_json::Value;
use vivace_config::yaml::shorten;
use vivace_config::{LimitSource, text};
use vivace_protocol::access::Grant;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError, response};
use vivace_shards::memory::Kind;
use vivace_shards::side;
use vivace_shards::time::timeout;

use crate::check::check;
use crate::document::OverridesDocument;
use crate::limits::{DOCUMENT_BYTES, REQUEST_TIMEOUT};
use crate::object;
use crate::overrides::Overrides;
use crate::schema::Origin;
use crate::write::{Change, OverridesApiError};

const SKIP_CHECK: &str = "skip-conflicting-overrides-check";
const CONFLICT: &str = "tenant has conflicting overrides set in runtime config, contact your system administrator to perform changes through the API";

/// The route of one shard. It changes state: add it after `Router::same_origin`.
pub fn route(overrides: &Overrides) -> Result<Route, TemplateError> {
    let prefix = overrides.config().http_api_prefix.trim_end_matches('/');
    let path = format!("{prefix}/api/overrides");
    let methods = Methods::only(&[Method::GET, Method::POST, Method::PATCH, Method::DELETE]);
    let overrides = overrides.clone();
    Route::new(methods, &path, async move |mut request: RequestContext| {
        let tenant = match request.grant::<Grant>() {
            Ok(grant) => grant.tenant().to_owned(),
            Err(refusal) => return refusal.to_response(),
        };
        match timeout(REQUEST_TIMEOUT, serve(&overrides, &tenant, &mut request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(OverridesApiError(status, text))) if text.is_empty() => response::empty(status),
            Ok(Err(OverridesApiError(status, text))) => response::error(status, &text),
            Err(_) => {
                let text = format!(
                    "the request took longer than {REQUEST_TIMEOUT:?}; a change may still have been made"
                );
                response::error(StatusCode::SERVICE_UNAVAILABLE, &text)
            }
        }
    })
}

async fn serve(
    overrides: &Overrides,
    tenant: &str,
    request: &mut RequestContext,
) -> Result<Response, OverridesApiError> {
    if request.method.is_safe() {
        return get(overrides, tenant, request).await;
    }
    if request.method == Method::DELETE {
        let change = Change::Delete(if_match(request)?);
        overrides.write(tenant, change).await?;
        return Ok(response::empty(StatusCode::OK));
    }
    let change = if request.method == Method::POST {
        let (tags, config) = (if_match(request)?, Arc::clone(overrides.config()));
        let value = body(request).await?;
        let checked = side::blocking(move || {
            let document = OverridesDocument::read(&value, Origin::Request)?;
            check(&document, &config).map(|()| document)
        });
        Change::Replace(checked.await?.map_err(OverridesApiError::invalid)?, tags)
    } else {
        Change::Patch(body(request).await?)
    };
    refuse_conflict(overrides, tenant, request)?;
    let (document, etag) = overrides.write(tenant, change).await?;
    let shown = document.filter(|_| request.method == Method::PATCH);
    Ok(reply(shown.as_deref(), &etag))
}

/// Reads the store, so a client sees its own writes through any query frontend.
async fn get(
    overrides: &Overrides,
    tenant: &str,
    request: &RequestContext,
) -> Result<Response, OverridesApiError> {
    let is_merged = match parameter(request, "scope").as_deref() {
        None | Some("" | "api") => false,
        Some("merged") => true,
        Some(other) => {
            let other = shorten(other);
            let text = format!("unknown scope {other:?}, valid options are api and merged");
            return Err(OverridesApiError::invalid(text));
        }
    };
    let stored = overrides.read(tenant).await?;
    let stored = stored.ok_or_else(OverridesApiError::not_found)?;
    let document = stored
        .document
        .as_ref()
        .map_err(|why| stored.unusable(why))?;
    let document = document.as_ref().ok_or_else(OverridesApiError::not_found)?;
    let etag = object::etag(&stored.bytes);
    if !is_merged {
        return Ok(reply(Some(document), &etag));
    }
    let resolver = overrides.0.limits.current();
    let mut limits = resolver.runtime_limits(tenant).limits.clone();
    document.apply(&mut limits);
    let merged = OverridesDocument::of_limits(&limits).map_err(|why| {
        let text = format!("the runtime overrides cannot be shown: {why}");
        OverridesApiError(StatusCode::INTERNAL_SERVER_ERROR, text)
    })?;
    Ok(reply(Some(&merged), &etag))
}

fn reply(document: Option<&OverridesDocument>, etag: &str) -> Response {
    let mut response = match document {
        Some(document) => {
            response::with_type(StatusCode::OK, "application/json", document.to_string())
        }
        None => response::empty(StatusCode::OK),
    };
    let headers = response.headers_mut();
    // The URL does not say whose document it is.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let etag = HeaderValue::try_from(format!("\"{etag}\""));
    headers.extend(etag.ok().map(|etag| (ETAG, etag)));
    response
}

fn parameter(request: &RequestContext, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(request.query().as_bytes());
    let found = pairs.find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned())
}

/// Quotes are optional. Weak tags count too: proxies that compress make them weak.
fn if_match(request: &RequestContext) -> Result<Vec<String>, OverridesApiError> {
    let lists = request.headers.get_all(IF_MATCH).iter();
    let tags = lists.flat_map(|list| list.to_str().unwrap_or("?").split(','));
    let tags: Vec<String> = (tags.map(str::trim).filter(|tag| !tag.is_empty()))
        .map(|tag| tag.trim_start_matches("W/").trim_matches('"').to_owned())
        .collect();
    if tags.is_empty() {
        let text = "must specify If-Match header".to_owned();
        return Err(OverridesApiError(StatusCode::PRECONDITION_REQUIRED, text));
    }
    Ok(tags)
}

async fn body(request: &mut RequestContext) -> Result<Value, OverridesApiError> {
    let bytes = request.body.collect_as(DOCUMENT_BYTES, Kind::Query).await;
    let bytes = bytes.map_err(|error| OverridesApiError(error.status(), error.to_string()))?;
    let parsed = side::blocking(move || {
        let text = text::decode(&bytes).map_err(|error| error.to_string())?;
        serde_json::from_str(&text).map_err(|error| format!("invalid JSON: {error}"))
    });
    parsed.await?.map_err(OverridesApiError::invalid)
}

fn refuse_conflict(
    overrides: &Overrides,
    tenant: &str,
    request: &RequestContext,
) -> Result<(), OverridesApiError> {
    let skips = match parameter(request, SKIP_CHECK).as_deref() {
        None | Some("" | "0" | "f" | "F" | "false" | "False" | "FALSE") => false,
        Some("1" | "t" | "T" | "true" | "True" | "TRUE") => true,
        Some(_) => {
            return Err(OverridesApiError::invalid(format!(
                "{SKIP_CHECK} must be true or false"
            )));
        }
    };
    let api = &overrides.config().overrides.user_configurable_overrides.api;
    let source = overrides.0.limits.current().runtime_limits(tenant).source;
    if api.check_for_conflicting_runtime_overrides && !skips && source == LimitSource::Tenant {
        return Err(OverridesApiError::invalid(CONFLICT));
    }
    Ok(())
}
