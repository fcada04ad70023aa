//! The partition ring of one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use quick_cache::sync::Cache;
use vivace_model::Partitions;
use vivace_sort::ColdSort;

use crate::desc::{History, OwnerState, Partition, PartitionRingDesc, PartitionState};
use crate::limits::{CACHED_TOKENS, RETURN_SECONDS};
use crate::routing::{self, Routes, RoutingSnapshot};
use crate::{shuffle, tokens};

/// Sorted tokens, each with its partition.
type Tokens = Arc<[(u32, u32)]>;

/// Which partitions there are, who owns them, and which take the traces of a tenant.
#[derive(Clone, Debug)]
pub struct PartitionRing {
    desc: PartitionRingDesc,
    active: Arc<Active>,
    /// Oldest first: the time of a change, and the partitions that were active before it.
    earlier: Vec<(i64, Arc<Active>)>,
}

/// Where distributors write to. States of the ring that do not differ in this share it.
struct Active {
    /// Of all of them.
    tokens: OnceLock<Tokens>,
    partitions: BTreeMap<u32, Arc<[u32]>>,
    of_tenants: Cache<(String, u32), Tokens, Weight>,
}

impl Active {
    fn all(&self) -> &Tokens {
        self.tokens.get_or_init(|| sorted(&self.partitions))
    }

    fn tokens(&self, tenant: &str, shard_size: u32) -> Tokens {
        if shard_size == 0 || shard_size as usize >= self.partitions.len() {
            return Arc::clone(self.all());
        }
        let key = (tenant.to_owned(), shard_size);
        if let Some(tokens) = self.of_tenants.get(&key) {
            return tokens;
        }
        let chosen = shuffle::shard(self.all(), tenant, shard_size as usize);
        let chosen = self.partitions.iter().filter(|(id, _)| chosen.contains(id));
        let tokens = sorted(chosen);
        self.of_tenants.insert(key, Arc::clone(&tokens));
        tokens
    }
}

#[derive(Clone)]
struct Weight;

impl quick_cache::Weighter<(String, u32), Tokens> for Weight {
    fn weight(&self, _: &(String, u32), tokens: &Tokens) -> u64 {
        // A token takes as much as a short name.
        tokens.len() as u64 + 16
    }
}

impl std::fmt::Debug for Active {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Active({} partitions)", self.partitions.len())
    }
}

impl Default for PartitionRing {
    fn default() -> Self {
        Self::new(PartitionRingDesc::default(), None)
    }
}

impl PartitionRing {
    /// `last` is the state before, if there was one.
    pub(crate) fn new(mut desc: PartitionRingDesc, last: Option<&Self>) -> Self {
        desc.partitions
            .retain(|_, partition| partition.state != PartitionState::Deleted);
        desc.owners
            .retain(|_, owner| owner.state == OwnerState::Active);
        let known: Vec<&Arc<Active>> = last.into_iter().flat_map(Self::sets).collect();
        let tokens_of = |id: &u32| match desc.partitions.get(id) {
            Some(partition) => Some(Arc::clone(&partition.tokens)),
            None => known.iter().find_map(|set| set.partitions.get(id).cloned()),
        };
        let epochs = routing::epochs(&desc);
        // Partitions that the ring has lost.
        let missing = epochs.iter().flat_map(|(_, ids)| ids);
        let missing = missing.filter(|id| tokens_of(id).is_none()).max();
        let computed = missing
            .and_then(|id| tokens::up_to(*id))
            .unwrap_or_default();
        let set_of = |ids: &BTreeSet<u32>| {
            let partitions = ids.iter().filter_map(|id| {
                let compute = || Some(Arc::from(computed.get(*id as usize)?.as_slice()));
                Some((*id, tokens_of(id).or_else(compute)?))
            });
            let partitions: BTreeMap<u32, Arc<[u32]>> = partitions.collect();
            match known.iter().find(|set| set.partitions == partitions) {
                Some(set) => Arc::clone(*set),
                None => Arc::new(Active {
                    tokens: OnceLock::new(),
                    partitions,
                    of_tenants: Cache::with_weighter(1000, CACHED_TOKENS, Weight),
                }),
            }
        };
        let active = set_of(&routing::active(&desc));
        // Here, and not on a shard.
        active.all();
        let earlier = epochs.iter().map(|(at, ids)| (*at, set_of(ids))).collect();
        Self {
            desc,
            active,
            earlier,
        }
    }

