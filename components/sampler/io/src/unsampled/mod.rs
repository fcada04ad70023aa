//! Queries `with(unsampled=true)`: a partition's recent records are cut into ranges of offsets, and each range is one job.
//!
//! A trace belongs to the range that has its last record. The job of that range also reads the trace's other records, so it sees whole
//! traces, finds spans that were sent twice, and no other job counts them.

mod client;
mod evaluate;
pub mod message;
mod reader;
pub mod sample;
mod zones;

use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use prometheus::IntCounterVec;
use vivace_messages::block_error;
use vivace_protocol::internal::{Source, wire};
use vivace_query_frontend::TraceSourceError;
use vivace_query_frontend_io::RecentRange;
use vivace_shards::metrics::counter_vec;
use vivace_shards::{BoxError, memory};

use self::evaluate::Results;
use self::message::{Answer, RangeJob, Window};
pub use self::reader::TraceReader;
pub use self::zones::Zones;
use crate::answer::{catch_up, unconfirmed_leader};
use crate::limits::{RANGE_BYTES, RANGES_PER_BUDGET, ZONE_BYTES};
use crate::node::Context;
use crate::session::Partition;

static JOBS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    counter_vec(
        "at_unsampled_jobs_total",
        "Jobs of queries with(unsampled=true) that the sampler has run.",
        &["result"],
    )
});

/// The size of the largest ranges on this shard.
fn range_bytes() -> u64 {
    (memory::limit() / RANGES_PER_BUDGET).clamp(ZONE_BYTES, RANGE_BYTES)
}

/// The ranges that may have traces of a window (Unix nanoseconds), newest first.
pub fn ranges(
    partition: &Partition,
    tenant: &str,
    window: &RangeInclusive<u64>,
) -> Vec<RecentRange> {
    let recent = &partition.recent;
    let zones = recent.arrivals.zones.borrow();
    zones.ranges(recent.partition, tenant, window, range_bytes())
}

pub fn complete_since(partition: &Partition) -> u64 {
    let floor = partition.sampler.borrow().floor();
    let zones = partition.recent.arrivals.zones.borrow();
    zones.complete_since(floor)
}

/// A sampler that lags behind Kafka lists what it has.
pub async fn list(
    context: &Context,
    partition: &Partition,
    tenant: &str,
    window: Window,
) -> Answer {
    let unconfirmed = unconfirmed_leader(context, partition);
    let lag = catch_up(context, partition).await.err();
    let ranges = ranges(partition, tenant, &(window.start..=window.end));
    Answer {
        ranges: ranges.iter().map(Into::into).collect(),
        complete_since: complete_since(partition),
        restored: partition.restored,
        gap: lag.map(|error| error.to_string()).or(unconfirmed),
        ..Answer::default()
    }
}

/// Fails if the query should go on without this partition. Errors of the query itself are in the answer.
pub async fn run(
    context: &Context,
    partition: &Partition,
    job: RangeJob,
) -> Result<Answer, BoxError> {
    let range = job.range.ok_or("the job has no range of offsets")?;
    let range = range.of(partition.recent.partition);
    if partition.recent.end() < range.end {
        return Err("the sampler has restarted, and is reading the partition again".into());
    }
    let mut answer = Answer::default();
    let outcome = run_on(context, partition, &job.job, &range, &mut answer).await;
    let result = match &outcome {
        Ok(()) => "success",
        Err(TraceSourceError::Busy(_)) => "busy",
        Err(_) => "error",
    };
    JOBS.with_label_values(&[result]).inc();
    match outcome {
        Ok(()) => answer.complete_since = complete_since(partition),
        Err(TraceSourceError::Unavailable(why)) => return Err(why.into()),
        Err(error) => {
            answer.is_busy = matches!(error, TraceSourceError::Busy(_));
            answer.is_too_large = matches!(error, TraceSourceError::TooLarge(_));
            answer.error = Some(error.to_string());
        }
    }
    Ok(answer)
}

async fn run_on(
    context: &Context,
    partition: &Partition,
    job: &Bytes,
    range: &RecentRange,
    answer: &mut Answer,
) -> Result<(), TraceSourceError> {
    let job = Arc::new(wire::decode_job(job)?.0);
    let querier = &context.deps.querier;
    let mut reader = TraceReader::open(context, partition, &job.caller.tenant, range).await?;
    let nothing = querier.run(&job, Source::Live(Vec::new())).await;
    let mut results = Results::new(&job, nothing.map_err(|error| block_error(&error))?);
    while !results.has_enough()
        && let Some(part) = reader.next().await?
    {
        results.add(querier, part).await?;
    }
    let _copies = vivace_messages::reserve_for_encoding(results.partial())?;
    answer.partial = wire::encode_partial(results.partial())?;
    answer.gap = (reader.lost_records() > 0).then(|| {
        let lost = reader.lost_records();
        format!("{lost} records in the sampler's files are damaged")
    });
    Ok(())
}
