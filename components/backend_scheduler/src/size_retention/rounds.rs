//! Retention by size in a server: when its rounds run, how they avoid the blocks of jobs, and their metrics.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta};
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec};
use vivace_block::BlockMeta;
use vivace_limits::Backoff;
use vivace_shards::breathe;
use vivace_shards::metrics::{counter_vec, gauge, gauge_vec};
use vivace_shards::time::{Instant, sleep};

use super::plan::{MERGE_FRACTION, configured_limit};
use super::{SizePlan, SizeRetention, SizedBlock, TenantSizePlan, tenant_limit};
use crate::Volume;
use crate::deps::block_retention;
use crate::inner::{Inner, now};
use crate::jobs::{Job, Stage};

/// The pause between rounds: with a limit and little free space; with a limit or a volume; and with only metrics to update.
const SHORT_PAUSE: Duration = Duration::from_millis(100);
const USUAL_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// With less than this free beside the reserve, fast ingestion could use the space up within the usual pause.
const TIGHT_BYTES: u64 = 256 << 20;

/// The pause is at least this long for each block: a large bucket takes longer to add up, and to fill.
const PAUSE_PER_BLOCK: Duration = Duration::from_micros(200);

/// ZFS and Btrfs report deleted files as free only after up to so long. Meanwhile, no further blocks are deleted in their place.
const FREEING_DELAY: Duration = Duration::from_secs(60);

/// A limit that cannot be met is logged so often.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// A span that starts longer than this before the end of its block has a wrong clock, and does not count as the oldest.
const MAX_BLOCK_SPAN: TimeDelta = TimeDelta::days(1);

struct Metrics {
    tenant_bytes: IntGaugeVec,
    tenant_limit: IntGaugeVec,
    bucket_bytes: IntGauge,
    bucket_limit: IntGauge,
    removed: IntCounterVec,
    oldest_age: IntGaugeVec,
    period: IntGaugeVec,
    /// The tenants that have series.
    tenants: BTreeSet<String>,
}

impl Metrics {
    fn register() -> Self {
        let of_tenant = |name: &str, help: &str| gauge_vec(name, help, &["tenant"]);
        Self {
            tenant_bytes: of_tenant(
                "vivace_retention_tenant_bytes",
                "Bytes of the live blocks and trace indexes of a tenant. Measured only under a limit by size.",
            ),
            tenant_limit: of_tenant(
                "vivace_retention_tenant_limit_bytes",
                "The tenant's retention_size. 0 if only the bucket has a limit.",
            ),
            bucket_bytes: gauge(
                "vivace_retention_bucket_bytes",
                "Bytes of all blocks and trace indexes in a local bucket. 0 without a limit by size.",
            ),
            bucket_limit: gauge(
                "vivace_retention_bucket_limit_bytes",
                "The limit by size of a local bucket, lowered to what fits on its volume. 0 without a limit.",
            ),
            removed: counter_vec(
                "vivace_retention_size_removed_blocks_total",
                "Blocks removed because the tenant or the bucket exceeded its limit by size.",
                &["tenant"],
            ),
            oldest_age: of_tenant(
                "vivace_retention_oldest_span_age_seconds",
                "Age of the oldest span in the tenant's live blocks.",
            ),
            period: of_tenant(
                "vivace_retention_period_seconds",
                "The tenant's block_retention. 0 keeps blocks forever.",
            ),
            tenants: BTreeSet::new(),
        }
    }

    /// Removes the series of all tenants but these.
    fn keep(&mut self, tenants: BTreeSet<String>) {
        for gone in self.tenants.difference(&tenants) {
            for gauge in [
                &self.tenant_bytes,
                &self.tenant_limit,
                &self.oldest_age,
                &self.period,
            ] {
                // It may have had none.
                let _ = gauge.remove_label_values(&[gone]);
            }
            let _ = self.removed.remove_label_values(&[gone]);
        }
        self.tenants = tenants;
    }

    fn sizes(&self, plan: &SizePlan) {
        let bucket = plan.bucket;
        let stored = bucket.limit.map_or(0, |_| bucket.stored_bytes);
        self.bucket_bytes.set(stored.cast_signed());
        (self.bucket_limit).set(bucket.limit.unwrap_or(0).cast_signed());
        for TenantSizePlan { tenant, usage, .. } in &plan.tenants {
            let labels = &[tenant.as_str()];
            (self.tenant_bytes.with_label_values(labels)).set(usage.kept_bytes.cast_signed());
            let limit = usage.limit.unwrap_or(0);
            (self.tenant_limit.with_label_values(labels)).set(limit.cast_signed());
            // The series starts at 0, so that its first increase is seen.
            self.removed.with_label_values(labels);
        }
        let measured: HashSet<&str> = plan.tenants.iter().map(|one| &*one.tenant).collect();
        for tenant in self
            .tenants
            .iter()
            .filter(|one| !measured.contains(&***one))
        {
            let _ = self.tenant_bytes.remove_label_values(&[tenant]);
            let _ = self.tenant_limit.remove_label_values(&[tenant]);
        }
    }
}

