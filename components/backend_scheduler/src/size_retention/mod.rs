//! Retention by size: the oldest blocks go while a tenant or a local bucket exceeds its limit.
//!
//! The scheduler does this itself, and not in jobs: it has to keep up with ingestion while all workers are merging, and while the store is
//! too full to record a job. Nothing is persisted. Each round follows from the blocklist, and removing a block twice does no harm.
//!
//! `plan` chooses the blocks, this file measures and removes them, and `rounds` repeats that in a server.

mod delay;
mod plan;
mod rounds;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::{StreamExt as _, stream};
use prometheus::IntCounter;
use uuid::Uuid;
use vivace_block::{BlockMeta, keys};
use vivace_boxed::boxed;
use vivace_shards::metrics::counter;
use vivace_shards::time::Instant;
use vivace_shards::{BoxError, breathe, side};
use vivace_storage::limits::LISTING_MOST;
use vivace_storage::{Blocklist, CompactedBlock, Error, Storage, TenantBlocks};
use vivace_tenants::ShardLimits;

use self::delay::{DelayedLimit, LOWERING_DELAY};
use self::plan::TenantContents;
pub use self::plan::{SizePlan, SizeUsage, SizedBlock, TenantSizePlan};
use crate::inner::now;
use crate::limits::{BLOCKS_IN_PLACE, BLOCKS_PER_BREATH};
use crate::{BlockRemover, CompactionOverrides, Volume};

/// Blocks that are measured or removed at once. After as many failures, the others wait for the next round.
const BLOCKS_AT_ONCE: usize = 16;

/// A local file takes whole pages.
const PAGE_BYTES: u64 = 4096;

/// In a single process, a replaced block stays so long for the queries that are reading it. A query that loses a block starts again.
const RUNNING_QUERIES_GRACE: Duration = Duration::from_secs(60);

/// While other files are about to displace blocks, that is logged so often.
const VOLUME_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What the listing of a block's objects has shown.
#[derive(Clone, Copy)]
struct MeasuredBlock {
    bytes: u64,
    /// When the last of its objects was written.
    written: Option<DateTime<Utc>>,
}

/// The blocks of one tenant. A block does not change, so each is measured once.
type BlockSizes = HashMap<Uuid, MeasuredBlock>;

/// What the overrides have said of a tenant lately.
#[derive(Default)]
struct TenantRule {
    limit: DelayedLimit,
    /// Above 0 while the tenant has `compaction_disabled`. The end of that exemption is delayed like a lower limit.
    exemption: DelayedLimit,
}

/// Applies the limits by size to the blocks of a blocklist.
pub struct SizeRetention {
    storage: Storage,
    blocklist: Arc<Blocklist>,
    limits: Rc<ShardLimits>,
    /// Whether other processes may query the bucket with blocklists of their own.
    has_other_readers: bool,
    sizes: RefCell<BTreeMap<String, BlockSizes>>,
    rules: RefCell<BTreeMap<String, TenantRule>>,
    /// What fits on the volume, up to the bucket's configured limit.
    fitting_limit: RefCell<DelayedLimit>,
    /// Whether other files displaced blocks in the last round. In one round alone, a file may have changed while it was measured.
    was_at_risk: Cell<bool>,
    volume_warned_at: Cell<Option<Instant>>,
    marked: IntCounter,
    deleted: IntCounter,
    errors: IntCounter,
    failures: Cell<u64>,
}

/// The limit of a tenant's own blocks.
fn tenant_limit(limits: &ShardLimits, tenant: &str) -> Option<u64> {
    let own = limits.of(tenant).limits.compaction.retention_size;
    let default = limits.config().overrides.defaults.compaction.retention_size;
    own.or(default)
        .map(|size| size.0)
        .filter(|bytes| *bytes > 0)
}

impl SizeRetention {
    pub fn new(
        storage: Storage,
        blocklist: Arc<Blocklist>,
        limits: Rc<ShardLimits>,
        has_other_readers: bool,
    ) -> Self {
        Self {
            storage,
            blocklist,
            limits,
            has_other_readers,
            sizes: RefCell::default(),
            rules: RefCell::default(),
            fitting_limit: RefCell::default(),
            was_at_risk: Cell::new(false),
            volume_warned_at: Cell::new(None),
            failures: Cell::new(0),
            marked: counter(
                "tempodb_retention_marked_for_deletion_total",
                "Blocks marked for deletion by retention.",
            ),
            deleted: counter("tempodb_retention_deleted_total", "Blocks deleted."),
            errors: counter("tempodb_retention_errors_total", "Retention errors."),
        }
    }

