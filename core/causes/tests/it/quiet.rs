//! Without a fault there is no cause.

use vivace_causes::{Parent, Recorder, Span, Status, rank};
use vivace_model::TraceId;

use crate::world::{Fault, Traffic, compare};

/// Baselines and observed traffic that differ in everything but their health.
fn pairs() -> Vec<(&'static str, Traffic, Traffic)> {
    let of = Traffic::of;
    let mixed = |mix| Traffic { mix, ..of(300) };
    let sampled = |traces| Traffic {
        keep: Some(0.05),
        ..of(traces)
    };
    let noisy = Traffic {
        noise: 0.15,
        ..of(100)
    };
    vec![
        ("few traces", of(25), of(25)),
        ("more traffic", of(40), of(600)),
        ("less traffic", of(600), of(30)),
        (
            "another mix",
            mixed([0.1, 0.05, 0.85]),
            mixed([0.1, 0.85, 0.05]),
        ),
        ("a new kind of request", mixed([0.5, 0.5, 0.0]), of(300)),
        ("two modes", noisy.clone(), noisy),
        ("a sampled baseline", sampled(1000), of(300)),
        ("both sampled", sampled(1000), sampled(500)),
        (
            "cut traces",
            of(300),
            Traffic {
                cut: 0.4,
                ..of(300)
            },
        ),
    ]
}

/// The share of false alarms in each of `pairs`.
fn false_alarms(trials: u64) -> Vec<f64> {
    let shares = pairs().into_iter().map(|(name, baseline, observed)| {
        // Fixed seeds: a tolerance that other seeds would miss now and then.
        let reports = (0..trials).map(|seed| compare(&baseline, &observed, seed));
        let loud: Vec<_> = reports.filter(|report| !report.causes.is_empty()).collect();
        println!("{name}: {} false alarms in {trials}", loud.len());
        for report in loud.iter().take(3) {
            println!("  {}", report.causes[0].findings[0].message);
        }
        loud.len() as f64 / trials as f64
    });
    shares.collect()
}

#[test]
fn healthy_traffic_has_no_cause() {
    let shares = false_alarms(40);
    assert!(shares.iter().all(|share| *share <= 0.1), "{shares:?}");
    assert!(
        shares.iter().sum::<f64>() <= 0.03 * shares.len() as f64,
        "{shares:?}"
    );
}

#[test]
#[ignore = "takes a minute"]
fn healthy_traffic_has_no_cause_in_many_trials() {
    let shares = false_alarms(500);
    assert!(shares.iter().all(|share| *share <= 0.05), "{shares:?}");
}

#[test]
fn a_recovery_is_no_change() {
    let healthy = Traffic::of(500);
    let faults = [
        Fault::Slow("stock", 40.0),
        Fault::NPlusOne,
        Fault::Errors("bank"),
    ];
    let report = compare(&healthy.with(&faults), &healthy, 1);
    assert_eq!(report.status, Status::Unchanged, "{:?}", report.causes);
}

#[test]
fn longer_requests_without_a_cause_are_mentioned() {
    let mixed = |mix| Traffic {
        mix,
        ..Traffic::of(500)
    };
    let [carts, payments] = [[0.8, 0.1, 0.1], [0.1, 0.1, 0.8]].map(mixed);
    let is_mentioned = |baseline: &Traffic, observed: &Traffic| {
        let report = compare(baseline, observed, 1);
        assert_eq!(report.status, Status::Unchanged, "{:?}", report.causes);
        report.message.contains("But the average request takes")
    };
    assert!(is_mentioned(&carts, &payments) && !is_mentioned(&payments, &carts));
}

#[test]
fn cut_traces_are_left_out_and_counted() {
    let report = compare(
        &Traffic::of(300),
        &Traffic {
            cut: 0.5,
            ..Traffic::of(300)
        },
        1,
    );
    assert_eq!(report.traces + report.incomplete_traces, 300);
    assert!((120..180).contains(&report.incomplete_traces), "{report:?}");
    assert!(report.message.contains("incomplete traces"), "{report:?}");
}

#[test]
fn too_few_traces_are_not_judged() {
    let slow = |traces| Traffic::of(traces).with(&[Fault::Slow("web", 1000.0)]);
    for (baseline, observed) in [(0, 0), (0, 100), (100, 0), (9, 100), (100, 9)] {
        let report = compare(&Traffic::of(baseline), &slow(observed), 1);
        assert_eq!(
            (report.status, report.causes.len()),
            (Status::InsufficientData, 0)
        );
        assert!(report.duration.is_finite() && report.baseline_duration.is_finite());
    }
}

#[test]
fn a_caller_that_does_not_wait_has_no_gap() {
    // Client spans of 20 ms, with a child of this kind and duration.
    let summary = |kind: u8, millis: u64| {
        let mut recorder = Recorder::default();
        let span = |service, parent, kind, millis: u64| Span {
            service,
            parent,
            kind,
            duration: millis * 1_000_000,
            critical_time: millis * 1_000_000,
            weight: 1.0,
            ..Span::default()
        };
        let client = span(recorder.name("a"), Parent::Root, 3, 20);
        let child = span(recorder.name("b"), Parent::At(0), kind, millis);
        (0..50).for_each(|id| recorder.add(TraceId([id; 16]), &[client, child]));
        recorder.finish()
    };
    let status = |kind, before| rank(&summary(kind, before), &summary(kind, 1)).status;
    let (server, consumer) = (2, 5);
    assert_eq!(status(server, 19), Status::Changed);
    assert_eq!(status(server, 100), Status::Unchanged);
    assert_eq!(status(consumer, 19), Status::Unchanged);
}
