//! Compares final blocks with their neighbours, so that a span which two of them have does not stay twice: such blocks get a merge.
//!
//! `<tenant>/vivace_compared` has the 16 bytes of the ID of each block that is done. It only saves work: a block that it lacks is
//! compared again. It leaves out the blocks that wait for a merge or for a neighbour, so that the next scheduler finds their duplicates.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use prometheus::{IntCounter, IntGauge};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block_writer::compactor::{Compared, Unreadable, find_duplicates};
use vivace_shards::memory::{self, Kind};
use vivace_shards::metrics::{counter, gauge};
use vivace_shards::time::Instant;
use vivace_shards::{BoxError, breathe};

use crate::inner::Inner;
use crate::limits::{
    BLOCKS_PER_BREATH, COMPARED_BLOCKS, COMPARED_SPANS, COMPARISON_BYTES, DUPLICATE_PAIRS,
    UNREADABLE_PAUSE,
};
use crate::selection::{CompactionRules, Comparisons, may_join};
use crate::trace_index::Data;

type Meta = Arc<BlockMeta>;

/// Lives as long as this instance is the active one.
pub(super) struct Comparer<'i> {
    inner: &'i Inner,
    /// Those that have had final blocks.
    tenants: RefCell<BTreeMap<Arc<str>, Tenant>>,
    uncompared: IntGauge,
    compared: IntCounter,
    pairs: IntCounter,
    failures: IntCounter,
}

#[derive(Default)]
struct Tenant {
    /// Not compared yet, as of the last plan.
    due: Vec<Meta>,
    known: Comparisons,
    is_loaded: bool,
    is_unsaved: bool,
    /// Blocks, and until when they are left out.
    unreadable: HashMap<Uuid, Instant>,
    postponed: BTreeMap<Uuid, Postponed>,
}

/// A neighbour that comparisons have left out. It gets a turn even if it is never due, such as the only block of its window.
struct Postponed {
    meta: Meta,
    /// The blocks that were compared without it.
    waiting: BTreeSet<Uuid>,
}

impl Tenant {
    /// The blocks whose turn it is.
    fn next(&mut self) -> Vec<Meta> {
        (self.due).retain(|meta| !self.known.compared.contains(&meta.block_id));
        self.unreadable.retain(|_, until| Instant::now() < *until);
        if self.known.pairs.len() >= DUPLICATE_PAIRS {
            return Vec::new();
        }
        let is_readable = |meta: &&Meta| !self.unreadable.contains_key(&meta.block_id);
        let postponed = self.postponed.values().map(|one| &one.meta);
        let mut chosen = HashSet::new();
        let next = self.due.iter().chain(postponed).filter(is_readable);
        let next = next.filter(|meta| chosen.insert(meta.block_id));
        next.take(COMPARED_BLOCKS).cloned().collect()
    }

    /// Forgets blocks that are gone. Those that waited for them are compared again: a successor may have the duplicates now.
    fn forget_gone(&mut self, live: &HashSet<Uuid>) {
        let is_gone = |pair: &mut [Uuid; 2]| !pair.iter().all(|block| live.contains(block));
        let paired = self.known.pairs.extract_if(.., is_gone).flatten();
        let postponed = self.postponed.extract_if(.., |id, _| !live.contains(id));
        for block in paired.chain(postponed.flat_map(|(_, one)| one.waiting)) {
            Arc::make_mut(&mut self.known.compared).remove(&block);
        }
    }

    fn encode(&self, live: &HashSet<Uuid>) -> Vec<u8> {
        let mut waiting: HashSet<&Uuid> = self.known.pairs.iter().flatten().collect();
        waiting.extend(self.postponed.values().flat_map(|one| &one.waiting));
        let done = self.known.compared.intersection(live);
        let done = done.filter(|block| !waiting.contains(block));
        done.flat_map(|block| block.into_bytes()).collect()
    }
}

/// Damage can only make it lack blocks.
fn decode(bytes: &[u8]) -> HashSet<Uuid> {
    let (ids, _) = bytes.as_chunks::<16>();
    ids.iter().map(|id| Uuid::from_bytes(*id)).collect()
}

impl<'i> Comparer<'i> {
    pub fn new(inner: &'i Inner) -> Self {
        Self {
            inner,
            tenants: RefCell::default(),
            uncompared: gauge(
                "vivace_compaction_uncompared_blocks",
                "Final blocks that wait to be compared with their neighbours for duplicate spans.",
            ),
            compared: counter(
                "vivace_compaction_compared_blocks_total",
                "Final blocks that were compared with their neighbours for duplicate spans.",
            ),
            pairs: counter(
                "vivace_compaction_duplicate_pairs_total",
                "Pairs of blocks that were found to have a span in common, and get a merge.",
            ),
            failures: counter(
                "vivace_compaction_comparison_failures_total",
                "Failures to compare blocks, or to read or write the list of compared blocks.",
            ),
        }
    }

