//! What a sampler says of a tenant's episodes and incidents: the JSON of the API.

use serde_json::{Value, json};
use vivace_anomaly::{Detector, Episode, Incident, Kind};
use vivace_policy_store::timestamp;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, side};

use super::{is_enabled, unix_seconds};
use crate::limits::{BUSY_PAUSE, RESTORE_PATIENCE};
use crate::message::Response;
use crate::shared::SamplingState;

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Ask {
    /// The ID of an episode to close first.
    #[prost(fixed64, optional, tag = 1)]
    pub close: Option<u64>,
}

/// The episodes are those of all partitions.
pub async fn answer(shared: &SamplingState, tenant: &str, ask: Ask) -> Result<Response, BoxError> {
    if !is_enabled(shared, tenant) {
        return Ok(Response::default());
    }
    let detector = shared.learning.detectors().detector(tenant);
    let is_restored = || shared.anomalies.lock().restored.contains(tenant);
    let restored = async {
        while !is_restored() {
            sleep(BUSY_PAUSE).await;
        }
    };
    let is_complete = timeout(RESTORE_PATIENCE, restored).await.is_ok();
    let now = unix_seconds();
    let incidents = shared.anomalies.lock().incidents.get(tenant).cloned();
    let work = move || {
        let closed = ask.close.and_then(|id| detector.close(id, now));
        // During a long outage of the bucket it has warmed up anew.
        let listing = (is_complete || detector.status().warm_operations > 0)
            .then(|| listing(&detector, incidents.as_deref().unwrap_or_default()).to_string());
        (closed.is_some(), listing)
    };
    let (has_closed, listing) = side::blocking(work).await?;
    if has_closed {
        shared.anomalies.lock().changed.insert(tenant.to_owned());
    }
    Ok(Response {
        anomalies: Some(
            listing.ok_or("the anomaly baselines have not been loaded from the object store")?,
        ),
        ..Response::default()
    })
}

fn listing(detector: &Detector, incidents: &[Incident]) -> Value {
    let status = detector.status();
    json!({
        "operations": status.operations,
        "operations_with_baseline": status.warm_operations,
        "evaluated_at": (status.evaluated != 0).then(|| timestamp(status.evaluated)),
        "episodes": detector.episodes().iter().map(to_json).collect::<Value>(),
        "incidents": incidents.iter().map(incident_json).collect::<Value>(),
    })
}

fn incident_json(incident: &Incident) -> Value {
    let ([baseline, observed], hex) = (incident.ranges(), |id: &u64| format!("{id:016x}"));
    let mut value = json!({
        "id": hex(&incident.id),
        "state": if incident.ended.is_none() { "open" } else { "resolved" },
        "service": incident.service,
        "message": incident.message,
        "started_at": timestamp(incident.started),
        "opened_at": timestamp(incident.opened),
        "episodes": incident.episodes.iter().map(hex).collect::<Value>(),
        "ranges": {
            "start": observed.start,
            "end": observed.end,
            "baselineStart": baseline.start,
            "baselineEnd": baseline.end,
        },
    });
    if let Some(ended) = incident.ended {
        value["ended_at"] = timestamp(ended).into();
    }
    if let Some(cause) = &incident.cause {
        value["cause"] = json!(cause);
    }
    value
}

fn to_json(episode: &Episode) -> Value {
    let mut value = json!({
        "id": format!("{:016x}", episode.id),
        "state": match episode.ended {
            None => "open",
            Some(_) if episode.is_closed => "closed",
            Some(_) => "resolved",
        },
        "type": episode.kind.name(),
        "service": episode.operation.service,
        "operation": episode.operation.name,
        "span_kind": episode.operation.kind_name(),
        "message": episode.message(),
        "started_at": timestamp(episode.started),
        "opened_at": timestamp(episode.opened),
        "last_fired_at": timestamp(episode.last_fired),
        "traces": episode.traces,
        "examples": episode.examples.iter().map(ToString::to_string).collect::<Value>(),
        "query": episode.query(),
    });
    match episode.ended {
        Some(ended) => value["ended_at"] = timestamp(ended).into(),
        None => value["expires_at"] = timestamp(episode.expires()).into(),
    }
    match episode.kind {
        Kind::Latency => {
            (value["unit"], value["quantile"]) = ("seconds".into(), episode.quantile.into())
        }
        Kind::ErrorRate => value["unit"] = "ratio".into(),
        Kind::NewEdge | Kind::NewException => value["detail"] = episode.detail.as_str().into(),
        Kind::NewOperation => {}
    }
    if matches!(episode.kind, Kind::Latency | Kind::ErrorRate) {
        let rounded = |number: f64| Value::from((number * 1e6).round() / 1e6);
        (value["baseline"], value["observed"]) =
            (rounded(episode.baseline), rounded(episode.observed));
    }
    value
}
