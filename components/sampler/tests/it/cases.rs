//! What people who run samplers have reported, as far as it is about time, late spans, limits or memory.

use fastrand::Rng;
use serde_json::{Value, json};
use vivace_sampler::SamplerSettings;

use crate::support::Attribute::Text;
use crate::support::Stamp::{Missing, Weightless};
use crate::support::*;

/// Without crashes nothing is forwarded twice.
#[track_caller]
fn sample(document: &Value, spans: &[Span]) -> Vec<Stamp> {
    let log = Log::of(spans);
    let mut driver = Driver::new(&log, document);
    let stamps = driver.finish().stamps(spans.len());
    assert_eq!(driver.forwarded_spans(), stored(&stamps));
    stamps
}

fn stored(stamps: &[Stamp]) -> usize {
    stamps.iter().filter(|stamp| stamp.is_stored()).count()
}

#[test]
fn case_01_one_decision_for_all_spans() {
    let (red, blue) = (LUCKY, UNLUCKY);
    let spans = [
        span(red, 0).with("team", Text("red")),
        span(red, 40_000).with("team", Text("red")),
        span(blue, 0).with("team", Text("blue")),
        span(blue, 40_000),
    ];
    let stamps = sample(&set_of(&[equals("team", "blue")]), &spans);
    assert_eq!(stamps, [Missing, Missing, Stamp::th("0"), Stamp::th("0")]);
}

#[test]
fn case_02_a_slow_root_comes_late() {
    let random = &mut Rng::with_seed(2);
    let ids = (0..1000).map(|_| random_id(random));
    let spans = ids.flat_map(|id| {
        [
            span(id, 0).child().millis(50),
            span(id, 45_000).millis(45_000),
        ]
    });
    let stamps = sample(&usual(), &spans.collect::<Vec<_>>());
    let count = |child| {
        stamps
            .chunks(2)
            .filter(|trace| *trace == [child, Stamp::th("0")])
            .count()
    };
    assert_about(count(Stamp::th("f333")), 1000, 0.05);
    assert_eq!(count(Stamp::th("f333")) + count(Weightless), 1000);
}

pub fn late_retry(at: u64) -> [Span; 4] {
    let healthy = span(UNLUCKY, 0);
    [
        healthy,
        healthy.child(),
        healthy.child(),
        span(UNLUCKY, at).child().failed(),
    ]
}

#[test]
fn case_03_an_error_in_a_late_retry() {
    let stamps = sample(&usual(), &late_retry(90_000));
    assert_eq!(stamps, [Weightless, Weightless, Weightless, Stamp::th("0")]);
    let stamps = sample(&usual(), &late_retry(20 * 60_000));
    assert_eq!(stamps, [Missing, Missing, Missing, Stamp::th("0")]);
}

#[test]
fn case_05_more_traces_than_num_traces() {
    let random = &mut Rng::with_seed(5);
    let mut spans: Vec<Span> = (0..200_000)
        .map(|number| span(random_id(random), number / 200 * 9).failed_if(number % 100 == 0))
        .collect();
    spans.extend([span(UNLUCKY, 0), span(UNLUCKY, 30_000).failed()]);
    let failed = json!({"name": "errors", "type": "status_code", "status_code": {"status_codes": ["ERROR"]}});
    let block =
        json!({"tail_sampling": {"decision_wait": "10s", "num_traces": 100, "policies": [failed]}});
    let log = Log::of(&spans);
    // The summaries take 28 MB. With 4 MiB the first span of the last trace is forgotten before its error comes.
    for (mib, is_early, first_span) in [
        (1024, false, Stamp::th("0")),
        (32, true, Stamp::th("0")),
        (4, true, Missing),
    ] {
        let mut driver = Driver::with(
            SamplerSettings {
                memory_bytes: mib << 20,
                ..settings()
            },
            &log,
            &block,
        );
        let stamps = driver.finish().stamps(spans.len());
        for (span, stamp) in spans.iter().zip(&stamps).take(200_000) {
            assert_eq!(
                *stamp,
                if span.has_failed {
                    Stamp::th("0")
                } else {
                    Missing
                }
            );
        }
        assert_eq!(stamps[200_000..], [first_span, Stamp::th("0")], "{mib} MiB");
        assert_eq!(driver.history[0].step.time < START + 10 * SECOND, is_early);
    }
}

