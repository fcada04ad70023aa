//! Runs the backend scheduler, which hands out jobs on blocks.

mod desk;
mod hidden;
mod needs;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_backend_scheduler::{Config, Deps, Scheduler, grpc};
use vivace_boxed::boxed;
use vivace_live_store_io::Message;
use vivace_query_frontend_io::Queries;
use vivace_shards::mailbox::Receiver;
use vivace_shards::peer::Peers;
use vivace_shards::{Class, Task, shutdown, spawn};

pub use self::desk::{Desk, Question, add_methods};
use self::hidden::HiddenTraces;
pub use self::needs::BucketObjects;
use self::needs::{ListedBlocks, Overrides};
use crate::Context;

/// The scheduler of a process. It runs until the process is told to stop.
pub struct RunningScheduler {
    answers: Task<()>,
    run: Task<()>,
}

impl RunningScheduler {
    /// Starts the scheduler behind a desk. None: the desk has one already.
    ///
    /// `instance` names it in the lease. `shards`: whose embedded log may have redacted traces; None: the log is in Kafka.
    pub fn start(
        context: &Context,
        desk: &Desk,
        instance: String,
        queries: Queries,
        shards: Option<Peers<Message>>,
    ) -> Option<Self> {
        let questions = desk.take()?;
        let config = Config {
            instance,
            patience: vivace_backend_scheduler::limits::PATIENCE,
            list_age: match shards {
                Some(_) => Duration::ZERO,
                None => context.config().storage.trace.blocklist_poll.as_std(),
            },
            settings: context.config().backend_scheduler.clone(),
        };
        let deps = Deps {
            blocks: Rc::new(ListedBlocks(Arc::clone(&context.blocklist))),
            tenants: Rc::new(Overrides(Rc::clone(&context.limits))),
            store: Rc::new(BucketObjects::new(context.storage.clone())),
            hidden: Rc::new(HiddenTraces::new(context.clone(), queries, shards)),
        };
        let scheduler = Scheduler::new(config, deps);
        let answers = spawn(Class::Background, answer(scheduler.clone(), questions));
        let run = async move { scheduler.run(shutdown::signal().wait()).await };
        let run = spawn(Class::Background, run);
        Some(Self { answers, run })
    }

    /// Resolves when it has written its jobs and released the lease, within `limits::STOP_PATIENCE` of the signal to stop.
    #[boxed]
    pub async fn stopped(self) {
        self.run.await;
        drop(self.answers);
    }
}

/// Answers each question for as long as somebody waits for the answer.
async fn answer(scheduler: Scheduler, questions: Receiver<Question>) {
    let mut answers: Vec<Task<()>> = Vec::new();
    while let Some(question) = questions.recv().await {
        answers.retain(|answer| !answer.is_finished());
        let scheduler = scheduler.clone();
        answers.push(spawn(Class::Background, async move {
            match question {
                Question::Next { worker, mut reply } => {
                    if let Some(next) = reply.work(scheduler.next(&worker)).await {
                        let _ = reply.send(next);
                    }
                }
                Question::Update {
                    job,
                    outcome,
                    reply,
                } => {
                    let _ = reply.send(scheduler.update(&job, outcome).await);
                }
                Question::Call { request, mut reply } => {
                    let answer = grpc::answer(&scheduler, &request);
                    if let Some(answer) = reply.work(answer).await {
                        let _ = reply.send(answer);
                    }
                }
                Question::Status { reply } => {
                    let _ = reply.send(scheduler.status());
                }
            }
        }));
    }
}