/// What one round leaves to the next.
struct Rounds<'a> {
    inner: &'a Inner,
    retention: SizeRetention,
    metrics: Metrics,
    /// Deleted bytes that the file system may not report as free yet, and when they were deleted.
    unfreed: VecDeque<(Instant, u64)>,
    warned_at: Option<Instant>,
}

impl Inner {
    /// Applies the limits by size while this instance is active, or gives way to Tempo's scheduler, which knows no such limits; and
    /// without the lease when space is running out. Never resolves.
    pub(crate) async fn retain_by_size(&self) {
        let deps = &self.deps;
        let mut rounds = Rounds {
            inner: self,
            retention: SizeRetention::new(
                deps.store.storage().clone(),
                Arc::clone(&deps.blocklist),
                Rc::clone(&deps.limits),
                true,
            ),
            metrics: Metrics::register(),
            unfreed: VecDeque::new(),
            warned_at: None,
        };
        let mut backoff = Backoff::new(USUAL_PAUSE, MAX_PAUSE);
        loop {
            // A Tempo that shares the bucket has older blocklists, as the other processes of a cluster do.
            rounds.retention.has_other_readers =
                !self.config.list_age.is_zero() || self.is_waiting_for_foreign_scheduler.get();
            let volume = Volume::measure(deps.store.storage(), deps.limits.config()).await;
            // After a crash that has lost the local files, the lease is taken for a minute, while the log goes on growing.
            let log_is_at_risk =
                volume.is_some_and(|one| one.log_minimum_bytes > 0 && one.is_short());
            let is_in_charge =
                self.check_open().is_ok() || self.is_waiting_for_foreign_scheduler.get();
            let pause = if (is_in_charge || deps.store.is_full() || log_is_at_risk)
                && let Some(tenants) = deps.tenants()
            {
                rounds.metrics.keep(tenants.into_iter().collect());
                let pause = rounds.round(volume).await;
                rounds.report_ages().await;
                pause
            } else {
                rounds.retention.follow_all_overrides();
                rounds.metrics.keep(BTreeSet::new());
                rounds.metrics.sizes(&SizePlan::default());
                match deps.store.storage().is_local() || !deps.blocklist.is_complete() {
                    true => USUAL_PAUSE,
                    false => MAX_PAUSE,
                }
            };
            let blocks = u32::try_from(deps.blocklist.lengths().0).unwrap_or(u32::MAX);
            let pause = (PAUSE_PER_BLOCK * blocks).clamp(pause, MAX_PAUSE);
            if rounds.retention.take_failures() == 0 {
                backoff.reset();
                sleep(pause).await;
            } else {
                sleep(pause.max(backoff.next_delay())).await;
            }
        }
    }

    /// The bytes by which a tenant's blocks can grow within the limits by size. 0 if a limit is set, and the blocks are not measured yet.
    pub(crate) fn room_within_limits(&self, tenant: &str) -> u64 {
        match self.max_merge_bytes(tenant) {
            u64::MAX => u64::MAX,
            _ => self.size_room.borrow().get(tenant).copied().unwrap_or(0),
        }
    }

    /// The most bytes that a merge of a tenant's blocks may take under the limits by size.
    pub(crate) fn max_merge_bytes(&self, tenant: &str) -> u64 {
        let limits = tenant_limit(&self.deps.limits, tenant).into_iter();
        // The first round may not have run yet.
        let local = &self.deps.limits.config().storage.trace.local;
        let configured = configured_limit(local, self.state.borrow().space.volume.as_ref());
        let lowest = limits.chain(self.bucket_limit.get().or(configured)).min();
        lowest.map_or(u64::MAX, |limit| limit / MERGE_FRACTION)
    }
}

