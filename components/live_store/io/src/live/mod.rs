//! Live data: the live store of a single process over its embedded log, or that of a cluster over a replica of a Kafka partition.

mod copy;
mod embedded;
mod generations;
mod kept;
mod lag;
mod owner;
mod progress;
mod records;
mod replica;
mod routing;

use std::rc::Rc;
use std::sync::Arc;

use vivace_block_builder::BlockBuilder;
use vivace_live_store::{Config, SharedLiveState, Store, TraceLimits};
use vivace_querier::Querier;
use vivace_shards::BoxError;
use vivace_shards::time::Instant;
use vivace_tenants::ShardLimits;
use vivace_truncation::TruncatedTraces;

pub use self::embedded::Embedded;
use self::owner::Owner;
pub use self::owner::{UnderWay, push_error};
pub use self::records::{LogReader, LogRecords};
pub use self::replica::{ReplicaDeps, Replicated};
use crate::LocalLog;

/// What every live store needs.
#[derive(Clone)]
pub struct LiveDeps {
    pub store: Config,
    pub shared: Arc<SharedLiveState>,
    /// Gets the traces whose spans are discarded. A replica adds none: block builders keep what it skips.
    pub truncated: Arc<TruncatedTraces>,
    pub limits: Rc<ShardLimits>,
    /// Runs the jobs of queries.
    pub querier: Querier,
    /// When the shard started.
    pub began: Instant,
}

impl LiveDeps {
    /// `is_replica`: the log is a copy of a Kafka partition.
    fn store(&self, log: &LocalLog, is_replica: bool) -> Store {
        let limits = Rc::clone(&self.limits);
        let config = Config {
            is_asked_in_parts: is_replica,
            ..self.store.clone()
        };
        let store = Store::new(
            config,
            Arc::clone(&self.shared),
            move |tenant| {
                let limits = limits.of(tenant);
                TraceLimits {
                    max_bytes_per_trace: limits.max_bytes_per_trace,
                    max_live_traces: limits.max_traces_per_user,
                    is_live_limit_soft: limits.limits.ingestion.max_traces_per_user.is_default,
                }
            },
            Rc::new(LogReader(log.handle.clone())),
        );
        for partition in log.handle.owned() {
            store.own(partition);
        }
        store
    }
}

async fn replay(
    log: &LocalLog,
    store: &Store,
    blocks: Option<&BlockBuilder>,
) -> Result<(), BoxError> {
    for partition in log.handle.owned() {
        let from = log.committed(partition)?;
        let started = Instant::now();
        let mut records = LogRecords {
            reader: log.handle.read(partition, from)?,
            partition,
            blocks: blocks.cloned(),
        };
        let replayed = store.replay(partition, &mut records).await?;
        if replayed.records + replayed.undecodable > 0 {
            tracing::info!(
                msg = "replayed the ingest log",
                partition,
                from,
                records = replayed.records,
                spans = replayed.spans,
                bytes = replayed.bytes,
                undecodable = replayed.undecodable,
                seconds = started.elapsed().as_secs_f64(),
            );
        }
    }
    Ok(())
}
