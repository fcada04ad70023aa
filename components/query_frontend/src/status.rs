//! `/status/queries`: the running and waiting queries of this query frontend, and cancelling one.

use std::sync::Arc;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_admission::{Description, QueryState, QueryStatus, Scheduler};
use vivace_protocol::access::Grant;
use vivace_shards::http::{Methods, RequestContext, Response, Router, response};
use vivace_shards::side;

const COLUMN_WIDTHS: [usize; 9] = [16, 23, 13, 12, 6, 6, 7, 17, 0];

/// Longer query texts are cut.
const MAX_TEXT_BYTES: usize = 2048;

/// The response to a cancellation names the query in `audit_header`, for the gateway's audit log.
pub fn add_status_routes(
    router: Router,
    scheduler: &Arc<Scheduler>,
    audit_header: &'static str,
) -> Router {
    let (for_list, for_cancel) = (Arc::clone(scheduler), Arc::clone(scheduler));
    router
        .route(
            Methods::only(&[Method::GET]),
            "/status/queries",
            "status_queries",
            async move |request: RequestContext| list(&for_list, &request).await,
        )
        .route(
            Methods::only(&[Method::DELETE]),
            "/status/queries/{id}",
            "status_queries_id",
            async move |request: RequestContext| cancel(&for_cancel, &request, audit_header),
        )
}

/// There may be thousands, so the page is written beside the shard.
async fn list(scheduler: &Scheduler, request: &RequestContext) -> Response {
    let (queries, is_json) = (
        scheduler.queries(),
        request
            .header("accept")
            .is_some_and(|accept| accept.contains("application/json")),
    );
    let write = move || match is_json {
        true => json!({"queries": Vec::from_iter(queries.iter().map(as_json))}).to_string(),
        false => as_text(&queries),
    };
    match side::blocking(write).await {
        Ok(body) if is_json => response::private_json(StatusCode::OK, &body),
        Ok(body) => response::text(StatusCode::OK, body),
        Err(error) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

fn cancel(scheduler: &Scheduler, request: &RequestContext, audit_header: &'static str) -> Response {
    let id = request.params.get("id").unwrap_or_default();
    let Some(query) = id.parse().ok().and_then(|id| scheduler.cancel(id)) else {
        let why = "no such query: it has ended, or runs in another query frontend";
        return response::error(StatusCode::NOT_FOUND, why);
    };
    let operator = request
        .grant::<Grant>()
        .map(|grant| Arc::clone(&grant.principal.name))
        .unwrap_or_default();
    tracing::info!(id, tenant = tenants(&query), query = text(&query), %operator, "query canceled by an operator");
    let mut response = response::empty(StatusCode::NO_CONTENT);
    if let Ok(target) = format!("query {id} of tenant {}", tenants(&query)).parse() {
        response.headers_mut().insert(audit_header, target);
    }
    response
}

fn tenants(query: &Description) -> String {
    Vec::from_iter(query.tenants.iter().map(|limit| &*limit.tenant)).join("|")
}

fn text(query: &Description) -> &str {
    &query.text[..query.text.floor_char_boundary(MAX_TEXT_BYTES)]
}

/// Returns the start and the end in Unix seconds.
fn range(query: &Description) -> [u64; 2] {
    let (start, end) = query
        .range
        .clone()
        .map_or((0, 0), |range| range.into_inner());
    [start, end].map(|nanos| nanos / 1_000_000_000)
}

fn state_name(state: QueryState) -> &'static str {
    match state {
        QueryState::Running => "running",
        QueryState::Queued => "queued",
        QueryState::Limited => "limited",
        QueryState::WaitingForMemory => "waiting_for_memory",
        QueryState::WaitingForClient => "waiting_for_client",
        QueryState::WaitingForEqualQuery => "waiting_for_equal_query",
    }
}

fn as_json(status: &QueryStatus) -> Value {
    let query = &status.description;
    let [start, end] = range(query);
    json!({
        "id": status.id.to_string(), "state": state_name(status.state),
        "tenant": tenants(query), "principal": &*query.principal,
        "operation": query.operation, "query": text(query), "start": start, "end": end,
        "ageSeconds": status.age.as_secs_f64(), "cpuSeconds": status.cpu_time.as_secs_f64(),
        "completedJobs": status.completed_jobs, "inspectedBytes": status.inspected_bytes,
        "memoryBytes": status.memory_bytes, "restarts": status.restarts,
    })
}

fn as_text(queries: &[QueryStatus]) -> String {
    let printable = |text: &str| text.replace(char::is_control, " ");
    let rows = queries.iter().map(|status| {
        let query = &status.description;
        let [start, end] = range(query);
        [
            status.id.to_string(),
            state_name(status.state).to_owned(),
            tenants(query),
            printable(if query.principal.is_empty() {
                "-"
            } else {
                &query.principal
            }),
            format!("{:.1}s", status.age.as_secs_f64()),
            format!("{:.1}s", status.cpu_time.as_secs_f64()),
            format!("{}MiB", status.memory_bytes >> 20),
            format!("{start}+{}s", end.saturating_sub(start)),
            printable(text(query)),
        ]
    });
    let head = "ID STATE TENANT PRINCIPAL AGE CPU MEMORY RANGE QUERY"
        .split(' ')
        .map(str::to_owned);
    let line = |cells: Vec<String>| {
        let padded = cells
            .iter()
            .zip(COLUMN_WIDTHS)
            .map(|(cell, width)| format!("{cell:width$}"));
        Vec::from_iter(padded).join("  ") + "\n"
    };
    [head.collect()]
        .into_iter()
        .chain(rows.map(Vec::from))
        .map(line)
        .collect()
}
