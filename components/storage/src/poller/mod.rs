//! Looking through the store for blocks, again and again (read-path-and-backend-work.md §11).
//!
//! For each tenant either the index is read that somebody else writes, or the store is listed, metas of unknown blocks are read, and the
//! index is written for others.

mod cluster;
mod config;
mod deletion;
mod fresh;
mod index;
mod loss;
mod merged;
mod metas;
mod metrics;
mod shared;
mod tenant;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::stream::{self, StreamExt};
use uuid::Uuid;
use vivace_boxed::boxed;
use vivace_config::blocks::storage::TraceStorage;
use vivace_limits::Backoff;
use vivace_shards::{rand, time};

use crate::blocklist::{self, Blocklist};
use crate::error::Error;
use crate::info::ObjectInfo;
use crate::limits::{LEFT_ALONE, POLL_RETRY_MAX, POLL_RETRY_MIN};
use crate::storage::Storage;
pub use cluster::{CommitSource, Duties};
use config::Config;
use metrics::Metrics;
use shared::SharedCommits;

/// Keeps a [`Blocklist`] up to date.
pub struct Poller {
    storage: Storage,
    list: Arc<Blocklist>,
    config: Config,
    duties: Duties,
    /// None: this process makes all blocks itself.
    commits: Option<Rc<dyn CommitSource>>,
    metrics: Metrics,
    /// Failures in a row, by tenant.
    failures: RefCell<BTreeMap<String, u32>>,
    /// Tenants of which the last poll found nothing any more.
    lost: RefCell<BTreeSet<String>>,
    /// A poll has met a block that only Vivace sees.
    has_met_fresh: Cell<bool>,
    /// By tenant: since when its fresh blocks are known to be committed.
    committed_since: RefCell<BTreeMap<String, BTreeMap<Uuid, time::Instant>>>,
    /// By tenant: the index that this process wrote last, where others may write it too.
    own_indexes: RefCell<BTreeMap<String, ObjectInfo>>,
}

/// What a poll has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PollReport {
    pub tenants: usize,
    /// Live and compacted blocks in the list afterwards.
    pub live: usize,
    pub compacted: usize,
    /// Tenants whose former list was kept.
    pub failed: Vec<String>,
}

impl Poller {
    /// A poller of the configured pace. `builder`: it lists the store and writes the indexes of tenants, as the single binary does;
    /// otherwise it reads them.
    pub fn new(
        storage: Storage,
        list: Arc<Blocklist>,
        config: &TraceStorage,
        builder: bool,
    ) -> Self {
        let config = Config::new(config, builder);
        list.prepare_polls(config.period.saturating_mul(2));
        blocklist::export(&list);
        Self {
            storage,
            list,
            config,
            duties: Duties {
                index: true,
                fresh: true,
                publish_after: Some(LEFT_ALONE),
            },
            commits: None,
            metrics: Metrics::new(),
            failures: RefCell::default(),
            lost: RefCell::default(),
            has_met_fresh: Cell::new(false),
            committed_since: RefCell::default(),
            own_indexes: RefCell::default(),
        }
    }

    /// Polls until `stop` resolves, the first time at once. A failed poll is tried again with growing pauses. With a pace of 0 nothing
    /// is polled: the list is what this process adds to it.
    pub async fn run(self, stop: impl Future<Output = ()>) {
        if self.config.period.is_zero() {
            self.list.set_complete();
            return stop.await;
        }
        let mut stop = pin!(stop);
        let mut backoff = Backoff::new(POLL_RETRY_MIN, POLL_RETRY_MAX);
        // What a crash has left unpublished is too young for the first poll of a quick restart: the second one comes when it is old enough.
        let mut second = self.duties.publish_after;
        loop {
            let began = time::Instant::now();
            let poll = pin!(self.poll_once());
            let pause = match select(poll, stop.as_mut()).await {
                Either::Left((Ok(_), _)) => {
                    backoff.reset();
                    let soon = second.take().filter(|_| self.has_met_fresh.get());
                    soon.unwrap_or(Duration::MAX).min(self.config.period)
                }
                Either::Left((Err(_), _)) => backoff.next_delay().min(self.config.period),
                Either::Right(_) => return,
            };
            let pause = pin!(self.wait_for_next_poll(spread(pause), began.elapsed()));
            if let Either::Right(_) = select(pause, stop.as_mut()).await {
                return;
            }
        }
    }

