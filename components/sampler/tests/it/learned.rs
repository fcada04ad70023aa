//! `diversity`, `volumetric` and `keep`.

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Value, json};
use vivace_sampler::{Learning, SamplerSettings};

use crate::support::Attribute::{Number, Text};
use crate::support::*;

fn diversity(body: Value) -> Value {
    policy("diversity", body)
}

fn volumetric(percentage: f64) -> Value {
    policy("volumetric", json!({"sampling_percentage": percentage}))
}

fn keep(percentage: u32) -> Value {
    json!({"keep": format!("{percentage}%")})
}

/// Runs the samplers of one process side by side.
fn run(spans: &[Span], partitions: u32, document: &Value) -> Vec<Stamp> {
    let (logs, learning) = (Log::partitions(spans, partitions), Learning::default());
    let settings = SamplerSettings {
        share: 1.0 / f64::from(partitions),
        ..settings()
    };
    let driver = |log| Driver::with(settings, log, document).sharing(&learning);
    let mut drivers: Vec<_> = logs.iter().map(driver).collect();
    let last = spans.iter().map(|span| span.at).max().unwrap();
    for millis in (0..last + 200_000).step_by(1000) {
        for driver in &mut drivers {
            driver.run_until(millis);
        }
    }
    let mut stamps = vec![Stamp::Missing; spans.len()];
    drivers.iter().for_each(|one| one.add_stamps(&mut stamps));
    stamps
}

fn stored(stamps: &[Stamp]) -> usize {
    stamps.iter().filter(|stamp| stamp.is_stored()).count()
}

/// Traces of one span, `rate` a second.
fn roots(rate: u64, seconds: u64, mut make: impl FnMut(u64, Span) -> Span) -> Vec<Span> {
    let random = &mut Rng::with_seed(1);
    let root = |number| make(number, span(random_id(random), number * 2 / rate * 500));
    (0..rate * seconds).map(root).collect()
}

/// Adds a trace, each span a second after the one before, children first. Returns the position of its root.
fn add_trace(spans: &mut Vec<Span>, at: u64, shape: &[(u32, usize)]) -> usize {
    let first = spans.len();
    let trace = id(first as u128 + 1);
    for (position, &(name, parent)) in shape.iter().enumerate() {
        let delay = (shape.len() - position).min(8) as u64 * 1000;
        let one = span(trace, at).named(name).delayed(delay);
        spans.push(if position > 0 {
            one.child_of(first + parent)
        } else {
            one
        });
    }
    first
}

#[test]
fn a_shape_is_the_set_of_edges() {
    let huge = |leaf| [vec![(1, 0)], vec![(2, 0); 3000], vec![(leaf, 7)]].concat();
    let cases = [
        (vec![(1, 0), (2, 0), (3, 1)], true),
        (vec![(1, 0), (2, 0), (3, 1)], false),
        // The same spans, and another parent.
        (vec![(1, 0), (2, 0), (3, 0)], true),
        // Repeated calls, in another order.
        (vec![(1, 0), (3, 0), (2, 0), (3, 0)], false),
        (vec![(1, 0), (2, 0)], true),
        (huge(3), true),
        (huge(3), false),
        (huge(4), true),
    ];
    let mut spans = Vec::new();
    let traces = cases.iter().zip(0..);
    let roots = traces.map(|((shape, _), number)| add_trace(&mut spans, number * 20_000, shape));
    let roots: Vec<usize> = roots.collect();
    let kept = |body| {
        let stamps = run(&spans, 3, &set_of(&[diversity(body)]));
        Vec::from_iter(roots.iter().map(|root| stamps[*root] == Stamp::th("0")))
    };
    assert_eq!(kept(json!({})), cases.map(|(_, is_new)| is_new));
    for level in ["entry", "type"] {
        let kept = kept(json!({"level": level}));
        assert_eq!(kept.iter().rposition(|is_kept| *is_kept), Some(0));
    }
}

#[test]
fn errors_status_codes_and_attributes_are_part_of_a_fingerprint() {
    let spans = roots(10, 10, |number, span| match number % 10 {
        0 => span.failed(),
        1 => span.with("http.response.status_code", Number(404)),
        2 => span.with("http.response.status_code", Number(200)),
        3 => span.with("tier", Text("gold")),
        4 => span.with("tier", Text("free")),
        _ => span,
    });
    let kept = |body| stored(&run(&spans, 2, &set_of(&[diversity(body)])));
    assert_eq!(kept(json!({})), 4);
    assert_eq!(kept(json!({"attributes": ["tier"]})), 6);
}

