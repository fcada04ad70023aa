//! `/admin/api/v3`: access policies, tokens and tenants.

use std::sync::Arc;

use http::{HeaderValue, Method, StatusCode, header};
use serde_json::{Value, json};
use vivace_access::{Change, Kind, Precondition, Problem};
use vivace_config::tenant::SINGLE_TENANT;
use vivace_shards::http::response::{self, private_json};
use vivace_shards::http::{RequestContext, Response};
use vivace_shards::mailbox::oneshot;
use vivace_shards::time::timeout;
use vivace_shards::{Class, side, spawn};

use super::{body, problem_of};
use crate::Gateway;
use crate::gate::Administrator;
use crate::gateway::now;
use crate::limits::{ADMIN_BODY_BYTES, ADMIN_REQUESTS, ADMIN_TIMEOUT, PAGE_ITEMS};
use crate::store::{context, not_initialized};

/// `template`: of the endpoint.
pub async fn serve(
    gateway: &Arc<Gateway>,
    template: &str,
    request: &mut RequestContext,
) -> Result<Response, Problem> {
    let administrator = request.grant::<Administrator>().map_err(problem_of)?;
    let kind = match template.split('/').nth(4) {
        Some("tokens") => Kind::Token,
        Some("tenants") => Kind::Tenant,
        _ => Kind::Policy,
    };
    let busy = |_| {
        Problem::unavailable(format!(
            "more than {ADMIN_REQUESTS} admin requests are waiting; retry later"
        ))
    };
    let permit = Arc::clone(&gateway.store.admin_requests)
        .try_acquire_owned()
        .map_err(busy)?;
    let late = |_| {
        Problem::unavailable(format!(
            "the store did not respond within {ADMIN_TIMEOUT:?}; a change may still be made"
        ))
    };
    let name = request.params.get("name").map(str::to_owned);
    if request.method.is_safe() {
        return timeout(ADMIN_TIMEOUT, read(gateway, kind, name, request))
            .await
            .map_err(late)?;
    }
    let body = body(request, ADMIN_BODY_BYTES).await?;
    let (verb, change) = match (name.clone(), &request.method) {
        (None, _) => ("create", Change::Create(kind, body)),
        (Some(name), &Method::PUT) => (
            "update",
            Change::Update(kind, name, required(request)?, body),
        ),
        (Some(name), &Method::POST) => (
            "rotate",
            Change::Rotate(
                name,
                precondition(request)?.unwrap_or(Precondition::Any),
                body,
            ),
        ),
        (Some(name), _) => {
            let cascade = parameter(request, "cascade").is_some_and(|value| value == "revoke");
            (
                "delete",
                Change::Delete {
                    kind,
                    name,
                    expected: required(request)?,
                    cascade,
                },
            )
        }
    };
    let is_dry_run = flag(request, "dry_run")?;
    let context = context(&gateway.config, administrator.name.clone())?;
    let issued = (kind == Kind::Token && matches!(verb, "create" | "rotate") && !is_dry_run)
        .then(|| context.secret.clone());
    let event = administrator
        .event
        .clone()
        .with("action", format!("{}.{verb}", kind.as_str()));
    let is_multitenant = gateway.config.is_multitenant();
    let (event, gateway) = (
        event.with("request_id", &*context.write_id),
        Arc::clone(gateway),
    );
    // The change goes on if the client leaves, so that the audit log tells how it ended.
    let (done, outcome) = oneshot();
    let work = async move {
        let _permit = permit;
        let changed = match is_dry_run {
            true => gateway.store.try_change(change, context).await,
            false => {
                gateway
                    .store
                    .change(change, context, Some((&gateway.audit, &event)))
                    .await
            }
        };
        if let (Err(problem), false) = (&changed, is_dry_run) {
            let event = event.with("result", "error").with("reason", problem.code);
            gateway.audit.record(event.with("status", problem.status));
        }
        let _ = done.send(changed);
    };
    spawn(Class::Query, work).detach();
    let outcome = timeout(ADMIN_TIMEOUT, outcome).await.map_err(late)?;
    let mut entry = outcome
        .map_err(|_| Problem::unavailable("the server is shutting down"))??
        .after;
    if let Some(secret) = issued {
        entry["token"] = secret.reveal().into();
    }
    Ok(match verb {
        "delete" => response::empty(StatusCode::NO_CONTENT),
        _ => {
            let mut response = with_etag(&entry);
            if is_multitenant && is_for_single_tenant(&entry) {
                let warning = "299 - \"multitenancy is enabled, but this access policy is for the tenant single-tenant; name its tenants with --tenant\"";
                response
                    .headers_mut()
                    .insert(header::WARNING, HeaderValue::from_static(warning));
            }
            response
        }
    })
}

