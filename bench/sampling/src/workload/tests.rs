//! The workload is what README.md says.

use clap::Parser as _;

use super::*;
use crate::Arguments;

fn workload(flags: &str) -> Workload {
    let flags = format!("sampling-quality {flags}");
    Workload::new(&Arguments::parse_from(flags.split(' ')).workload)
}

#[test]
fn traffic_has_the_stated_distributions() {
    let workload = workload("--rate 20 --warm-up 0 --hours 1 --faults 0 --huge-every 10000");
    let (mut generator, mut delays) = (Generator::new(&workload, 1.0), Vec::new());
    for second in 1..=HOUR + DRAIN {
        let spans = generator.next_second();
        delays.extend(
            spans
                .iter()
                .map(|span| u64::from(second) - span.end / NANOS),
        );
    }
    let traces = &generator.truth.traces;
    assert_eq!(
        delays.len(),
        traces
            .iter()
            .map(|one| usize::from(one.spans))
            .sum::<usize>()
    );
    let later_than =
        |seconds| delays.iter().filter(|one| **one > seconds).count() as f64 / delays.len() as f64;
    assert!((0.025..0.035).contains(&later_than(3)), "{}", later_than(3));
    assert!(
        (0.0005..0.0015).contains(&later_than(31)),
        "{}",
        later_than(31)
    );
    let of_shape = |rank| traces.iter().filter(|one| one.shape == Some(rank)).count() as f64;
    assert!(((of_shape(0) / of_shape(3)).log(4.0) - 1.3).abs() < 0.05);
    let topology = &workload.topology;
    let is_async = |trace: &&Trace| {
        let children = &topology.shapes[usize::from(trace.shape.unwrap())].children;
        children
            .iter()
            .any(|child| topology.operations[child.operation].role == Role::Consumer)
    };
    let share = traces.iter().filter(is_async).count() as f64 / traces.len() as f64;
    assert!((0.045..0.055).contains(&share), "{share}");
}

#[test]
fn a_latency_fault_has_its_factor() {
    let workload = workload("--rate 20 --warm-up 1 --hours 1 --wander 0 --huge-every 10000");
    let fault = workload
        .faults
        .iter()
        .find(|one| one.kind == Kind::Latency(2.0))
        .unwrap();
    let (mut generator, mut before, mut during) =
        (Generator::new(&workload, 1.0), Vec::new(), Vec::new());
    for _ in 0..fault.seconds.end {
        for span in generator.next_second() {
            let second = (span.start / NANOS) as u32;
            if usize::from(span.operation) == fault.operation
                && second + 20 * MINUTE >= fault.seconds.start
            {
                let period = if fault.seconds.contains(&second) {
                    &mut during
                } else {
                    &mut before
                };
                period.push(((span.end - span.start) as f64).ln());
            }
        }
    }
    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
    let factor = (mean(&during) - mean(&before)).exp();
    assert!((1.8..2.2).contains(&factor), "{factor}");
}
