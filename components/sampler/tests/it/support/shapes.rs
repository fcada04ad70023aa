//! Traffic with many call graphs, whose spans arrive apart.

use std::ops::Range;

use fastrand::Rng;

use super::{Span, id, span};

const ROOTS: u32 = 12;
const OPERATIONS: u32 = 60;

/// The operation of each span, and the position of its parent. The first is the root.
pub type Shape = Vec<(u32, usize)>;

/// Different sets of edges. Each is an earlier one with another leaf, or with a span under another parent.
pub fn shapes(count: usize, random: &mut Rng) -> Vec<Shape> {
    let edges = |shape: &Shape| {
        let edge = |&(name, parent): &(u32, usize)| (shape[parent].0, name);
        let mut edges: Vec<_> = shape.iter().map(edge).collect();
        edges.sort_unstable();
        edges
    };
    let mut all: Vec<Shape> = (1..=ROOTS).map(|root| vec![(root, 0)]).collect();
    let mut known: std::collections::BTreeSet<_> = all.iter().map(edges).collect();
    while all.len() < count {
        let mut shape = all[random.usize(..all.len())].clone();
        let name = ROOTS + random.u32(1..=OPERATIONS);
        if shape.len() > 2 && random.bool() {
            let moved = random.usize(2..shape.len());
            shape[moved].1 = random.usize(..moved);
        } else if shape.iter().all(|span| span.0 != name) {
            shape.push((name, random.usize(..shape.len())));
        }
        if known.insert(edges(&shape)) {
            all.push(shape);
        }
    }
    random.shuffle(&mut all);
    all
}

pub struct Workload {
    pub spans: Vec<Span>,
    /// The shape of each trace, and its positions in `spans`.
    pub traces: Vec<(usize, Range<usize>)>,
}

impl Workload {
    /// Shapes have Zipf's distribution with the exponent 1.3, and one trace in 100 has an error. Of the spans, 2 % arrive up to 40 s
    /// late, and one in 2,000 when its trace is no longer recent. `coins` makes the last 7 bytes of the trace IDs, and nothing else.
    pub fn new(
        seed: u64,
        count: usize,
        (rate, seconds): (u64, u64),
        mut coins: impl FnMut() -> u64,
    ) -> Self {
        let random = &mut Rng::with_seed(seed);
        let shapes = shapes(count, random);
        let mut total = 0.0;
        let sums = (1..=count).map(|rank| {
            total += (rank as f64).powf(-1.3);
            total
        });
        let sums: Vec<f64> = sums.collect();
        let (mut spans, mut traces) = (Vec::new(), Vec::new());
        for number in 0..rate * seconds {
            let drawn = random.f64() * total;
            let shape = sums.partition_point(|sum| *sum < drawn);
            let trace = id(u128::from(number + 1) << 64 | u128::from(coins() >> 8));
            let (first, end) = (spans.len(), number * 2 / rate * 500);
            let failed = random.usize(..shapes[shape].len() * 100);
            for (position, &(name, parent)) in shapes[shape].iter().enumerate() {
                let delay = 500
                    * match random.u32(..2000) {
                        0 => 800,
                        1..=40 => random.u64(4..80),
                        _ => random.u64(..4),
                    };
                let one = span(trace, end).named(name).delayed(delay);
                let one = one.failed_if(position == failed);
                spans.push(if position > 0 {
                    one.child_of(first + parent)
                } else {
                    one
                });
            }
            traces.push((shape, first..spans.len()));
        }
        Self { spans, traces }
    }
}
