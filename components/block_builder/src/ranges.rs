//! Divides a tenant's block by trace IDs, where one shard would not build it as fast as its spans arrive.

use std::ops::RangeInclusive;
use std::time::Duration;

use vivace_model::{SpanBatch, TraceId};

use crate::limits::{FINAL_RECORD_BYTES, MAX_RANGES, RANGE_BYTES, RANGE_BYTES_A_SECOND};
use crate::writer::Lifetime;

/// Batches that the borders are drawn from.
const SAMPLED_BATCHES: usize = 1024;

/// Among how many shards to divide so many bytes of records, which have arrived within `age`.
pub(crate) fn wanted(lifetime: Lifetime, bytes: u64, age: Duration) -> usize {
    let least = match lifetime {
        Lifetime::Short => RANGE_BYTES,
        Lifetime::Ordinary | Lifetime::Final => FINAL_RECORD_BYTES,
    };
    let of_shard = RANGE_BYTES_A_SECOND.saturating_mul(age.as_secs().max(1));
    let count = bytes.div_ceil(of_shard).min(bytes / least);
    count.clamp(1, MAX_RANGES.into()) as usize
}

/// Up to `count` ranges that cover all IDs. Each has a trace, and about as many as the others, whatever the IDs look like.
pub(crate) fn divide(batches: &[SpanBatch], count: usize) -> Vec<RangeInclusive<TraceId>> {
    let sampled = batches
        .iter()
        .step_by(batches.len().div_ceil(SAMPLED_BATCHES).max(1));
    let any_trace = |(number, batch): (usize, &SpanBatch)| {
        let view = batch.view();
        // A prime, so that the places differ however many traces the batches have.
        let run = (number * 7919).checked_rem(view.trace_count())?;
        Some(u128::from_be_bytes(view.trace_run(run).0.0))
    };
    let mut ids: Vec<u128> = sampled.enumerate().filter_map(any_trace).collect();
    ids.sort_unstable();
    ids.dedup();
    let count = count.min(ids.len()).max(1);
    // The first ID is no border, so none is 0.
    let borders = (1..count).map(|number| ids[number * ids.len() / count]);
    let starts = std::iter::once(0).chain(borders.clone());
    let ends = borders.map(|border| border - 1).chain([u128::MAX]);
    let id = |number: u128| TraceId(number.to_be_bytes());
    starts
        .zip(ends)
        .map(|(start, end)| id(start)..=id(end))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_blocks_of_fast_partitions_are_divided() {
        let of_final = |mib: u64| wanted(Lifetime::Final, mib << 20, Duration::from_secs(20));
        assert_eq!([500, 600, 1024].map(of_final), [1, 2, 3]);
        let wanted =
            |mib: u64, seconds| wanted(Lifetime::Short, mib << 20, Duration::from_secs(seconds));
        assert_eq!([wanted(50, 0), wanted(192, 12), wanted(192, 3)], [1, 1, 2]);
        assert_eq!(
            [wanted(320, 4), wanted(1024, 40), wanted(1024, 0)],
            [3, 2, 3]
        );
    }
}
