//! The pages of the rings in a cluster, and what Kubernetes calls before it takes a live store away (http-api.md §9).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_ring::{Error, PartitionState, Rings};
use vivace_shards::BoxError;
use vivace_shards::http::{Methods, RequestContext, Response, Router, response};
use vivace_shards::side;
use vivace_shards::time::unix_nanos;

use super::html::{page, table, text, wants_json};
use super::rings::{answer, badge, rfc3339};
use crate::cluster::{Cluster, marker};
use crate::process::Process;
use crate::target::Target;

/// Bytes of a form.
const FORM_BYTES: usize = 4096;
const SECOND: u64 = 1_000_000_000;

/// Adds the pages of a part that follows the rings.
pub fn add_routes(router: Router, process: &Arc<Process>, rings: &Rings) -> Router {
    let both = || Methods::only(&[Method::GET, Method::POST]);
    let (of_members, of_instances, of_partitions) = (rings.clone(), rings.clone(), rings.clone());
    let router = router
        .route(Methods::Any, "/memberlist", "memberlist", async move |_| {
            members(&of_members)
        })
        .route(
            both(),
            "/live-store/ring",
            "live_store_ring",
            async move |request: RequestContext| {
                instances(&of_instances, Members::LiveStores, request).await
            },
        )
        .route(
            both(),
            "/partition-ring",
            "partition_ring",
            async move |request: RequestContext| partitions(&of_partitions, request).await,
        );
    let router = match rings.distributors() {
        None => router,
        Some(_) => {
            let rings = rings.clone();
            let page = async move |request: RequestContext| {
                instances(&rings, Members::Distributors, request).await
            };
            router.route(both(), "/distributor/ring", "distributor_ring", page)
        }
    };
    add_downscale(router, process)
}

/// Adds the hooks that a rollout operator calls, if the process is a live store.
pub fn add_downscale(router: Router, process: &Arc<Process>) -> Router {
    let cluster = process.cluster.clone();
    let Some(cluster) = cluster.filter(|_| process.target == Target::LiveStore) else {
        return router;
    };
    let Ok(rings) = cluster.rings() else {
        return router;
    };
    let any = || Methods::only(&[Method::GET, Method::POST, Method::DELETE]);
    let (own, own_cluster, rings, all) = (
        Arc::clone(process),
        cluster.clone(),
        rings.clone(),
        Arc::clone(process),
    );
    router
        .route(
            any(),
            "/live-store/prepare-partition-downscale",
            "live_store_prepare_partition_downscale",
            async move |request: RequestContext| match all.modules.readiness() {
                Ok(_) => partition_downscale(&rings, &cluster, &request.method).await,
                Err(_) => starting(),
            },
        )
        .route(
            any(),
            "/live-store/prepare-downscale",
            "live_store_prepare_downscale",
            async move |request: RequestContext| match own.modules.readiness() {
                Ok(_) => downscale(&own, &own_cluster, &request.method).await,
                Err(_) => starting(),
            },
        )
}

fn starting() -> Response {
    response::error(
        StatusCode::SERVICE_UNAVAILABLE,
        "the live store is starting or stopping",
    )
}

/// The members that gossip knows.
fn members(rings: &Rings) -> Response {
    let Some(members) = rings.members() else {
        return response::text(StatusCode::OK, "This instance doesn't use memberlist.\n");
    };
    let rows = members.iter().map(|member| {
        let since = rfc3339(member.generation.saturating_mul(1_000_000));
        [text(&member.name), member.address.to_string(), since]
    });
    let rows: Vec<_> = rows.collect();
    let about = format!(
        "<p>This instance knows {} cluster members.</p>\n",
        rows.len()
    );
    let head = ["Member", "Address", "Since"];
    page("Memberlist", &format!("{about}{}", table(head, &rows)))
}

/// A field of a form, in the query or in the body.
#[expect(clippy::result_large_err, reason = "it is the response")]
async fn form(request: &mut RequestContext) -> Result<impl Fn(&str) -> Option<String>, Response> {
    let body = request.body.collect(FORM_BYTES).await;
    let body = body.map_err(|error| response::error(error.status(), &error.to_string()))?;
    let fields = format!("{}&{}", request.query(), String::from_utf8_lossy(&body));
    Ok(move |name: &str| {
        let mut fields = fields.split('&').filter_map(|pair| pair.split_once('='));
        let found = fields.find(|(known, _)| *known == name);
        found.map(|(_, value)| value.to_owned())
    })
}