#[test]
fn case_06_one_endless_trace() {
    let random = &mut Rng::with_seed(6);
    let ordinary: Vec<Span> = (0..36_000)
        .map(|number| span(random_id(random), number / 10 * 1000).failed_if(random.f64() < 0.02))
        .collect();
    let endless = (0..72_000).map(|number| span(UNLUCKY, number / 20 * 1000).child());
    let spans: Vec<Span> = ordinary.iter().copied().chain(endless).collect();
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &usual());
    let stamps = driver.finish().stamps(spans.len());
    assert_eq!(stamps[..36_000], sample(&usual(), &ordinary));
    // It is slower than 2 s at its first decision.
    assert!(
        stamps[36_000..]
            .iter()
            .all(|stamp| *stamp == Stamp::th("0"))
    );

    let log = Log::of(&spans[36_000..]);
    let mut driver = Driver::new(&log, &usual());
    let early = driver.run_until(600_000).sampler.bytes();
    assert_eq!(driver.run_until(3_590_000).sampler.bytes(), early);
}

#[test]
fn case_07_the_upper_bound_of_latency_is_of_the_whole_trace() {
    let document = set_of(&[policy(
        "latency",
        json!({"threshold_ms": 0, "upper_threshold_ms": 80}),
    )]);
    let (child, root) = (
        span(LUCKY, 1000).child().millis(20),
        span(LUCKY, 1200).millis(300),
    );
    assert_eq!(sample(&document, &[child, root]), [Missing; 2]);
    assert_eq!(
        sample(&document, &[Span { at: 1201, ..child }, root]),
        [Missing; 2]
    );
    assert_eq!(sample(&document, &[child]), [Stamp::th("0")]);
}

const LIMITED_SECONDS: u64 = 600;

/// Traces like a model, at random times. Each has its `spans` at once, and `late` more after 30 s.
fn flow(model: Span, spans_per_second: u64, spans: u64, late: u64, random: &mut Rng) -> Vec<Span> {
    let mut all = Vec::new();
    for _ in 0..LIMITED_SECONDS * spans_per_second / (spans + late) {
        let (trace, at) = (random_id(random), random.u64(..LIMITED_SECONDS * 4) * 250);
        let times = (0..spans + late).map(|number| if number < spans { at } else { at + 30_000 });
        all.extend(times.map(|at| Span { trace, at, ..model }));
    }
    all
}

/// Checks the stored spans a second of each flow, and that their weights add up: on one partition and on 12, live and as a backlog.
#[track_caller]
fn check_rates(document: &Value, flows: &[(Vec<Span>, f64)]) {
    let spans: Vec<Span> = flows.iter().flat_map(|(spans, _)| spans).copied().collect();
    for partitions in [1, 12] {
        let logs = Log::partitions(&spans, partitions);
        for is_backlog in [false, true] {
            let mut stamps = vec![Missing; spans.len()];
            for log in &logs {
                let share = 1.0 / f64::from(partitions);
                let mut driver = Driver::with(
                    SamplerSettings {
                        share,
                        ..settings()
                    },
                    log,
                    document,
                );
                if is_backlog {
                    driver.wake_at(3_600_000);
                }
                driver.finish().add_stamps(&mut stamps);
            }
            let mut left = &*stamps;
            for (sent, expected) in flows {
                let own = left.split_off(..sent.len()).unwrap();
                let rate = stored(own) as f64 / LIMITED_SECONDS as f64;
                let weights: f64 = own.iter().map(|stamp| stamp.weight()).sum();
                println!(
                    "{partitions} partitions, backlog {is_backlog}: {rate:.1} spans/s; weights {weights:.0} of {}",
                    sent.len()
                );
                assert_within(rate, *expected, 0.05);
                assert_within(weights, sent.len() as f64, 0.05);
            }
        }
    }
}

