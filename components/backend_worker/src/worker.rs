//! The loop: ask for a job, do it, tell.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use vivace_backend_scheduler::limits::WORKER_HEARTBEAT;
use vivace_boxed::boxed;
use vivace_limits::Backoff;
use vivace_messages::Message;
use vivace_protocol::backend_work::{Assigned, Outcome, Work};
use vivace_querier::{Querier, job_shards};
use vivace_shards::peer::Peers;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, is_avoided, shard_count, shard_id};

use crate::error::Error;
use crate::limits::{
    BUSY_SHARD_PAUSE, CALL_RETRY_FIRST, CALL_RETRY_MOST, QUIET_FAILURES, REPORT_ATTEMPTS,
};
use crate::metrics::Metrics;
use crate::publish::Unpublished;
use crate::{JobSource, WorkerContext};

#[derive(Debug, Default)]
pub(crate) struct Config {
    /// How long a new block is only seen by this release before others see it, and those that it replaces are marked. Zero where nobody else
    /// lists the bucket.
    pub settle: Duration,
    /// How long a job may go on when the process stops; given up, it is begun again after the start.
    pub finish: Duration,
}

/// Runs one job at a time.
pub(crate) struct Worker {
    pub config: Config,
    pub context: WorkerContext,
    pub querier: Querier,
    /// The shards that have live data. None: this process has none.
    pub shards: Option<Peers<Message>>,
    pub metrics: Metrics,
    pub unpublished: Unpublished,
    /// The running job and its source. None in an offline command, which holds the lease itself.
    assignment: RefCell<Option<(String, Rc<dyn JobSource>)>>,
}

impl Worker {
    pub fn new(
        config: Config,
        context: WorkerContext,
        querier: Querier,
        shards: Option<Peers<Message>>,
    ) -> Self {
        Self {
            config,
            context,
            querier: querier.for_reserved_jobs(),
            shards,
            metrics: Metrics::register(),
            unpublished: Unpublished::default(),
            assignment: RefCell::default(),
        }
    }

    /// Works until `stop` resolves.
    pub async fn run(self, jobs: Rc<dyn JobSource>, stop: impl Future<Output = ()>) {
        select(
            pin!(self.do_jobs(jobs, stop)),
            pin!(self.publish_when_due()),
        )
        .await;
    }

    async fn do_jobs(&self, jobs: Rc<dyn JobSource>, stop: impl Future<Output = ()>) {
        let mut stop = pin!(stop);
        loop {
            let next = pin!(self.next(&*jobs));
            let job = match select(next, stop.as_mut()).await {
                Either::Left((job, _)) => job,
                Either::Right(_) => return,
            };
            self.assignment
                .replace(Some((job.id.clone(), Rc::clone(&jobs))));
            let work = Box::pin(self.work_while_held(&*jobs, &job));
            if let Either::Right((_, work)) = select(work, stop.as_mut()).await {
                let finished = timeout(self.config.finish, work).await;
                if finished.is_err() {
                    jobs.hand_back(&job.id).await;
                }
                return;
            }
        }
    }

    /// The next job, however long it takes to come.
    async fn next(&self, jobs: &dyn JobSource) -> Assigned {
        if shard_id() >= job_shards(shard_count()) {
            return std::future::pending().await;
        }
        let mut backoff = Backoff::new(CALL_RETRY_FIRST, CALL_RETRY_MOST);
        let mut failures = 0_u32;
        loop {
            while is_avoided(shard_id()) {
                sleep(BUSY_SHARD_PAUSE).await;
            }
            let next = jobs.next().await;
            if next.is_ok() {
                backoff.reset();
            }
            let pause = backoff.next_delay();
            match next {
                Ok(Some(job)) => return job,
                Ok(None) => failures = 0,
                Err(error) => {
                    self.retry("request a job", &error, pause);
                    failures = failures.saturating_add(1);
                    if failures == QUIET_FAILURES {
                        tracing::warn!(
                            msg = "error calling scheduler; retrying with backoff; check that the backend scheduler is running and reachable",
                            %error
                        );
                    }
                }
            }
            sleep(pause).await;
        }
    }

    fn retry(&self, what: &str, error: &BoxError, pause: Duration) {
        self.metrics.call_retries.inc();
        tracing::debug!(msg = "error calling scheduler", what, %error, retry_in = ?pause);
    }