#[test]
fn the_quota_holds_for_each_window_over_all_partitions() {
    let spans = roots(20, 300, |number, span| span.named(1 + number as u32 % 7));
    let document = set_of(&[diversity(json!({"window": "1m", "per_key": 3}))]);
    assert_eq!(stored(&run(&spans, 12, &document)), 7 * 3 * 5);
}

#[test]
fn only_traces_that_a_policy_can_keep_use_its_quota() {
    let tiers = ["test", "free", "gold", "gold"];
    let spans = roots(1, 4, |at, span| span.with("tier", Text(tiers[at as usize])));
    let drop = policy("drop", json!({"drop_sub_policy": [equals("tier", "test")]}));
    let gold = and(&[equals("tier", "gold"), diversity(json!({}))]);
    let stamps = run(&spans, 1, &set_of(&[drop, gold, diversity(json!({}))]));
    let kept: Vec<_> = stamps.iter().map(|stamp| stamp.is_stored()).collect();
    assert_eq!(kept, [false, true, true, false]);
}

#[test]
fn a_late_span_that_makes_a_new_shape_brings_the_trace_back() {
    let mut spans = Vec::new();
    add_trace(&mut spans, 0, &[(1, 0)]);
    for at in [20_000, 120_000] {
        let root = add_trace(&mut spans, at, &[(1, 0), (2, 0)]);
        spans[root + 1] = spans[root + 1].delayed(60_000);
    }
    let stamps = run(&spans, 1, &set_of(&[diversity(json!({}))]));
    let (kept, missing) = (Stamp::th("0"), Stamp::Missing);
    assert_eq!(stamps, [kept, kept, kept, missing, missing]);
}

#[test]
fn an_incomplete_trace_is_no_example_of_the_shape_that_it_had_at_first() {
    let mut spans = Vec::new();
    add_trace(&mut spans, 0, &[(1, 0), (2, 0)]);
    spans[1] = spans[1].delayed(30_000);
    add_trace(&mut spans, 100_000, &[(1, 0)]);
    add_trace(&mut spans, 200_000, &[(1, 0), (2, 0)]);
    let stamps = run(&spans, 1, &set_of(&[diversity(json!({}))]));
    assert_eq!((stored(&stamps[..3]), stored(&stamps[3..])), (3, 0));
}

#[test]
fn after_many_incomplete_traces_a_new_shape_waits_and_is_kept_without_more_traffic() {
    let mut spans = Vec::new();
    // One shape, of which another two spans are late each time.
    let wide: Vec<_> = (1..=30).map(|name| (name, 0)).collect();
    for number in 0..400 {
        let root = add_trace(&mut spans, number as u64 * 500, &wide);
        for late in [root + 1 + number % 29, root + 1 + number / 29] {
            spans[late] = spans[late].delayed(15_000);
        }
    }
    let rare = add_trace(&mut spans, 240_000, &wide[..2]);
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[diversity(json!({}))]));
    let trace = spans[rare].trace;
    let explained = driver.run_until(300_000).sampler.explain(TENANT, trace);
    let explained = explained.unwrap().to_json(trace);
    let reason = explained["votes"][0]["reason"].as_str().unwrap();
    assert!(
        explained["decision"] == "drop" && reason.contains("waiting"),
        "{explained}"
    );
    let stamps = driver.run_until(400_000).stamps(spans.len());
    assert_eq!(stamps[rare..], [Stamp::th("0"); 2]);
    assert!(stored(&stamps) < 110 * 30, "{}", stored(&stamps) / 30);
    // Its step is forwarded again after a start.
    driver.forwarded.clear();
    driver.restart();
    assert_eq!(stored(&driver.stamps(spans.len())), 2);
}

#[test]
fn the_rest_of_a_forgotten_trace_is_no_new_shape_but_a_late_service_has_shapes() {
    let mut spans = Vec::new();
    for second in 0..1000 {
        add_trace(&mut spans, second * 1000, &[(1, 0), (2, 0)]);
    }
    // A root and a child are sent again.
    spans.extend([200, 301].map(|position| spans[position].delayed(600_000)));
    let skewed = add_trace(&mut spans, 0, &[(3, 0)]);
    spans[skewed] = spans[skewed].delayed(600_000);
    let stamps = run(&spans, 1, &set_of(&[diversity(json!({}))]));
    let kept = [2000, 2001, skewed].map(|position| stamps[position].is_stored());
    assert_eq!(kept, [false, false, true]);
}

