//! Queries whose jobs depend on what earlier jobs have found.

use futures_util::future::LocalBoxFuture;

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

impl<T> Default for Stage<T> {
    fn default() -> Self {
        Self {
            jobs: Vec::new(),
            next: None,
        }
    }
}
