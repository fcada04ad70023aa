//! Starts the worker of a shard.

use std::rc::Rc;
use std::time::Duration;

use vivace_messages::Message;
use vivace_querier::Querier;
use vivace_shards::peer::Peers;
use vivace_shards::{Class, Task, shutdown, spawn};
use vivace_storage::limits::LISTING_MOST;

use crate::limits::FINISH_MOST;
use crate::worker::{Config, Worker};
use crate::{JobSource, WorkerContext};

/// Runs a scheduler's jobs until the process is told to stop. `shards`: where a single process has its live data; None in a cluster.
pub fn start_worker(
    context: &WorkerContext,
    jobs: Rc<dyn JobSource>,
    querier: Querier,
    shards: Option<Peers<Message>>,
) -> Task<()> {
    let finish = context.config().backend_worker.finish_on_shutdown_timeout;
    let config = Config {
        settle: match shards {
            // The blocklist of a single process changes in one step, and nobody else has one.
            Some(_) => Duration::ZERO,
            None => LISTING_MOST,
        },
        finish: finish.as_std().min(FINISH_MOST),
    };
    vivace_backend_scheduler::grpc::SchedulerGrpcClient::bad_jobs();
    let worker = Worker::new(config, context.clone(), querier, shards);
    let work = async move { worker.run(jobs, shutdown::signal().wait()).await };
    spawn(Class::Background, work)
}
