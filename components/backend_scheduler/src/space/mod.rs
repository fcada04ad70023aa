//! Keeps optional work from filling the volume of a local bucket.
//!
//! The active scheduler measures the volume every second. A merge or a backfill is assigned only if its output fits beside the
//! [reserve](Volume::reserve_bytes) and the outputs of the jobs that are running. While work waits or space is short, retention runs early.
//! Redactions and retention policies never wait: they have to remove traces.

mod volume;

use std::collections::BTreeMap;
use std::time::Duration;

use prometheus::{IntGauge, IntGaugeVec};
use vivace_shards::metrics::{gauge, gauge_vec};
use vivace_shards::time::{Instant, sleep};

pub use self::volume::{Volume, fit_logs_to_volume, output_bytes};
use crate::inner::{Inner, now};
use crate::jobs::{Jobs, Stage};
use crate::limits::RETENTION_WHEN_FULL;

const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// The kinds of optional work, as the label `work` names them.
const OPTIONAL_WORK: [&str; 3] = ["compaction", "backfill", "trace_index"];

/// The space that jobs may still take.
#[derive(Default)]
pub(crate) struct SpaceBudget {
    /// None: the bucket has no volume, and every job fits.
    pub volume: Option<Volume>,
    /// The Parquet bytes of all live blocks, as of the last planning.
    pub block_bytes: u64,
    /// The estimated output of each job that is running, or will be retried.
    outputs: BTreeMap<String, u64>,
    /// Outputs that the last measurement may not include.
    claimed_bytes: u64,
    /// All outputs ever assigned, wrapping.
    assigned_bytes: u64,
}

impl SpaceBudget {
    pub(crate) fn for_merges(&self) -> u64 {
        self.unclaimed(Volume::room_for_merges)
    }

    pub(crate) fn for_backfill(&self) -> u64 {
        self.unclaimed(|volume| volume.room_for_backfill(self.block_bytes))
    }

    fn unclaimed(&self, room: impl Fn(&Volume) -> u64) -> u64 {
        (self.volume.as_ref()).map_or(u64::MAX, |volume| {
            room(volume).saturating_sub(self.claimed_bytes)
        })
    }

    /// The estimated output of a job. That of an earlier scheduler's job is unknown, so the job needs any room at all.
    pub(crate) fn output_of(&self, job: &str) -> u64 {
        self.outputs.get(job).copied().unwrap_or(1)
    }

    /// Sets space aside for the output of a job that is being assigned.
    pub(crate) fn claim(&mut self, job: &str, bytes: u64) {
        if self.volume.is_some() {
            self.outputs.insert(job.to_owned(), bytes);
            self.claimed_bytes = self.claimed_bytes.saturating_add(bytes);
            self.assigned_bytes = self.assigned_bytes.wrapping_add(bytes);
        }
    }

    /// The estimated outputs of the jobs that are running.
    pub(crate) fn running_bytes(&self, jobs: &Jobs) -> u64 {
        let outputs = jobs.running().filter_map(|job| self.outputs.get(&job.id));
        outputs.copied().fold(0, u64::saturating_add)
    }
}

pub(crate) struct SpaceMetrics {
    free_bytes: IntGauge,
    reserve_bytes: IntGauge,
    waiting: IntGaugeVec,
}

impl SpaceMetrics {
    pub(crate) fn register() -> Self {
        Self {
            free_bytes: gauge(
                "vivace_backend_scheduler_volume_free_bytes",
                "Free bytes on the volume of a local bucket.",
            ),
            reserve_bytes: gauge(
                "vivace_backend_scheduler_volume_reserve_bytes",
                "Free bytes on the volume of a local bucket that are reserved for the ingest log and new blocks.",
            ),
            waiting: gauge_vec(
                "vivace_backend_scheduler_waiting_for_space",
                "1 if work waits for free space on the volume of a local bucket: compaction, backfill or trace_index.",
                &["work"],
            ),
        }
    }

    pub(crate) fn stand_by(&self) {
        self.free_bytes.set(0);
        self.reserve_bytes.set(0);
        self.waiting.reset();
    }
}

impl Inner {
    /// Measures the volume, and updates what jobs may take of it.
    pub(crate) async fn measure_volume(&self) -> Option<Volume> {
        // A job that ends during the measurement may be in it only in part, so it keeps its claim until the next one.
        let (running, assigned) = {
            let state = self.state.borrow();
            let space = &state.space;
            (space.running_bytes(&state.jobs), space.assigned_bytes)
        };
        let volume = Volume::measure(self.deps.store.storage(), self.deps.limits.config()).await;
        let state = &mut *self.state.borrow_mut();
        let (space, jobs) = (&mut state.space, &state.jobs);
        space.volume = volume;
        space.claimed_bytes = running.saturating_add(space.assigned_bytes.wrapping_sub(assigned));
        (space.outputs).retain(|id, _| {
            jobs.get(id)
                .is_some_and(|job| job.stage != Stage::Succeeded)
        });
        self.indexer.set_room(space.for_merges());
        volume
    }

