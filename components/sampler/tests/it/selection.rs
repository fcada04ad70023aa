//! Copying the spans of a step.

use serde_json::json;
use vivace_model::{Partitions, SpanBatch};
use vivace_sampler::limits::BATCH_BYTES;
use vivace_sampler::{Copier, RowSelection, Rows};
use vivace_sampling::TraceState;

use crate::support::*;

/// What the first step forwards to one partition, without `LUCKY`.
fn redacted(driver: &Driver<'_>, log: &Log) -> Vec<SpanBatch> {
    let part = &driver.history[0].step.parts[0];
    let batches = log.records[..part.to as usize]
        .iter()
        .map(|record| &record.batch);
    let mut selection = RowSelection::new(part, Rows::Due, batches, &Partitions::new(1), |id| {
        *id == LUCKY
    });
    let copier = &mut Copier::default();
    std::iter::from_fn(|| selection.next(copier).unwrap()).collect()
}

#[test]
fn batches_are_bounded_and_leave_out_redacted_traces() {
    let mut spans = vec![span(LUCKY, 1).failed()];
    spans.resize(40_001, span(UNLUCKY, 1).failed());
    let log = Log::of(&spans);
    for set in [Some(&usual()), None] {
        let mut driver = Driver::new(&log, &usual());
        driver.run_until(5000).change_policies(TENANT, set);
        let batches = redacted(driver.finish(), &log);
        assert!(batches.len() > 1);
        assert!(
            batches
                .iter()
                .all(|batch| batch.as_bytes().len() < BATCH_BYTES * 5 / 4)
        );
        assert!(
            batches
                .iter()
                .all(|batch| batch.view().find_trace(LUCKY).is_none())
        );
        assert_eq!(
            batches
                .iter()
                .map(|batch| batch.view().span_count())
                .sum::<usize>(),
            40_000
        );
    }
}

#[test]
fn stamps_and_policy_names_survive_when_records_share_a_batch() {
    // The records have equal resources, and each brings a new threshold or policy.
    let spans = (0..20).flat_map(|number| {
        [
            span(LUCKY, number),
            span(id(number as u128 + 1), number).failed(),
        ]
    });
    let spans: Vec<Span> = spans
        .enumerate()
        .map(|(at, span)| Span {
            at: at as u64,
            ..span
        })
        .collect();
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &usual());
    let stamps = driver.finish().stamps(spans.len());
    assert_eq!(stamps, [Stamp::th("f333"), Stamp::th("0")].repeat(20));
    assert!(driver.forwarded.len() <= 6);
    for view in driver.forwarded.iter().map(|batch| batch.view()) {
        assert!(
            view.spans()
                .all(|span| span.attributes().get("at.policy").is_some())
        );
    }
}

/// A consistent sampler that follows takes `rv`, or else the last 7 bytes of the trace ID.
#[test]
fn the_randomness_of_a_kept_span_reaches_its_threshold() {
    let mut random = fastrand::Rng::with_seed(1);
    let spans: Vec<Span> = (0..1000)
        .map(|at| Span {
            state: ["", "ot=th:0"][at as usize % 2],
            ..span(random_id(&mut random), at)
        })
        .collect();
    let log = Log::of(&spans);
    let salted = json!({"sampling_percentage": 10, "hash_salt": "pepper"});
    let with_randomness = |name| with(set_of(&[floor(10.0)]), "randomness", name);
    let sets = ["auto", "hash", "trace_id"].map(with_randomness);
    for set in sets
        .into_iter()
        .chain([set_of(&[policy("probabilistic", salted)])])
    {
        let mut driver = Driver::new(&log, &set);
        assert_about(driver.finish().forwarded_spans(), spans.len(), 0.1);
        for view in driver.forwarded.iter().map(|batch| batch.view()) {
            for span in view.spans() {
                let state = TraceState::parse(span.trace_state());
                let of_id = u128::from_be_bytes(span.trace_id().0) as u64 & (u64::MAX >> 8);
                let randomness = state.randomness.unwrap_or(of_id);
                assert!(
                    state.threshold.unwrap().keeps(randomness),
                    "{set}: {state:?}"
                );
            }
        }
    }
}
