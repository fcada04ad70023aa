//! How workers, status pages and gRPC calls on any shard reach the scheduler.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures_util::FutureExt as _;
use vivace_backend_scheduler::{Refused, Status, grpc};
use vivace_protocol::backend_work::{Assigned, Outcome};
use vivace_shards::grpc::{Code, Server, Status as Rejection};
use vivace_shards::mailbox::{self, Receiver, Reply, Sender, oneshot};

/// Questions that may wait.
const WAITING_MAX: usize = 256;

/// What the scheduler is asked by workers and pages of all shards.
pub enum Question {
    /// A job for a worker.
    Next {
        worker: String,
        reply: Reply<Result<Option<Assigned>, Refused>>,
    },
    /// A job has ended.
    Update {
        job: String,
        outcome: Outcome,
        reply: Reply<Result<(), Refused>>,
    },
    /// A call of `tempopb.BackendScheduler`.
    Call {
        request: grpc::Request,
        reply: Reply<Result<Bytes, Rejection>>,
    },
    /// For people.
    Status { reply: Reply<Status> },
}

/// The way to the scheduler of this process; made before the shards start.
pub struct Desk {
    questions: Sender<Question>,
    /// The scheduler takes it.
    received: Mutex<Option<Receiver<Question>>>,
}

impl Default for Desk {
    fn default() -> Self {
        let (questions, received) = mailbox::named("backend-scheduler", WAITING_MAX);
        Self {
            questions,
            received: Mutex::new(Some(received)),
        }
    }
}

impl Desk {
    /// None: the process stops.
    pub async fn ask<T>(&self, question: impl FnOnce(Reply<T>) -> Question) -> Option<T> {
        let (reply, answer) = oneshot();
        self.questions.send(question(reply)).await.ok()?;
        answer.await.ok()
    }

    pub(super) fn take(&self) -> Option<Receiver<Question>> {
        // Nothing in here can panic half-way.
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        received.take()
    }
}

/// Adds the methods that Tempo's workers and command line call, on every shard.
pub fn add_methods(desk: &Arc<Desk>, server: Server) -> Server {
    let desk = Arc::clone(desk);
    grpc::add_with(server, move |request| {
        let desk = Arc::clone(&desk);
        async move {
            let answer = desk.ask(|reply| Question::Call { request, reply });
            let stopping = || Rejection::new(Code::Unavailable, "the server is stopping");
            answer.await.ok_or_else(stopping)?
        }
        .boxed_local()
    })
}