    fn sets(&self) -> impl Iterator<Item = &Arc<Active>> {
        let earlier = self.earlier.iter().map(|(_, set)| set);
        std::iter::once(&self.active).chain(earlier)
    }

    fn recent(&self, now: i64) -> impl Iterator<Item = &(i64, Arc<Active>)> {
        (self.earlier.iter()).filter(move |(changed, _)| routing::is_recent(*changed, now))
    }

    /// The sorted tokens of the active partitions that a tenant may write to, each with its partition. 0 means all partitions.
    /// [`partition_of`](crate::partition_of) finds that of a trace. Computed once for a tenant and size while no partition begins or ends.
    pub fn tokens(&self, tenant: &str, shard_size: u32) -> Arc<[(u32, u32)]> {
        self.active.tokens(tenant, shard_size)
    }

    /// Where a tenant's spans go after a recent change. `now` is in seconds since 1970. None: all go by [`PartitionRing::tokens`].
    pub fn routes(&self, tenant: &str, shard_size: u32, now: i64) -> Option<Routes> {
        self.recent(now).next()?;
        let of = |set: &Active| Partitions::of_ring(set.tokens(tenant, shard_size));
        let earlier = self.recent(now);
        let earlier = earlier.filter_map(|(changed, set)| Some((*changed, of(set)?)));
        Some(Routes {
            current: of(&self.active)?,
            earlier: earlier.collect(),
        })
    }

    /// Whether the ring has only just lost a partition, so that its live stores may be about to return. `now` is in seconds since 1970.
    pub fn awaits(&self, partition: u32, now: i64) -> bool {
        let lost = self.desc.history.get(&partition).and_then(History::last);
        self.state(partition).is_none()
            && lost.is_some_and(|lost| now < lost.saturating_add(RETURN_SECONDS))
    }

    /// What [`Rings::restore`](crate::Rings::restore) needs if this ring is lost. `now` is in seconds since 1970.
    pub fn snapshot(&self, now: i64) -> RoutingSnapshot {
        let ids = |set: &Active| set.partitions.keys().copied().collect::<BTreeSet<_>>();
        RoutingSnapshot {
            earlier: self.recent(now).map(|(at, set)| (*at, ids(set))).collect(),
            taken: now,
            active: ids(&self.active),
        }
    }

    /// How many partitions take traces.
    pub fn active(&self) -> usize {
        self.active.partitions.len()
    }

    /// All partitions, by number.
    pub fn partitions(&self) -> impl Iterator<Item = (u32, &Partition)> {
        self.desc
            .partitions
            .iter()
            .map(|(id, partition)| (*id, partition))
    }

    /// None if there is no such partition.
    pub fn state(&self, partition: u32) -> Option<PartitionState> {
        let found = self.desc.partitions.get(&partition);
        found.map(|partition| partition.state)
    }

    /// The ids of the instances that read a partition, sorted.
    pub fn owners(&self, partition: u32) -> impl Iterator<Item = &str> {
        let owners = self.desc.owners.iter();
        let owners = owners.filter(move |(_, owner)| owner.partition == partition);
        owners.map(|(id, _)| id.as_str())
    }

    /// Partitions that have an owner and are not there: Tempo's pages call them corrupted.
    pub fn missing(&self) -> impl Iterator<Item = u32> {
        let owned = self.desc.owners.values().map(|owner| owner.partition);
        let mut missing: Vec<u32> = owned.filter(|id| self.state(*id).is_none()).collect();
        missing.cold_sort();
        missing.dedup();
        missing.into_iter()
    }

