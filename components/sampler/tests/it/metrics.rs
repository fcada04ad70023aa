//! The metrics. They belong to the process, so each test runs in its own.

use fastrand::Rng;
use vivace_sampler::{PartitionMetrics, SamplerSettings};
use vivace_testkit::{Result, child};

use crate::cases::{ids_that_count_up, late_retry};
use crate::support::*;

fn in_own_process(test: impl FnOnce()) -> Result {
    if child::argument().is_none() {
        return child::run(&mut child::command("metrics")?);
    }
    test();
    Ok(())
}

fn value(series: &str) -> Option<f64> {
    let text = vivace_shards::metrics::render();
    let mut lines = text.lines();
    lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

#[track_caller]
fn check(expected: &[(&str, f64)]) {
    for (series, expected) in expected {
        assert_eq!(value(series), Some(*expected), "{series}");
    }
}

#[test]
fn case_03_one_revision_is_counted() -> Result {
    in_own_process(|| {
        let log = Log::of(&late_retry(90_000));
        let (mut driver, partition) = (Driver::new(&log, &usual()), PartitionMetrics::new(7));
        partition.show(&driver.run_until(5000).sampler);
        check(&[
            (r#"at_undecided_traces{partition="7"}"#, 1.0),
            (r#"at_index_entries{partition="7"}"#, 0.0),
        ]);
        partition.show(&driver.run_until(120_000).sampler);
        check(&[
            (r#"at_revisions_total{tenant="t0"}"#, 1.0),
            (r#"at_input_spans_total{tenant="t0"}"#, 4.0),
            (r#"at_early_spans_total{tenant="t0"}"#, 0.0),
            (r#"at_traces_total{result="dropped",tenant="t0"}"#, 1.0),
            (r#"at_traces_total{result="kept",tenant="t0"}"#, 0.0),
            (r#"at_late_spans_total{result="kept",tenant="t0"}"#, 1.0),
            (r#"at_kept_spans_total{policy="errors",tenant="t0"}"#, 1.0),
            (
                r#"at_votes_total{mode="enforce",outcome="match",policy="errors",tenant="t0"}"#,
                1.0,
            ),
            (
                r#"at_votes_total{mode="enforce",outcome="match",policy="floor",tenant="t0"}"#,
                2.0,
            ),
            (r#"at_undecided_traces{partition="7"}"#, 0.0),
            (r#"at_index_entries{partition="7"}"#, 1.0),
            (r#"at_recent_seconds{partition="7"}"#, 120.0),
            (r#"at_decision_retention_seconds{partition="7"}"#, 20.0),
            (
                r#"at_state_bytes{partition="7"}"#,
                driver.sampler.bytes() as f64,
            ),
        ]);
        drop(partition);
        assert_eq!(value(r#"at_index_entries{partition="7"}"#), None);
    })
}

#[test]
fn case_14_the_weight_sum_ratio_shows_ids_that_are_not_random() -> Result {
    in_own_process(|| {
        let (random, counting) = (&mut Rng::with_seed(14), ids_that_count_up());
        let mut spans = counting.clone();
        spans.extend(counting.iter().map(|span| span.of(1)));
        spans.extend(counting.iter().map(|span| Span {
            trace: random_id(random),
            ..span.of(2)
        }));
        let (log, document) = (Log::of(&spans), set_of(&[floor(5.0)]));
        let mut driver = Driver::new(&log, &document);
        driver.change_policies("t1", Some(&with(document, "randomness", "hash")));
        driver.finish();
        let ratio =
            |tenant| value(&format!(r#"at_weight_sum_ratio{{tenant="{tenant}"}}"#)).unwrap();
        assert_eq!(ratio("t0"), 0.0);
        // Four standard deviations.
        assert_within(ratio("t1"), 1.0, 0.056);
        assert_within(ratio("t2"), 1.0, 0.056);
    })
}

#[test]
fn limits_early_decisions_and_tenants_without_policies_are_shown() -> Result {
    in_own_process(|| {
        let random = &mut Rng::with_seed(1);
        let mut spans: Vec<Span> = (0..30_000)
            .map(|number| span(random_id(random), number / 100 * 100))
            .collect();
        spans.push(span(LUCKY, 0).of(1));
        let log = Log::of(&spans);
        let mut driver = Driver::with(
            SamplerSettings {
                memory_bytes: 1 << 20,
                ..settings()
            },
            &log,
            &set_of(&[rate(100)]),
        );
        driver.change_policies("t1", None);
        driver.finish();
        let kept = driver.forwarded_spans() as f64 - 1.0;
        check(&[
            (r#"at_input_spans_total{tenant="t0"}"#, 30_000.0),
            (
                r#"at_kept_spans_total{policy="rate_limiting",tenant="t0"}"#,
                kept,
            ),
            (r#"at_kept_spans_total{policy="_none",tenant="t1"}"#, 1.0),
        ]);
        // Early decisions don't loosen a limit.
        assert_within(kept, 3100.0, 0.1);
        assert!(value(r#"at_early_spans_total{tenant="t0"}"#).unwrap() > 20_000.0);
        assert!(value(r#"at_cap_factor{scope="rate_limiting",tenant="t0"}"#).unwrap() < 0.5);
    })
}
