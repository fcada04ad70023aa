//! What really happened, to compare kept spans with.

use super::SERVICES;

#[derive(Clone, Copy, Debug, Default)]
pub struct Trace {
    /// Of its start, since the start of the run.
    pub second: u32,
    /// Of its root span.
    pub millis: u32,
    pub spans: u16,
    /// None: a huge trace.
    pub shape: Option<u16>,
    pub has_error: bool,
}

#[derive(Default)]
pub struct Truth {
    /// By the number in the labels of their spans.
    pub traces: Vec<Trace>,
    /// By hour and service: the traces that pass through it.
    pub counts: Vec<[u32; SERVICES]>,
    pub durations: Histograms,
    /// By fault: the traces that it has changed. Empty for permanent faults.
    pub changed: Vec<Vec<u32>>,
}

/// Buckets of 2 % from 16 us to 275 s: the exponent and five bits of the mantissa of nanoseconds as `f32`.
const BUCKETS: usize = 24 * 32;
const SHIFT: u32 = 18;
const FIRST: u32 = 16_384_f32.to_bits() >> SHIFT;

/// Weighted span durations, by hour and operation.
#[derive(Default)]
pub struct Histograms(Vec<Vec<Vec<f32>>>);

impl Histograms {
    pub fn add(&mut self, hour: usize, operation: usize, nanos: u64, weight: f32) {
        let buckets = grown(grown(&mut self.0, hour), operation);
        buckets.resize(BUCKETS, 0.0);
        let bucket = ((nanos as f32).to_bits() >> SHIFT).saturating_sub(FIRST) as usize;
        buckets[bucket.min(BUCKETS - 1)] += weight;
    }

    fn buckets(&self, hour: usize, operation: usize) -> &[f32] {
        let buckets = self.0.get(hour).and_then(|all| all.get(operation));
        buckets.map_or(&[], Vec::as_slice)
    }

    pub fn count(&self, hour: usize, operation: usize) -> f32 {
        self.buckets(hour, operation).iter().sum()
    }

    /// In nanoseconds. None: there are no spans.
    pub fn p95(&self, hour: usize, operation: usize) -> Option<f32> {
        let mut left = 0.95 * self.count(hour, operation);
        let bucket = self.buckets(hour, operation).iter().position(|weight| {
            left -= weight;
            left < 0.0
        })?;
        Some(f32::from_bits((FIRST + bucket as u32) << SHIFT))
    }
}

fn grown<T: Default>(list: &mut Vec<T>, at: usize) -> &mut T {
    if list.len() <= at {
        list.resize_with(at + 1, T::default);
    }
    &mut list[at]
}
