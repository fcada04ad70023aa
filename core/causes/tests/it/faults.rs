//! A planted fault is ranked first.

use vivace_causes::FindingType::{CallCount, CallGap, Errors, SelfTime};
use vivace_causes::{FindingType, Report, Status, rank};

use crate::world::{Fault, Traffic, compare};

/// With the cause, and the type of its first finding.
const FAULTS: [(Fault, &str, FindingType); 16] = [
    (Fault::Slow("stock", 40.0), "stock", SelfTime),
    (Fault::Slow("web", 20.0), "web", SelfTime),
    (Fault::Slow("orders-db", 20.0), "orders-db", SelfTime),
    // Its consumers are asynchronous, so there is no gap between the two.
    (Fault::Slow("mail", 50.0), "mail", SelfTime),
    (Fault::Slow("mailer", 200.0), "mailer", SelfTime),
    (Fault::Tail("cart", 0.05), "cart", SelfTime),
    (Fault::Pod("search"), "search", SelfTime),
    (Fault::Rollout("bank"), "bank", SelfTime),
    (Fault::Network("payment"), "payment", CallGap),
    (Fault::Network("bank"), "bank", CallGap),
    (Fault::Network("search"), "search", CallGap),
    (Fault::NPlusOne, "checkout", CallCount),
    (Fault::NewOperation("payment"), "payment", CallCount),
    (Fault::Errors("bank"), "bank", Errors),
    (Fault::Errors("orders-db"), "orders-db", Errors),
    (Fault::Down("stock"), "stock", Errors),
];

fn first(report: &Report) -> Option<(&str, FindingType)> {
    let cause = report.causes.first()?;
    Some((&*cause.service, cause.findings[0].r#type))
}

/// Each fault is first in all trials but `misses`.
fn assert_found(baseline: &Traffic, observed: &Traffic, trials: u64, misses: usize) {
    let baselines: Vec<_> = (0..trials).map(|seed| baseline.summary(2 * seed)).collect();
    let mut missed = Vec::new();
    for (fault, service, kind) in FAULTS {
        let observed = observed.with(&[fault]);
        let seeds = (0_u64..).zip(&baselines);
        let reports = seeds.map(|(seed, baseline)| rank(baseline, &observed.summary(2 * seed + 1)));
        let wrong: Vec<_> = reports
            .filter(|report| first(report) != Some((service, kind)))
            .collect();
        println!(
            "{fault:?}: first in {} of {trials}",
            trials - wrong.len() as u64
        );
        if wrong.len() > misses {
            missed.push(format!(
                "{fault:?}: {:?}",
                wrong.iter().map(first).collect::<Vec<_>>()
            ));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}

fn sampled(traces: usize) -> Traffic {
    Traffic {
        keep: Some(0.05),
        ..Traffic::of(traces)
    }
}

#[test]
fn each_kind_of_fault_is_first() {
    assert_found(&Traffic::of(1000), &Traffic::of(500), 5, 0);
}

#[test]
fn each_kind_of_fault_is_first_against_a_sampled_baseline() {
    assert_found(&sampled(12_000), &Traffic::of(600), 2, 0);
}

#[test]
#[ignore = "takes a minute"]
fn faults_are_first_in_many_trials() {
    assert_found(&Traffic::of(1000), &Traffic::of(500), 100, 5);
    assert_found(&sampled(20_000), &sampled(10_000), 10, 1);
}

fn report(faults: &[Fault]) -> Report {
    let traffic = Traffic::of(1000);
    let report = compare(&traffic, &traffic.with(faults), 1);
    assert_eq!(report.status, Status::Changed);
    report
}

fn services(report: &Report) -> Vec<&str> {
    report.causes.iter().map(|cause| &*cause.service).collect()
}

#[test]
fn a_slow_network_is_blamed_on_the_service_with_most_slow_edges() {
    for service in ["stock", "cart", "checkout", "web"] {
        let report = report(&[Fault::Network(service)]);
        assert_eq!(services(&report)[0], service, "{:?}", report.causes);
    }
}

#[test]
fn a_large_factor_that_adds_little_time_is_not_first() {
    let report = report(&[Fault::Slow("cart", 6.0), Fault::Slow("payment", 100.0)]);
    assert_eq!(
        services(&report)[..2],
        ["payment", "cart"],
        "{:?}",
        report.causes
    );
}

#[test]
fn time_that_requests_do_not_wait_for_counts_less() {
    let report = report(&[Fault::Slow("mailer", 60.0), Fault::Slow("payment", 100.0)]);
    assert_eq!(
        services(&report)[..2],
        ["payment", "mailer"],
        "{:?}",
        report.causes
    );
}

#[test]
fn a_finding_names_the_pod_or_the_version_only_if_the_change_is_there() {
    let place = |fault| {
        let found = report(&[fault]).causes[0].findings[0]
            .concentrated_in
            .clone();
        found.map(|one| format!("{}={}", one.attribute, one.value))
    };
    assert_eq!(
        place(Fault::Pod("stock")).unwrap(),
        "k8s.pod.name=stock-1-3"
    );
    assert_eq!(place(Fault::Rollout("stock")).unwrap(), "service.version=2");
    assert_eq!(place(Fault::Slow("stock", 40.0)), None);
}

#[test]
fn a_finding_has_the_size_of_the_change() {
    let traffic = Traffic {
        noise: 0.0,
        ..Traffic::of(2000)
    };
    let report = compare(&traffic, &traffic.with(&[Fault::Slow("bank", 100.0)]), 1);
    let finding = &report.causes[0].findings[0];
    let is_near = |value: f64, expected: f64| (value / expected - 1.0).abs() < 0.15;
    assert!(
        is_near(finding.observed - finding.baseline, 0.1),
        "{finding:?}"
    );
    // Three in ten requests reach the bank.
    assert!(is_near(finding.added_seconds, 0.03), "{finding:?}");
    assert!(
        finding
            .message
            .starts_with("The self time of bank: handle rose from 5."),
        "{finding:?}"
    );
    let row = &report.critical_path[0];
    assert!(
        row.service == "bank" && is_near(row.observed - row.baseline, 0.03),
        "{row:?}"
    );
    assert_eq!(row.examples, finding.examples);
    let total: f64 = report.critical_path.iter().map(|row| row.observed).sum();
    assert!((total - report.duration).abs() < 1e-9);
}

#[test]
fn sides_without_a_common_root_are_compared_as_a_whole() {
    let only = |mix| Traffic {
        mix,
        ..Traffic::of(300)
    };
    // Stock is five times as slow for searches.
    let report = compare(&only([0.0, 0.0, 1.0]), &only([0.0, 1.0, 0.0]), 1);
    assert_eq!(first(&report), Some(("stock", SelfTime)), "{report:?}");
}

#[test]
fn traces_that_always_lack_a_span_are_compared() {
    let traffic = Traffic {
        cut: 1.0,
        ..Traffic::of(500)
    };
    let report = compare(&traffic, &traffic.with(&[Fault::Errors("bank")]), 1);
    assert_eq!((report.traces, report.incomplete_traces), (500, 0));
    assert_eq!(first(&report), Some(("bank", Errors)));
}
