//! The traced system: services, their operations, and the call trees of requests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use fastrand::Rng;

use super::random::Distributions as _;

pub const SERVICES: usize = 40;
/// Most requests start in these services.
const FRONT_ENDS: usize = 5;
/// Services from this one on call only external systems.
const BACK_ENDS: usize = 32;

/// The 15 operations of each service, by position.
const SERVERS: Range<usize> = 0..7;
const CONSUMER: usize = 7;
const QUERIES: Range<usize> = 8..11;
const CALLS: Range<usize> = 11..15;
const PER_SERVICE: usize = 15;
pub const OPERATIONS: usize = SERVICES * PER_SERVICE;

pub const SHAPES: usize = 2000;
const ZIPF_EXPONENT: f64 = 1.3;
const ASYNC_SHARE: f64 = 0.05;
/// By depth: the chance that a request makes each of its service's calls.
const CALL_CHANCES: [f64; 3] = [0.35, 0.15, 0.08];
/// A query with fan-out runs 1 to this many times.
pub const MAX_FAN_OUT: u32 = 5;
pub const EXCEPTION_TYPES: u16 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    HttpServer,
    RpcServer,
    /// A server without semantic attributes, whose span names contain an ID.
    PlainServer,
    Consumer,
    Query,
    Call,
}

#[derive(Clone, Debug)]
pub struct Operation {
    pub service: usize,
    pub role: Role,
    /// In the span name and the identifying attribute. No other operation of the service contains it.
    pub word: String,
    /// Of the lognormal time that it spends outside its children. The median is in seconds.
    pub median: f64,
    pub sigma: f64,
    pub error_rate: f64,
    pub has_fan_out: bool,
    /// Its usual exception types: a common and a rare one.
    pub exceptions: [u16; 2],
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node {
    pub operation: usize,
    pub children: Vec<Node>,
}

pub struct Topology {
    pub operations: Vec<Operation>,
    /// By service and call. None: an external system.
    dependencies: Vec<[Option<usize>; 4]>,
    /// Distinct call trees, the most popular first.
    pub shapes: Vec<Node>,
    /// The share of traces of each shape and all before it.
    cumulative: Vec<f64>,
    /// By operation: its mean number of spans in a trace.
    pub calls: Vec<f64>,
    /// By operation: those that wait for it in at least 1 % of their spans.
    pub callers: Vec<Vec<usize>>,
    /// The same for 0.1 % to 1 %.
    pub rare_callers: Vec<Vec<usize>>,
    /// Pairs of calling and called service.
    edges: BTreeSet<(usize, usize)>,
}

/// A distinct word for each number, without digits or runs of hex letters.
pub fn word(mut number: usize) -> String {
    let mut word = String::new();
    for _ in 0..4 {
        word.push(char::from(b"klmnprstvz"[number % 10]));
        word.push(char::from(b"iouy"[number / 10 % 4]));
        number /= 40;
    }
    word
}

impl Node {
    pub fn leaf(operation: usize) -> Self {
        let children = Vec::new();
        Self {
            operation,
            children,
        }
    }

    fn size(&self) -> usize {
        1 + self.children.iter().map(Self::size).sum::<usize>()
    }
}

impl Topology {
    pub fn new(rng: &mut Rng) -> Self {
        let mut topology = Self {
            operations: Vec::new(),
            dependencies: (0..SERVICES).map(|at| dependencies(at, rng)).collect(),
            shapes: Vec::new(),
            cumulative: Vec::new(),
            calls: vec![0.0; OPERATIONS],
            callers: vec![Vec::new(); OPERATIONS],
            rare_callers: vec![Vec::new(); OPERATIONS],
            edges: BTreeSet::new(),
        };
        for number in 0..OPERATIONS {
            let role = match number % PER_SERVICE {
                0..4 => Role::HttpServer,
                4..6 => Role::RpcServer,
                6 => Role::PlainServer,
                CONSUMER => Role::Consumer,
                slot if QUERIES.contains(&slot) => Role::Query,
                _ => Role::Call,
            };
            topology.add_operation(number / PER_SERVICE, role, rng);
        }
        topology.add_shapes(rng);
        topology
    }

    pub fn add_operation(&mut self, service: usize, role: Role, rng: &mut Rng) -> usize {
        let number = self.operations.len();
        let median = match role {
            Role::Call if service < BACK_ENDS => rng.log_uniform(0.0005, 0.003),
            Role::Call => rng.log_uniform(0.02, 0.2),
            Role::Query => rng.log_uniform(0.001, 0.05),
            _ => rng.log_uniform(0.002, 0.1),
        };
        let common = rng.u16(..EXCEPTION_TYPES);
        self.operations.push(Operation {
            service,
            role,
            word: word(number),
            median,
            sigma: rng.between(0.25, 0.7),
            error_rate: 0.001,
            has_fan_out: role == Role::Query && rng.chance(0.15),
            exceptions: [common, (common + 1) % EXCEPTION_TYPES],
        });
        number
    }

