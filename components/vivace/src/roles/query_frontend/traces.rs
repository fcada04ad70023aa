//! The query frontend's way to spans: live data of every shard, and blocks.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_live_store::Error as LookupError;
use vivace_model::{SpanBatch, TraceId};
use vivace_protocol::internal::{BlockLookup, FromBlocks, Request};
use vivace_protocol::trace::Fragment;
use vivace_querier::{Error as QuerierError, Querier};
use vivace_query_frontend::{SourceError, TraceSource};
use vivace_shards::peer::{AskError, Peers};

use super::queries::{Queries, Workers};
use crate::peers::Message;
use crate::redactions::{Redaction, Redactions};

/// Finds traces in all live data. All of it is asked: the number of partitions may have been another when a trace was written.
pub struct Traces {
    pub queries: Queries,
    /// Looks into blocks.
    pub querier: Querier,
    pub redactions: Arc<Redactions>,
    /// What this process has taken in.
    pub live: Arc<vivace_live_store::Shared>,
}

impl Traces {
    /// What the shards of this process have.
    async fn of_shards(
        shards: &Peers<Message>,
        tenant: &Arc<str>,
        trace_id: TraceId,
    ) -> Result<Vec<Fragment>, SourceError> {
        let asked = (0..shards.count()).map(|shard| {
            let found = shards.ask(shard, |reply| Message::FindTrace {
                tenant: Arc::clone(tenant),
                trace_id,
                known: None,
                reply,
            });
            async move {
                let found = found.await.map_err(ask_error)?;
                found.map_err(|error| lookup_error(&error))
            }
        });
        Ok(try_join_all(asked).await?.concat())
    }
}

/// Batches that have one trace only.
fn fragments(batches: Vec<SpanBatch>) -> Vec<Fragment> {
    let whole = |batch: SpanBatch| Fragment {
        rows: 0..batch.view().span_count(),
        batch,
    };
    batches.into_iter().map(whole).collect()
}

impl TraceSource for Traces {
    fn find_recent<'a>(
        &'a self,
        tenant: &'a str,
        trace_id: TraceId,
    ) -> LocalBoxFuture<'a, Result<Vec<Fragment>, SourceError>> {
        async move {
            // Where it is not known what is hidden, nothing may be left out either: that can be known again a moment later, in the lookup in blocks.
            if is_hidden(&self.redactions, tenant, trace_id)? {
                return Ok(Vec::new());
            }
            let tenant: Arc<str> = tenant.into();
            match self.queries.workers() {
                Workers::Shards { shards, .. } => Self::of_shards(shards, &tenant, trace_id).await,
                workers @ Workers::Others(others) => {
                    let blocks = self.querier.countable(&tenant);
                    let commits = blocks.map_err(|error| block_error(&error))?.commits;
                    let live = others.live_stores.everything(&commits).await?;
                    Ok(fragments(
                        workers.find_live(&tenant, &live, trace_id).await?,
                    ))
                }
            }
        }
        .boxed_local()
    }

    fn find_in_blocks<'a>(
        &'a self,
        tenant: &'a str,
        lookup: &'a BlockLookup,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, SourceError>> {
        async move {
            let found = match self.queries.workers() {
                Workers::Shards { .. } => {
                    let found = self.querier.find_trace(tenant, lookup).await;
                    found.map_err(|error| block_error(&error))?
                }
                Workers::Others(others) => {
                    let request = Request::Find {
                        tenant: tenant.into(),
                        lookup: lookup.clone(),
                    };
                    let found = others.find(&request).await?;
                    FromBlocks {
                        fragments: fragments(found.batches),
                        reads: found.reads,
                        read_bytes: found.read_bytes,
                    }
                }
            };
            match is_hidden(&self.redactions, tenant, lookup.trace_id)? {
                true => Ok(FromBlocks::default()),
                false => Ok(found),
            }
        }
        .boxed_local()
    }

    fn is_cut(&self, tenant: &str, trace_id: TraceId) -> bool {
        self.live.is_cut(tenant, trace_id)
    }
}

/// What must not be shown of a tenant.
pub(super) fn hidden(
    redactions: &Redactions,
    tenant: &str,
) -> Result<Option<Arc<Redaction>>, SourceError> {
    let found = redactions.of(tenant);
    found.map_err(|error| SourceError::Unavailable(error.to_string()))
}

fn is_hidden(redactions: &Redactions, tenant: &str, trace: TraceId) -> Result<bool, SourceError> {
    let hidden = hidden(redactions, tenant)?;
    Ok(hidden.is_some_and(|hidden| hidden.traces.contains(&trace)))
}

pub fn ask_error(error: AskError) -> SourceError {
    match error {
        AskError::Busy(_) => SourceError::Busy(error.to_string()),
        AskError::Stopping => SourceError::Unavailable(error.to_string()),
    }
}

pub fn block_error(error: &QuerierError) -> SourceError {
    let text = error.to_string();
    match error {
        QuerierError::Memory { .. } | QuerierError::Gather { .. } | QuerierError::Found { .. } => {
            SourceError::Busy(text)
        }
        QuerierError::Outdated { .. } => SourceError::Outdated(text),
        _ if error.is_retryable() => SourceError::Unavailable(text),
        _ => SourceError::Failed(text),
    }
}

pub fn lookup_error(error: &LookupError) -> SourceError {
    match error {
        LookupError::Memory(_) => SourceError::Busy(error.to_string()),
        LookupError::Released { .. } => SourceError::Outdated(error.to_string()),
        LookupError::Stored { .. } | LookupError::Moved { .. } => {
            SourceError::Unavailable(error.to_string())
        }
        _ => SourceError::Failed(error.to_string()),
    }
}
