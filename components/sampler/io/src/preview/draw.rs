//! A sampler's part of a preview: it lists its recent records, and copies a sample of their traces. It runs as a query.

use foldhash::{HashMap, HashSet};
use vivace_model::{Sizes, SpanBatchBuilder, TraceId};
use vivace_query_frontend_io::RecentRange;
use vivace_sampler::PreviewSample;
use vivace_shards::memory::{Kind, charge};
use vivace_shards::{BoxError, breathe};

use super::message::{Draw, Drawn, Trace};
use crate::limits::{DRAWN_BATCH_BYTES, DRAWN_BYTES};
use crate::node::Context;
use crate::session::Partition;
use crate::unsampled::{self, TraceReader};

const NANOS: u64 = 1_000_000_000;

pub async fn answer(
    context: &Context,
    partition: &Partition,
    tenant: &str,
    draw: Draw,
) -> Result<Drawn, BoxError> {
    let Some(range) = draw.range else {
        return Ok(list(partition, tenant, draw.since));
    };
    let range = range.of(partition.recent.partition);
    if partition.recent.end() < range.end {
        return Err("the sampler has restarted, and is reading the partition again".into());
    }
    let sample = PreviewSample {
        seed: draw.seed,
        highest: draw.highest,
    };
    let mut drawn = read(context, partition, tenant, &range, sample).await?;
    if partition.sampler.borrow().floor() > range.offsets.start {
        drawn.complete_since = unsampled::complete_since(partition) / NANOS;
    }
    Ok(drawn)
}

fn list(partition: &Partition, tenant: &str, since: u64) -> Drawn {
    let first = partition.recent.arrivals.zones.borrow().offset_at(since);
    let first = first.max(partition.sampler.borrow().floor());
    let mut ranges = unsampled::ranges(partition, tenant, &(0..=u64::MAX));
    ranges.retain(|range| range.offsets.end > first);
    if let Some(oldest) = ranges.last_mut().filter(|one| one.offsets.start < first) {
        let offsets = &mut oldest.offsets;
        let share = (offsets.end - first) as f64 / (offsets.end - offsets.start) as f64;
        (offsets.start, oldest.bytes) = (first, (oldest.bytes as f64 * share) as u64);
    }
    Drawn {
        ranges: ranges.iter().map(Into::into).collect(),
        complete_since: unsampled::complete_since(partition) / NANOS,
        ..Drawn::default()
    }
}

async fn read(
    context: &Context,
    partition: &Partition,
    tenant: &str,
    range: &RecentRange,
    sample: PreviewSample,
) -> Result<Drawn, BoxError> {
    let recent = &partition.recent;
    let detector = context.shared.learning.detectors().get(tenant);
    let mut reader = TraceReader::open(context, partition, tenant, range).await?;
    let (mut drawn, mut builder) = (Drawn::default(), SpanBatchBuilder::new());
    let mut memory = charge(0, Kind::Query);
    while let Some(part) = reader.next().await? {
        let (mut spans, mut anomalous) = (HashMap::<TraceId, u64>::default(), HashSet::default());
        let (mut seen, mut received) = (HashSet::default(), HashMap::<TraceId, u64>::default());
        for batch in &part.batches {
            let view = batch.view();
            // A client's retry repeats all spans that a request has of a trace.
            let own = view.trace_runs().filter(|(id, rows)| {
                let first = view.identity(rows.start);
                part.traces.contains(id) && seen.insert((*id, first, rows.len()))
            });
            let own = own.inspect(|(id, rows)| *spans.entry(*id).or_default() += rows.len() as u64);
            let runs: Vec<_> = own.filter(|(id, _)| sample.contains(*id)).collect();
            if !runs.is_empty() {
                let mut sizes = Sizes::new(&view);
                for (id, rows) in &runs {
                    *received.entry(*id).or_default() += sizes.of(rows.clone());
                }
                let rows: Vec<_> = runs.into_iter().map(|(_, rows)| rows).collect();
                builder.append_row_ranges(&view, rows)?;
                if let Some(detector) = &detector {
                    detector.selected(&view, |run| _ = anomalous.insert(view.trace_run(run).0));
                }
            }
            if builder.estimated_bytes() >= DRAWN_BATCH_BYTES {
                flush(&mut builder, &mut drawn);
                let bytes: usize = drawn.batches.iter().map(|batch| batch.len()).sum();
                if bytes > DRAWN_BYTES {
                    return Err(format!("the traces of a range exceed {DRAWN_BYTES} bytes").into());
                }
                memory.try_resize(bytes as u64)?;
            }
            breathe().await;
        }
        for (id, spans) in spans {
            drawn.spans += spans as f64;
            drawn.squares += spans as f64 * spans as f64;
            if sample.contains(id) {
                let offsets = recent.store.offsets_of(tenant, recent.partition, id);
                let last = offsets.into_iter().filter(|one| *one < range.until).max();
                let number = u128::from_be_bytes(id.0);
                drawn.traces.push(Trace {
                    high: (number >> 64) as u64,
                    low: number as u64,
                    second: (recent.arrivals.zones.borrow()).second_of(last.unwrap_or(0)),
                    is_anomalous: anomalous.contains(&id),
                    bytes: received
                        .get(&id)
                        .map(|bytes| u32::try_from(*bytes).unwrap_or(u32::MAX)),
                });
            }
            breathe().await;
        }
    }
    if let lost @ 1.. = reader.lost_records() {
        return Err(format!("{lost} records in the sampler's files are damaged").into());
    }
    flush(&mut builder, &mut drawn);
    let first = recent
        .arrivals
        .zones
        .borrow()
        .second_of(range.offsets.start);
    drawn.first = (drawn.spans > 0.0).then_some(first);
    Ok(drawn)
}

fn flush(builder: &mut SpanBatchBuilder, drawn: &mut Drawn) {
    let batch = builder.finish();
    drawn
        .batches
        .extend(batch.map(|batch| batch.as_bytes().clone()));
    builder.clear();
}
