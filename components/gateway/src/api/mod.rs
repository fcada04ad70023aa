//! The gateway's own routes; docs/operate/gateway.md describes them.

mod admin;

use std::sync::Arc;

use http::{HeaderValue, Method, StatusCode, header};
use serde_json::{Value, json};
use vivace_access::Problem;
use vivace_protocol::access::{ENDPOINTS, Part};
use vivace_shards::http::response::private_json;
use vivace_shards::http::{Methods, Rejection, RequestContext, Response, Route, TemplateError};
use vivace_shards::memory::Kind;

use crate::Gateway;
use crate::limits::LOGIN_BODY_BYTES;

/// The routes of one shard. They change state: add them after `Router::same_origin`.
pub fn routes(gateway: &Arc<Gateway>) -> Result<Vec<Route>, TemplateError> {
    let own = ENDPOINTS
        .iter()
        .filter(|endpoint| endpoint.part == Part::Gateway);
    own.map(|endpoint| {
        let (gateway, path) = (Arc::clone(gateway), endpoint.path);
        let methods = endpoint
            .methods
            .iter()
            .filter_map(|method| method.parse().ok());
        let handler = async move |mut request: RequestContext| {
            let reply = match path {
                "/whoami" => request
                    .grant::<Value>()
                    .map(|identity| private_json(StatusCode::OK, &identity))
                    .map_err(problem_of),
                "/auth/config" => Ok(login_settings(&gateway)),
                "/auth/token" => login(&gateway, &mut request).await,
                _ => admin::serve(&gateway, path, &mut request).await,
            };
            reply.unwrap_or_else(|problem| failure(&problem))
        };
        let route = Route::new(
            Methods::only(&methods.collect::<Vec<Method>>()),
            path,
            handler,
        )?;
        // The length of a compressed response would tell about a secret in it.
        Ok(route
            .compress(false)
            .refuse(|refusal, _| failure(&problem_of(refusal.clone()))))
    })
    .collect()
}

fn problem_of(refusal: Rejection) -> Problem {
    Problem::new(refusal.status.as_u16(), refusal.reason, refusal.text)
}

fn failure(problem: &Problem) -> Response {
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = private_json(
        status,
        &json!({"code": problem.code, "message": problem.message}),
    );
    if matches!(problem.status, 429 | 503) {
        response
            .headers_mut()
            .insert(header::RETRY_AFTER, HeaderValue::from(1));
    }
    response
}

/// A JSON object. No body is an empty one.
async fn body(request: &mut RequestContext, limit: usize) -> Result<Value, Problem> {
    let bytes = request.body.collect_as(limit, Kind::Query).await;
    let bytes = bytes
        .map_err(|error| Problem::new(error.status().as_u16(), "bad_body", error.to_string()))?;
    match serde_json::from_slice(&bytes) {
        Ok(object @ Value::Object(_)) => Ok(object),
        Ok(_) => Err(Problem::new(
            400,
            "bad_body",
            "the body must be a JSON object",
        )),
        Err(_) if bytes.is_empty() => Ok(json!({})),
        Err(error) => Err(Problem::new(
            400,
            "bad_body",
            format!("the body is not JSON: {error}"),
        )),
    }
}

fn login_settings(gateway: &Gateway) -> Response {
    let modes: Vec<_> = gateway
        .config
        .gateway
        .auth
        .modes
        .iter()
        .map(|mode| mode.as_str())
        .collect();
    let oidc = gateway
        .provider
        .as_ref()
        .and_then(|provider| provider.login_settings());
    private_json(StatusCode::OK, &json!({"modes": modes, "oidc": oidc}))
}

async fn login(gateway: &Gateway, request: &mut RequestContext) -> Result<Response, Problem> {
    let provider = gateway
        .provider
        .as_ref()
        .filter(|_| !gateway.config.gateway.oidc.client_id.is_empty());
    let provider = provider.ok_or_else(|| {
        Problem::new(
            404,
            "not_found",
            "logins need the mode oidc and gateway.oidc.client_id",
        )
    })?;
    let body = body(request, LOGIN_BODY_BYTES).await?;
    let field = |name: &str| body[name].as_str().unwrap_or_default();
    let token = provider
        .exchange(field("code"), field("code_verifier"))
        .await?;
    Ok(private_json(StatusCode::OK, &json!({"id_token": token})))
}
