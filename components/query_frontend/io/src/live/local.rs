//! Live data in the shards of this process.

use std::sync::Arc;

use futures_util::future::try_join_all;
use vivace_messages::{LiveRun, Message, ask_error, lookup_error};
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{LiveTraces, QueryJob};
use vivace_querier::{Error, JobAnswer, Querier, runs};
use vivace_query_frontend::{Coverage, TraceSourceError};

use super::{LivePart, LiveUnit};
use crate::queries::Shards;

/// Small partitions share a part, so that little data takes few jobs however many shards there are.
pub async fn parts(
    shards: &Shards,
    coverage: &Coverage,
) -> Result<Vec<LivePart>, TraceSourceError> {
    let asked = (0..shards.peers().count()).map(async |shard| {
        let taken = shards.peers().ask(shard, |reply| Message::Snapshot {
            tenant: Arc::clone(&coverage.caller.tenant),
            commits: Arc::clone(&coverage.commits),
            reply,
        });
        taken
            .await
            .map_err(ask_error)?
            .map_err(|error| lookup_error(&error))
    });
    let snapshots = try_join_all(asked).await?.into_iter();
    let all: Vec<LiveRun> = snapshots.flat_map(|one| one.runs).collect();
    let parts = runs::divide(&all, shards.count(), |a, b| {
        a.run.partition != b.run.partition
    });
    Ok(parts
        .map(|runs| LivePart::Local(shards.clone(), runs.into()))
        .collect())
}

pub fn units(
    shards: &Shards,
    all: &Arc<[LiveRun]>,
    workers: usize,
    needs_whole_traces: bool,
) -> Vec<LiveUnit> {
    // Offsets divide only the records of one partition.
    let is_one_log = all
        .iter()
        .all(|live| live.run.partition == all[0].run.partition);
    let mut from = 0;
    let unit = |own: &[LiveRun]| {
        let last = own.last().filter(|_| is_one_log);
        let to = last.map_or(u64::MAX, |last| {
            last.run.records[last.records.end - 1].offset + 1
        });
        let offsets = std::mem::replace(&mut from, to)..to;
        let (runs, traces) = match needs_whole_traces {
            true => (Arc::clone(all), Some(LiveTraces::EndingIn(offsets))),
            false => (own.into(), None),
        };
        LiveUnit {
            part: LivePart::Local(shards.clone(), runs),
            traces,
            bytes: own.iter().map(LiveRun::bytes).sum(),
        }
    };
    runs::divide(all, workers, |_, _| is_one_log || !needs_whole_traces)
        .map(unit)
        .collect()
}

pub async fn run(
    shards: &Shards,
    querier: &Querier,
    job: &Arc<QueryJob>,
    runs: &Arc<[LiveRun]>,
    traces: Option<LiveTraces>,
) -> Result<JobAnswer, TraceSourceError> {
    let (job, runs) = (Arc::clone(job), Arc::clone(runs));
    shards
        .run(querier, |reply| Message::QueryLive {
            job,
            runs,
            traces,
            reply,
        })
        .await
}

pub async fn gather(
    runs: &[LiveRun],
    traces: &[TraceId],
    max_bytes: usize,
) -> Result<(Vec<SpanBatch>, usize), Error> {
    match (runs::gather_page(runs, traces, max_bytes).await?, traces) {
        ((_, 0), [first, ..]) => Ok((runs::gather(runs, &[*first]).await?, 1)),
        (page, _) => Ok(page),
    }
}
