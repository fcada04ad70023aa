//! Memory and allocations.

use vivace_allocations::{allocations, measure};
use vivace_anomaly::limits::MAX_OPERATIONS;
use vivace_anomaly::{Kind, Sensitivity};
use vivace_sampling::operations::Operations;

use crate::support::*;

/// A name without digits, which nothing masks.
fn word(number: u64) -> String {
    (0..5)
        .map(|place| char::from(b'g' + (number >> (4 * place) & 15) as u8))
        .collect()
}

/// A million names in 20 minutes, beside a fault and an operation that begins during the flood.
fn flood(memory: u64, is_service: bool) -> World {
    let mut world = World {
        processes: vec![Process::new(memory)],
        ..World::new(1)
    };
    world.run(30, &[PAY]);
    for minute in 0..20 {
        for part in 0..50 {
            let words: Vec<String> = (0..1000)
                .map(|number| word((minute * 50 + part) * 1000 + number))
                .collect();
            let flow = |word| match is_service {
                true => Flow {
                    service: word,
                    ..PAY
                },
                false => Flow { name: word, ..PAY },
            };
            let spans: Vec<_> = words
                .iter()
                .map(|word| world.span(flow(word.as_str())))
                .collect();
            world.processes[0].observe(&batch(&spans).unwrap(), world.now);
        }
        let millis = if minute < 15 { 20.0 } else { 30.0 };
        world.run(1, &[Flow { millis, ..PAY }, Flow { millis, ..LIST }]);
    }
    world
}

fn bounded_flood(memory: u64, is_service: bool) -> World {
    let (world, measured) = measure(|| flood(memory, is_service));
    let status = world.processes[0].detector.status();
    // The test's own batches take half a megabyte.
    assert!(
        measured.peak_bytes as u64 <= memory + (1 << 19),
        "{measured:?}"
    );
    assert!(status.operations <= MAX_OPERATIONS && status.overflowed_spans > 500_000);
    assert_eq!(
        world.open(),
        [
            (Kind::Latency, "list".into()),
            (Kind::Latency, "pay".into())
        ]
    );
    world
}

#[test]
fn a_million_operations_hide_no_fault() {
    bounded_flood(64 << 20, false);
}

#[test]
fn a_million_services_fit_the_memory_and_leave_room_for_another_tenant() {
    let mut world = bounded_flood(4 << 20, true);
    let mut observer = world.processes[0]
        .detectors
        .observer("other", Sensitivity::Medium);
    let names: Vec<String> = (0..50).map(word).collect();
    let spans: Vec<_> = names
        .iter()
        .map(|name| world.span(Flow { name, ..PAY }))
        .collect();
    let batch = batch(&spans).unwrap();
    observer.observe(
        &batch.view(),
        Operations::default().read(&batch.view()),
        world.now,
    );
    let other = world.processes[0].detectors.detector("other");
    other.evaluate_alone(world.now);
    assert_eq!(other.status().operations, 50);
}

#[test]
fn known_spans_allocate_nothing() {
    let flow = Flow {
        caller: Some("home"),
        errors: 0.1,
        ..PAY
    };
    let mut world = World::warm(1, &[flow]);
    let spans = [0; 50].map(|_| world.span(flow));
    let (batch, process) = (batch(&spans).unwrap(), &mut world.processes[0]);
    process.observe(&batch, world.now);
    let before = allocations();
    process.observe(&batch, world.now);
    assert_eq!(allocations(), before);
}
