//! A pinned trace is whole, and no weight changes.

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::json;
use vivace_sampler::{Pinning, SamplerSettings, TraceOutcome};

use crate::support::Stamp::{Missing, Weightless};
use crate::support::*;

#[test]
fn a_pin_brings_back_a_dropped_trace_and_later_spans_follow() {
    let times = [0, 5000, 28_000, 60_000, 3_600_000];
    let log = Log::of(&times.map(|at| span(UNLUCKY, at)));
    let mut driver = Driver::new(&log, &usual_without_latency());
    assert_eq!(
        driver.run_until(30_000).pin(TENANT, UNLUCKY),
        Pinning::Pinned
    );
    assert_eq!(driver.stamps(5)[..3], [Weightless, Weightless, Missing]);
    assert_eq!(driver.pin(TENANT, UNLUCKY), Pinning::Stored);
    driver.run_until(1_000_000).restart();
    let decision = driver.sampler.explain(TENANT, UNLUCKY).unwrap();
    assert_eq!(decision.outcome, TraceOutcome::Keep);
    let json = decision.to_json(UNLUCKY);
    assert_eq!(
        [&json["pinned"], &json["policy"], &json["probability"]],
        [&json!(true), &json!("_pinned"), &json!(null)]
    );
    assert_eq!(driver.finish().stamps(5), [Weightless; 5]);
}

fn usual_without_latency() -> serde_json::Value {
    set_of(&[errors(), floor(5.0)])
}

#[test]
fn what_the_policies_keep_of_a_pinned_trace_has_its_weight() {
    let spans = [
        span(LUCKY, 0),
        span(UNLUCKY, 0),
        span(UNLUCKY, 60_000).failed(),
    ];
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &usual_without_latency());
    driver.run_until(1000);
    assert_eq!(
        [LUCKY, UNLUCKY].map(|id| driver.pin(TENANT, id)),
        [Pinning::Pinned; 2]
    );
    let stamps = [Stamp::th("f333"), Weightless, Stamp::th("0")];
    assert_eq!(driver.finish().stamps(3), stamps);
    assert_eq!(driver.forwarded_spans(), 3);
    let decision = driver.sampler.explain(TENANT, UNLUCKY).unwrap();
    assert_eq!(decision.policy.as_deref(), Some("errors"));
}

#[test]
fn only_recent_traces_of_the_tenant_can_be_pinned() {
    let log = Log::of(&[span(LUCKY, 0), span(UNLUCKY, 0), span(id(7), 20_000)]);
    let mut driver = Driver::new(&log, &usual());
    driver.run_until(40_000);
    assert_eq!(driver.pin(TENANT, LUCKY), Pinning::Stored);
    assert_eq!(driver.pin(TENANT, id(8)), Pinning::Unknown);
    assert_eq!(driver.pin("other", UNLUCKY), Pinning::Unknown);
    // As after a redaction.
    driver.sampler.forget_before(1);
    assert_eq!(driver.pin(TENANT, UNLUCKY), Pinning::Unknown);
    assert_eq!(driver.finish().stamps(2)[1], Missing);
}

#[test]
fn a_trace_that_was_dropped_can_be_pinned_after_the_policies_are_removed() {
    let log = Log::of(&[span(id(1), 0), span(id(2), 19_000)]);
    let mut driver = Driver::new(&log, &set_of(&[errors()]));
    driver.run_until(20_000).change_policies(TENANT, None);
    driver.run_until(22_000);
    assert_eq!(driver.pin(TENANT, id(1)), Pinning::Pinned);
    assert_eq!(driver.pin(TENANT, id(2)), Pinning::Unknown);
    assert_eq!(driver.finish().stamps(2), [Weightless, Stamp::Plain]);
    assert_eq!(driver.forwarded_spans(), 2);
}

#[test]
fn pins_take_a_part_of_the_memory_and_expire() {
    let spans: Vec<Span> = (1..=4000).map(|at| span(id(at), at as u64 * 100)).collect();
    let log = Log::of(&spans);
    let settings = SamplerSettings {
        memory_bytes: 1 << 20,
        ..settings()
    };
    let mut driver = Driver::with(settings, &log, &set_of(&[errors()]));
    let mut pinned = 0;
    for one in &spans {
        let result = driver.run_until(one.at + 200).pin(TENANT, one.trace);
        assert!(matches!(result, Pinning::Pinned | Pinning::TooMany));
        pinned += usize::from(result == Pinning::Pinned);
    }
    assert!((1000..3000).contains(&pinned), "{pinned}");
    assert_eq!(driver.finish().forwarded_spans(), pinned);
    assert_eq!(driver.run_until(3 * 3_600_000).sampler.own_bytes(), 0);
}

/// Against a twin without pins that lives through the same restarts and changes of policies.
#[test]
fn whoever_crashes_pinned_traces_are_whole_and_weights_are_as_without_pins() {
    let mut brought_back = 0;
    for seed in vivace_testkit::seeds(40) {
        let (random, mut spans) = (&mut Rng::with_seed(seed), Vec::new());
        for _ in 0..300 {
            let (id, tenant, first) = (random_id(random), random.u32(..3), random.u64(..100_000));
            let spread = random.choice([1, 3000, 80_000]).unwrap();
            for _ in 0..random.usize(1..6) {
                let one = span(id, (first + random.u64(..spread)) / 100 * 100).of(tenant);
                spans.push(one.failed_if(random.f64() < 0.05));
            }
        }
        let (log, has_crashes) = (Log::of(&spans), seed % 2 == 1);
        let set = |wait| waiting(wait, set_of(&[errors(), floor(20.0)]));
        let [mut driver, mut twin] = [(); 2].map(|()| Driver::new(&log, &set(10_000)));
        let (mut asked, mut pinned) = (BTreeSet::new(), BTreeSet::new());
        for now in (1000..200_000).step_by(1000) {
            driver.run_until(now);
            twin.run_until(now);
            let one = spans[random.usize(..spans.len())];
            driver.crash = match random.u32(..12) {
                0 if has_crashes => Some(Crash::BeforeLogging),
                1 if has_crashes => Some(Crash::Forwarding(0)),
                _ => None,
            };
            let is_answered = driver.crash.is_none();
            let result = driver.pin(&tenant_name(one.tenant), one.trace);
            asked.insert(one.trace);
            if is_answered && result != Pinning::Unknown {
                pinned.insert(one.trace);
            }
            // Not taken if the pin needed no step.
            let has_crashed = !is_answered && driver.crash.take().is_none();
            if has_crashed || has_crashes && random.u32(..20) == 0 {
                driver.restart();
                twin.restart();
            } else if random.u32(..40) == 0 {
                let set = set(random.choice([500, 30_000]).unwrap());
                driver.change_policies(TENANT, Some(&set));
                twin.change_policies(TENANT, Some(&set));
            }
        }
        let with_pins = driver.finish().stamps(spans.len());
        let without = twin.finish().stamps(spans.len());
        for (at, one) in spans.iter().enumerate() {
            let allowed = match without[at] {
                Missing if pinned.contains(&one.trace) => [Weightless; 2],
                Missing if asked.contains(&one.trace) => [Missing, Weightless],
                stamp => [stamp; 2],
            };
            assert!(allowed.contains(&with_pins[at]), "seed {seed}: {one:?}");
            brought_back += usize::from(with_pins[at] != without[at]);
        }
        let stored = with_pins.iter().filter(|stamp| stamp.is_stored()).count();
        assert!(has_crashes || driver.forwarded_spans() == stored, "{seed}");
    }
    assert!(brought_back > 0);
}