fn refused(error: &Error) -> Response {
    let status = match error.is_retryable() {
        true => StatusCode::SERVICE_UNAVAILABLE,
        false => StatusCode::CONFLICT,
    };
    response::error(status, &error.to_string())
}

fn seconds(unix_seconds: i64) -> String {
    rfc3339(
        u64::try_from(unix_seconds)
            .unwrap_or(0)
            .saturating_mul(SECOND),
    )
}

/// Whose ring a page shows.
#[derive(Clone, Copy)]
enum Members {
    LiveStores,
    Distributors,
}

async fn instances(rings: &Rings, members: Members, mut request: RequestContext) -> Response {
    if request.method == Method::POST {
        let field = match form(&mut request).await {
            Ok(field) => field,
            Err(refusal) => return refusal,
        };
        let Some(id) = field("forget") else {
            return response::error(
                StatusCode::BAD_REQUEST,
                "missing parameter: forget=<instance id>",
            );
        };
        let forgotten = match members {
            Members::LiveStores => rings.forget(id).await,
            Members::Distributors => rings.forget_distributor(id).await,
        };
        return match forgotten {
            Ok(()) => response::text(StatusCode::OK, ""),
            Err(error) => refused(&error),
        };
    }
    let (title, all) = match members {
        Members::LiveStores => ("Live store ring", rings.instances()),
        Members::Distributors => ("Distributor ring", rings.distributors().unwrap_or_default()),
    };
    let now = unix_nanos();
    let now_seconds = i64::try_from(now / SECOND).unwrap_or(i64::MAX);
    let state = |one| match all.is_alive(one, now_seconds) {
        true => one.state.name(),
        false => "Unhealthy",
    };
    if wants_json(&request) {
        let shards = all.iter().map(|one| {
            json!({
                "id": one.id,
                "state": state(one),
                "address": one.address,
                "timestamp": seconds(one.heartbeat),
                "registered_timestamp": seconds(one.registered),
                "read_only": false,
                "zone": one.zone,
                "tokens": [],
            })
        });
        return answer(&json!({ "shards": shards.collect::<Vec<_>>(), "now": rfc3339(now) }));
    }
    let rows = all.iter().map(|one| {
        [
            text(&one.id),
            badge(state(one), all.is_healthy(one, now_seconds)),
            text(&one.address),
            text(&one.zone),
            seconds(one.heartbeat),
        ]
    });
    let rows: Vec<_> = rows.collect();
    let head = ["Instance", "State", "Address", "Zone", "Last heartbeat"];
    page(title, &table(head, &rows))
}

async fn partitions(rings: &Rings, mut request: RequestContext) -> Response {
    if request.method == Method::POST {
        let field = match form(&mut request).await {
            Ok(field) => field,
            Err(refusal) => return refusal,
        };
        return change(rings, &field).await;
    }
    let ring = rings.partitions();
    if wants_json(&request) {
        let known = ring.partitions().map(|(id, one)| {
            json!({
                "id": id,
                "corrupted": false,
                "state": one.state.number(),
                "state_timestamp": seconds(one.since),
                "state_change_locked": one.is_locked,
                "owner_ids": ring.owners(id).collect::<Vec<_>>(),
                "tokens": &one.tokens[..],
            })
        });
        let missing = ring.missing().map(|id| {
            let owners: Vec<_> = ring.owners(id).collect();
            json!({ "id": id, "corrupted": true, "state": 0, "owner_ids": owners })
        });
        let all: Vec<Value> = known.chain(missing).collect();
        return answer(&json!({ "partitions": all }));
    }
    let rows = ring.partitions().map(|(id, one)| {
        let owners: Vec<_> = ring.owners(id).collect();
        let lock = if one.is_locked { " (locked)" } else { "" };
        [
            id.to_string(),
            badge(one.state.name(), one.state == PartitionState::Active) + lock,
            seconds(one.since),
            text(&owners.join(", ")),
        ]
    });
    let rows: Vec<_> = rows.collect();
    let about = format!("<p>{} partitions are active.</p>\n", ring.active());
    let head = ["Partition", "State", "Since", "Owners"];
    page("Partition ring", &format!("{about}{}", table(head, &rows)))
}