#[test]
fn a_change_of_policies_neither_resets_nor_repeats_what_is_learned() {
    let spans = roots(1, 100, |_, span| span);
    let (log, shapes) = (Log::of(&spans), diversity(json!({"per_key": 50})));
    let mut driver = Driver::new(&log, &set_of(std::slice::from_ref(&shapes)));
    driver.run_until(30_000);
    driver.change_policies(TENANT, Some(&set_of(&[errors(), shapes])));
    assert_eq!(stored(&driver.finish().stamps(spans.len())), 50);
}

#[test]
fn volumetric_meets_its_percentage_with_other_policies_and_prefers_rare_operations() {
    let spans = roots(200, 600, |number, span| {
        let name = match number % 1000 {
            1 => 3,
            2..=100 => 2,
            _ => 1,
        };
        span.named(name).failed_if(number % 50 == 0)
    });
    let stamps = run(&spans, 4, &set_of(&[errors(), floor(1.0), volumetric(5.0)]));
    assert_within(stored(&stamps) as f64, 0.05 * spans.len() as f64, 0.04);
    let rate = |name| {
        let all = spans.iter().zip(&stamps);
        let own = all.filter(|(span, _)| span.name == name && !span.has_failed);
        let own: Vec<Stamp> = own.map(|(_, stamp)| *stamp).collect();
        stored(&own) as f64 / own.len() as f64
    };
    assert_within(rate(2) / rate(1), 3.0, 0.15);
    assert!(rate(3) > 0.5, "{}", rate(3));
}

#[test]
fn volumetric_follows_a_change_of_traffic() {
    let mut spans = roots(2000, 60, |_, span| span.named(1));
    let before = spans.len();
    let random = &mut Rng::with_seed(2);
    let later = (0..36_000).map(|number| span(random_id(random), 60_000 + number / 20 * 1000));
    spans.extend(later.map(|span| span.named(2)));
    let stamps = run(&spans, 2, &set_of(&[volumetric(5.0)]));
    assert_within(stored(&stamps[..before]) as f64, 6000.0, 0.05);
    assert_within(stored(&stamps[before..]) as f64, 1800.0, 0.2);
}

#[test]
fn a_percentage_limit_caps_a_storm_of_errors() {
    let spans = roots(200, 600, |number, span| {
        span.failed_if(number % 100 == 0 || (number >= 60_000 && number % 2 == 0))
    });
    let stamps = run(&spans, 4, &keep(5));
    let mut calm = spans.iter().zip(&stamps).take(59_000);
    assert!(calm.all(|(span, stamp)| !span.has_failed || *stamp == Stamp::th("0")));
    assert_within(stored(&stamps[60_000..]) as f64, 3000.0, 0.1);
}

#[test]
fn five_percent_have_nearly_all_shapes_of_an_hour() {
    let mut coins = Rng::with_seed(7);
    let Workload { spans, traces } = Workload::new(1, 1000, (40, 3600), || coins.u64(..));
    let stamps = run(&spans, 4, &keep(5));
    let count = |rows: &std::ops::Range<usize>| (stored(&stamps[rows.clone()]), rows.len());
    let kept = traces.iter().filter(|(_, rows)| count(rows).0 > 0);
    let whole = kept.clone().filter(|(_, rows)| count(rows).0 == rows.len());
    let all = BTreeSet::from_iter(traces.iter().map(|(shape, _)| shape));
    let found = BTreeSet::from_iter(whole.clone().map(|(shape, _)| shape));
    let (kept, whole) = (kept.count(), whole.count());
    println!(
        "{} of {} shapes; {kept} of {} traces, {whole} whole",
        found.len(),
        all.len(),
        traces.len()
    );
    assert!(found.len() * 100 >= all.len() * 99);
    assert_within(kept as f64, 0.05 * traces.len() as f64, 0.08);
    assert!(whole * 1000 >= kept * 998);
}

/// If a span has the same threshold whatever the coins are, and counts exactly when its coin passes that, its expected weight is 1.
#[test]
fn no_threshold_depends_on_any_coin() {
    let policies = [
        errors(),
        diversity(json!({"max_percentage": 2})),
        volumetric(10.0),
    ];
    let document = with(set_of(&policies), "randomness", "trace_id");
    let workload = |coins: &mut dyn FnMut() -> u64| Workload::new(2, 1000, (40, 1000), coins).spans;
    let lucky = run(&workload(&mut || u64::MAX), 1, &document);
    let mut coins = Rng::with_seed(3);
    let spans = workload(&mut || coins.u64(..));
    let stamps = run(&spans, 1, &document);
    for ((span, stamp), lucky) in spans.iter().zip(&stamps).zip(lucky) {
        let Stamp::Threshold(threshold) = lucky else {
            panic!("{span:?} has no chance");
        };
        let is_kept = threshold.keeps(u128::from_be_bytes(span.trace.0) as u64);
        let expected = if is_kept { threshold.weight() } else { 0.0 };
        assert_eq!(stamp.weight(), expected, "{span:?}");
    }
    assert!(
        stamps
            .iter()
            .filter(|one| **one == Stamp::Weightless)
            .count()
            > 100
    );
}

