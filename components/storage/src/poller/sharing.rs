//! One process lists the bucket for many. It writes each listing to an object, and the others read that in place of listing.
//!
//! A reader relies on nothing: whenever the object is missing, old, damaged or doubtful, it lists for itself.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use uuid::Uuid;
use vivace_block::Commits;
use vivace_shards::time::{Instant, timeout, unix_nanos};
use vivace_shards::{BoxError, side};
use vivace_sort::ColdSort;

use super::Poller;
use super::fresh::Fresh;
use super::listing::{KEY, Listing, TenantListing};
use super::metas::GivenMetas;
use crate::blocklist::{Fetched, Poll, TenantBlocks, is_behind, is_new_log, now};
use crate::blocks::BlockIds;
use crate::error::Error;

// In parts of the poll period. Pauses are spread by a twentieth; the last twentieth is for the difference between two clocks.
/// The writer begins its next listing, less the time that one takes.
const WRITER_PERIOD: f64 = 0.8;
/// A listing of this age is not taken.
const TAKEN_UNTIL: f64 = 0.85;
/// A reader polls again when its listing has this age.
const READER_PERIOD: f64 = 0.9;
/// A listing has the metas that were written within this time before it.
const METAS_SINCE: f64 = 1.25;

/// A poller's part in the shared listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    None,
    Writes,
    Reads,
}

/// The last poll that has succeeded.
#[derive(Clone, Copy)]
pub(super) struct LastPoll {
    /// When its listing began, in Unix nanoseconds.
    pub began: u64,
    /// The same by this process's clock, if the listing was another process's.
    pub shared_since: Option<Instant>,
}

/// Another process's listing, which a poll takes tenant by tenant.
pub(super) struct Adopted {
    pub began: u64,
    pub since: Instant,
    /// None for a poller that needs none.
    pub commits: Option<Fetched>,
    tenants: RefCell<BTreeMap<String, Option<TenantListing>>>,
}

impl Adopted {
    /// In order: its tenants, and those that the reader knows beside them.
    pub fn tenants_with(&self, known: &[String]) -> Vec<String> {
        let mut all: Vec<String> = self.tenants.borrow().keys().chain(known).cloned().collect();
        all.cold_sort();
        all.dedup();
        all
    }
}

/// The tenants that the writer has listed so far.
pub(super) type Recorded = RefCell<BTreeMap<String, TenantListing>>;

impl Poller {
    /// For a process of a cluster. A writer must have commits.
    #[must_use]
    pub fn sharing(mut self, sharing: Sharing) -> Self {
        if !self.config.period.is_zero() {
            self.sharing = sharing;
        }
        self
    }

    /// The pause after a poll that has succeeded, and lasted `took`.
    pub(super) fn pause_after(&self, took: Duration) -> Duration {
        let period = self.config.period;
        let shared_since = self.last_poll.get().and_then(|last| last.shared_since);
        match (self.sharing, shared_since) {
            // The next one is to be complete before the readers of this one ask.
            (Sharing::Writes, _) => (period.mul_f64(WRITER_PERIOD))
                .saturating_sub(took.saturating_mul(2))
                .max(period / 4),
            (_, Some(since)) => (period.mul_f64(READER_PERIOD)).saturating_sub(since.elapsed()),
            _ => period,
        }
    }

    /// What readers get of a tenant.
    pub(super) fn tenant_listing(
        &self,
        commits: &Fetched,
        ids: BlockIds,
        blocks: &TenantBlocks,
    ) -> TenantListing {
        let span = TimeDelta::from_std(self.config.period.mul_f64(METAS_SINCE));
        let span = span.unwrap_or(TimeDelta::MAX);
        let polled = now();
        let listed = ids.written.iter().chain(&ids.fresh).chain(&ids.compacted);
        let recent = listed.filter(|(_, at)| polled - *at < span);
        let recent: HashSet<Uuid> = recent.map(|(block, _)| *block).collect();
        let compacted = blocks.compacted.iter().map(|block| &block.meta);
        let metas = blocks.live.iter().chain(compacted);
        let metas = metas.filter(|meta| recent.contains(&meta.block_id));
        TenantListing {
            commits: Arc::clone(&commits.commits),
            metas: metas.cloned().collect(),
            ids,
        }
    }

