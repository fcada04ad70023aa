//! The injected faults, and when and where they happen.

use std::ops::Range;

use fastrand::Rng;

use super::topology::{EXCEPTION_TYPES, Node, OPERATIONS, Role, Topology};
use super::{DAY, HOUR, MINUTE, Options};

pub const FAULT_SECONDS: u32 = 10 * MINUTE;
/// Between two faults that show in the same operation, so that an episode belongs to one of them.
const PAUSE: u32 = 25 * MINUTE;
pub const DRIFT_SECONDS: u32 = 6 * HOUR;
const CHRONIC_OPERATIONS: usize = 2;
const CHRONIC_ERROR_RATE: f64 = 0.3;
const PLACEMENT_TRIES: usize = 2000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// Every span of the operation takes this many times as long.
    Latency(f64),
    /// One span in 50 is so slow that p99 is about four times as high. The median stays.
    Tail,
    /// A query or an external call takes 300 ms longer.
    SlowDependency,
    /// The operation's own error rate, instead of 0.1 %.
    Errors(f64),
    NewOperation,
    NewEdge,
    /// The operation fails as often as before, with an exception type that nobody has seen.
    NewException,
    /// Latency doubles over six hours, and stays.
    Drift,
    /// Latency is 1.6 times as high from now on.
    Deploy,
}

/// What a fault changes, or an episode reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Latency,
    Errors,
    Novelty,
}

/// Faults of each kind in a day: 400 in all. Those that are placed first have the most room.
pub const PER_DAY: [(Kind, u32); 14] = [
    (Kind::Deploy, 2),
    (Kind::Drift, 2),
    (Kind::Errors(0.011), 60),
    (Kind::Latency(1.5), 80),
    (Kind::Latency(2.0), 40),
    (Kind::Latency(5.0), 30),
    (Kind::Errors(0.05), 20),
    (Kind::Errors(0.005), 20),
    (Kind::Latency(1.3), 30),
    (Kind::Tail, 30),
    (Kind::SlowDependency, 26),
    (Kind::NewOperation, 20),
    (Kind::NewEdge, 20),
    (Kind::NewException, 20),
];

#[derive(Clone, Debug)]
pub struct Fault {
    pub kind: Kind,
    pub operation: usize,
    /// Since the start of the run.
    pub seconds: Range<u32>,
    /// The operation's traffic when the fault begins.
    pub calls_per_minute: f64,
    /// The operation, and the others in which the fault can show.
    pub affected: Vec<usize>,
    /// The shape that has the new operation or edge.
    pub shape: Option<usize>,
    /// The new exception type.
    pub exception: u16,
}

impl Kind {
    pub fn signal(self) -> Signal {
        match self {
            Self::Errors(_) => Signal::Errors,
            Self::NewOperation | Self::NewEdge | Self::NewException => Signal::Novelty,
            _ => Signal::Latency,
        }
    }

    pub fn is_permanent(self) -> bool {
        matches!(self, Self::Drift | Self::Deploy)
    }

    /// The calls a minute of the operations that get this fault.
    fn traffic(self) -> Range<f64> {
        match self {
            Self::Errors(_) | Self::NewException => 600.0..f64::MAX,
            Self::Drift | Self::Deploy => 60.0..200.0,
            _ => 60.0..f64::MAX,
        }
    }
}

impl Fault {
    fn overlaps(&self, other: &Self) -> bool {
        let is_before = |a: &Self, b: &Self| a.seconds.end.saturating_add(PAUSE) <= b.seconds.start;
        let shows_in = |a: &Self, b: &Self| a.affected.contains(&b.operation);
        let is_alike = self.kind.signal() == other.kind.signal();
        let is_related = self.operation == other.operation
            || is_alike && (shows_in(self, other) || shows_in(other, self));
        is_related && !is_before(self, other) && !is_before(other, self)
    }
}

