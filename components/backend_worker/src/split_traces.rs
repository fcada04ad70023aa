//! Traces that go from one block while others still have parts of them.
//!
//! What decided about such a trace may have been in the part that is gone. So it is written down beside the blocks, before the part goes, and
//! stays there until all blocks that may have the others have come as far.

use std::collections::HashMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_model::TraceId;

use crate::error::Error;
use crate::limits::{LIVE_DATA_AGE, PARTED_TRACES};
use crate::needs::TenantBlocks;
use crate::policies::Policies;
use crate::remembered::{Applied, Known, Parted, millis};
use crate::retain::now;
use crate::worker::Worker;

/// For how long traces are kept.
pub(crate) type Decided = HashMap<TraceId, Duration>;

/// A trace id, and milliseconds.
const RECORD: usize = 24;

fn key(tenant: &str, block: Uuid) -> String {
    format!("{tenant}/vivace_parted_{block}")
}

/// Whether a block may have parts of the traces of another that ended then.
fn is_near(end: DateTime<Utc>, meta: &BlockMeta, reach: Duration) -> bool {
    (meta.retention_start() - end)
        .abs()
        .to_std()
        .is_ok_and(|apart| apart <= reach)
}

impl Worker {
    /// What was decided about traces that a block may have a part of.
    pub(crate) async fn decided(
        &self,
        tenant: &str,
        meta: &BlockMeta,
        policies: &Policies,
    ) -> Result<Decided, Error> {
        let (known, _) = self.known(tenant, policies).await?;
        let mut decided = Decided::new();
        for (block, parted) in &known.parted {
            if parted.policies != policies.id() || !is_near(parted.end, meta, policies.reach()) {
                continue;
            }
            let key = key(tenant, *block);
            let found = self.deps.bucket.get(&key).await;
            let found = found.map_err(Error::store("read the retention decisions"))?;
            let bytes = found.map(|(bytes, _)| bytes).unwrap_or_default();
            if !bytes.len().is_multiple_of(RECORD) {
                tracing::error!(
                    object = key,
                    bytes = bytes.len(),
                    "failed to read the retention decisions of traces that span blocks; parts of them are kept until their block expires"
                );
                continue;
            }
            decided.extend(bytes.chunks_exact(RECORD).filter_map(record));
            vivace_shards::breathe().await;
        }
        Ok(decided)
    }

    /// Writes down what was decided about traces that a block is about to lose a part of.
    pub(crate) async fn note_parted(
        &self,
        tenant: &str,
        meta: &BlockMeta,
        policies: &Policies,
        traces: &[(TraceId, Duration)],
    ) -> Result<(), Error> {
        let Some(keep) = traces.iter().map(|(_, keep)| *keep).max() else {
            return Ok(());
        };
        if traces.len() > PARTED_TRACES {
            tracing::warn!(
                msg = "too many traces span several blocks to record all retention decisions; parts of the rest may be kept until their block expires",
                tenant,
                block = %meta.block_id,
                traces = traces.len(),
                most = PARTED_TRACES,
            );
        }
        let mut bytes = Vec::with_capacity(traces.len().min(PARTED_TRACES) * RECORD);
        for (trace, keep) in traces.iter().take(PARTED_TRACES) {
            bytes.extend_from_slice(&trace.0);
            bytes.extend_from_slice(&millis(*keep).to_be_bytes());
        }
        let key = key(tenant, meta.block_id);
        let written = self.deps.bucket.put(&key, bytes.into()).await;
        written.map_err(Error::store("write the retention decisions"))?;
        let parted = Parted {
            policies: policies.id(),
            end: meta.retention_start(),
            keep: millis(keep),
        };
        let note = |known: &mut Known| {
            known.parted.insert(meta.block_id, parted);
        };
        self.remember(tenant, policies, note).await.map(drop)
    }

    /// Forgets what nobody needs any more.
    pub(crate) async fn forget_parted(
        &self,
        tenant: &str,
        blocks: &TenantBlocks,
        policies: &Policies,
        known: &Known,
    ) -> Result<(), Error> {
        let is_needed = |parted: &Parted| {
            let time = Duration::from_millis(parted.keep) + policies.reach() + LIVE_DATA_AGE;
            let age = (now() - parted.end).to_std().unwrap_or_default();
            parted.policies == policies.id()
                && (age <= time || is_behind(parted, blocks, policies, &known.blocks))
        };
        let old = known.parted.iter();
        let old = old.filter(|(_, parted)| !is_needed(parted));
        let old: Vec<Uuid> = old.map(|(block, _)| *block).collect();
        if old.is_empty() {
            return Ok(());
        }
        for block in &old {
            let removed = self.deps.bucket.remove(&key(tenant, *block)).await;
            removed.map_err(Error::store("delete the retention decisions"))?;
        }
        let forget = |known: &mut Known| known.parted.retain(|block, _| !old.contains(block));
        self.remember(tenant, policies, forget).await.map(drop)
    }
}

fn record(record: &[u8]) -> Option<(TraceId, Duration)> {
    let (id, keep) = record.split_first_chunk()?;
    let keep = u64::from_be_bytes(keep.try_into().ok()?);
    Some((TraceId(*id), Duration::from_millis(keep)))
}

/// Whether some block may have parts that are still to go.
fn is_behind(
    parted: &Parted,
    blocks: &TenantBlocks,
    policies: &Policies,
    applied: &Applied,
) -> bool {
    let is_one = |meta: &BlockMeta| {
        let applied = applied.get(&meta.block_id).copied().unwrap_or(0);
        applied < parted.keep && is_near(parted.end, meta, policies.reach())
    };
    blocks.live.iter().any(|meta| is_one(meta))
}