    /// The limit that the configuration gives the bucket, if it is local.
    pub fn bucket_limit(&self, volume: Option<&Volume>) -> Option<u64> {
        plan::configured_limit(&self.limits.config().storage.trace.local, volume)
    }

    /// Measures the listed blocks, and finds those that exceed a limit. Changes nothing.
    ///
    /// `bucket_limit` is lowered to what fits on `volume`. `transient_bytes` of the volume are in use, but will be free again soon.
    #[boxed]
    pub async fn plan(
        &self,
        bucket_limit: Option<u64>,
        volume: Option<Volume>,
        transient_bytes: u64,
    ) -> Result<SizePlan, BoxError> {
        // All snapshots are taken before the first wait, so that they match the measurement of the volume.
        let limits = self.follow_all_overrides().into_iter();
        let limited = limits.filter_map(|(tenant, limit, is_exempt)| {
            let blocks = limit
                .or(bucket_limit)
                .map(|_| self.blocklist.snapshot(&tenant))?;
            Some((tenant, limit, is_exempt, blocks))
        });
        let limited: Vec<_> = limited.collect();
        let (mut known, mut tenants) = (self.sizes.take(), Vec::new());
        for (tenant, limit, is_exempt, blocks) in limited {
            let known = known.remove(&tenant).unwrap_or_default();
            let sizes = self.measure(&tenant, &blocks, known).await;
            tenants.push(Self::contents(&tenant, limit, is_exempt, &blocks, &sizes).await);
            self.sizes.borrow_mut().insert(tenant, sizes);
        }
        let stored = tenants.iter().map(TenantContents::all_bytes);
        let block_bytes = stored.fold(transient_bytes, u64::saturating_add);
        let bucket_limit = bucket_limit.map(|limit| match volume {
            Some(volume) => self.fit_to_volume(limit, &volume, block_bytes),
            None => limit,
        });
        let blocks: usize = tenants.iter().map(|tenant| tenant.live.len()).sum();
        Ok(match blocks <= BLOCKS_IN_PLACE {
            true => plan::plan(tenants, bucket_limit),
            false => side::blocking(move || plan::plan(tenants, bucket_limit)).await?,
        })
    }

    /// Returns each tenant with what [`Self::follow_overrides`] says of it. A scheduler that stands by calls this too, so that a
    /// takeover does not cut a delay short.
    fn follow_all_overrides(&self) -> Vec<(String, Option<u64>, bool)> {
        let mut rules = self.rules.take();
        let of_tenant = |tenant: String| {
            let mut rule = rules.remove(&tenant).unwrap_or_default();
            let (limit, is_exempt) = self.follow_overrides(&tenant, &mut rule);
            self.rules.borrow_mut().insert(tenant.clone(), rule);
            (tenant, limit, is_exempt)
        };
        self.blocklist
            .tenants()
            .into_iter()
            .map(of_tenant)
            .collect()
    }

    /// Returns the tenant's limit, and whether the tenant is exempt from all limits.
    fn follow_overrides(&self, tenant: &str, rule: &mut TenantRule) -> (Option<u64>, bool) {
        let wanted = tenant_limit(&self.limits, tenant).unwrap_or(u64::MAX);
        let has_changed = rule.limit.wanted() != wanted;
        let limit = rule.limit.follow(wanted, 0);
        if has_changed && limit > wanted {
            tracing::warn!(
                tenant,
                limit_bytes = wanted,
                delay = ?LOWERING_DELAY,
                "the tenant's retention_size was lowered; its oldest blocks will be deleted after the delay"
            );
        }
        let is_disabled = CompactionOverrides::of(&self.limits, tenant).compaction_disabled;
        let is_exempt = rule.exemption.follow(is_disabled.into(), 0) > 0;
        ((limit < u64::MAX).then_some(limit), is_exempt)
    }

