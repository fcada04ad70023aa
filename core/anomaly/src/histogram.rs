//! Durations in logarithmic buckets, where multiplying all of them by a factor moves the histogram sideways.

use std::f64::consts::LN_2;

use crate::codec::{FormatError, Parsed, Reader, Writer};

/// Eight for each power of two, from 8 us to 37 minutes.
pub(crate) const BUCKETS: usize = 224;
const FIRST_POWER: u32 = 13;

/// Of a bucket, in ln(duration).
pub(crate) const WIDTH: f64 = LN_2 / 8.0;

/// By the 8 bits behind a number's highest: the eighth of its power of two.
const EIGHTHS: [u8; 256] = {
    // 256 × (2^(k/8) − 1)
    let starts = [23, 48, 76, 106, 139, 175, 214];
    let (mut table, mut at, mut eighth) = ([0; 256], 0, 0);
    while at < 256 {
        if eighth < 7 && at == starts[eighth] {
            eighth += 1;
        }
        table[at] = eighth as u8;
        at += 1;
    }
    table
};

#[inline]
pub(crate) fn bucket(nanos: u64) -> usize {
    let nanos = nanos.max(1 << FIRST_POWER);
    let power = nanos.ilog2();
    let eighth = EIGHTHS[usize::from((nanos >> (power - 8)) as u8)];
    ((power - FIRST_POWER) as usize * 8 + usize::from(eighth)).min(BUCKETS - 1)
}

/// The duration at a position, where bucket `n` reaches from `n` to `n + 1`.
pub(crate) fn nanos_at(position: f64) -> f64 {
    (f64::from(FIRST_POWER) + position / 8.0).exp2()
}

/// The buckets that have calls, ascending.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts(Vec<(u8, u32)>);

impl Counts {
    pub fn of(dense: &[u32; BUCKETS]) -> Self {
        let used = (0..=u8::MAX).zip(*dense).filter(|(_, count)| *count > 0);
        let mut counts = Vec::with_capacity(dense.iter().filter(|count| **count > 0).count());
        counts.extend(used);
        Self(counts)
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, f64)> + '_ {
        self.0
            .iter()
            .map(|&(bucket, count)| (bucket.into(), count.into()))
    }

    pub fn total(&self) -> f64 {
        self.from(0)
    }

    /// Calls in this bucket and above.
    pub fn from(&self, first: usize) -> f64 {
        let above = self.iter().filter(|(bucket, _)| *bucket >= first);
        above.map(|(_, count)| count).sum()
    }

    pub fn quantile_nanos(&self, quantile: f64) -> f64 {
        nanos_at(position(self.iter(), quantile * self.total()))
    }

    pub fn add(&mut self, other: &Self) {
        if self.0.is_empty() {
            return self.clone_from(other);
        }
        let mut dense = [0_u32; BUCKETS];
        for &(bucket, count) in self.0.iter().chain(&other.0) {
            let sum = &mut dense[usize::from(bucket)];
            *sum = sum.saturating_add(count);
        }
        *self = Self::of(&dense);
    }

    pub fn write(&self, out: &mut Writer) {
        out.list(self.0.iter(), |out, &(bucket, count)| {
            out.0.push(bucket);
            out.number(count);
        });
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let counts: Vec<(u8, u32)> =
            input.list(BUCKETS, |input| Ok((input.byte()?, input.number()?)))?;
        let is_valid = |&(bucket, count): &(u8, u32)| usize::from(bucket) < BUCKETS && count > 0;
        match counts.iter().all(is_valid) && counts.is_sorted_by(|one, next| one.0 < next.0) {
            true => Ok(Self(counts)),
            false => Err(FormatError::Malformed("invalid buckets")),
        }
    }
}

/// Below which `rank` of the weight lies.
fn position(buckets: impl Iterator<Item = (usize, f64)>, mut rank: f64) -> f64 {
    let mut end = 0.0;
    for (bucket, weight) in buckets {
        if weight > 0.0 && rank <= weight {
            return bucket as f64 + rank / weight;
        }
        (rank, end) = (rank - weight, bucket as f64 + 1.0);
    }
    end
}

/// A histogram whose older calls weigh less.
#[derive(Default)]
pub(crate) struct Distribution {
    /// The bucket of the first weight.
    first: usize,
    weights: Vec<f32>,
    total: f64,
}

impl Distribution {
    /// Less than this much of a call is forgotten at both ends.
    const NEGLIGIBLE: f32 = 0.01;

    pub fn total(&self) -> f64 {
        self.total
    }

    pub fn first(&self) -> usize {
        self.first
    }

    pub fn weights(&self) -> &[f32] {
        &self.weights
    }

    pub fn scale(&mut self, factor: f64) {
        self.weights
            .iter_mut()
            .for_each(|weight| *weight *= factor as f32);
        self.tidy();
    }

    pub fn add(&mut self, counts: &Counts) {
        let (Some(&(low, _)), Some(&(high, _))) = (counts.0.first(), counts.0.last()) else {
            return;
        };
        let (low, high) = (usize::from(low), usize::from(high));
        if self.weights.is_empty() {
            self.first = low;
        }
        let before = self.first.saturating_sub(low);
        self.first -= before;
        let length = (self.weights.len() + before).max(high + 1 - self.first);
        self.weights.reserve_exact(length - self.weights.len());
        self.weights.splice(..0, std::iter::repeat_n(0.0, before));
        self.weights.resize(length, 0.0);
        for (bucket, count) in counts.iter() {
            self.weights[bucket - self.first] += count as f32;
            self.total += count;
        }
    }

    fn tidy(&mut self) {
        let matters = |weight: &f32| *weight >= Self::NEGLIGIBLE;
        let end = self
            .weights
            .iter()
            .rposition(matters)
            .map_or(0, |last| last + 1);
        self.weights.truncate(end);
        let start = self.weights.iter().position(matters).unwrap_or(0);
        self.weights.drain(..start);
        self.first += start;
        self.total = self.weights.iter().map(|weight| f64::from(*weight)).sum();
    }

    fn iter(&self) -> impl Iterator<Item = (usize, f64)> + '_ {
        (self.first..).zip(self.weights.iter().map(|weight| f64::from(*weight)))
    }

    pub fn quantile_nanos(&self, quantile: f64) -> f64 {
        nanos_at(position(self.iter(), quantile * self.total))
    }

    /// The share of the weight in this bucket and above.
    pub fn share_from(&self, first: usize) -> f64 {
        let above = self.iter().filter(|(bucket, _)| *bucket >= first);
        above.map(|(_, weight)| weight).sum::<f64>() / self.total
    }

    pub fn write(&self, out: &mut Writer) {
        out.number(self.first as u64);
        out.list(self.weights.iter(), |out, weight| {
            out.floats(&[f64::from(*weight)])
        });
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let first = input.number::<usize>()?.min(BUCKETS);
        let weights = input.list(BUCKETS - first, |input| Ok(input.floats::<1>()?[0] as f32))?;
        let mut distribution = Self {
            first,
            weights,
            total: 0.0,
        };
        distribution.tidy();
        Ok(distribution)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_holds_the_durations_between_its_ends() {
        assert_eq!((bucket(0), bucket(u64::MAX)), (0, BUCKETS - 1));
        for number in 0..BUCKETS {
            for inside in [0.03, 0.5, 0.97] {
                assert_eq!(bucket(nanos_at(number as f64 + inside) as u64), number);
            }
        }
    }
}