    /// Forgets the tenants that are gone.
    pub fn keep(&self, tenants: &BTreeSet<Arc<str>>) {
        (self.tenants.borrow_mut()).retain(|name, _| tenants.contains(name));
    }

    pub fn comparisons(&self, tenant: &str) -> Comparisons {
        let tenants = self.tenants.borrow();
        let known = tenants.get(tenant).map(|tenant| tenant.known.clone());
        known.unwrap_or_default()
    }

    /// Takes the place of what an earlier plan has found.
    pub fn set_due(&self, tenant: &Arc<str>, due: Vec<Meta>) {
        if !due.is_empty() || self.tenants.borrow().contains_key(tenant) {
            self.change(tenant, |tenant| tenant.due = due);
        }
    }

    fn change<T>(&self, name: &Arc<str>, change: impl FnOnce(&mut Tenant) -> T) -> T {
        let mut tenants = self.tenants.borrow_mut();
        let tenant = tenants.entry(Arc::clone(name)).or_default();
        change(tenant)
    }

    /// Gives each tenant a turn. False: there is nothing more to do for now. Failures are logged.
    pub async fn round(&self) -> bool {
        let names: Vec<Arc<str>> = self.tenants.borrow().keys().cloned().collect();
        let mut has_worked = false;
        for name in &names {
            match self.turn(name).await {
                Ok(worked) => has_worked |= worked,
                Err(error) => {
                    self.failures.inc();
                    tracing::warn!(tenant = &**name, %error, "failed to compare final blocks for duplicate spans; retrying");
                }
            }
            breathe().await;
        }
        self.measure();
        has_worked
    }

    pub fn measure(&self) {
        let tenants = self.tenants.borrow();
        let due: usize = tenants.values().map(|tenant| tenant.due.len()).sum();
        self.uncompared.set(due as i64);
    }

    /// Compares some blocks. When none is left, stores the list: a store that is full does not stop the comparisons.
    async fn turn(&self, name: &Arc<str>) -> Result<bool, BoxError> {
        let (store, key) = (&self.inner.deps.store, format!("{name}/vivace_compared"));
        if !self.change(name, |tenant| tenant.is_loaded) {
            let stored = store.get(&key).await?;
            let compared = stored.map(|(bytes, _)| decode(&bytes)).unwrap_or_default();
            self.change(name, |tenant| {
                (tenant.known.compared, tenant.is_loaded) = (Arc::new(compared), true);
            });
        }
        if self.change(name, |tenant| {
            !tenant.known.pairs.is_empty() || !tenant.postponed.is_empty()
        }) {
            let live = self.live(name).await;
            self.change(name, |tenant| tenant.forget_gone(&live));
        }
        let next = self.change(name, Tenant::next);
        if !next.is_empty() {
            return self.compare(name, &next).await;
        }
        if self.change(name, |tenant| tenant.is_unsaved) {
            let live = self.live(name).await;
            let bytes = self.change(name, |tenant| {
                Arc::make_mut(&mut tenant.known.compared).retain(|block| live.contains(block));
                tenant.encode(&live)
            });
            store.storage().put(&key, bytes.into()).await?;
            self.change(name, |tenant| tenant.is_unsaved = false);
        }
        Ok(false)
    }

    async fn live(&self, tenant: &str) -> HashSet<Uuid> {
        let live = self.inner.deps.blocklist.for_queries(tenant).live;
        let mut ids = HashSet::with_capacity(live.len());
        for some in live.chunks(BLOCKS_PER_BREATH) {
            ids.extend(some.iter().map(|meta| meta.block_id));
            breathe().await;
        }
        ids
    }

    /// The blocks that `new` ones are compared with, besides each other, and those that are postponed: due and unreadable ones.
    async fn neighbours(
        &self,
        name: &Arc<str>,
        new: &[Meta],
        rules: &CompactionRules,
    ) -> (Vec<Meta>, Vec<Meta>) {
        let left_out: HashSet<Uuid> = self.change(name, |tenant| {
            let due = tenant.due.iter().map(|meta| meta.block_id);
            due.chain(tenant.unreadable.keys().copied()).collect()
        });
        let live = self.inner.deps.blocklist.for_queries(name).live;
        let start = new.iter().map(|meta| meta.start_time).min();
        let end = new.iter().map(|meta| meta.end_time).max();
        let mut neighbours = Vec::new();
        for some in live.chunks(BLOCKS_PER_BREATH) {
            let near = some.iter().filter(|other| {
                (Some(other.end_time) >= start && Some(other.start_time) <= end)
                    && new.iter().any(|meta| may_join(meta, other, rules))
                    && new.iter().all(|meta| meta.block_id != other.block_id)
            });
            neighbours.extend(near.cloned());
            breathe().await;
        }
        neighbours
            .into_iter()
            .partition(|meta| !left_out.contains(&meta.block_id))
    }

