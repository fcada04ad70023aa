//! Chooses a sample of traces by their IDs. Blocks are sorted by ID, so a range of IDs skips pages, and a hash does not.

use std::ops::RangeInclusive;

use rkyv::{Archive, Deserialize, Serialize};
use vivace_model::TraceId;
use vivace_sort::ColdSort;

use crate::summary::Summary;

const HOUR: u64 = 3600;
/// With fewer counted IDs, nothing shows that they are uniform.
const LEAST_COUNTED: f64 = 32.0;

/// A share of all traces.
#[derive(Clone, Debug, PartialEq, Archive, Serialize, Deserialize)]
pub struct TraceSample {
    pub rate: f64,
    /// IDs whose first 64 bits are in one of these ranges are chosen by a hash. Of the others, the highest are chosen.
    hashed: Vec<(u64, u64)>,
}

/// Returns a hash of the ID that is independent of the randomness that samplers use. A sample takes the lowest.
#[inline]
pub fn sample_order(trace: TraceId) -> u64 {
    let mix = |bits: u64| {
        let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    };
    let id = u128::from_be_bytes(trace.0);
    mix(mix((id >> 64) as u64 ^ u64::from_be_bytes(*b"..causes")) ^ id as u64)
}

/// Sorts inclusive ranges, and joins those that touch.
fn joined(mut ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    ranges.cold_sort();
    ranges.dedup_by(|next, last| {
        let touches = next.0 <= last.1.saturating_add(1);
        if touches {
            last.1 = last.1.max(next.1);
        }
        touches
    });
    ranges
}

impl TraceSample {
    pub fn by_hash(rate: f64) -> Self {
        Self {
            rate: rate.min(1.0),
            hashed: vec![(0, u64::MAX)],
        }
    }

    /// Takes a range of IDs where those that a `pilot` has counted are uniform. The traces start within some Unix `seconds`.
    /// That also matters for a sample of all traces, which may be [reduced](Self::reduced) later.
    pub fn new(rate: f64, pilot: &Summary, seconds: RangeInclusive<u64>) -> Self {
        let (rate, counts) = (rate.min(1.0), &pilot.details.first_bytes);
        let mut sorted = counts.clone();
        sorted.sort_unstable();
        let (Some(&median), 256) = (sorted.get(128), counts.len()) else {
            return Self::by_hash(rate);
        };
        let most = 1.1 * median as f64 + 5.0 * (median as f64 + 1.0).sqrt();
        let (crowded, plain): (Vec<u64>, Vec<u64>) =
            (0..256).partition(|&byte| counts[byte as usize] as f64 > most);
        let sum = |bytes: &[u64]| {
            bytes
                .iter()
                .map(|&byte| counts[byte as usize] as f64)
                .sum::<f64>()
        };
        let has_its_share = |share: f64| {
            let top =
                &plain[plain.partition_point(|&byte| (byte + 1) as f64 <= 256.0 * (1.0 - share))..];
            let expected = sum(&plain) * top.len() as f64 / plain.len() as f64;
            (sum(top) - expected).abs() <= 0.05 * expected + 4.0 * expected.sqrt()
                && (sum(top) > 0.0 || expected < 6.0)
        };
        if sum(&plain) < LEAST_COUNTED || ![rate, 0.25].into_iter().all(has_its_share) {
            return Self::by_hash(rate);
        }
        // However few they are: IDs of 64 bits, those that begin with seconds (X-Ray), and with milliseconds (UUIDv7, ULID).
        let (first, last) = (
            (seconds.start() / HOUR).saturating_sub(1) * HOUR,
            (seconds.end() / HOUR + 2) * HOUR,
        );
        let timed = [1 << 32, 1000 << 16]
            .map(|unit: u64| (first.saturating_mul(unit), last.saturating_mul(unit)));
        let crowded = crowded
            .into_iter()
            .map(|byte| (byte << 56, byte << 56 | u64::MAX >> 8));
        Self {
            rate,
            hashed: joined(crowded.chain(timed).chain([(0, 0)]).collect()),
        }
    }

    /// Returns a part of this sample.
    pub fn reduced(&self, share: f64) -> Self {
        Self {
            rate: self.rate * share.min(1.0),
            hashed: self.hashed.clone(),
        }
    }

    #[inline]
    fn lowest_prefix(&self) -> u64 {
        !((self.rate * u64::MAX as f64) as u64)
    }

    #[inline]
    pub fn contains(&self, trace: TraceId) -> bool {
        let prefix = (u128::from_be_bytes(trace.0) >> 64) as u64;
        if self.rate >= 1.0 {
            true
        } else if self
            .hashed
            .iter()
            .any(|range| (range.0..=range.1).contains(&prefix))
        {
            ((sample_order(trace) >> 11) as f64) < self.rate * (1_u64 << 53) as f64
        } else {
            prefix >= self.lowest_prefix()
        }
    }

    /// Returns ascending ranges outside which no ID is in the sample, or None if any ID may be.
    pub fn ranges(&self) -> Option<Vec<RangeInclusive<TraceId>>> {
        let ranges = joined([&self.hashed[..], &[(self.lowest_prefix(), u64::MAX)]].concat());
        let id = |prefix: u64, rest: u64| {
            TraceId((u128::from(prefix) << 64 | u128::from(rest)).to_be_bytes())
        };
        (ranges != [(0, u64::MAX)]).then(|| {
            ranges
                .into_iter()
                .map(|(first, last)| id(first, 0)..=id(last, u64::MAX))
                .collect()
        })
    }
}