    fn add_shapes(&mut self, rng: &mut Rng) {
        let weights = (1..=SHAPES).map(|rank| (rank as f64).powf(-ZIPF_EXPONENT));
        let total: f64 = weights.clone().sum();
        let (mut known, mut waits) = (BTreeSet::new(), BTreeMap::new());
        let (mut so_far, mut async_share) = (0.0, 0.0);
        for (rank, share) in weights.map(|weight| weight / total).enumerate() {
            let is_async = async_share + share <= ASYNC_SHARE * (so_far + share);
            // The few shapes that make most of the traffic have a usual size, so that seeds are comparable.
            let sizes = if rank < 10 { 6..13 } else { 2..60 };
            let shape = loop {
                let is_front = rank < 10 || rng.chance(0.5);
                let service = rng.usize(..if is_front { FRONT_ENDS } else { SERVICES });
                let mut shape = self.grow(server_of(service, rng), 0, rng);
                if is_async {
                    let consumer = rng.usize(..SERVICES) * PER_SERVICE + CONSUMER;
                    shape.children.push(self.grow(consumer, 2, rng));
                }
                if sizes.contains(&shape.size()) && known.insert(shape.clone()) {
                    break shape;
                }
            };
            self.count(&shape, share, &mut Vec::new(), &mut waits);
            self.shapes.push(shape);
            so_far += share;
            async_share += if is_async { share } else { 0.0 };
            self.cumulative.push(so_far);
        }
        for ((caller, callee), share) in waits {
            match share / self.calls[caller] {
                0.01.. => self.callers[callee].push(caller),
                0.001.. => self.rare_callers[callee].push(caller),
                _ => {}
            }
        }
    }

    fn grow(&self, operation: usize, depth: usize, rng: &mut Rng) -> Node {
        let service = operation / PER_SERVICE;
        let mut node = Node::leaf(operation);
        for slot in QUERIES {
            if rng.chance(0.3) {
                node.children.push(Node::leaf(service * PER_SERVICE + slot));
            }
        }
        for (call, callee) in self.calls_of(service) {
            if rng.chance(CALL_CHANCES.get(depth).copied().unwrap_or(0.0)) {
                let mut call = Node::leaf(call);
                let callee = callee.map(|to| self.grow(server_of(to, rng), depth + 1, rng));
                call.children.extend(callee);
                node.children.push(call);
            }
        }
        node
    }

    /// `waits`: by caller and callee, the share of traces in which one waits for the other.
    fn count(
        &mut self,
        node: &Node,
        share: f64,
        waiting: &mut Vec<usize>,
        waits: &mut BTreeMap<(usize, usize), f64>,
    ) {
        let operation = &self.operations[node.operation];
        let (service, mean_fan_out) = (operation.service, f64::from(1 + MAX_FAN_OUT) / 2.0);
        let times = if operation.has_fan_out {
            mean_fan_out
        } else {
            1.0
        };
        self.calls[node.operation] += share * times;
        for &caller in waiting.iter() {
            *waits.entry((caller, node.operation)).or_default() += share;
        }
        waiting.push(node.operation);
        for child in &node.children {
            let callee = &self.operations[child.operation];
            self.edges.insert((service, callee.service));
            match callee.role {
                Role::Consumer => self.count(child, share, &mut Vec::new(), waits),
                _ => self.count(child, share, waiting, waits),
            }
        }
        waiting.pop();
    }

    /// The outgoing calls of a service, and the service that each goes to.
    pub fn calls_of(&self, service: usize) -> impl Iterator<Item = (usize, Option<usize>)> {
        let calls = CALLS.map(move |slot| service * PER_SERVICE + slot);
        calls.zip(self.dependencies[service])
    }

    /// A server operation in a service that `caller` has never called.
    pub fn add_edge(&mut self, caller: usize, rng: &mut Rng) -> Option<usize> {
        let is_new = |to: &usize| *to != caller && !self.edges.contains(&(caller, *to));
        let callee = rng.choice((0..SERVICES).filter(is_new).collect::<Vec<_>>())?;
        self.edges.insert((caller, callee));
        Some(server_of(callee, rng))
    }

    pub fn pick_shape(&self, rng: &mut Rng) -> usize {
        let drawn = rng.f64();
        self.cumulative[..SHAPES - 1].partition_point(|share| *share <= drawn)
    }
}

fn server_of(service: usize, rng: &mut Rng) -> usize {
    service * PER_SERVICE + rng.usize(SERVERS)
}

/// Services call only later ones, so there are no cycles.
fn dependencies(service: usize, rng: &mut Rng) -> [Option<usize>; 4] {
    let mut later: Vec<usize> = (FRONT_ENDS.max(service + 1)..SERVICES).collect();
    rng.shuffle(&mut later);
    std::array::from_fn(|at| (service < BACK_ENDS).then(|| later[at]))
}