    /// Lowers the bucket's limit to what fits on the volume. What the process's own logs take is given up at once, and so is the
    /// headroom, in which new blocks are built.
    fn fit_to_volume(&self, configured: u64, volume: &Volume, block_bytes: u64) -> u64 {
        let wanted = configured.min(plan::volume_limit(volume, block_bytes).unwrap_or(u64::MAX));
        let tolerance = volume.headroom_bytes;
        let with_logs = wanted.saturating_add(volume.own_log_bytes);
        let with_logs = self.fitting_limit.borrow_mut().follow(with_logs, tolerance);
        let limit = configured.min(with_logs.saturating_sub(volume.own_log_bytes));
        // Once the fall is accepted, the limit may go below it by the tolerance at once.
        let is_at_risk = limit > wanted && block_bytes > wanted.saturating_sub(tolerance);
        let warned_at = self.volume_warned_at.get();
        let was_at_risk = self.was_at_risk.replace(is_at_risk);
        if is_at_risk
            && was_at_risk
            && warned_at.is_none_or(|at| at.elapsed() >= VOLUME_WARNING_INTERVAL)
        {
            self.volume_warned_at.set(Some(Instant::now()));
            tracing::warn!(
                free_bytes = volume.free_bytes,
                block_bytes,
                limit_bytes = wanted,
                delay = ?LOWERING_DELAY,
                "other files, or blocks that are not listed yet, take more of the bucket's volume; if that lasts, the oldest blocks will be deleted after the delay"
            );
        }
        limit
    }

    /// Returns the sizes of a tenant's blocks, and lists the objects of those that are not `known`. A meta has only its Parquet file's size.
    async fn measure(&self, tenant: &str, blocks: &TenantBlocks, known: BlockSizes) -> BlockSizes {
        let compacted = blocks.compacted.iter().map(|block| &block.meta);
        let (mut sizes, mut unknown) = (BlockSizes::new(), Vec::new());
        for (number, meta) in blocks.live.iter().chain(compacted).enumerate() {
            match known.get(&meta.block_id) {
                Some(measured) => drop(sizes.insert(meta.block_id, *measured)),
                None => unknown.push(meta.block_id),
            }
            if number % BLOCKS_PER_BREATH == 0 {
                breathe().await;
            }
        }
        let unit = match self.storage.is_local() {
            true => PAGE_BYTES,
            false => 1,
        };
        let list = async |block| {
            let folder = keys::block_folder(tenant, block);
            let objects = self.storage.list(&folder).await?;
            let infos = objects.iter().map(|(_, info)| info);
            let measured = MeasuredBlock {
                bytes: (infos.clone().map(|info| info.size.next_multiple_of(unit))).sum(),
                written: infos.map(|info| info.last_modified).max(),
            };
            Ok((block, measured))
        };
        let measured = self.for_each(tenant, "measure", unknown.into_iter().map(list));
        sizes.extend(measured.await);
        sizes
    }

    async fn contents(
        tenant: &str,
        limit: Option<u64>,
        is_exempt: bool,
        blocks: &TenantBlocks,
        sizes: &BlockSizes,
    ) -> TenantContents {
        // A block that could not be measured counts less than it takes, so no other is deleted in vain.
        let bytes = |meta: &BlockMeta| {
            let measured = sizes.get(&meta.block_id);
            meta.size.max(measured.map_or(0, |one| one.bytes))
        };
        // One span from a clock that is ahead must not make its block the newest.
        let now = DateTime::from_timestamp_nanos(now());
        let dated = |meta: &BlockMeta| meta.dated(sizes.get(&meta.block_id)?.written?, now);
        let mut live = Vec::with_capacity(blocks.live.len());
        for metas in blocks.live.chunks(BLOCKS_PER_BREATH) {
            live.extend(metas.iter().map(|meta| SizedBlock {
                meta: dated(meta).map_or_else(|| Arc::clone(meta), Arc::new),
                bytes: bytes(meta),
            }));
            breathe().await;
        }
        // A block is in both lists after a crash while it was being marked.
        let compacted = blocks.compacted.iter().map(|block| &block.meta);
        let compacted = compacted.filter(|meta| !blocks.is_live(meta));
        TenantContents {
            tenant: tenant.to_owned(),
            limit,
            is_exempt,
            live,
            compacted_bytes: compacted
                .map(|meta| bytes(meta))
                .fold(0, u64::saturating_add),
            index_bytes: blocks.trace_indexes.iter().map(|index| index.size).sum(),
        }
    }

