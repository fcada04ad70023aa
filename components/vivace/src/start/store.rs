//! What reads blocks and runs the jobs of queries: the store, the list of blocks in it, the querier.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vivace_block_builder::partition::BuilderCommits;
use vivace_live_store_io::{Message, run_job};
use vivace_querier::Querier;
use vivace_query_frontend_io::{ListedBlocks, NoBlocks};
use vivace_shards::memory::{self, Kind};
use vivace_shards::peer::Peers;
use vivace_shards::shutdown::{self, Signal};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_storage::limits::LISTING_MOST;
use vivace_storage::{CommitSource, Duties, Poller, Storage};

use super::{FIRST_POLL_MAX, Role, Shard};
use crate::cluster::Cluster;
use crate::listeners::Surface;
use crate::modules::State;
use crate::process::Process;
use crate::settings;
use crate::target::Target;

/// Without a blocklist a querier still answers from live data, so it joins the frontends after this time in any case.
const JOIN_DELAY_MAX: Duration = Duration::from_secs(30);
const JOIN_STEP: Duration = Duration::from_millis(25);

/// Opens the bucket and starts to poll the blocklist.
pub async fn start(shard: &Shard) -> Result<(Role, Querier), BoxError> {
    shard.set("store", State::Starting);
    let process = &shard.process;
    let storage = process.storage()?;
    let mut polls = None;
    if shard.id == 0 {
        if matches!(process.target, Target::All | Target::BlockBuilder) {
            let folder = settings::local_blocks(&process.config);
            vivace_block_builder::clean_folder(folder.as_ref()).await?;
        }
        polls = Some(poll_blocks(shard, &storage));
    } else {
        // The first shard waits for the first list.
        shard.set("store", State::Running);
    }
    let charged = memory::charge(process.caches.bytes() / process.shards as u64, Kind::Query);
    let querier = with_blocks(process)?;
    let role = Role::new("store", async move {
        drop((polls, charged));
        Ok(())
    });
    Ok((role, querier))
}

/// A querier over the process's blocklist.
pub fn with_blocks(process: &Process) -> Result<Querier, BoxError> {
    let storage = process.storage()?;
    let blocks = ListedBlocks::new(
        storage.clone(),
        process.cache_servers.clone(),
        Arc::clone(&process.query_blocklist),
        query_poller(process, &storage).unwrap_or_else(|| poller(process, &storage)),
        settings::span(process.config.live_store.complete_block_timeout),
    );
    let blocks = blocks.reading_sidecars(process.config.querier.read_sidecars);
    Ok(Querier::new(Rc::new(blocks), Arc::clone(&process.caches)))
}

/// The querier of a cluster: joins the query frontends and runs their jobs. Also returns the way to all shards.
pub fn serve(
    shard: &Shard,
    cluster: &Cluster,
    querier: &Querier,
) -> Result<(Role, Peers<Message>), BoxError> {
    shard.set("querier", State::Starting);
    let (process, inbox, querier) = (&shard.process, shard.inbox()?, querier.clone());
    // A querier has no partitions, so other messages get no answer.
    let handle = move |message| {
        if let Message::Query { job, source, reply } = message {
            run_job(querier.clone(), job, source, reply);
        }
    };
    let shards = process.inboxes.peers(handle.clone());
    let serving = spawn(Class::Query, async move {
        while let Some(message) = inbox.recv().await {
            handle(message);
        }
    });
    let stop = Signal::new();
    let joining = (shard.id == 0).then(|| {
        let (tls, stop) = (cluster.clients.queriers.clone(), stop.clone());
        let process = Arc::clone(process);
        spawn(Class::Background, async move {
            process.started.all().await;
            // Until then its lookups fail, which other queriers could answer.
            let began = Instant::now();
            while !process.blocklist.is_complete()
                && !stop.is_set()
                && began.elapsed() < JOIN_DELAY_MAX
            {
                sleep(JOIN_STEP).await;
            }
            let mut listeners = process.listeners.iter();
            let grpc = listeners.find(|one| matches!(one.surface, Surface::Grpc));
            let listening = grpc.map(|grpc| grpc.address.ip());
            vivace_query_frontend_io::join(&process.config, listening, tls, stop).await;
        })
    });
    shard.set("querier", State::Running);
    let role = Role::new("querier", async move {
        stop.trigger("the querier stops");
        if let Some(joining) = joining {
            joining.await;
        }
        drop(serving);
        Ok(())
    });
    Ok((role, shards))
}