/// Makes some operations of moderate traffic fail all the time.
pub fn add_chronic_errors(topology: &mut Topology, rng: &mut Rng) -> Vec<usize> {
    let is_moderate = |at: &usize| (0.004..0.008).contains(&topology.calls[*at]);
    let mut chronic: Vec<usize> = (0..OPERATIONS).filter(is_moderate).collect();
    rng.shuffle(&mut chronic);
    chronic.truncate(CHRONIC_OPERATIONS);
    for &operation in &chronic {
        topology.operations[operation].error_rate = CHRONIC_ERROR_RATE;
    }
    chronic
}

/// The faults of the measured hours. One for which there is no room is left out.
pub fn schedule(topology: &mut Topology, options: &Options, rng: &mut Rng) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    let measured = options.measured();
    for (kind, per_day) in PER_DAY {
        let wanted = f64::from(per_day) * measured.len() as f64 / f64::from(DAY);
        for _ in 0..(wanted * options.faults).round() as usize {
            let exception = EXCEPTION_TYPES + faults.len() as u16;
            let fault = (0..PLACEMENT_TRIES).find_map(|_| {
                // A permanent fault needs time to show whether it fires again.
                let latest = match kind.is_permanent() {
                    true => measured.start + measured.len() as u32 / 2,
                    false => measured.end - FAULT_SECONDS,
                };
                let start = rng.u32(measured.start..=latest);
                let fault = match kind {
                    Kind::NewOperation | Kind::NewEdge => new_call(topology, kind, start, rng),
                    _ => on_operation(topology, options, kind, start, rng)
                        .filter(|new| !faults.iter().any(|fault| fault.overlaps(new))),
                };
                fault.map(|fault| Fault { exception, ..fault })
            });
            faults.extend(fault);
        }
    }
    faults.sort_by_key(|fault| fault.seconds.start);
    faults
}

fn on_operation(
    topology: &Topology,
    options: &Options,
    kind: Kind,
    start: u32,
    rng: &mut Rng,
) -> Option<Fault> {
    let traces = options.rate_at(start) * f64::from(MINUTE);
    let fits = |at: &usize| {
        let operation = &topology.operations[*at];
        let is_dependency = operation.role == Role::Query
            || topology
                .calls_of(operation.service)
                .any(|call| call == (*at, None));
        kind.traffic().contains(&(topology.calls[*at] * traces))
            && operation.error_rate < CHRONIC_ERROR_RATE
            && (kind != Kind::SlowDependency || is_dependency)
    };
    let operation = rng.choice((0..OPERATIONS).filter(fits).collect::<Vec<_>>())?;
    let mut affected = vec![operation];
    if kind != Kind::NewException {
        affected.extend(&topology.callers[operation]);
    }
    let end = if kind.is_permanent() {
        u32::MAX
    } else {
        start + FAULT_SECONDS
    };
    Some(Fault {
        kind,
        operation,
        seconds: start..end,
        calls_per_minute: topology.calls[operation] * traces,
        affected,
        shape: None,
        exception: 0,
    })
}

/// A popular shape with one more call: to a new operation of a known dependency, or to a known operation of a new dependency.
fn new_call(topology: &mut Topology, kind: Kind, start: u32, rng: &mut Rng) -> Option<Fault> {
    let mut shape = topology.shapes[rng.usize(..10)].clone();
    let service = topology.operations[shape.operation].service;
    let (call, dependency) = rng.choice(topology.calls_of(service).collect::<Vec<_>>())?;
    let operation = match kind {
        Kind::NewEdge => topology.add_edge(service, rng)?,
        _ => topology.add_operation(dependency?, Role::HttpServer, rng),
    };
    let affected = vec![operation, call, shape.operation];
    shape.children.push(Node {
        operation: call,
        children: vec![Node::leaf(operation)],
    });
    topology.shapes.push(shape);
    Some(Fault {
        kind,
        operation,
        seconds: start..start + FAULT_SECONDS,
        calls_per_minute: super::traces::NEW_CALLS_PER_SECOND * f64::from(MINUTE),
        affected,
        shape: Some(topology.shapes.len() - 1),
        exception: 0,
    })
}