    fn remover(&self) -> BlockRemover<'_> {
        BlockRemover {
            storage: &self.storage,
            blocklist: &self.blocklist,
        }
    }

    /// Marks blocks, so that they are no longer searched. Returns how many. Failures are logged.
    #[boxed]
    pub async fn mark(&self, tenant: &str, blocks: &[SizedBlock]) -> usize {
        let mark = async |block: &SizedBlock| {
            // It has no `meta.json` to mark yet, and its publication would bring it back.
            if self.storage.is_fresh(tenant, block.meta.block_id).await? {
                return Ok(0);
            }
            self.remover().mark_block(&block.meta).await?;
            self.marked.inc();
            Ok(1)
        };
        let marked = self.for_each(tenant, "mark", blocks.iter().map(mark));
        marked.await.into_iter().sum()
    }

    /// Deletes compacted blocks before `compacted_block_retention` has passed, where they exceed a limit or the volume is short of space.
    /// Returns the bytes of those that were measured. Failures are logged.
    #[boxed]
    pub async fn delete_compacted(&self, plan: &SizePlan, volume: Option<Volume>) -> u64 {
        let is_short = volume.is_some_and(|volume| volume.is_short());
        let tenants = match is_short || plan.bucket.stores_too_much() {
            true => self.blocklist.tenants(),
            false => (plan.tenants.iter())
                .filter(|tenant| tenant.usage.stores_too_much())
                .map(|tenant| tenant.tenant.clone())
                .collect(),
        };
        let mut bytes = 0;
        for tenant in &tenants {
            if CompactionOverrides::of(&self.limits, tenant).compaction_disabled {
                continue;
            }
            let due = self.unread_compacted(tenant, is_short);
            let delete = async |meta: &Arc<BlockMeta>| {
                self.remover().delete_with_inputs(meta).await?;
                self.deleted.inc();
                let sizes = self.sizes.borrow();
                let size = sizes.get(tenant).and_then(|of| of.get(&meta.block_id));
                Ok(size.map_or(0, |measured| measured.bytes))
            };
            let deleted = self.for_each(tenant, "delete", due.iter().map(delete));
            bytes += deleted.await.into_iter().sum::<u64>();
            breathe().await;
        }
        bytes
    }

    /// A tenant's compacted blocks that no blocklist should have as live any more.
    fn unread_compacted(&self, tenant: &str, is_short: bool) -> Vec<Arc<BlockMeta>> {
        let (config, blocks) = (self.limits.config(), self.blocklist.snapshot(tenant));
        let (expired_grace, replaced_grace) = match (self.has_other_readers, is_short) {
            (true, _) => {
                let polls = config.storage.trace.blocklist_poll.times(2).as_std();
                // Inputs are listed as compacted before their successor is published.
                (polls, polls.saturating_add(LISTING_MOST))
            }
            (false, false) => (Duration::ZERO, RUNNING_QUERIES_GRACE),
            (false, true) => (Duration::ZERO, Duration::ZERO),
        };
        let longest = config.backend_worker.compaction.compacted_block_retention;
        let (now, replaced) = (DateTime::from_timestamp_nanos(now()), blocks.replaced());
        let is_due = |block: &&CompactedBlock| {
            let grace = match replaced.contains(&block.meta.block_id) {
                true => replaced_grace,
                false => expired_grace,
            };
            let age = (now - block.compacted_time).to_std().unwrap_or_default();
            age >= grace.min(longest.as_std())
        };
        let due = blocks.compacted.iter().filter(is_due);
        let mut due: Vec<_> = due.map(|block| Arc::clone(&block.meta)).collect();
        // A block's inputs are deleted with it.
        let inputs = due.iter().filter_map(|meta| meta.replaces.as_deref());
        let inputs: HashSet<Uuid> = inputs.flat_map(|one| &one.blocks).copied().collect();
        due.retain(|meta| !inputs.contains(&meta.block_id));
        due
    }

    /// Runs requests on blocks, and returns the results of those that succeed. Logs the first failure.
    async fn for_each<T>(
        &self,
        tenant: &str,
        action: &str,
        requests: impl Iterator<Item = impl Future<Output = Result<T, Error>>>,
    ) -> Vec<T> {
        let mut requests = stream::iter(requests).buffer_unordered(BLOCKS_AT_ONCE);
        let (mut results, mut failures) = (Vec::new(), 0);
        while failures < BLOCKS_AT_ONCE
            && let Some(result) = requests.next().await
        {
            match result {
                Ok(result) => results.push(result),
                Err(error) => {
                    if failures == 0 {
                        tracing::warn!(tenant, action, %error, "retention by size failed on a block; retrying in the next round");
                    }
                    self.errors.inc();
                    self.failures.set(self.failures.get() + 1);
                    failures += 1;
                }
            }
            breathe().await;
        }
        results
    }

    /// Returns how many requests have failed since the last call.
    pub fn take_failures(&self) -> u64 {
        self.failures.take()
    }
}
