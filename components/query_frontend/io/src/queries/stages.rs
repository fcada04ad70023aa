//! Lets the plan of a query be one async function, which hands jobs to the runner and goes on when they have ended.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use vivace_protocol::internal::{Cost, JobOutput};
use vivace_query_frontend::{FrontendJob, NextStage, Stage, TraceSourceError};

use super::jobs::{Take, taken};

pub(super) type Job = FrontendJob<Option<JobOutput>>;
pub(super) type Outcome = Result<(Option<JobOutput>, Cost), TraceSourceError>;

/// For [`Stages::run`]: later stages may find any trace.
pub(super) const ANY_TIME: Option<u64> = Some(u64::MAX);

/// `run` is called again when a try has failed.
pub(super) fn job(bytes: u64, newest: u64, run: impl AsyncFn() -> Outcome + 'static) -> Job {
    let run = Rc::new(run);
    let run = move || {
        let run = Rc::clone(&run);
        async move { (*run)().await }.boxed_local()
    };
    FrontendJob {
        bytes,
        newest,
        run: Box::new(run),
    }
}

type Handed = (Vec<Job>, Option<u64>);

/// Jobs on their way from the plan to the runner.
#[derive(Clone, Default)]
pub(super) struct Stages(Rc<Cell<Option<Handed>>>);

impl Stages {
    /// Returns when the jobs have ended. `later`: no trace that the plan finds afterwards starts later. None: it has no more jobs, and
    /// may be dropped here.
    pub async fn run(&self, jobs: Vec<Job>, later: Option<u64>) {
        if jobs.is_empty() {
            return;
        }
        self.0.set(Some((jobs, later)));
        let mut is_handed = false;
        // Nobody is woken: `next` ends, and the runner asks for the stage after this one when it is due.
        poll_fn(|_| match std::mem::replace(&mut is_handed, true) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }

    /// Runs a plan up to its next jobs.
    pub fn next<T: 'static>(
        self,
        mut plan: LocalBoxFuture<'static, Result<(), TraceSourceError>>,
        take: Take<T>,
    ) -> LocalBoxFuture<'static, Result<Stage<T>, TraceSourceError>> {
        Box::pin(async move {
            let handed = poll_fn(|context| match plan.poll_unpin(context) {
                Poll::Ready(end) => Poll::Ready(end.map(|()| None)),
                Poll::Pending => match self.0.take() {
                    Some(handed) => Poll::Ready(Ok(Some(handed))),
                    None => Poll::Pending,
                },
            });
            let Some((jobs, later)) = handed.await? else {
                return Ok(Stage::default());
            };
            Ok(Stage {
                jobs: jobs.into_iter().map(|job| typed(job, take)).collect(),
                next: later.map(|newest| NextStage {
                    newest,
                    stage: self.next(plan, take),
                }),
            })
        })
    }
}

fn typed<T: 'static>(job: Job, take: Take<T>) -> FrontendJob<Option<T>> {
    let FrontendJob { bytes, newest, run } = job;
    let run = move || {
        let typed = move |(found, cost): (Option<JobOutput>, Cost)| {
            let found = found.map(|found| taken(found, take)).transpose();
            std::future::ready(found.map(|found| (found, cost)))
        };
        run().and_then(typed).boxed_local()
    };
    FrontendJob {
        bytes,
        newest,
        run: Box::new(run),
    }
}