    /// Looks through the store once.
    ///
    /// # Errors
    /// If the tenants cannot be listed, or more of them fail than is tolerated. Logged already.
    #[boxed]
    pub async fn poll_once(&self) -> Result<PollReport, Error> {
        let began = time::Instant::now();
        let polled = self.poll().await;
        let took = began.elapsed();
        match &polled {
            Ok(report) => {
                self.metrics.duration.observe(took.as_secs_f64());
                tracing::info!(
                    seconds = took.as_secs_f64(),
                    tenants = report.tenants,
                    blocks = report.live,
                    "blocklist poll complete"
                );
            }
            Err(error) => {
                self.list.poll_failed(&error.to_string());
                tracing::error!(%error, "blocklist poll failed");
            }
        }
        polled
    }

    /// Looks through the blocks of one tenant at once, beside the usual polls.
    #[boxed]
    pub async fn refresh(&self, tenant: &str) -> Result<(), Error> {
        let commits = SharedCommits::default();
        self.poll_tenant(self.list.aside(), tenant, &commits).await
    }

    async fn poll(&self) -> Result<PollReport, Error> {
        let shared = &SharedCommits::default();
        let commits = self.recent_commits(shared).await?;
        let poll = self.list.begin_poll();
        let known = self.list.tenants();
        let mut tenants = match self.storage.tenants().await {
            Ok(tenants) => tenants,
            Err(error) => {
                self.metrics.errors.with_label_values(&[""]).inc();
                return Err(error);
            }
        };
        // Whoever had blocks a moment ago does not go without a second look.
        let missing = known
            .into_iter()
            .filter(|tenant| tenants.binary_search(tenant).is_err());
        let missing: Vec<String> = missing.collect();
        let listed = tenants.len();
        tenants.extend(missing);
        self.failures
            .borrow_mut()
            .retain(|tenant, _| tenants.contains(tenant));
        self.own_indexes
            .borrow_mut()
            .retain(|tenant, _| tenants[..listed].binary_search(tenant).is_ok());
        let polls = tenants.iter().enumerate().map(|(n, tenant)| async move {
            self.jitter().await;
            let polled = match n < listed {
                true => self.poll_tenant(poll, tenant, shared).await,
                false => self.poll_missing(tenant).await,
            };
            (tenant, polled)
        });
        let mut polls = stream::iter(polls).buffer_unordered(self.config.tenants_at_once);
        let mut failed = Vec::new();
        let mut beyond = None;
        let mut tolerated = self.config.tolerated_tenants;
        while let Some((tenant, polled)) = polls.next().await {
            let Err(error) = polled else {
                self.failures.borrow_mut().remove(tenant);
                continue;
            };
            self.metrics.errors.with_label_values(&[tenant]).inc();
            self.list.tenant_failed(tenant, &error.to_string());
            failed.push(tenant.clone());
            let in_a_row = {
                let mut failures = self.failures.borrow_mut();
                let failures = failures.entry(tenant.clone()).or_default();
                *failures = failures.saturating_add(1);
                *failures
            };
            tracing::error!(tenant, %error, in_a_row, "failed to poll or create index for tenant");
            if in_a_row > self.config.tolerated_errors {
                match tolerated.checked_sub(1) {
                    Some(left) => tolerated = left,
                    None => beyond = Some(error),
                }
            }
        }
        drop(polls);
        if let Some(error) = beyond {
            return Err(error);
        }
        failed.sort_unstable();
        let missing = tenants.split_off(listed);
        // Those that are not confirmed to be gone stay as they are.
        tenants.extend(
            missing
                .into_iter()
                .filter(|one| failed.binary_search(one).is_ok()),
        );
        tenants.sort_unstable();
        self.list.end_poll(poll, &tenants, commits);
        let (live, compacted) = self.list.lengths();
        Ok(PollReport {
            tenants: tenants.len(),
            live,
            compacted,
            failed,
        })
    }

    /// Spreads the load of many tenants.
    async fn jitter(&self) {
        let most = u64::try_from(self.config.jitter.as_nanos()).unwrap_or(u64::MAX);
        if most > 0 {
            time::sleep(Duration::from_nanos(rand::below(most))).await;
        }
    }
}

/// A pause of up to a twentieth more, so that processes that start together do not stay together.
fn spread(pause: Duration) -> Duration {
    let more = u64::try_from((pause / 20).as_nanos()).unwrap_or(u64::MAX);
    pause + Duration::from_nanos(rand::below(more))
}