#[test]
fn case_11_a_child_without_a_share() {
    let random = &mut Rng::with_seed(11);
    let children = ["a", "b", "c"].map(|name| equals("team", name));
    let flows = [("a", 360.0), ("b", 300.0), ("c", 300.0)].map(|(name, rate)| {
        (
            flow(span(LUCKY, 0).with("team", Text(name)), 600, 5, 0, random),
            rate,
        )
    });
    check_rates(&set_of(&[composite(900, &children, &[("a", 40)])]), &flows);
}

#[test]
fn case_13_a_share_runs_out() {
    let shared = composite(
        1000,
        &[errors(), always()],
        &[("errors", 10), ("always_sample", 90)],
    );
    let failed = flow(span(LUCKY, 0).failed(), 1000, 4, 0, &mut Rng::with_seed(13));
    check_rates(&set_of(&[shared]), &[(failed, 100.0)]);
}

pub fn ids_that_count_up() -> Vec<Span> {
    (1..=100_000)
        .map(|number| span(id(number), number as u64 / 1000 * 100))
        .collect()
}

#[test]
fn case_14_ids_that_count_up() {
    let (document, spans) = (set_of(&[floor(5.0)]), ids_that_count_up());
    assert_eq!(stored(&sample(&document, &spans)), 0);
    let stamps = sample(&with(document, "randomness", "hash"), &spans);
    assert_about(stored(&stamps), 100_000, 0.05);
}

#[test]
fn case_18_hardly_any_traffic() {
    let random = &mut Rng::with_seed(18);
    let spans: Vec<Span> = (0..4320)
        .map(|number| span(random_id(random), number * 20_000))
        .collect();
    assert_about(stored(&sample(&set_of(&[floor(10.0)]), &spans)), 4320, 0.1);
}

#[test]
fn case_19_a_late_error_is_not_multiplied() {
    // The second delay is beyond the recent store. Without the policy on latency only the error decides.
    for (document, delay) in [
        (usual(), 30_000),
        (set_of(&[errors(), floor(5.0)]), 600_000),
    ] {
        let random = &mut Rng::with_seed(19);
        let traces = (0..10_000).map(|number| (random_id(random), number / 100 * 100));
        let spans = traces.flat_map(|(id, at)| [span(id, at), span(id, at + delay).failed()]);
        let stamps = sample(&document, &spans.collect::<Vec<_>>());
        let count = |at: usize| {
            stamps
                .chunks(2)
                .map(|trace| trace[at].weight())
                .sum::<f64>()
        };
        assert_eq!(count(1), 10_000.0);
        assert_about((count(0) / 20.0).round() as usize, 10_000, 0.05);
    }
}

#[test]
fn case_20_late_spans_count_against_a_limit() {
    let spans = flow(span(LUCKY, 0), 2000, 5, 5, &mut Rng::with_seed(20));
    check_rates(&set_of(&[rate(500)]), &[(spans, 500.0)]);
}

#[test]
fn a_late_threshold_of_0_does_not_toss_a_second_coin() {
    let random = &mut Rng::with_seed(21);
    let traces = (0..10_000).map(|number| (random_id(random), number / 100 * 100));
    let spans = traces.flat_map(|(id, at)| {
        let mut late = span(id, at + 30_000);
        late.state = "ot=th:0";
        [span(id, at), late]
    });
    let stamps = sample(&set_of(&[floor(5.0)]), &spans.collect::<Vec<_>>());
    assert!(
        stamps
            .chunks(2)
            .all(|trace| trace[0].weight() == trace[1].weight())
    );
    assert_about(
        stamps.iter().filter(|stamp| stamp.weight() > 0.0).count() / 2,
        10_000,
        0.05,
    );
}