impl Rounds<'_> {
    /// Returns the pause before the next round.
    async fn round(&mut self, volume: Option<Volume>) -> Duration {
        let limit = self.retention.bucket_limit(volume.as_ref());
        let transient_bytes = self.transient_bytes();
        let plan = match self.retention.plan(limit, volume, transient_bytes).await {
            Ok(plan) => plan,
            Err(error) => {
                tracing::warn!(%error, "failed to plan retention by size; retrying in the next round");
                return USUAL_PAUSE;
            }
        };
        self.inner.bucket_limit.set(plan.bucket.limit);
        // All tenants may grow before the next round, so they share the bucket's room in proportion to their sizes.
        let room_per_byte = plan.bucket.room() as f64 / plan.bucket.kept_bytes.max(1) as f64;
        let room = |one: &TenantSizePlan| {
            let share = (room_per_byte * one.usage.kept_bytes as f64) as u64;
            (one.tenant.clone(), one.usage.room().min(share))
        };
        (self.inner.size_room).replace(plan.tenants.iter().map(room).collect());
        self.metrics.sizes(&plan);
        for tenant in plan.tenants.iter().filter(|one| !one.excess.is_empty()) {
            self.mark(tenant, &plan).await;
        }
        self.warn_of_unmet_limit(&plan);
        let deleted = self.retention.delete_compacted(&plan, volume).await;
        if deleted > 0 && volume.is_some_and(|volume| volume.frees_late) {
            self.unfreed.push_back((Instant::now(), deleted));
        }
        let is_tight = |volume: Volume| volume.room_for_merges() < TIGHT_BYTES;
        match volume {
            Some(volume) if limit.is_some() && is_tight(volume) => SHORT_PAUSE,
            None if plan.tenants.is_empty() => MAX_PAUSE,
            _ => USUAL_PAUSE,
        }
    }

    /// Bytes of the volume that no listed block has, and that come back without a deletion.
    fn transient_bytes(&mut self) -> u64 {
        self.unfreed.retain(|(at, _)| at.elapsed() < FREEING_DELAY);
        let state = self.inner.state.borrow();
        let outputs = state.space.running_bytes(&state.jobs);
        (self.unfreed.iter().map(|(_, bytes)| *bytes)).fold(outputs, u64::saturating_add)
    }

    /// Marks a tenant's excess blocks. One that a job is replacing goes in a later round, as that job's output.
    async fn mark(&self, excess: &TenantSizePlan, plan: &SizePlan) {
        let tenant = excess.tenant.as_str();
        let blocks: Vec<SizedBlock> = {
            let state = &mut *self.inner.state.borrow_mut();
            let replaces = |job: &Job| matches!(job.stage, Stage::Running | Stage::Succeeded);
            let is_free = |block: &&SizedBlock| {
                !(state.jobs.holder(tenant, &block.meta.block_id)).is_some_and(replaces)
            };
            let blocks: Vec<_> = excess.excess.iter().filter(is_free).cloned().collect();
            // A merge that waits for its retry would only fail on the missing input.
            for block in &blocks {
                let holder = state.jobs.holder(tenant, &block.meta.block_id);
                let is_obsolete = |job: &&Job| {
                    job.stage == Stage::Failed && !job.may_have_output && !state.batches.awaits(job)
                };
                if let Some(id) = holder.filter(is_obsolete).map(|job| job.id.clone()) {
                    state.jobs.forget(&id);
                }
            }
            let ids = blocks.iter().map(|block| block.meta.block_id).collect();
            state.plans.drop_candidates_with(tenant, &ids);
            blocks
        };
        let marked = self.retention.mark(tenant, &blocks).await;
        if marked > 0 {
            (self.metrics.removed.with_label_values(&[tenant])).inc_by(marked as u64);
            tracing::info!(
                msg = "removing the oldest blocks to stay within a limit by size",
                tenant,
                blocks = marked,
                tenant_limit_bytes = excess.usage.limit,
                bucket_limit_bytes = plan.bucket.limit,
            );
        }
    }

    fn warn_of_unmet_limit(&mut self, plan: &SizePlan) {
        let tenants = plan
            .tenants
            .iter()
            .map(|one| (Some(&*one.tenant), one.usage));
        let mut usages = [(None, plan.bucket)].into_iter().chain(tenants);
        if (self.warned_at).is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
            && let Some((tenant, usage)) = usages.find(|(_, usage)| usage.keeps_too_much())
        {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                tenant,
                bytes = usage.kept_bytes,
                limit_bytes = usage.limit,
                "a limit by size cannot be met: the newest block and the blocks of tenants with compaction_disabled are never removed"
            );
        }
    }

    async fn report_ages(&self) {
        let (deps, metrics) = (&self.inner.deps, &self.metrics);
        let now = DateTime::from_timestamp_nanos(now());
        let age = |meta: &Arc<BlockMeta>| {
            let end = meta.retention_start();
            match end - meta.start_time <= MAX_BLOCK_SPAN {
                true => now - meta.start_time.min(end),
                false => now - end,
            }
        };
        for tenant in &metrics.tenants {
            let oldest = deps.blocklist.snapshot(tenant).live.iter().map(age).max();
            let seconds = oldest.map_or(0, |age| age.num_seconds().max(0));
            metrics.oldest_age.with_label_values(&[tenant]).set(seconds);
            let period = block_retention(&deps.limits, tenant).as_secs();
            (metrics.period.with_label_values(&[tenant])).set(period.cast_signed());
            breathe().await;
        }
    }
}
