//! The metrics generator on one shard: counting spans, and handing the series over.

use std::cell::LazyCell;

use criterion::{BatchSize, Criterion, SamplingMode, Throughput};
use vivace_config::blocks::generator::MetricsGenerator;
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_metrics_generator::{Generator, GeneratorSettings, Totals, resolve};
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};

const NOW_MS: i64 = 1_700_000_000_000;
const SPANS_PER_BATCH: u64 = 1000;
const BATCHES: u64 = 400;
const SERVICES: u64 = 10;

/// Calls of `names` operations of each service: client and server, six attributes each.
fn batch(first_trace: u64, names: u64) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    let b = &mut builder;
    let scope = b.scope(StringId(0), StringId(0), 0, StringId(0)).unwrap();
    for trace in first_trace..first_trace + SPANS_PER_BATCH / 2 {
        // Spread over all operations.
        let random = trace.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
        let mut trace_id = [0; 16];
        trace_id[..8].copy_from_slice(&random.to_be_bytes());
        trace_id[8..].copy_from_slice(&trace.to_be_bytes());
        for side in 0..2 {
            let service = (random + side) % SERVICES;
            for (key, value) in [
                ("service.name", format!("service-{service}")),
                ("service.namespace", "shop".to_owned()),
                ("k8s.pod.name", format!("service-{service}-7d9c5f")),
            ] {
                let (key, value) = (b.intern(key), b.intern(&value));
                b.attribute(Owner::Resource, key, Value::string(value));
            }
            let resource = b.resource(0, StringId(0), &[]).unwrap();
            for (key, value) in [
                ("url.path", format!("/api/things/{}", random % 5000)),
                ("http.method", "GET".to_owned()),
                ("user", format!("user-{}", random % 777)),
                ("net.peer.name", format!("10.0.0.{}", random % 99)),
                ("region", "eu".to_owned()),
            ] {
                let (key, value) = (b.intern(key), b.intern(&value));
                b.attribute(Owner::Span, key, Value::string(value));
            }
            let key = b.intern("http.status_code");
            b.attribute(Owner::Span, key, Value::int(200));
            let start_unix_nano = NOW_MS as u64 * 1_000_000 - random % 10_000_000_000;
            let row = SpanRow {
                trace_id: TraceId(trace_id),
                span_id: SpanId((side + 1).to_be_bytes()),
                parent_span_id: (side == 1).then_some(SpanId(1_u64.to_be_bytes())),
                name: b.intern(&format!("operation {}", random / SERVICES % names)),
                kind: 3 - side as i32,
                start_unix_nano,
                end_unix_nano: start_unix_nano + random % 3_000_000_000,
                status_code: 0,
                status_message: StringId(0),
                trace_state: StringId(0),
                flags: 0,
                dropped_attributes_count: 0,
                dropped_events_count: 0,
                dropped_links_count: 0,
                resource,
                scope,
            };
            b.end_span(row).unwrap();
        }
    }
    builder.finish().unwrap()
}

/// `max_active_series` = 0: no limit.
fn tenant(processor: &str, max_active_series: u64) -> GeneratorSettings {
    let mut limits = GeneratorLimits {
        processors: vec![processor.to_owned()],
        max_active_series,
        ..GeneratorLimits::default()
    };
    limits.processor.span_metrics.dimensions =
        ["http.method", "http.status_code"].map(String::from).into();
    resolve(&MetricsGenerator::default(), &limits, "tenant", "host").0
}

fn batches(names: u64) -> Vec<SpanBatch> {
    let first_traces = (0..BATCHES).map(|number| number * SPANS_PER_BATCH / 2);
    first_traces.map(|first| batch(first, names)).collect()
}

fn generator_after(settings: &GeneratorSettings, batches: &[SpanBatch]) -> Generator {
    let mut generator = Generator::new(settings);
    batches
        .iter()
        .for_each(|batch| generator.push(batch, NOW_MS));
    generator
}

fn print_memory(settings: &GeneratorSettings, batches: &[SpanBatch]) {
    let mut generator = generator_after(settings, batches);
    let shard_bytes = generator.series_bytes() as u64;
    let mut totals = Totals::new(settings.totals.clone());
    totals.add(generator.take(NOW_MS).delta, NOW_MS);
    let series = totals.stats().active_series;
    println!(
        "\n{series} series: {} bytes per series on a shard, {} in the totals",
        shard_bytes / series,
        totals.heap_bytes() as u64 / series,
    );
}

/// Counts the second half of the spans, after the first half has created their series.
pub fn push(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("span_metrics_push");
    group.sampling_mode(SamplingMode::Flat);
    group.throughput(Throughput::Elements(BATCHES / 2 * SPANS_PER_BATCH));
    for (names, limit) in [(26, 0), (2600, 0), (2600, 10_000)] {
        let settings = tenant("span-metrics", limit);
        let input = LazyCell::new(|| {
            let batches = batches(names);
            print_memory(&settings, &batches);
            batches
        });
        group.bench_function(
            format!("names={names}/max_active_series={limit}"),
            |bencher| {
                let (first, second) = input.split_at(input.len() / 2);
                bencher.iter_batched_ref(
                    || generator_after(&settings, first),
                    |generator| {
                        second
                            .iter()
                            .for_each(|batch| generator.push(batch, NOW_MS))
                    },
                    BatchSize::PerIteration,
                );
            },
        );
    }
}

/// Hands over a label set for each span: when all have changed, when none has, and when all are stale.
pub fn take(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("span_metrics_take");
    group.sampling_mode(SamplingMode::Flat);
    group.throughput(Throughput::Elements(BATCHES * SPANS_PER_BATCH));
    let settings = tenant("span-metrics-count", 0);
    let input = LazyCell::new(|| batches(1 << 40));
    let stale_at = NOW_MS + settings.totals.stale_ms + 1;
    for (name, was_taken, now_ms) in [
        ("changed", false, NOW_MS),
        ("unchanged", true, NOW_MS),
        ("stale", true, stale_at),
    ] {
        let prepare = || {
            let mut generator = generator_after(&settings, &input);
            if was_taken {
                generator.take(NOW_MS);
            }
            generator
        };
        group.bench_function(name, |bencher| {
            bencher.iter_batched_ref(
                prepare,
                |generator| generator.take(now_ms),
                BatchSize::PerIteration,
            );
        });
    }
}