    /// False: there is no memory for it now.
    async fn compare(&self, name: &Arc<str>, new: &[Meta]) -> Result<bool, BoxError> {
        let bytes = (COMPARISON_BYTES + 8 * COMPARED_SPANS as u64).min(memory::limit() / 3);
        let Ok(_charge) = memory::try_charge(bytes, Kind::Background) else {
            return Ok(false);
        };
        let rules = self.inner.rules(name);
        let (neighbours, postponed) = self.neighbours(name, new, &rules).await;
        let mut pairs = BTreeSet::new();
        let alone = neighbours.is_empty().then_some(&[][..]);
        for others in neighbours.chunks(COMPARED_BLOCKS).chain(alone) {
            let metas: Vec<&Meta> = new.iter().chain(others).collect();
            for [one, other] in self.search(name, &metas, new.len()).await? {
                if may_join(metas[one], metas[other], &rules) {
                    pairs.insert([metas[one].block_id, metas[other].block_id]);
                }
            }
        }
        self.compared.inc_by(new.len() as u64);
        self.pairs.inc_by(pairs.len() as u64);
        if let Some([block, other]) = pairs.first() {
            tracing::info!(
                msg = "blocks have duplicate spans; merging them",
                tenant = &**name,
                pairs = pairs.len(),
                %block,
                %other,
            );
        }
        self.change(name, |tenant| {
            let compared = Arc::make_mut(&mut tenant.known.compared);
            compared.extend(new.iter().map(|meta| meta.block_id));
            tenant.known.pairs.extend(pairs);
            for meta in new {
                tenant.postponed.remove(&meta.block_id);
            }
            for other in &postponed {
                let entry = tenant
                    .postponed
                    .entry(other.block_id)
                    .or_insert_with(|| Postponed {
                        meta: Arc::clone(other),
                        waiting: BTreeSet::new(),
                    });
                let near = new.iter().filter(|meta| may_join(meta, other, &rules));
                entry.waiting.extend(near.map(|meta| meta.block_id));
            }
            tenant.is_unsaved = true;
        });
        Ok(true)
    }

    /// A block that can't be read is left out for a while, and counts as not compared.
    async fn search(
        &self,
        name: &Arc<str>,
        metas: &[&Meta],
        new: usize,
    ) -> Result<BTreeSet<[usize; 2]>, BoxError> {
        let storage = self.inner.deps.store.storage();
        let files = metas
            .iter()
            .map(|meta| Data::new(storage, name, meta.block_id));
        let files: Vec<Data<'_>> = files.collect();
        let blocks = metas.iter().zip(&files);
        let blocks: Vec<_> = (blocks.map(|(meta, ranges)| Compared { meta, ranges })).collect();
        let found = find_duplicates(&blocks, new, COMPARED_SPANS, breathe).await;
        found.map_err(|Unreadable { block, error }| {
            let block = metas[block].block_id;
            self.change(name, |tenant| {
                (tenant.unreadable).insert(block, Instant::now() + UNREADABLE_PAUSE);
                tenant.is_unsaved |= Arc::make_mut(&mut tenant.known.compared).remove(&block);
            });
            error.into()
        })
    }
}

/// Another instance reports on the comparisons.
impl Drop for Comparer<'_> {
    fn drop(&mut self) {
        self.uncompared.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_list_has_the_live_blocks_that_wait_for_no_merge() {
        let [done, gone, one, other] = [0x0102, 3, 4, 5].map(Uuid::from_u128);
        let mut tenant = Tenant::default();
        tenant.known.compared = Arc::new([done, gone, one, other].into());
        tenant.known.pairs.push([one, other]);
        let stored = tenant.encode(&[done, one, other].into());
        assert_eq!(stored, b"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\x02");
        assert_eq!(decode(&stored), HashSet::from([done]));
        assert!((0..stored.len()).all(|cut| decode(&stored[..cut]).is_empty()));

        // One of the pair was merged with something else.
        tenant.forget_gone(&[done, one].into());
        assert!(tenant.known.pairs.is_empty() && !tenant.known.compared.contains(&one));
    }
}
