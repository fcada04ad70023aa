//! Routing around a change of the active partitions: a span goes by the ring as it was shortly before the span ended.
//!
//! Deduplication is per partition, so a duplicate must reach the partition of its original. Both have the same end, and neither is sent
//! before it, so every writer has heard of the changes that apply to them.

mod snapshot;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use vivace_model::Partitions;

pub use self::snapshot::RoutingSnapshot;
use crate::desc::{PartitionRingDesc, PartitionState};
use crate::limits::{EPOCHS, FUTURE_CHANGE_SECONDS, ROUTING_DELAY_SECONDS, ROUTING_WINDOW_SECONDS};

/// The time of a change, in seconds since 1970, and the partitions that were active before it.
pub type Epoch = (i64, BTreeSet<u32>);

/// The partitions of a tenant's spans while a recent change still matters.
#[derive(Clone, Debug)]
pub struct Routes {
    /// Oldest first, each with the time of the change that ended it.
    pub(crate) earlier: Vec<(i64, Partitions)>,
    /// The ring as it is.
    pub current: Partitions,
}

impl Routes {
    /// The partition of a span. `hash`: [`vivace_model::hash::fnv1_32`] of its tenant and trace.
    pub fn partition(&self, hash: u32, end_unix_nano: u64) -> u32 {
        let time = (end_unix_nano / 1_000_000_000) as i64 - ROUTING_DELAY_SECONDS;
        let earlier = self.earlier.iter().find(|(changed, _)| time < *changed);
        let partitions = earlier.map_or(&self.current, |(_, partitions)| partitions);
        partitions.of_hash(hash)
    }
}

/// Whether spans that ended before a change still go by the ring before it. A change that a wrong clock has dated far ahead would
/// otherwise not take effect until then.
pub fn is_recent(changed: i64, now: i64) -> bool {
    let oldest = now - ROUTING_WINDOW_SECONDS - ROUTING_DELAY_SECONDS;
    oldest < changed && changed <= now + FUTURE_CHANGE_SECONDS
}

pub fn active(ring: &PartitionRingDesc) -> BTreeSet<u32> {
    let all = ring.partitions.iter();
    let active = all.filter(|(_, partition)| partition.state == PartitionState::Active);
    active.map(|(id, _)| *id).collect()
}

/// The last sets of active partitions before the present one, oldest first. A time without any belongs to the set that follows it.
/// `ring` has no deleted entries.
pub fn epochs(ring: &PartitionRingDesc) -> Vec<Epoch> {
    // What is written to these would not be read.
    let is_abandoned = |id: u32| {
        let state = ring.partitions.get(&id).map(|partition| partition.state);
        state == Some(PartitionState::Inactive)
            && !ring.owners.values().any(|owner| owner.partition == id)
    };
    let mut changes: BTreeMap<i64, Vec<(u32, bool)>> = BTreeMap::new();
    for (id, history) in ring.history.iter().filter(|(id, _)| !is_abandoned(**id)) {
        for (at, was_active) in history.changes() {
            changes.entry(at).or_default().push((*id, was_active));
        }
    }
    let current = active(ring);
    let mut before = current.clone();
    let mut epochs: Vec<Epoch> = Vec::new();
    for (at, changes) in changes.into_iter().rev() {
        for (id, was_active) in changes {
            match was_active {
                true => before.insert(id),
                false => before.remove(&id),
            };
        }
        let after = epochs.last().map_or(&current, |(_, after)| after);
        if !before.is_empty() && before != *after && epochs.len() < EPOCHS {
            epochs.push((at, before.clone()));
        }
    }
    epochs.reverse();
    epochs
}
