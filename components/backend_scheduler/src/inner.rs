//! What the parts of the scheduler share, and how its role changes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;
use tokio::sync::Notify;
use vivace_protocol::backend_work::Outcome;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{timeout, unix_nanos};
use vivace_shards::{BoxError, breathe, rand};

use crate::commits::{Commits, NotCommitted};
use crate::compactors::worker_label;
use crate::folder::Folder;
use crate::jobs::{Job, SHARDS, Stage, Task, shard_of};
use crate::lease::Held;
use crate::limits::{START_WAIT, STOP_PATIENCE};
use crate::metrics::{Counts, Metrics, label};
use crate::state::{Asking, State};
use crate::status::{RedactionWait, Role};
use crate::unrecorded::Unrecorded;
use crate::work_list::Trouble;
use crate::{Config, SchedulerDeps, SchedulerRefusal, TraceIndexer};

pub(crate) struct Inner {
    pub config: Config,
    pub deps: SchedulerDeps,
    pub metrics: Metrics,
    /// Tells this run from others in what the store has.
    pub run: String,
    /// Empty while another instance gives out the jobs.
    pub state: RefCell<State>,
    pub folder: Folder,
    pub commits: Commits,
    /// There may be new jobs.
    pub ready: Notify,
    /// When a scheduler first ran on this bucket, in Unix nanoseconds. The first retention is due one interval later.
    pub first_started: Cell<i64>,
    /// The limit by size of a local bucket, as of the last round of retention by size.
    pub bucket_limit: Cell<Option<u64>>,
    /// By how many bytes each limited tenant's blocks can grow, as of that round.
    pub size_room: RefCell<std::collections::BTreeMap<String, u64>>,
    pub held: RefCell<Option<Rc<Held>>>,
    /// Another scheduler has overwritten `work.json` while this instance was active.
    pub has_seen_foreign_write: Cell<bool>,
    pub is_waiting_for_foreign_scheduler: Cell<bool>,
    pub unrecorded: Unrecorded,
    pub indexer: TraceIndexer,
    role: RefCell<Role>,
    /// Set when this instance first becomes active, or finds a reason to stand by.
    has_role: Signal,
}

/// Unix nanoseconds.
pub(crate) fn now() -> i64 {
    i64::try_from(unix_nanos()).unwrap_or(i64::MAX)
}

impl Inner {
    pub(crate) fn new(config: Config, deps: SchedulerDeps) -> Self {
        Self {
            metrics: Metrics::register(),
            run: format!("{:016x}", rand::u64()),
            state: RefCell::default(),
            folder: Folder::new(&config.settings.local_work_path),
            commits: Commits::default(),
            ready: Notify::new(),
            first_started: Cell::new(0),
            bucket_limit: Cell::new(None),
            size_room: RefCell::default(),
            held: RefCell::default(),
            has_seen_foreign_write: Cell::new(false),
            is_waiting_for_foreign_scheduler: Cell::new(false),
            unrecorded: Unrecorded::default(),
            indexer: TraceIndexer::new(
                deps.store.storage().clone(),
                Arc::clone(&deps.blocklist),
                Rc::clone(&deps.limits),
            ),
            role: RefCell::new(Role::StandingBy {
                holder: "no instance holds the lease yet".to_owned(),
            }),
            has_role: Signal::new(),
            config,
            deps,
        }
    }

    pub(crate) fn role(&self) -> Role {
        self.role.borrow().clone()
    }

    /// The process is ready before its scheduler has looked at the lease. After [`START_WAIT`] the instance counts as on standby.
    pub(crate) async fn wait_for_role(&self) {
        let _ = timeout(START_WAIT, self.has_role.wait()).await;
    }

    pub(crate) fn check_open(&self) -> Result<(), SchedulerRefusal> {
        match &*self.role.borrow() {
            Role::Active => Ok(()),
            Role::StandingBy { holder } => Err(SchedulerRefusal::StandingBy {
                holder: holder.clone(),
            }),
        }
    }

    /// Workers are answered from now on.
    pub(crate) fn open(&self) {
        self.metrics.is_active.set(1);
        let jobs = self.state.borrow().jobs.iter().count();
        tracing::info!(
            msg = "backend-scheduler active",
            instance = self.config.instance,
            jobs
        );
        *self.role.borrow_mut() = Role::Active;
        self.has_role.trigger("the role is known");
    }

    /// Another instance gives out the jobs.
    pub(crate) fn stand_by(&self, holder: String) {
        let role = Role::StandingBy { holder };
        let before = self.role.replace(role.clone());
        self.has_role.trigger("the role is known");
        if let Role::StandingBy { holder } = role
            && !matches!(before, Role::StandingBy { holder: known } if known == holder)
        {
            tracing::info!(
                msg = "backend-scheduler on standby",
                instance = self.config.instance,
                reason = holder
            );
        }
    }

    /// The lease is lost: whoever waits for a job or a write is told so.
    pub(crate) fn close(&self, holder: String) {
        self.stand_by(holder);
        self.commits.close();
        self.held.replace(None);
        self.state.replace(State::default());
        self.metrics.stand_by();
        self.indexer.stand_by();
        self.ready.notify_waiters();
    }

