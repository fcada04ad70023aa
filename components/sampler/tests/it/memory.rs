//! The memory budget.

use std::hint::black_box;

use fastrand::Rng;
use serde_json::json;
use vivace_sampler::limits::STEP_TENANTS;
use vivace_sampler::{Sampler, SamplerSettings};

use crate::support::*;

/// What one record of one trace adds to `Sampler::bytes`, at most: a summary, a keep, its place in the queue and in the index.
const TRACE_BYTES: u64 = 300;

fn with_memory(memory_bytes: u64) -> SamplerSettings {
    SamplerSettings {
        memory_bytes,
        ..settings()
    }
}

/// What a sampler really holds: dropping it makes that much room for an allocation.
pub fn heap_bytes(driver: &mut Driver<'_>) -> u64 {
    const PROBE: usize = 1 << 30;
    let sampler = std::mem::replace(&mut driver.sampler, Sampler::new(settings()));
    let (_, measured) = vivace_allocations::measure(|| {
        drop(sampler);
        black_box(Vec::<u8>::with_capacity(PROBE))
    });
    (PROBE - measured.peak_bytes) as u64
}

/// Each has two spans, `excluded` milliseconds from each other.
fn traces(per_second: u64, seconds: u64, excluded: u64) -> Vec<Span> {
    let random = &mut Rng::with_seed(1);
    let traces =
        (0..per_second * seconds).map(|number| (random_id(random), number * 10 / per_second * 100));
    traces
        .flat_map(|(id, at)| [span(id, at).failed(), span(id, at + excluded)])
        .collect()
}

#[test]
fn summaries_and_keeps_go_soon_after_their_last_span() {
    let log = Log::of(&traces(100, 900, 3000));
    let document = with(usual(), "late", json!({"retention": "5m"}));
    let mut driver = Driver::new(&log, &document);
    let counted = driver.run_until(900_000).sampler.own_bytes();
    // A summary and a keep for each trace of five minutes.
    assert_within(counted as f64, 31_000.0 * (120.0 + 64.0), 0.15);
    assert_within(heap_bytes(&mut driver) as f64, counted as f64, 0.1);
}

#[test]
fn nothing_is_left_after_the_retention() {
    let log = Log::of(&traces(100, 30, 20_000));
    let mut driver = Driver::new(&log, &usual());
    driver.finish().run_until(7_300_000);
    assert_eq!(
        (driver.sampler.bytes(), driver.sampler.tenants()),
        (0, Vec::new())
    );
}

#[test]
fn short_memory_sheds_no_more_than_it_must() {
    const BUDGET: u64 = 4 << 20;
    let spans = traces(500, 200, 12_000);
    let log = Log::of(&spans);
    let mut driver = Driver::with(with_memory(BUDGET), &log, &usual());
    for second in 60..200 {
        let bytes = driver.run_until(second * 1000).sampler.bytes();
        assert!(bytes > BUDGET * 3 / 4, "{bytes} at {second} s");
    }
    assert!(
        driver
            .finish()
            .stamps(spans.len())
            .iter()
            .all(|stamp| *stamp == Stamp::th("0"))
    );
    // The slack is what comes between two calls of `expire`, and the keeps of one step.
    assert!(
        driver.peak_bytes <= BUDGET + 600 * TRACE_BYTES,
        "{}",
        driver.peak_bytes
    );
    let steps = driver.history.iter().map(|one| &one.step);
    let early = steps.filter(|step| step.time < log.times[step.done as usize - 1] + 10 * SECOND);
    assert!(early.count() < driver.history.len() / 20);

    // A start reads the decision log and the recent records without a pause.
    driver.restart();
    assert!(driver.sampler.bytes() <= BUDGET);
    driver.wake_at(230_000);
    assert!(
        driver.peak_bytes <= BUDGET + 3 * driver.read_bytes,
        "{}",
        driver.peak_bytes
    );
    assert!(driver.sampler.bytes() <= BUDGET);
}

