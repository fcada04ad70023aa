//! Five policies on scattered traces, one span of each in a batch. Times are for one span.

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{Criterion, criterion_group, criterion_main};
use serde_json::json;
use vivace_allocations::batch;
use vivace_sampling::{Candidate, Limiter, PolicySet, Rules};

fn rules() -> Rules {
    let probes = json!({"key": "url.path", "values": ["^/(livez|readyz)$", "/internal/ping"], "enabled_regex_matching": true});
    let document = json!({"policies": [
        {"name": "probes", "type": "drop", "body": {"drop_sub_policy": [{"type": "string_attribute", "body": probes}]}},
        {"name": "errors", "type": "status_code", "body": {"status_codes": ["ERROR"]}},
        {"name": "high", "type": "numeric_attribute", "body": {"key": "http.response.status_code", "min_value": 249}},
        {"name": "service", "type": "string_attribute", "body": {"key": "service.name", "values": ["till", "refunds"]}},
        {"name": "rows", "type": "ottl_condition", "body": {"span": [r#"attributes["rows"] > 247 and kind != SPAN_KIND_CLIENT"#]}},
        {"name": "slow", "type": "latency", "body": {"threshold_ms": 1500}},
        {"name": "floor", "type": "probabilistic", "body": {"sampling_percentage": 5}},
    ]});
    Rules::compile(&PolicySet::from_value(&document).unwrap().set, 0).unwrap()
}

fn per_span(criterion: &mut Criterion, name: &str, spans: u64, mut work: impl FnMut()) {
    criterion.bench_function(&format!("{name}/{spans}"), |bencher| {
        bencher.iter_custom(|rounds| {
            let start = Instant::now();
            (0..rounds).for_each(|_| work());
            start.elapsed() / spans as u32
        });
    });
}

fn benchmarks(criterion: &mut Criterion) {
    let (mut rules, mut summaries) = (rules(), Vec::new());
    for spans in [8, 43, 512] {
        let batch = batch(spans, 1);
        per_span(criterion, "observe", spans, || {
            rules.observe(black_box(&batch), &mut summaries)
        });
    }
    let batch = batch(512, 1);
    rules.observe(&batch, &mut summaries);
    let view = batch.view();
    let runs = view.trace_runs().zip(summaries);
    let candidates: Vec<_> = runs
        .map(|((id, _), summary)| Candidate { id, summary })
        .collect();
    let (mut limiter, mut verdicts) = (Limiter::new(&rules, 1.0), Vec::new());
    per_span(criterion, "decide", 512, || {
        rules.decide(
            &mut limiter,
            Duration::from_secs(1),
            black_box(&candidates),
            &mut verdicts,
        );
    });
}

criterion_group!(all, benchmarks);
criterion_main!(all);