    pub(crate) async fn stop(&self, held: &Held) {
        let was_open = self.check_open().is_ok();
        self.stand_by("this instance is shutting down".to_owned());
        self.ready.notify_waiters();
        let last = async {
            if was_open && let Err(trouble) = self.write_work(held).await {
                let why = match trouble {
                    Trouble::Raced => "another scheduler has overwritten it".to_owned(),
                    Trouble::Store(error) => error.to_string(),
                };
                tracing::warn!(
                    error = why,
                    "failed to write the backend-scheduler's job list at shutdown; the missing changes are in its lease"
                );
            }
            if let Err(error) = self.give_up_lease(held).await {
                tracing::warn!(%error, "failed to release the backend-scheduler lease; it will expire");
            }
        };
        let local = async {
            if was_open {
                self.folder.save(self).await;
            }
        };
        if timeout(STOP_PATIENCE, join(last, local)).await.is_err() {
            tracing::warn!(
                "timed out saving the backend-scheduler's state at shutdown; the next scheduler takes over when the lease expires"
            );
        }
        self.close("this instance has stopped".to_owned());
    }

    /// The unfinished job of a worker, or a new one.
    pub(crate) fn job_for(&self, asking: Asking<'_>) -> Option<String> {
        let mut state = self.state.borrow_mut();
        let unfinished = state.jobs.of_worker(asking.worker);
        if let Some(id) = unfinished.map(|job| job.id.clone()) {
            state
                .jobs
                .change(&id, |job| job.retries = job.retries.saturating_add(1));
            if let Some(job) = state.jobs.get(&id) {
                let labels = [
                    &*job.tenant,
                    label(job.task.kind()),
                    worker_label(asking.worker),
                ];
                self.metrics.retries.with_label_values(&labels).inc();
            }
            return Some(id);
        }
        let id = state.give(asking, &self.deps.limits, now())?;
        let is_new = |job: &&Job| job.failures == 0 && job.why.is_empty();
        if let Some(job) = state.jobs.get(&id).filter(is_new) {
            Metrics::job(&self.metrics.created, job);
            self.metrics.provided(job);
            if matches!(job.task, Task::Compaction { .. }) {
                self.metrics
                    .compactions
                    .with_label_values(&[&*job.tenant])
                    .inc();
            }
        }
        Some(id)
    }

    /// Notes how a job has ended.
    pub(crate) fn end(&self, id: &str, outcome: Outcome) -> Result<(), SchedulerRefusal> {
        let found = match outcome {
            Outcome::Redacted { traces_found } => traces_found,
            _ => 0,
        };
        let ended = {
            let mut state = self.state.borrow_mut();
            state.end(id, outcome, &self.config.settings, now())?
        };
        let Some(ended) = ended else {
            return Ok(());
        };
        let (job, metrics) = (&ended.before, &self.metrics);
        if ended.is_dead {
            tracing::error!(
                job = id, tenant = &*job.tenant, blocks = ?job.blocks(),
                "a compaction job exceeded its retry limit; skipping its blocks until the next restart"
            );
        }
        if ended.has_failed {
            Metrics::job(&metrics.failed, job);
            return Ok(());
        }
        Metrics::job(&metrics.completed, job);
        let seconds = now().saturating_sub(job.started) as f64 / 1e9;
        let kind = label(job.task.kind());
        metrics
            .job_seconds
            .with_label_values(&[kind])
            .observe(seconds);
        if let Task::Redaction { redaction, .. } = &job.task {
            let mode = match redaction.dry_run {
                true => "dry_run",
                false => "apply",
            };
            let traces = metrics
                .traces_found
                .with_label_values(&[&*job.tenant, mode]);
            traces.inc_by(found);
            if found > 0 {
                let tenant = &*job.tenant;
                tracing::info!(
                    tenant,
                    mode,
                    traces = found,
                    "a redaction job found matching traces in a block"
                );
            }
        }
        Ok(())
    }

    /// Makes durable what was decided about a job, before anybody is told.
    pub(crate) async fn persist(&self, job: &str) -> Result<(), SchedulerRefusal> {
        let local = self.folder.save_shard(self, shard_of(job));
        let (_, committed) = join(local, self.commits.commit()).await;
        match committed {
            Ok(()) => Ok(()),
            Err(NotCommitted::Failed(why)) => Err(SchedulerRefusal::NotDurable { why }),
            Err(NotCommitted::Lost) => {
                Err(self
                    .check_open()
                    .err()
                    .unwrap_or_else(|| SchedulerRefusal::NotDurable {
                        why: "the lease was lost".to_owned(),
                    }))
            }
        }
    }

    /// Counts jobs for the gauges.
    pub(crate) async fn measure(&self) {
        let (mut counts, mut dead) = (Counts::new(), 0);
        for shard in 0..SHARDS {
            for job in self.state.borrow().jobs.shard(shard).values() {
                dead += usize::from(job.is_dead());
                let key = || (job.tenant.clone(), label(job.task.kind()));
                match job.stage {
                    Stage::Running => counts.entry(key()).or_default().0 += 1,
                    Stage::Pending => counts.entry(key()).or_default().1 += 1,
                    Stage::Failed | Stage::Succeeded => {}
                }
            }
            breathe().await;
        }
        self.metrics.jobs_now(&counts, dead);
        let waits = self.redaction_waits();
        let overdue = waits.iter().filter(|wait| wait.is_overdue).count();
        self.metrics.overdue_redactions.set(overdue as i64);
    }

    pub(crate) fn redaction_waits(&self) -> Vec<RedactionWait> {
        if self.check_open().is_err() {
            return Vec::new();
        }
        let (state, mut waits) = (self.state.borrow(), self.deps.hider.waits());
        waits.extend(state.batches.obstacles(&state.jobs));
        waits
    }

    /// Copies an object that is no longer understood beside it, before it is written anew.
    pub(crate) async fn keep_aside(
        &self,
        key: &str,
        bytes: Bytes,
        why: &str,
    ) -> Result<(), BoxError> {
        let aside = format!("{key}.unreadable");
        tracing::error!(
            object = key,
            kept_as = aside,
            error = why,
            "failed to read a backend-scheduler state object; setting it aside and rewriting it"
        );
        self.deps.store.put(&aside, bytes).await
    }
}