#[test]
fn the_first_policies_of_a_tenant_stay_within_the_budget() {
    const BUDGET: u64 = 1 << 20;
    let spans = traces(200, 120, 12_000);
    let log = Log::of(&spans);
    let mut driver = Driver::with(with_memory(BUDGET), &log, &usual());
    driver.change_policies(&tenant_name(0), None);
    assert!(driver.run_until(100_000).sampler.bytes() > BUDGET * 3 / 4);
    // Only a tenant with a waiting record gets summaries of its recent traces.
    let next = &log.records[driver.sampler.lead() as usize];
    driver.sampler.set_policies(&next.tenant, None);
    driver.sampler.observe(next);
    driver.change_policies(&tenant_name(0), Some(&usual()));
    assert!(driver.sampler.own_bytes() > BUDGET / 2);
    let peak = driver.finish().peak_bytes;
    assert!(peak < BUDGET * 11 / 10, "{peak}");
    let stamps = driver.stamps(spans.len());
    let mut failed = spans.iter().zip(stamps).filter(|(span, _)| span.has_failed);
    assert!(failed.all(|(_, stamp)| stamp.is_stored()));
}

#[test]
fn a_tenant_with_a_long_wait_does_not_hold_the_memory_of_others() {
    const BUDGET: u64 = 2 << 20;
    let mut spans = traces(300, 200, 0);
    spans.extend((0..200).map(|second| span(id(second + 1), second as u64 * 1000).of(1).failed()));
    let log = Log::of(&spans);
    let mut driver = Driver::with(with_memory(BUDGET), &log, &usual());
    driver.change_policies("t1", Some(&waiting(1_800_000, usual())));
    assert!(
        driver
            .finish()
            .stamps(spans.len())
            .iter()
            .all(|stamp| *stamp == Stamp::th("0"))
    );
    assert!(
        driver.peak_bytes <= BUDGET + 400 * TRACE_BYTES,
        "{}",
        driver.peak_bytes
    );
}

#[test]
fn one_endless_trace_stays_whole_in_little_memory() {
    const BUDGET: u64 = 16 << 10;
    let spans: Vec<Span> = (0..20_000)
        .map(|number| span(UNLUCKY, number * 50).failed_if(number == 0))
        .collect();
    let log = Log::of(&spans);
    let mut driver = Driver::with(with_memory(BUDGET), &log, &set_of(&[errors()]));
    assert!(
        driver
            .finish()
            .stamps(spans.len())
            .iter()
            .all(|stamp| *stamp == Stamp::th("0"))
    );
    assert!(
        driver.peak_bytes <= BUDGET + 3 * TRACE_BYTES,
        "{}",
        driver.peak_bytes
    );
}

#[test]
fn ten_thousand_tenants() {
    const BUDGET: u64 = 4 << 20;
    let random = &mut Rng::with_seed(1);
    // Each sends a trace every 10 s. The first one waits for long, so all others get ahead of it.
    let spans = (0..40_000).map(|number| {
        span(random_id(random), number / 500 * 500)
            .of(number as u32 % 10_000)
            .failed()
    });
    let spans: Vec<Span> = spans.collect();
    let log = Log::of(&spans);
    let mut driver = Driver::with(with_memory(BUDGET), &log, &usual());
    driver.change_policies(TENANT, Some(&waiting(600_000, usual())));
    assert!(
        driver
            .finish()
            .stamps(spans.len())
            .iter()
            .all(|stamp| *stamp == Stamp::th("0"))
    );
    assert!(
        driver.peak_bytes <= BUDGET + 1500 * TRACE_BYTES,
        "{}",
        driver.peak_bytes
    );
    assert!(
        driver
            .history
            .iter()
            .all(|one| one.step.parts.len() <= 2 * STEP_TENANTS)
    );
    let (tenants, counted) = (
        driver.sampler.tenants().len() as u64,
        driver.sampler.own_bytes(),
    );
    let each = (heap_bytes(&mut driver) - counted) / tenants;
    println!("{tenants} tenants, {each} bytes each beyond the budget");
    assert!(each < 8 << 10, "{each}");
}

#[test]
fn a_quiet_tenant_holds_little_more_than_its_traces() {
    let random = &mut Rng::with_seed(1);
    let spans: Vec<Span> = (0..260)
        .map(|minute| span(random_id(random), minute * 60_000).failed())
        .collect();
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &usual());
    let counted = driver.finish().sampler.own_bytes() + driver.sampler.stats().bytes();
    let beyond = heap_bytes(&mut driver).saturating_sub(counted);
    println!("{beyond} bytes beyond the budget");
    assert!(beyond < 24 << 10, "{beyond}");
}