    pub(crate) fn desc(&self) -> &PartitionRingDesc {
        &self.desc
    }
}

/// The tokens of several partitions.
fn sorted<'p>(partitions: impl IntoIterator<Item = (&'p u32, &'p Arc<[u32]>)>) -> Tokens {
    let each = partitions.into_iter().flat_map(|(id, tokens)| {
        let tokens = tokens.iter();
        tokens.map(|token| (*token, *id))
    });
    let mut tokens: Vec<_> = each.collect();

    tokens.sort_unstable();
    tokens.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::{self, Change};

    fn ring(partitions: u32) -> PartitionRingDesc {
        let mut ring = PartitionRingDesc::default();
        for partition in 0..partitions {
            lifecycle::create(&mut ring, partition, &tokens::of(partition).unwrap(), 1);
            let to = PartitionState::Active;
            lifecycle::carry_out(&mut ring, &[Change { partition, to }], 1);
            lifecycle::own(&mut ring, &format!("a-{partition}"), partition, 1).unwrap();
        }
        ring
    }

    fn chosen(ring: &PartitionRing, tenant: &str, size: u32) -> Vec<u32> {
        let tokens = ring.tokens(tenant, size);
        assert!(tokens.is_sorted());
        let mut partitions: Vec<_> = tokens.iter().map(|(_, partition)| *partition).collect();
        partitions.cold_sort();
        partitions.dedup();
        assert_eq!(tokens.len(), 512 * partitions.len());
        partitions
    }

    #[test]
    fn only_active_partitions_take_traces() {
        let mut desc = ring(8);
        let all = PartitionRing::new(desc.clone(), None);
        assert_eq!(chosen(&all, "tenant-a", 2), [0, 5]);
        assert_eq!(chosen(&all, "tenant-a", 0).len(), 8);
        assert_eq!(chosen(&all, "tenant-a", 9).len(), 8);
        lifecycle::change(&mut desc, 5, PartitionState::Inactive, 9).unwrap();
        lifecycle::create(&mut desc, 8, &tokens::of(8).unwrap(), 9);
        let fewer = PartitionRing::new(desc, Some(&all));
        assert_eq!(fewer.active(), 7);
        assert_eq!(chosen(&fewer, "tenant-a", 0), [0, 1, 2, 3, 4, 6, 7]);
        let two = chosen(&fewer, "tenant-a", 2);
        assert!(
            two.len() == 2 && two[0] == 0,
            "only the lost one is replaced: {two:?}"
        );
        assert_eq!(fewer.state(5), Some(PartitionState::Inactive));
        assert_eq!(fewer.partitions().count(), 9);
    }

    #[test]
    fn tokens_are_computed_once() {
        let mut desc = ring(4);
        let first = PartitionRing::new(desc.clone(), None);
        lifecycle::own(&mut desc, "b-0", 0, 9).unwrap();
        let second = PartitionRing::new(desc, Some(&first));
        assert!(Arc::ptr_eq(&first.tokens("a", 2), &second.tokens("a", 2)));
        assert!(!Arc::ptr_eq(&first.tokens("a", 2), &first.tokens("b", 2)));
        assert!(second.owners(0).eq(["a-0", "b-0"]));
    }

    #[test]
    fn what_is_deleted_is_not_there() {
        let mut desc = ring(2);
        let to = PartitionState::Deleted;
        lifecycle::carry_out(&mut desc, &[Change { partition: 1, to }], 9);
        let ring = PartitionRing::new(desc.clone(), None);
        assert_eq!((ring.active(), ring.state(1)), (1, None));
        assert!(ring.missing().eq([1]));
        lifecycle::disown(&mut desc, "a-1", 9);
        let ring = PartitionRing::new(desc, None);
        assert_eq!((ring.owners(1).count(), ring.missing().count()), (0, 0));
    }
}
