//! Queries whose jobs depend on what earlier jobs have found.

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};

use crate::jobs::FrontendJob;
use crate::source::TraceSourceError;

/// Jobs that can run side by side. One that only prepares later stages has no result.
pub struct Stage<T> {
    pub jobs: Vec<FrontendJob<Option<T>>>,
    pub next: Option<NextStage<T>>,
}

/// What follows a stage.
pub struct NextStage<T> {
    /// Unix nanoseconds: no trace that later stages find for the first time starts later.
    pub newest: u64,
    /// Not polled before all jobs of the stage before have ended.
    pub stage: LocalBoxFuture<'static, Result<Stage<T>, TraceSourceError>>,
}

impl<T: 'static> Stage<T> {
    /// The only stage of a query, in which every job has a result.
    pub fn of(jobs: impl IntoIterator<Item = FrontendJob<T>>) -> Self {
        Self {
            jobs: jobs.into_iter().map(with_result).collect(),
            next: None,
        }
    }
}

fn with_result<T: 'static>(job: FrontendJob<T>) -> FrontendJob<Option<T>> {
    let FrontendJob { bytes, newest, run } = job;
    let run = move || {
        run()
            .map_ok(|(found, cost)| (Some(found), cost))
            .boxed_local()
    };
    FrontendJob {
        bytes,
        newest,
        run: Box::new(run),
    }
}

impl<T> Default for Stage<T> {
    fn default() -> Self {
        Self {
            jobs: Vec::new(),
            next: None,
        }
    }
}