    async fn work_while_held(&self, jobs: &dyn JobSource, job: &Assigned) {
        // Polled first: a process that was frozen must not go on with a job that it has lost.
        let held = jobs.hold(&job.id);
        if let Either::Left((why, _)) = select(held, pin!(self.work(jobs, job))).await {
            tracing::warn!(
                msg = "the backend worker is abandoning a job; the scheduler reassigns it",
                job = job.id,
                tenant = job.tenant,
                error = %why
            );
        }
    }

    async fn work(&self, jobs: &dyn JobSource, job: &Assigned) {
        self.metrics.jobs.inc();
        let work = pin!(self.metrics.busy.polls(self.carry_out(job)));
        let done = match select(work, pin!(self.send_heartbeats(job))).await {
            Either::Left((done, _)) => done,
            Either::Right((never, _)) => match never {},
        };
        if let Err(error @ Error::Unconfirmed) = &done {
            // A report of failure would end the attempt of the worker that has the job now.
            tracing::warn!(job = job.id, tenant = job.tenant, %error, "discarding the output of a job");
            return;
        }
        let outcome = done.unwrap_or_else(|error| {
            tracing::warn!(
                msg = "a job of the backend worker failed; reporting the failure to the scheduler",
                job = job.id,
                tenant = job.tenant,
                %error
            );
            Outcome::Failed {
                why: error.to_string(),
                kind: error.kind(),
            }
        });
        let report = async || jobs.update(&job.id, outcome.clone()).await;
        if let Err(error) = self.call_with_retries("report a job", report).await {
            tracing::warn!(msg = "failed to report a job to the scheduler; it may be assigned again", job = job.id, %error);
        }
    }

    /// A job on a single block counts against the backfill's share of the workers for as long as the scheduler hears of it.
    async fn send_heartbeats(&self, job: &Assigned) -> ! {
        if !matches!(&job.work, Work::Compaction { inputs } if inputs.len() == 1) {
            std::future::pending::<!>().await;
        }
        loop {
            sleep(WORKER_HEARTBEAT).await;
            self.has_job().await;
        }
    }

    /// Sends a heartbeat, and returns whether the scheduler says that the running job is still this worker's.
    pub async fn has_job(&self) -> bool {
        let assignment = self.assignment.borrow().clone();
        match assignment {
            Some((job, jobs)) => jobs.is_own(&job).await,
            None => false,
        }
    }

    /// Whether this is a command, and not a server's worker.
    pub fn is_offline(&self) -> bool {
        self.assignment.borrow().is_none()
    }

    /// Has to precede the write of an output's meta.
    pub async fn confirm_job(&self) -> Result<(), Error> {
        let Some((job, jobs)) = self.assignment.borrow().clone() else {
            return Ok(());
        };
        let confirm = async || jobs.confirm(&job).await;
        match self.call_with_retries("confirm a job", confirm).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(Error::Unconfirmed),
        }
    }

    async fn call_with_retries<T>(
        &self,
        what: &str,
        call: impl AsyncFn() -> Result<T, BoxError>,
    ) -> Result<T, BoxError> {
        let mut backoff = Backoff::new(CALL_RETRY_FIRST, CALL_RETRY_MOST);
        for _ in 1..REPORT_ATTEMPTS {
            let pause = backoff.next_delay();
            match call().await {
                Err(error) => self.retry(what, &error, pause),
                answer => return answer,
            }
            sleep(pause).await;
        }
        call().await
    }

    /// Runs one job. Unless `settle` is zero, only [`Self::run`] publishes the blocks that it writes.
    #[boxed]
    pub async fn carry_out(&self, job: &Assigned) -> Result<Outcome, Error> {
        match &job.work {
            Work::Compaction { inputs } if inputs.len() == 1 => {
                let mut outputs = self.apply_retention(&job.tenant, inputs[0]).await?;
                // An offline command rewrites only what it has announced.
                if outputs == *inputs && !self.is_offline() {
                    outputs = vec![self.backfill_sidecar(&job.tenant, inputs[0]).await?];
                }
                Ok(Outcome::Compacted { outputs })
            }
            Work::Compaction { inputs } => {
                let compacted = self.compact(&job.tenant, inputs).await;
                if compacted.is_err() {
                    self.metrics.compaction_errors.inc();
                }
                let outputs = compacted?.into_iter().collect();
                Ok(Outcome::Compacted { outputs })
            }
            Work::Retention => {
                let due = self.retain(&job.tenant).await?;
                Ok(Outcome::Retained { due })
            }
            Work::Redaction(redaction) => {
                let traces_found = self.redact(job, redaction).await?;
                Ok(Outcome::Redacted { traces_found })
            }
        }
    }
}
