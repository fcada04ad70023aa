//! CPU time a span and memory a series, of one shard that has met all of its series before; and how long it is held up when it
//! hands over, looks through or forgets many.

use std::time::Instant;

use vivace_config::blocks::generator::MetricsGenerator;
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_metrics_generator::{Generator, GeneratorSettings, Totals, resolve};
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};

const NOW_MS: i64 = 1_700_000_000_000;
const SPANS_PER_BATCH: u64 = 1000;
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

/// What this thread has spent on a processor: other programs on the machine don't count.
fn cpu_nanos() -> u64 {
    let spent = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    spent.split(' ').next().unwrap().parse().unwrap()
}

fn tenant(processor: &str, most: u64) -> GeneratorSettings {
    let mut limits = GeneratorLimits {
        processors: vec![processor.to_owned()],
        max_active_series: most,
        ..GeneratorLimits::default()
    };
    limits.processor.span_metrics.dimensions =
        ["http.method", "http.status_code"].map(String::from).into();
    resolve(&MetricsGenerator::default(), &limits, "tenant", "host").0
}

/// `most` = 0: no limit of series.
fn run(processor: &str, names: u64, batches: u64, most: u64) {
    let settings = tenant(processor, most);
    let spans: Vec<SpanBatch> = (0..batches)
        .map(|at| batch(at * SPANS_PER_BATCH / 2, names))
        .collect();
    let mut times = Vec::new();
    let mut memory = (0, 0, 0);
    for _ in 0..5 {
        let mut generator = Generator::new(&settings);
        let (first, second) = spans.split_at(spans.len() / 2);
        first.iter().for_each(|batch| generator.push(batch, NOW_MS));
        let start = cpu_nanos();
        second
            .iter()
            .for_each(|batch| generator.push(batch, NOW_MS));
        let count = second.len() as u64 * SPANS_PER_BATCH;
        times.push((cpu_nanos() - start) / count);
        let shard = generator.series_bytes();
        let mut totals = Totals::new(settings.totals.clone());
        totals.add(generator.take(NOW_MS).delta, NOW_MS);
        memory = (totals.stats().active_series, shard, totals.heap_bytes());
    }
    times.sort_unstable();
    let (series, shard, totals) = memory;
    println!(
        "{processor:15} {series:>8} series: {:>4} ns of CPU a span ({} to {}), {:>3} bytes a series on a shard, {:>3} in the totals",
        times[2],
        times[0],
        times[4],
        shard as u64 / series.max(1),
        totals as u64 / series.max(1),
    );
}

/// Takes sets of labels that were all used, then not, then not for long.
fn hand_over(batches: u64) {
    let settings = tenant("span-metrics-count", 0);
    let mut generator = Generator::new(&settings);
    (0..batches).for_each(|at| generator.push(&batch(at * SPANS_PER_BATCH / 2, 1 << 40), NOW_MS));
    let stale_ms = settings.totals.stale_ms;
    for (what, now_ms) in [
        ("handed over", NOW_MS),
        ("looked through", NOW_MS),
        ("forgotten", NOW_MS + stale_ms + 1),
    ] {
        let mut steps = Vec::new();
        let mut take = generator.begin_take(now_ms);
        loop {
            let start = Instant::now();
            let goes_on = generator.take_some(&mut take);
            steps.push(start.elapsed().as_nanos() as u64);
            if !goes_on {
                break;
            }
        }
        drop(generator.end_take(take));
        steps.sort_unstable();
        println!(
            "{} sets of labels {what} in {} ms: {} steps of {} us, 99 % up to {} us",
            batches * SPANS_PER_BATCH,
            steps.iter().sum::<u64>() / 1_000_000,
            steps.len(),
            steps[steps.len() / 2] / 1000,
            steps[steps.len() * 99 / 100] / 1000,
        );
    }
}

fn main() {
    // `cargo test --benches` runs this too: then a little is enough.
    let full = std::env::args().any(|argument| argument == "--bench");
    let batches = if full { 400 } else { 2 };
    run("span-metrics", 26, batches, 0);
    hand_over(batches);
    if full {
        run("span-metrics", 2600, batches, 0);
        println!("With room for 10,000 series:");
        run("span-metrics", 2600, batches, 10_000);
    }
}
