//! Jobs from the scheduler of the same process.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_backend_worker::{BoxError as WorkerError, Jobs};
use vivace_protocol::backend_work::{Assigned, Outcome};

use crate::{Desk, Question};

/// The scheduler of this process.
pub struct OwnScheduler {
    pub desk: Arc<Desk>,
    pub worker: String,
}

const STOPPING: &str = "the scheduler is stopping";

impl Jobs for OwnScheduler {
    fn next(&self) -> LocalBoxFuture<'_, Result<Option<Assigned>, WorkerError>> {
        async move {
            let worker = self.worker.clone();
            let next = self.desk.ask(|reply| Question::Next { worker, reply });
            Ok(next.await.ok_or(STOPPING)??)
        }
        .boxed_local()
    }

    fn update<'a>(
        &'a self,
        job: &'a str,
        outcome: Outcome,
    ) -> LocalBoxFuture<'a, Result<(), WorkerError>> {
        async move {
            let job = job.to_owned();
            let told = self.desk.ask(|reply| Question::Update {
                job,
                outcome,
                reply,
            });
            match told.await.ok_or(STOPPING)? {
                Err(error) if !error.is_retryable() => {
                    tracing::warn!(%error, "the scheduler has rejected the result of a job; continuing with the next one");
                    Ok(())
                }
                told => Ok(told?),
            }
        }
        .boxed_local()
    }
}