/// Whether an entry is a policy with the command line's default tenant, and a scope to which tenants matter.
fn is_for_single_tenant(entry: &Value) -> bool {
    let items = |field: &str| entry[field].as_array().into_iter().flatten();
    items("realms").any(|realm| realm["tenant"] == SINGLE_TENANT)
        && items("scopes").any(|scope| scope != "admin" && scope != "operator")
}

/// Reads go to the store, so a client sees its own writes through any replica.
async fn read(
    gateway: &Gateway,
    kind: Kind,
    name: Option<String>,
    request: &RequestContext,
) -> Result<Response, Problem> {
    let (with_inactive, now) = (flag(request, "include-non-active")?, now());
    let after = parameter(request, "after").unwrap_or_default();
    let snapshot = gateway
        .store
        .read()
        .await
        .map_err(Problem::unavailable)?
        .ok_or_else(not_initialized)?;
    let find = move || {
        let Some(name) = name else {
            let mut items =
                snapshot
                    .document
                    .list(kind, with_inactive, &after, PAGE_ITEMS + 1, now);
            let next = (items.len() > PAGE_ITEMS).then(|| items[PAGE_ITEMS - 1]["name"].clone());
            items.truncate(PAGE_ITEMS);
            return Ok(json!({"items": items, "next": next}));
        };
        snapshot.document.get(kind, &name, now)
    };
    let found = side::blocking(find)
        .await
        .map_err(|error| Problem::unavailable(error.to_string()))?;
    Ok(with_etag(&found?))
}

fn with_etag(entry: &Value) -> Response {
    let mut response = private_json(StatusCode::OK, entry);
    if let Some(Ok(etag)) = entry["version"]
        .as_u64()
        .map(|version| HeaderValue::try_from(format!("\"{version}\"")))
    {
        response.headers_mut().insert(header::ETAG, etag);
    }
    response
}

fn parameter(request: &RequestContext, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(request.query().as_bytes());
    pairs
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.into_owned())
}

fn flag(request: &RequestContext, name: &str) -> Result<bool, Problem> {
    let value = parameter(request, name).map_or(Ok(false), |value| value.parse());
    value.map_err(|_| {
        Problem::new(
            400,
            "bad_parameter",
            format!("{name} must be true or false"),
        )
    })
}

fn precondition(request: &RequestContext) -> Result<Option<Precondition>, Problem> {
    let Some(value) = request.headers.get(header::IF_MATCH) else {
        return Ok(None);
    };
    // A compressing proxy makes an ETag weak.
    match value
        .to_str()
        .unwrap_or_default()
        .trim_start_matches("W/")
        .trim_matches('"')
    {
        "*" => Ok(Some(Precondition::Any)),
        version => version
            .parse()
            .map(|version| Some(Precondition::Version(version)))
            .map_err(|_| {
                Problem::new(
                    400,
                    "bad_precondition",
                    "If-Match must be the ETag of a GET, such as \"7\", or *",
                )
            }),
    }
}

fn required(request: &RequestContext) -> Result<Precondition, Problem> {
    precondition(request)?.ok_or_else(|| {
        Problem::new(
            428,
            "precondition_required",
            "send If-Match with the ETag of a GET, or *",
        )
    })
}