    /// Adds up the live blocks of a local bucket.
    pub(crate) fn measure_blocks(&self) {
        if self.deps.store.storage().is_local() {
            let blocklist = &self.deps.blocklist;
            let tenants = blocklist.tenants().into_iter();
            let of_tenant = |tenant: String| {
                let blocks = blocklist.snapshot(&tenant);
                (blocks.live.iter().map(|meta| meta.size)).fold(0, u64::saturating_add)
            };
            let bytes = tenants.map(of_tenant).fold(0, u64::saturating_add);
            self.state.borrow_mut().space.block_bytes = bytes;
        }
    }

    /// Follows the free space of a local bucket, and reports the work that waits for it. Never resolves.
    pub(crate) async fn watch_volume(&self) {
        if !self.deps.store.storage().is_local() {
            return std::future::pending().await;
        }
        let mut was_waiting = [false; OPTIONAL_WORK.len()];
        let mut hurried_at: Option<Instant> = None;
        loop {
            if let Some(volume) = self.measure_volume().await {
                let waiting = self.waiting_work(&volume);
                self.report_space(&volume, was_waiting, waiting);
                was_waiting = waiting;
                let may_hurry = hurried_at.is_none_or(|at| at.elapsed() >= RETENTION_WHEN_FULL);
                if (volume.is_short() || waiting.contains(&true))
                    && may_hurry
                    && self.note_tenants().is_some()
                {
                    hurried_at = Some(Instant::now());
                    self.state.borrow_mut().retention.hurry(now());
                    self.ready.notify_waiters();
                }
            }
            sleep(MEASURE_INTERVAL).await;
        }
    }

    /// Which of [`OPTIONAL_WORK`] has a job that would not fit even if no other were running.
    fn waiting_work(&self, volume: &Volume) -> [bool; OPTIONAL_WORK.len()] {
        let state = self.state.borrow();
        let planned = (state.plans.candidates()).map(|candidate| output_bytes(candidate.bytes));
        let retried = (state.plans.again.iter())
            .filter(|(_, id)| state.jobs.get(id).is_some_and(|job| job.blocks().len() > 1))
            .map(|(_, job)| state.space.output_of(job));
        [
            (planned.chain(retried)).any(|bytes| bytes > volume.room_for_merges()),
            state
                .backfill
                .exceeds(volume.room_for_backfill(state.space.block_bytes)),
            self.indexer.wanted_bytes() > volume.room_for_merges(),
        ]
    }

    fn report_space(&self, volume: &Volume, before: [bool; 3], now: [bool; 3]) {
        let metrics = &self.metrics.space;
        let (free_bytes, reserve_bytes) = (volume.free_bytes, volume.reserve_bytes());
        metrics.free_bytes.set(free_bytes.cast_signed());
        metrics.reserve_bytes.set(reserve_bytes.cast_signed());
        let block_bytes = self.state.borrow().space.block_bytes;
        let backfill_margin_bytes = volume.backfill_margin_bytes(block_bytes);
        let path = &self.deps.limits.config().storage.trace.local.path;
        for ((work, was_waiting), is_waiting) in OPTIONAL_WORK.into_iter().zip(before).zip(now) {
            (metrics.waiting.with_label_values(&[work])).set(is_waiting.into());
            match (was_waiting, is_waiting) {
                (false, true) => tracing::warn!(
                    work,
                    path,
                    free_bytes,
                    reserve_bytes,
                    backfill_margin_bytes,
                    "background work is waiting for disk space, to leave room for ingestion; enlarge the volume, or lower the retention"
                ),
                (true, false) => tracing::info!(
                    work,
                    free_bytes,
                    "background work is no longer waiting for disk space"
                ),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_share_the_room_beside_the_reserve() {
        let mut space = SpaceBudget::default();
        space.claim("remote", 1 << 40);
        assert_eq!(space.for_backfill(), u64::MAX);
        space.volume = Some(Volume {
            total_bytes: 1000,
            free_bytes: 400,
            log_minimum_bytes: 100,
            headroom_bytes: 50,
            own_log_bytes: 0,
            frees_late: false,
        });
        space.block_bytes = 30;
        assert_eq!((space.for_merges(), space.for_backfill()), (250, 220));
        space.block_bytes = 600;
        assert_eq!((space.for_merges(), space.for_backfill()), (250, 150));
        space.claim("a", 100);
        assert_eq!((space.for_merges(), space.for_backfill()), (150, 50));
        space.claim("b", 100);
        assert_eq!((space.for_merges(), space.for_backfill()), (50, 0));
    }
}
