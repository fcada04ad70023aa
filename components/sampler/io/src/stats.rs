//! `GET /stats`: what came in and what each policy kept, by minute, summed over the samplers.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};
use vivace_policy_store::{PolicyApiError, timestamp};
use vivace_query_frontend_io::Samplers as _;
use vivace_sampler::limits::STATS_MINUTES;
use vivace_sampler::{MinuteStats, Volume};
use vivace_shards::time::unix_nanos;

use crate::client::SamplerClient;
use crate::limits::{ASKS_AT_ONCE, LOOKUP_TIMEOUT, STATS_DEFAULT_MINUTES};
use crate::message::Question;
use crate::preview::{Missing, bad_request};
use crate::session::Partition;

const NANOS: u64 = 1_000_000_000;

/// Of one partition.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Answer {
    #[prost(message, repeated, tag = 1)]
    minutes: Vec<MinuteStats>,
    /// Unix seconds: nothing is missing from then on.
    #[prost(uint64, tag = 2)]
    since: u64,
}

/// `first`: in minutes since the Unix epoch.
pub fn answer(partition: &Partition, tenant: &str, first: u64) -> Answer {
    let sampler = partition.sampler.borrow();
    Answer {
        minutes: sampler.stats().of(tenant, first),
        since: (partition.restored / NANOS).max(sampler.stats().first_minute() * 60),
    }
}

fn minutes(query: &str) -> Result<u64, PolicyApiError> {
    if query.is_empty() {
        return Ok(STATS_DEFAULT_MINUTES);
    }
    let minutes = query.strip_prefix("minutes=").and_then(|n| n.parse().ok());
    let minutes = minutes.filter(|minutes| (1..=STATS_MINUTES).contains(minutes));
    minutes.ok_or_else(|| {
        bad_request(format!(
            "invalid parameter: expected minutes=N, from 1 to {STATS_MINUTES}"
        ))
    })
}

fn to_json(stats: &MinuteStats) -> Value {
    let volume =
        |one: &Volume| json!({"traces": one.traces, "spans": one.spans, "bytes": one.bytes});
    let mut kept = Volume::default();
    stats.kept.values().for_each(|one| kept.add(one));
    let policies = stats.kept.iter().map(|(name, one)| (name, volume(one)));
    let policies: BTreeMap<_, _> = policies.collect();
    json!({"input": volume(&stats.input), "kept": volume(&kept), "policies": policies})
}

pub async fn get(
    client: &SamplerClient,
    tenant: &str,
    query: &str,
) -> Result<Value, PolicyApiError> {
    let last = unix_nanos() / NANOS / 60;
    let first = (last + 1).saturating_sub(minutes(query)?);
    let mut all = vec![MinuteStats::default(); (first..=last).count()];
    let (mut since, mut missing) = (first * 60, Missing::default());
    let partitions = match client.may_have(tenant) {
        true => client.all_partitions().await,
        false => Ok(Default::default()),
    };
    let partitions = partitions.map_err(|error| PolicyApiError::unavailable(error.to_string()))?;
    let count = partitions.len();
    let ask = async |partition| {
        let response = client.ask(partition, tenant, Question::Stats(first), LOOKUP_TIMEOUT);
        (partition, response.await)
    };
    let responses = stream::iter(partitions).map(ask);
    let mut responses = responses.buffer_unordered(ASKS_AT_ONCE);
    while let Some((partition, response)) = responses.next().await {
        let answer = response.map_err(|error| missing.add(partition, error));
        let Some(answer) = answer.ok().and_then(|response| response.stats) else {
            continue;
        };
        since = since.max(answer.since);
        for one in answer.minutes.iter().filter(|one| one.minute >= first) {
            // A sampler's clock may be ahead.
            all[(one.minute.min(last) - first) as usize].add(one);
        }
    }
    missing.refuse_if_all(count)?;
    let mut total = MinuteStats::default();
    let minutes = (first..).zip(&all).map(|(minute, stats)| {
        total.add(stats);
        let mut out = to_json(stats);
        out["time"] = timestamp(minute * 60).into();
        out
    });
    let minutes: Value = minutes.collect();
    let mut out = json!({"step_seconds": 60, "since": timestamp(since), "minutes": minutes, "total": to_json(&total)});
    missing.write_to(&mut out);
    Ok(out)
}
