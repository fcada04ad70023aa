//! The cost of a span, and of a minute's evaluation, for 600 operations of 40 services.

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use vivace_anomaly::{Detectors, Sensitivity};
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_sampling::operations::Operations;
use vivace_testkit::span_row;

const SPANS: usize = 24_000;
const PARTITIONS: usize = 12;

/// Chains of 8 spans, of which every second is an HTTP server span with a route.
fn batch(spans: usize, random: &mut fastrand::Rng) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    let scope = builder
        .scope(StringId(0), StringId(0), 0, StringId(0))
        .unwrap();
    let add = |builder: &mut SpanBatchBuilder, owner, key: &str, value: &str| {
        let (key, value) = (builder.intern(key), builder.intern(value));
        builder.attribute(owner, key, Value::string(value));
    };
    for _ in 0..spans / 8 {
        let (trace, first) = (TraceId(random.u128(..).to_le_bytes()), random.u64(..600));
        for depth in 0..8 {
            let operation = (first + depth * 7) % 600;
            add(
                &mut builder,
                Owner::Resource,
                "telemetry.sdk.language",
                "java",
            );
            add(
                &mut builder,
                Owner::Resource,
                "service.name",
                &format!("service-{}", operation / 15),
            );
            let resource = builder.resource(0, StringId(0), &[]).unwrap();
            let route = format!("/api/v2/orders-{operation}/{{id}}");
            for key in [
                "http.request.method",
                "url.scheme",
                "url.path",
                "server.address",
                "user_agent.original",
            ] {
                add(&mut builder, Owner::Span, key, "text");
            }
            add(&mut builder, Owner::Span, "http.route", &route);
            let name = match operation % 2 {
                0 => format!("GET {route}"),
                _ => format!("SELECT orders_{operation}"),
            };
            let row = SpanRow {
                name: builder.intern(&name),
                kind: 2 + (operation % 2) as i32,
                start_unix_nano: depth,
                end_unix_nano: random.u64(2_000_000..9_000_000),
                parent_span_id: (depth > 0).then_some(SpanId(depth.to_le_bytes())),
                ..span_row(trace, SpanId((depth + 1).to_le_bytes()), resource, scope)
            };
            builder.end_span(row).unwrap();
        }
    }
    builder.finish().unwrap()
}

fn bench(criterion: &mut Criterion) {
    for size in [8, 400] {
        let mut random = fastrand::Rng::with_seed(1);
        let batches: Vec<SpanBatch> = (0..SPANS / size)
            .map(|_| batch(size, &mut random))
            .collect();
        let (detectors, mut operations, mut now) = (
            Detectors::new(64 << 20),
            Operations::default(),
            1_800_000_000,
        );
        let mut observers = [0; PARTITIONS].map(|_| detectors.observer("", Sensitivity::Medium));
        let mut group = criterion.benchmark_group(format!("{size} spans a batch"));
        group.throughput(Throughput::Elements(SPANS as u64));
        group.bench_function("operations", |bencher| {
            bencher.iter(|| {
                batches
                    .iter()
                    .map(|batch| operations.read(&batch.view()).len())
                    .sum::<usize>()
            });
        });
        group.bench_function("operations, detection and evaluation", |bencher| {
            bencher.iter(|| {
                for (number, batch) in batches.iter().enumerate() {
                    let (view, observer) = (batch.view(), &mut observers[number % PARTITIONS]);
                    observer.observe(&view, operations.read(&view), now);
                    observer.selected(&view, |run| _ = black_box(run));
                }
                now += 60;
                detectors.advance(now);
            });
        });
    }
}

criterion_group!(benches, bench);
criterion_main!(benches);