    /// Writes the listing of a poll. Errors are logged: readers list for themselves.
    pub(super) async fn share(
        &self,
        began: u64,
        commits: &Fetched,
        tenants: &[String],
        mut recorded: BTreeMap<String, TenantListing>,
    ) {
        if commits.commits.unknown || !commits.commits.in_other_bucket.is_empty() {
            return;
        }
        // Kafka was lost, or its log has changed, while the poll ran.
        recorded
            .retain(|_, one| !one.commits.unknown && !is_new_log(&commits.commits, &one.commits));
        let tenants = tenants.iter();
        let listing = Listing {
            began,
            commits: Arc::clone(&commits.commits),
            tenants: tenants
                .map(|name| (name.clone(), recorded.remove(name)))
                .collect(),
        };
        let write = async {
            let bytes = side::blocking(move || listing.encode()).await??;
            self.storage.put(KEY, bytes).await?;
            Ok::<(), BoxError>(())
        };
        let written = timeout(self.config.period / 2, write).await;
        if let Err(error) = written.unwrap_or_else(|_| Err("timed out".into())) {
            tracing::warn!(
                object = KEY,
                %error,
                "failed to write the shared listing of blocks; other processes list the bucket themselves"
            );
        }
    }

    /// The shared listing, if it is young, and later than what the list has.
    pub(super) async fn adopt(&self) -> Option<Adopted> {
        // The first list of a process is its own.
        let last = self.last_poll.get()?;
        let listing = match self.read_shared().await {
            Ok(listing) => listing?,
            Err(error) => {
                tracing::warn!(
                    object = KEY,
                    %error,
                    "failed to read the shared listing of blocks; listing the bucket instead"
                );
                return None;
            }
        };
        let known: Arc<Commits> = self.list.commits();
        let fits = !is_new_log(&known, &listing.commits) && !is_behind(&listing.commits, &known);
        if listing.began <= last.began || !fits || self.has_new_log().await {
            return None;
        }
        // One from the future has a clock that can't be relied on.
        let age = Duration::from_nanos(unix_nanos().checked_sub(listing.began)?);
        if age >= self.config.period.mul_f64(TAKEN_UNTIL) {
            return None;
        }
        let since = Instant::now() - age;
        let commits = listing.commits;
        Some(Adopted {
            began: listing.began,
            since,
            commits: self.commits.is_some().then_some(Fetched { commits, since }),
            tenants: RefCell::new(listing.tenants),
        })
    }

    async fn read_shared(&self) -> Result<Option<Listing>, BoxError> {
        let limit = (self.config.period / 20).max(Duration::from_secs(1));
        let read = timeout(limit, self.storage.get(KEY)).await;
        let bytes = match read.map_err(|_| format!("timed out after {limit:?}"))? {
            Err(error) if error.is_not_found() => return Ok(None),
            bytes => bytes?,
        };
        let listing = side::blocking(move || Listing::decode(&bytes)).await??;
        Ok(Some(listing))
    }

    /// Puts a tenant of a shared listing into the list. False: it has to be listed.
    pub(super) async fn adopt_tenant(
        &self,
        poll: Poll,
        tenant: &str,
        adopted: &Adopted,
    ) -> Result<bool, Error> {
        let listing = adopted.tenants.borrow_mut().remove(tenant).flatten();
        let Some(listing) = listing else {
            return Ok(false);
        };
        if self.has_to_publish(&listing.ids, adopted.began) || self.seems_lost(tenant, &listing.ids)
        {
            return Ok(false);
        }
        let mut given = GivenMetas::new(listing.metas);
        let (mut blocks, fresh) = self.look_through(tenant, listing.ids, &mut given).await?;
        if given.is_any_gone {
            // What has replaced that block may be later than the listing.
            return Ok(false);
        }
        let commits = adopted.commits.is_some().then_some(Fetched {
            commits: listing.commits,
            since: adopted.since,
        });
        if let Some(commits) = &commits
            && self.list.is_later_than(tenant, commits)
        {
            return Ok(true);
        }
        if self.duties.publish_after.is_some() {
            // It notes since when they are committed.
            self.long_committed(tenant, &blocks, &fresh, commits.as_ref());
        }
        Fresh::hide_uncommitted(&fresh, &mut blocks, commits.as_ref());
        self.lost.borrow_mut().remove(tenant);
        self.list.apply(poll, tenant, blocks, None, commits);
        Ok(true)
    }

    /// Whether a block was left behind. Nothing is written on the word of another process's listing.
    fn has_to_publish(&self, ids: &BlockIds, began: u64) -> bool {
        let began: DateTime<Utc> = DateTime::from_timestamp_nanos(began.cast_signed());
        self.duties.publish_after.is_some_and(|age| {
            let age = TimeDelta::from_std(age).unwrap_or(TimeDelta::MAX);
            ids.fresh.iter().any(|(_, written)| began - *written >= age)
        })
    }

    /// Whether none of the live blocks that the list has is in a listing.
    fn seems_lost(&self, tenant: &str, ids: &BlockIds) -> bool {
        let is_listed = |block: Uuid| {
            [&ids.written, &ids.compacted, &ids.fresh]
                .iter()
                .any(|blocks| blocks.binary_search_by_key(&block, |one| one.0).is_ok())
        };
        let known = self.list.snapshot(tenant);
        !known.live.is_empty() && !known.live.iter().any(|meta| is_listed(meta.block_id))
    }
}