/// The querier of a live store, which runs jobs on live data only.
pub fn without_blocks(shard: &Shard) -> Querier {
    Querier::new(Rc::new(NoBlocks), Arc::clone(&shard.process.caches))
}

/// Keeps the blocklist up to date.
fn poll_blocks(shard: &Shard, storage: &Storage) -> Task<()> {
    let process = &shard.process;
    let config = &process.config.storage.trace;
    let pollers = query_poller(process, storage)
        .into_iter()
        .chain([poller(process, storage)]);
    let once = settings::span(config.blocklist_poll).is_zero();
    let (storage, redactions) = (storage.clone(), Arc::clone(&process.redactions));
    let others_redact = process.cluster.is_some() && process.target != Target::BackendScheduler;
    let policies = process
        .target
        .reads_policies()
        .then(|| process.policies.clone());
    spawn(Class::Background, async move {
        // Until these are known nothing is answered.
        if let Some(policies) = policies {
            policies.until_known().await;
        }
        let reading = redactions.load(storage, others_redact).await;
        let poll = async |poller: Poller| {
            // Without polling, what an earlier process has written must be known all the same.
            while once && poller.poll_once().await.is_err() {
                sleep(FIRST_POLL_MAX).await;
            }
            poller.run(shutdown::signal().wait()).await;
        };
        join_all(pollers.map(poll)).await;
        drop(reading);
    })
}

/// A poller of the list that a cluster's scheduler searches for a redaction. None: the process has one list only.
fn query_poller(process: &Process, storage: &Storage) -> Option<Poller> {
    let cluster = process
        .cluster
        .as_ref()
        .filter(|_| process.target == Target::BackendScheduler)?;
    let (list, config) = (
        Arc::clone(&process.query_blocklist),
        &process.config.storage.trace,
    );
    let duties = Duties {
        index: false,
        fresh: true,
        publish_after: None,
    };
    let commits = cluster.kafka().ok().map(|kafka| {
        Rc::new(BuilderCommits::new(kafka.clone(), storage.clone())) as Rc<dyn CommitSource>
    });
    Some(Poller::new(storage.clone(), list, config, true).in_cluster(duties, commits))
}

/// A poller of the process's list of blocks, with the duties of its target.
pub fn poller(process: &Process, storage: &Storage) -> Poller {
    let (list, config) = (
        Arc::clone(&process.blocklist),
        &process.config.storage.trace,
    );
    let poller = Poller::new(storage.clone(), list, config, true);
    let (Some(cluster), target) = (&process.cluster, process.target) else {
        return poller;
    };
    let duties = Duties {
        // Workers write the indexes of tenants.
        index: target == Target::BackendWorker,
        fresh: !target.is_worker() && target != Target::BackendScheduler,
        publish_after: match target {
            // Builders what is committed, when one has crashed; both anything after a day.
            Target::BlockBuilder | Target::BackendWorker => Some(LISTING_MOST * 2),
            _ => None,
        },
    };
    // Workers don't look at live data.
    let kafka = cluster.kafka().ok().filter(|_| !target.is_worker());
    let commits = kafka.map(|kafka| BuilderCommits::new(kafka.clone(), storage.clone()));
    let commits = commits.map(|commits| Rc::new(commits) as Rc<dyn CommitSource>);
    poller.in_cluster(duties, commits)
}
