//! Live data, wherever it is: in the shards of this process, or in the live stores of a cluster. Queries see no difference.

mod local;
mod remote;

use std::sync::Arc;

use vivace_messages::LiveRun;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{LiveData, LiveTraces, QueryJob};
use vivace_querier::{FoundMemory, JobAnswer, Querier, runs};
use vivace_query_frontend::{Coverage, RecordExtent, TraceSourceError};

use crate::cluster::LiveStores;
use crate::queries::{Shards, failed};

pub enum LiveSource {
    Shards(Shards),
    Stores(LiveStores),
}

/// Some partitions of a view's live data. A job on it can read all of its spans.
#[derive(Clone)]
pub enum LivePart {
    Local(Shards, Arc<[LiveRun]>),
    Remote(LiveStores, LiveData),
}

/// What one job reads of live data.
pub struct LiveUnit {
    pub part: LivePart,
    /// None: each batch is evaluated on its own.
    pub traces: Option<LiveTraces>,
    pub bytes: u64,
}

impl LiveSource {
    /// The records behind the commits of a query. `Outdated`: there is a newer blocklist to begin again with.
    pub async fn parts(&self, coverage: &Coverage) -> Result<Vec<LivePart>, TraceSourceError> {
        match self {
            Self::Shards(shards) => local::parts(shards, coverage).await,
            Self::Stores(stores) => {
                let all = stores
                    .live_data(coverage, RecordExtent::Uncommitted)
                    .await?;
                let parts = all
                    .into_iter()
                    .map(|live| LivePart::Remote(stores.clone(), live));
                Ok(parts.collect())
            }
        }
    }

    /// None in a single process, whose records have no offsets that a query frontend knows.
    pub fn stores(&self) -> Option<&LiveStores> {
        match self {
            Self::Shards(_) => None,
            Self::Stores(stores) => Some(stores),
        }
    }
}

impl LivePart {
    pub fn is_remote(&self) -> bool {
        matches!(self, Self::Remote(..))
    }

    /// Those of a live store count with the records of other tenants between them.
    pub fn records(&self) -> u64 {
        match self {
            Self::Local(_, runs) => runs.iter().map(|live| live.records.len() as u64).sum(),
            Self::Remote(_, live) => {
                let lengths = live
                    .ranges
                    .iter()
                    .map(|range| range.to.saturating_sub(range.from));
                lengths.fold(0, u64::saturating_add)
            }
        }
    }

    /// Divides it among at most `workers` jobs.
    pub fn units(&self, workers: usize, needs_whole_traces: bool) -> Vec<LiveUnit> {
        match self {
            Self::Local(shards, runs) => local::units(shards, runs, workers, needs_whole_traces),
            Self::Remote(..) => vec![LiveUnit {
                part: self.clone(),
                traces: needs_whole_traces.then_some(LiveTraces::EndingIn(0..u64::MAX)),
                bytes: 0,
            }],
        }
    }

    /// Runs a job where the spans are. None: the query goes on without them.
    pub async fn run(
        &self,
        (querier, coverage): (&Querier, &Coverage),
        job: &Arc<QueryJob>,
        traces: Option<LiveTraces>,
    ) -> Result<Option<JobAnswer>, TraceSourceError> {
        match self {
            Self::Local(shards, runs) => local::run(shards, querier, job, runs, traces)
                .await
                .map(Some),
            Self::Remote(stores, live) => {
                remote::run((stores, coverage, live), querier, job, traces).await
            }
        }
    }

    /// Its traces, ascending and each once, with their memory. They include those that a restricted reader does not see.
    pub async fn list(
        &self,
        coverage: &Coverage,
    ) -> Result<(Vec<TraceId>, FoundMemory), TraceSourceError> {
        match self {
            Self::Local(_, runs) => runs::trace_ids(runs, TraceId([0; 16]), usize::MAX)
                .await
                .map_err(failed),
            Self::Remote(stores, live) => remote::list((stores, coverage, live)).await,
        }
    }

    /// The unmasked spans of the first of some traces, these ascending, and the number of those traces. They take about `max_bytes` at most,
    /// unless the first alone takes more.
    pub async fn gather(
        &self,
        coverage: &Coverage,
        traces: &[TraceId],
        max_bytes: usize,
    ) -> Result<(Vec<SpanBatch>, usize), TraceSourceError> {
        match self {
            Self::Local(_, runs) => local::gather(runs, traces, max_bytes).await.map_err(failed),
            Self::Remote(stores, live) => {
                remote::gather((stores, coverage, live), traces, max_bytes).await
            }
        }
    }
}