async fn change(rings: &Rings, field: &dyn Fn(&str) -> Option<String>) -> Response {
    let wrong = |why: &str| response::error(StatusCode::BAD_REQUEST, why);
    let Some(id) = field("partition_id").and_then(|id| id.parse().ok()) else {
        return wrong("partition_id must be a partition number");
    };
    let action = field("action").unwrap_or_default();
    let changed = match action.as_str() {
        "change_state" | "change_state_and_lock" => {
            let state = field("partition_state").unwrap_or_default();
            let state: PartitionState = match state.parse() {
                Ok(state) => state,
                Err(error) => return wrong(&format!("partition_state: {error}")),
            };
            match rings.change_state(id, state).await {
                Ok(()) if action == "change_state_and_lock" => rings.lock(id, true).await,
                changed => changed,
            }
        }
        "state_change_lock" => {
            rings
                .lock(id, field("locked").as_deref() == Some("true"))
                .await
        }
        _ => {
            return wrong(
                "action must be change_state, change_state_and_lock or state_change_lock",
            );
        }
    };
    match changed {
        Ok(()) => response::text(StatusCode::OK, ""),
        Err(error) => refused(&error),
    }
}

/// POST: no new spans come to the partition of this live store. DELETE: they do again.
async fn partition_downscale(rings: &Rings, cluster: &Cluster, method: &Method) -> Response {
    let own = match cluster.live_store_partition() {
        Ok(own) => own,
        Err(error) => {
            return response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string());
        }
    };
    let wanted = match *method {
        Method::POST => Some(PartitionState::Inactive),
        Method::DELETE => Some(PartitionState::Active),
        _ => None,
    };
    let current = rings.partitions().state(own);
    if let (Some(wanted), true) = (wanted, current != wanted) {
        if current == Some(PartitionState::Pending) {
            let why = format!("partition {own} is pending: wait until it is active");
            return response::error(StatusCode::CONFLICT, &why);
        }
        if let Err(error) = rings.change_state(own, wanted).await {
            return refused(&error);
        }
    }
    let ring = rings.partitions();
    let found = ring.partitions().find(|(id, _)| *id == own);
    let (state, since) = found.map_or((PartitionState::Unknown, 0), |(_, one)| {
        (one.state, one.since)
    });
    let since = if state == PartitionState::Active {
        0
    } else {
        since
    };
    answer(&json!({ "timestamp": since, "state": format!("Partition{state}") }))
}

/// Why this live store must not give up its partition yet. None: nobody needs it.
async fn still_needed(process: &Process, cluster: &Cluster) -> Result<Option<String>, BoxError> {
    let own = cluster.live_store_partition()?;
    if cluster.rings()?.partitions().state(own) != Some(PartitionState::Inactive) {
        return Ok(Some(format!(
            "partition {own} is not inactive: POST /live-store/prepare-partition-downscale first"
        )));
    }
    let end = cluster.kafka()?.ends(&[own]).await?.get(&own).copied();
    if end.is_none_or(|end| end <= cluster.released.load(Relaxed)) {
        return Ok(None);
    }
    let stay = process.config.live_store.complete_block_timeout;
    Ok(Some(format!(
        "queries need this live store until the last spans of partition {own} have been in blocks for {stay} (live_store.complete_block_timeout): try again later"
    )))
}

/// As [`still_needed`]. Before it says that nobody does, the partition stops taking late spans.
async fn drain(process: &Process, cluster: &Cluster) -> Result<Option<String>, BoxError> {
    if let Some(why) = still_needed(process, cluster).await? {
        return Ok(Some(why));
    }
    let own = cluster.live_store_partition()?;
    cluster.rings()?.stop_routing(own).await?;
    still_needed(process, cluster).await
}

/// POST: this live store gives up its partition when it stops, and does not make it again. DELETE: it stays.
async fn downscale(process: &Process, cluster: &Cluster, method: &Method) -> Response {
    let file = marker(&process.config);
    let done = match *method {
        Method::POST => {
            match drain(process, cluster).await {
                Ok(None) => {}
                Ok(Some(why)) => return response::error(StatusCode::CONFLICT, &why),
                Err(error) => {
                    return response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string());
                }
            }
            side::blocking(move || set(&file)).await
        }
        Method::DELETE => side::blocking(move || unset(&file)).await,
        _ => {
            let is_set = side::blocking(move || file.exists()).await.unwrap_or(false);
            return response::text(StatusCode::OK, if is_set { "set\n" } else { "unset\n" });
        }
    };
    let done = done.map_err(|error| error.to_string());
    match done.and_then(|done| done.map_err(|error| error.to_string())) {
        Ok(()) => response::with_type(StatusCode::NO_CONTENT, "text/plain", ""),
        Err(why) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &why),
    }
}

fn set(file: &PathBuf) -> std::io::Result<()> {
    std::fs::create_dir_all(file.parent().unwrap_or(Path::new(".")))?;
    std::fs::write(file, rfc3339(unix_nanos()))
}

fn unset(file: &PathBuf) -> std::io::Result<()> {
    match std::fs::remove_file(file) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
