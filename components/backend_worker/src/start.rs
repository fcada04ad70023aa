//! Backend workers: compaction, retention and redaction of blocks, one job at a time on each shard.

mod alone;
mod bucket;
mod compactor;
mod overrides;
mod own;
mod remote;
mod search;
mod traces;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_backend_worker::{Config, Deps, Jobs, Redacted, Worker};
use vivace_live_store_io::Message;
use vivace_querier::Querier;
use vivace_redaction::Redactions;
use vivace_shards::peer::Peers;
use vivace_shards::{Class, Task, shutdown, spawn};
use vivace_storage::limits::LISTING_MOST;

pub use self::alone::alone;
use self::bucket::WorkBucket;
pub use self::compactor::CompactorJobs;
use self::overrides::Overrides;
pub use self::own::OwnScheduler;
pub use self::remote::RemoteScheduler;
use self::search::BlockSearch;
use self::traces::BlockTraces;
use crate::Context;

/// How long a job may go on at a stop, whatever the configuration says: what is given up begins anew after the start.
const FINISH_MOST: Duration = Duration::from_secs(5);

/// Runs a scheduler's jobs until the process is told to stop. `shards`: where a single process has its live data; None in a cluster.
pub fn start_worker(
    context: &Context,
    jobs: Rc<dyn Jobs>,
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
    vivace_backend_scheduler::grpc::Client::bad_jobs();
    let worker = Worker::new(config, deps(context, jobs, querier, shards));
    let work = async move { worker.run(shutdown::signal().wait()).await };
    spawn(Class::Background, work)
}

/// The traces that a redaction removes, with its batch.
fn redacted(redactions: &Redactions, tenant: &str) -> Option<Redacted> {
    let redaction = redactions.of(tenant).ok().flatten()?;
    Some(Redacted {
        batch: redaction.batch.clone(),
        has: Box::new(move |trace| redaction.traces.contains(trace)),
    })
}

fn deps(
    context: &Context,
    jobs: Rc<dyn Jobs>,
    querier: Querier,
    shards: Option<Peers<Message>>,
) -> Deps {
    let redactions = Arc::clone(&context.redactions);
    Deps {
        jobs,
        merge_slots: context.merge_slots.clone(),
        bucket: Rc::new(WorkBucket::new(context)),
        tenants: Rc::new(Overrides {
            context: context.clone(),
        }),
        redacted: Rc::new(move |tenant| redacted(&redactions, tenant)),
        traces: Rc::new(BlockTraces {
            limits: Rc::clone(&context.limits),
            querier: querier.clone(),
            shards,
        }),
        search: Rc::new(BlockSearch {
            limits: Rc::clone(&context.limits),
            querier,
        }),
    }
}