#[test]
fn weighted_counts_of_keep_are_within_their_noise() {
    let mut coins = Rng::with_seed(!1);
    let Workload { spans, traces } = Workload::new(1, 2000, (200, 600), || coins.u64(..));
    let stamps = run(&spans, 4, &keep(5));
    let weight = |(_, rows): (usize, std::ops::Range<usize>)| -> f64 {
        stamps[rows].iter().map(|stamp| stamp.weight()).sum()
    };
    let weights: Vec<f64> = traces.into_iter().map(weight).collect();
    let error = weights.iter().sum::<f64>() - spans.len() as f64;
    let deviation = weights.iter().map(|one| one * one).sum::<f64>().sqrt();
    assert!(error.abs() < 3.0 * deviation, "{error} ± {deviation}");
}

#[test]
fn a_million_names_take_bounded_memory_and_leave_room_for_new_operations() {
    // A new operation that is called four times in a row, every 50 s.
    let name = |number: u64| match number % 100_000 {
        50_000..50_004 => 2_000_000 + number / 100_000,
        _ => 1 + number,
    };
    let spans = roots(2000, 500, |number, span| span.named(name(number) as u32));
    let log = Log::of(&spans);
    let settings = SamplerSettings {
        recent: std::time::Duration::from_secs(10),
        ..settings()
    };
    let document = with(keep(5), "late", json!({"retention": "10s"}));
    let mut driver = Driver::with(settings, &log, &document);
    let ((), measured) = vivace_allocations::measure(|| _ = driver.finish());
    println!(
        "counted {}, heap {}",
        driver.peak_bytes, measured.peak_bytes
    );
    assert!(driver.peak_bytes < 12 << 20 && measured.peak_bytes < 40 << 20);
    let stamps = driver.stamps(spans.len());
    assert_within(stored(&stamps) as f64, 50_000.0, 0.05);
    for calls in stamps[50_000..].chunks(100_000) {
        assert!(calls[..4].contains(&Stamp::th("0")), "{:?}", &calls[..4]);
    }
}

#[test]
fn memory_of_outlines_is_counted_and_given_back() {
    let mut coins = Rng::with_seed(1);
    let log = Log::of(&Workload::new(3, 500, (100, 400), || coins.u64(..)).spans);
    let mut driver = Driver::new(&log, &set_of(&[diversity(json!({})), volumetric(5.0)]));
    let counted = driver.run_until(400_000).sampler.own_bytes();
    assert_within(
        crate::memory::heap_bytes(&mut driver) as f64,
        counted as f64,
        0.1,
    );
    let mut driver = Driver::new(&log, &set_of(&[diversity(json!({})), volumetric(5.0)]));
    assert!(driver.run_until(1_500_000).sampler.own_bytes() < 500_000);
    assert_eq!(driver.run_until(9_000_000).sampler.bytes(), 0);
}

#[test]
fn an_outlier_is_kept_and_explained() {
    let random = &mut Rng::with_seed(1);
    let mut spans = roots(10, 2400, |_, span| {
        span.named(1).millis(random.u64(80..120))
    });
    let slow = spans.len() - 100;
    spans[slow].millis = 30_000;
    let (log, learning) = (Log::of(&spans), Learning::default());
    let document = set_of(&[policy("anomaly", json!({}))]);
    let mut driver = Driver::new(&log, &document).sharing(&learning);
    for second in (0..2430).step_by(10) {
        driver.run_until(second * 1000);
        learning.detectors().advance(START / SECOND + second);
    }
    let stamps = driver.stamps(spans.len());
    assert_eq!((stamps[slow], stored(&stamps)), (Stamp::th("0"), 1));
    let trace = spans[slow].trace;
    let explained = driver
        .sampler
        .explain(TENANT, trace)
        .unwrap()
        .to_json(trace);
    assert!(
        explained["policy"] == "anomaly" && explained["anomaly"].is_string(),
        "{explained}"
    );
}
