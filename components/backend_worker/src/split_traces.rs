//! Retention decisions for traces that are split across blocks.
//!
//! The span that decided such a trace's retention may be in the block that loses it first. So the decision is stored beside the blocks
//! before those spans are removed, and is kept until it has been applied to all blocks that may have the other spans.

use std::time::Duration;

use chrono::{DateTime, Utc};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_model::TraceId;
use vivace_storage::TenantBlocks;

use crate::error::Error;
use crate::limits::{LIVE_DATA_AGE, MAX_SPLIT_TRACES};
use crate::policies::Policies;
use crate::remembered::{Applied, Known, SplitTraces, millis};
use crate::retain::now;
use crate::worker::Worker;

/// A trace id, and milliseconds.
const RECORD: usize = 24;

fn key(tenant: &str, block: Uuid) -> String {
    format!("{tenant}/vivace_parted_{block}")
}

/// Whether a block may have parts of the traces of another that ended then.
pub(crate) fn is_near(end: DateTime<Utc>, meta: &BlockMeta, reach: Duration) -> bool {
    (meta.retention_start() - end)
        .abs()
        .to_std()
        .is_ok_and(|apart| apart <= reach)
}

impl Worker {
    /// Returns the blocks that have stored decisions under these policies, each with its end.
    pub(crate) async fn blocks_with_decisions(
        &self,
        tenant: &str,
        policies: &Policies,
    ) -> Result<Vec<(Uuid, DateTime<Utc>)>, Error> {
        let ((known, _), policies) = (self.known(tenant, policies).await?, policies.id());
        let current = known
            .split_traces
            .into_iter()
            .filter(|(_, one)| one.policies == policies);
        Ok(current.map(|(block, one)| (block, one.end)).collect())
    }

    /// Returns the split traces that a block has lost, and for how long each was kept.
    pub(crate) async fn decisions_of(
        &self,
        tenant: &str,
        block: Uuid,
    ) -> Result<Vec<(TraceId, Duration)>, Error> {
        let key = key(tenant, block);
        let found = self.context.storage.get_versioned(&key).await;
        let found = found.map_err(Error::store("read the retention decisions"))?;
        let bytes = found.map(|(bytes, _)| bytes).unwrap_or_default();
        if !bytes.len().is_multiple_of(RECORD) {
            tracing::error!(
                object = key,
                bytes = bytes.len(),
                "failed to read the retention decisions of traces that span blocks; parts of them are kept until their block expires"
            );
            return Ok(Vec::new());
        }
        let (records, _) = bytes.as_chunks::<RECORD>();
        Ok(records.iter().filter_map(|bytes| record(bytes)).collect())
    }

    /// Stores the decisions for the split traces that a block is about to lose.
    pub(crate) async fn record_split_traces(
        &self,
        tenant: &str,
        meta: &BlockMeta,
        policies: &Policies,
        traces: &[(TraceId, Duration)],
    ) -> Result<(), Error> {
        let Some(keep) = traces.iter().map(|(_, keep)| *keep).max() else {
            return Ok(());
        };
        if traces.len() > MAX_SPLIT_TRACES {
            tracing::warn!(
                msg = "too many traces span several blocks to record all retention decisions; parts of the rest may be kept until their block expires",
                tenant,
                block = %meta.block_id,
                traces = traces.len(),
                most = MAX_SPLIT_TRACES,
            );
        }
        let mut bytes = Vec::with_capacity(traces.len().min(MAX_SPLIT_TRACES) * RECORD);
        for (trace, keep) in traces.iter().take(MAX_SPLIT_TRACES) {
            bytes.extend_from_slice(&trace.0);
            bytes.extend_from_slice(&millis(*keep).to_be_bytes());
        }
        let key = key(tenant, meta.block_id);
        let written = self.context.storage.put(&key, bytes.into()).await;
        written.map_err(Error::store("write the retention decisions"))?;
        let split_traces = SplitTraces {
            policies: policies.id(),
            end: meta.retention_start(),
            keep: millis(keep),
        };
        let note = |known: &mut Known| {
            known.split_traces.insert(meta.block_id, split_traces);
        };
        self.remember(tenant, policies, note).await.map(drop)
    }

    /// Deletes the decisions that no block needs any more.
    pub(crate) async fn forget_split_traces(
        &self,
        tenant: &str,
        blocks: &TenantBlocks,
        policies: &Policies,
        known: &Known,
    ) -> Result<(), Error> {
        let is_needed = |split_traces: &SplitTraces| {
            let time = Duration::from_millis(split_traces.keep) + policies.reach() + LIVE_DATA_AGE;
            let age = (now() - split_traces.end).to_std().unwrap_or_default();
            split_traces.policies == policies.id()
                && (age <= time || is_behind(split_traces, blocks, policies, &known.blocks))
        };
        let old = known.split_traces.iter();
        let old = old.filter(|(_, split_traces)| !is_needed(split_traces));
        let old: Vec<Uuid> = old.map(|(block, _)| *block).collect();
        if old.is_empty() {
            return Ok(());
        }
        for block in &old {
            let removed = self.context.storage.delete(&key(tenant, *block)).await;
            removed.map_err(Error::store("delete the retention decisions"))?;
        }
        let forget = |known: &mut Known| known.split_traces.retain(|block, _| !old.contains(block));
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
    split_traces: &SplitTraces,
    blocks: &TenantBlocks,
    policies: &Policies,
    applied: &Applied,
) -> bool {
    let is_one = |meta: &BlockMeta| {
        let applied = applied.get(&meta.block_id).copied().unwrap_or(0);
        applied < split_traces.keep && is_near(split_traces.end, meta, policies.reach())
    };
    blocks.live.iter().any(|meta| is_one(meta))
}
