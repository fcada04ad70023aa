//! The values that `adaptive_traces.partitions` has had lately. A trace may have spans in its partition under each of them.

use std::collections::{BTreeMap, BTreeSet};

use vivace_model::{Partitions, TraceId};
use vivace_shards::BoxError;
use vivace_shards::time::unix_nanos;
use vivace_sort::ColdSort;
use vivace_storage::Storage;

use crate::limits::{FORMER_COUNT_RETENTION, FORMER_COUNTS};

/// At the root, and with a character that no tenant has. It also tells query frontends that there are samplers.
pub const KEY: &str = "vivace_sampler=partitions.json";

/// Each count, with the Unix second until which it matters. None: it is the current one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts(BTreeMap<u32, Option<u64>>);

pub fn unix_seconds() -> u64 {
    unix_nanos() / 1_000_000_000
}

impl Counts {
    /// None: no sampler has recorded its count.
    pub async fn read(storage: &Storage) -> Result<Option<Self>, BoxError> {
        Ok(match storage.get(KEY).await {
            Err(error) if error.is_not_found() => None,
            bytes => {
                let failed = |error: &serde_json::Error| {
                    tracing::error!(
                        key = KEY,
                        %error,
                        "failed to parse the samplers' partition counts in the bucket; the next sampler that starts replaces them"
                    )
                };
                let parsed = serde_json::from_slice(&bytes?);
                parsed.inspect_err(failed).ok().map(Self)
            }
        })
    }

    /// Records in the bucket that a sampler runs with `current`. `assumed`: the count before, unless the bucket has one.
    pub async fn register(
        storage: &Storage,
        current: u32,
        assumed: Option<u32>,
    ) -> Result<Self, BoxError> {
        let stored = Self::read(storage).await?;
        let assumed = || Self(assumed.map(|count| (count, None)).into_iter().collect());
        let before = stored.clone().unwrap_or_else(assumed);
        let counts = before.with(current, unix_seconds());
        if stored.as_ref() != Some(&counts) {
            let bytes = serde_json::to_vec(&counts.0)?;
            if let Err(error) = storage.put(KEY, bytes.into()).await {
                tracing::warn!(
                    key = KEY,
                    %error,
                    "failed to save the sampler's partition count in the bucket; retrying at the next start"
                );
            }
        }
        Ok(counts)
    }

    fn with(self, current: u32, now: u64) -> Self {
        let until = |until: Option<u64>| until.unwrap_or(now + FORMER_COUNT_RETENTION.as_secs());
        let former = self.0.into_iter().map(|(count, own)| (until(own), count));
        let mut former: Vec<_> = former
            .filter(|(until, count)| *until > now && ![0, current].contains(count))
            .collect();
        former.cold_sort();
        let newest = former.into_iter().rev().take(FORMER_COUNTS);
        let newest = newest.map(|(until, count)| (count, Some(until)));
        Self(newest.chain([(current, None)]).collect())
    }

    /// Whether the sampler that has started last runs with this count.
    pub fn is_current(&self, count: u32) -> bool {
        self.0.get(&count) == Some(&None)
    }

    /// Those that matter now.
    pub fn in_use(&self) -> Vec<u32> {
        let now = unix_seconds();
        let used = (self.0.iter()).filter(|(_, until)| until.is_none_or(|until| now < until));
        used.map(|(count, _)| *count).collect()
    }
}

/// The partition of a trace under each count.
pub fn partitions_of(counts: &[u32], tenant: &str, id: TraceId) -> impl Iterator<Item = u32> {
    (counts.iter()).map(move |count| Partitions::new(*count).of_trace(tenant, id))
}

/// The other partitions that may have spans of a partition's traces.
pub fn neighbours(counts: &[u32], partition: u32) -> BTreeSet<u32> {
    let mut all = BTreeSet::new();
    for &own in counts.iter().filter(|count| partition < **count) {
        for &other in counts {
            // The hashes with one remainder by `own` have these by `other`.
            let (mut step, mut rest) = (own, other);
            while rest > 0 {
                (step, rest) = (rest, step % rest);
            }
            all.extend((partition % step..other).step_by(step as usize));
        }
    }
    all.remove(&partition);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_the_partitions_that_share_a_hash() {
        for counts in [&[12][..], &[2, 3], &[12, 24], &[12, 16], &[4, 6, 9]] {
            for partition in 0..25 {
                let of_hash = |hash| {
                    let of = |count: &u32| Partitions::new(*count).of_hash(hash);
                    counts.iter().map(of).collect::<Vec<_>>()
                };
                let shared = (0..1000)
                    .map(of_hash)
                    .filter(|all| all.contains(&partition));
                let others = shared.flatten().filter(|other| *other != partition);
                assert_eq!(neighbours(counts, partition), others.collect());
            }
        }
    }

    #[test]
    fn a_former_count_is_stored_until_its_keeps_have_expired() {
        let print = |counts: &Counts| serde_json::to_string(&counts.0).unwrap();
        let raised = Counts::default().with(2, 0).with(3, 1000);
        assert_eq!(print(&raised), r#"{"2":91000,"3":null}"#);
        assert_eq!(raised.clone().with(3, 2000), raised);
        let lowered = raised.clone().with(2, 2000);
        assert_eq!(print(&lowered), r#"{"2":null,"3":92000}"#);
        assert_eq!(print(&raised.with(3, 91_000)), r#"{"3":null}"#);
    }
}
