//! Who runs the jobs of queries.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_messages::{Message, ask_error, offload_if_large};
use vivace_protocol::internal::{QueryJob, Request, Source, wire};
use vivace_querier::{Error, FoundMemory, JobAnswer, Querier, job_shards};
use vivace_query_frontend::TraceSourceError;
use vivace_query_metrics::MetricsPlan;
use vivace_shards::mailbox::Reply;
use vivace_shards::peer::Peers;

use super::jobs::failed;
use super::queriers::{AskedQueriers, Queriers};
use crate::cluster::{Connections, Joined, LiveStores, PeerRequest};
use crate::live::LiveSource;
use crate::timeout::JobTimeout;

/// A result takes about so many times the bytes of its message.
const DECODED_GROWTH: usize = 3;

/// Those that read a query's blocks, and those that have its live data.
pub struct Workers {
    pub(crate) blocks: BlockReaders,
    pub(crate) live: LiveSource,
}

pub(crate) enum BlockReaders {
    Shards(Shards),
    Queriers(Box<Queriers>),
    /// The shard that coordinates the query.
    Own,
}

/// The shards of this process.
#[derive(Clone)]
pub struct Shards(Rc<Peers<Message>>);

impl Shards {
    fn new(peers: Peers<Message>) -> Self {
        Self(Rc::new(peers))
    }

    pub fn peers(&self) -> &Peers<Message> {
        &self.0
    }

    /// Those that run jobs: the first ones.
    pub fn count(&self) -> usize {
        job_shards(self.peers().count())
    }

    /// Sends a job to the shard that has the fewest. Dropping the future ends the work.
    pub async fn run(
        &self,
        querier: &Querier,
        message: impl FnOnce(Reply<Result<JobAnswer, Error>>) -> Message,
    ) -> Result<JobAnswer, TraceSourceError> {
        let ask = |shard| self.peers().ask(shard, message);
        let answer = querier
            .scheduler()
            .on_least_loaded_shard(self.peers().count(), ask)
            .await;
        answer.map_err(ask_error)?.map_err(failed)
    }
}

impl Workers {
    pub fn of_process(shards: Peers<Message>) -> Self {
        let shards = Shards::new(shards);
        Self {
            blocks: BlockReaders::Shards(shards.clone()),
            live: LiveSource::Shards(shards),
        }
    }

    /// Blocks are read by the `shards` of a replica, by `queriers`, or else by the calling shard.
    pub fn of_cluster(
        live_stores: LiveStores,
        shards: Option<Peers<Message>>,
        queriers: Option<(Arc<Joined>, Connections)>,
    ) -> Self {
        let blocks = match (shards, queriers) {
            (Some(shards), _) => BlockReaders::Shards(Shards::new(shards)),
            (None, Some((joined, connections))) => {
                BlockReaders::Queriers(Box::new(Queriers::new(joined, connections)))
            }
            (None, None) => BlockReaders::Own,
        };
        let live = LiveSource::Stores(live_stores);
        Self { blocks, live }
    }

    /// How many jobs on blocks can make progress at once, at least.
    pub(crate) fn count(&self) -> usize {
        match &self.blocks {
            BlockReaders::Shards(shards) => shards.count(),
            BlockReaders::Queriers(queriers) => queriers.count().max(1),
            BlockReaders::Own => 1,
        }
    }

    /// Runs a job that reads blocks, and says whether a process of this `build` has run it. Dropping the future ends the work.
    #[boxed]
    pub(crate) async fn run(
        &self,
        querier: &Querier,
        job: &Arc<QueryJob>,
        mut source: Source,
        build: &str,
        (timeout, asked): (JobTimeout, &AskedQueriers),
    ) -> Result<(JobAnswer, bool), TraceSourceError> {
        match &self.blocks {
            BlockReaders::Shards(shards) => {
                let job = Arc::clone(job);
                let answer = shards.run(querier, |reply| Message::Query { job, source, reply });
                return Ok((answer.await?, true));
            }
            BlockReaders::Queriers(queriers) => loop {
                let request = Request::Run {
                    job: Arc::clone(job),
                    source: source.clone(),
                };
                let message = match PeerRequest::new(&request) {
                    // It has a trace that is larger than a message, or too many blocks. This process reads the bucket too.
                    Err(wire::WireError::TooLarge { .. }) => break,
                    message => message?,
                };
                match (queriers.ask(&message, timeout, asked).await, source) {
                    (Ok((answer, gaps)), _) if gaps.is_empty() => {
                        return Ok((
                            partial(querier, job, &answer).await?,
                            wire::is_of_build(&answer, build),
                        ));
                    }
                    // Queriers fail a job rather than leave something out.
                    (Ok((_, gaps)), _) => return Err(TraceSourceError::Failed(gaps.to_string())),
                    (
                        Err(TraceSourceError::Unsupported(_)),
                        Source::SortKeys { meta, part, parts },
                    ) => {
                        source = Source::Block { meta, part, parts };
                    }
                    (
                        Err(TraceSourceError::Unsupported(_)),
                        own @ (Source::Slice { .. } | Source::Ids { .. }),
                    ) => {
                        source = own;
                        break;
                    }
                    // The querier lacks the hidden traces, and they may not fit into a message.
                    (Err(TraceSourceError::TooLarge(_)), own) if message.hidden.is_some() => {
                        source = own;
                        break;
                    }
                    (Err(error), _) => return Err(error),
                }
            },
            BlockReaders::Own => {}
        }
        Ok((querier.run(job, source).await.map_err(failed)?, true))
    }
}

/// Decodes what another process has found.
pub async fn partial(
    querier: &Querier,
    job: &Arc<QueryJob>,
    answer: &Bytes,
) -> Result<JobAnswer, TraceSourceError> {
    decode(
        answer.clone(),
        querier.plan(job).map_err(failed)?.metrics().cloned(),
    )
    .await
}

/// `plan` is that of the job, if it is one for metrics.
pub(super) async fn decode(
    message: Bytes,
    plan: Option<MetricsPlan>,
) -> Result<JobAnswer, TraceSourceError> {
    let mut memory = FoundMemory::default();
    memory.grows(message.len()).map_err(failed)?;
    let partial = offload_if_large(message.len() * DECODED_GROWTH, move || {
        wire::decode_partial(&message, plan.as_ref())
    })
    .await??;
    memory.is_now(partial.memory_bytes()).map_err(failed)?;
    Ok(JobAnswer { partial, memory })
}
