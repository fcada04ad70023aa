//! Which blocks of a tenant are due by its retention policies.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use vivace_block::BlockMeta;
use vivace_storage::TenantBlocks;

use crate::error::Error;
use crate::policies::Policies;
use crate::remembered::{Applied, inherited};
use crate::retain::age;
use crate::worker::Worker;

/// Blocks of which all traces have expired, and those that have to be scanned, the oldest first.
pub(crate) type DueBlocks = (Vec<Arc<BlockMeta>>, Vec<Arc<BlockMeta>>);

impl Worker {
    pub(crate) async fn due_blocks(
        &self,
        tenant: &str,
        policies: &Policies,
        blocks: &TenantBlocks,
        now: DateTime<Utc>,
    ) -> Result<DueBlocks, Error> {
        // Without blocks, the list may not have been read yet.
        if policies.is_empty() || blocks.live.is_empty() {
            return Ok(DueBlocks::default());
        }
        let known = self.remember(tenant, policies, |known| {
            known.blocks = inherited(&known.blocks, &self.context.blocks(tenant));
        });
        let known = known.await?;
        self.forget_split_traces(tenant, blocks, policies, &known)
            .await?;
        let known = known.blocks;
        let (whole, to_scan) = sorted(policies, blocks, &known, now);
        for policy in policies.list() {
            let due = to_scan.iter().chain(&whole).filter(|meta| {
                let applied = applied(&known, meta);
                policy.keep > applied && policies.due(age(now, meta), applied) >= Some(policy.keep)
            });
            let (count, bytes) = due.fold((0_u64, 0_u64), |(count, bytes), meta| {
                (count + 1, bytes + meta.size)
            });
            if count > 0 {
                tracing::info!(
                    msg = "found blocks that may contain expired traces",
                    tenant,
                    query = &*policy.query,
                    keep = ?policy.keep,
                    blocks = count,
                    bytes,
                );
            }
        }
        Ok((whole, to_scan))
    }
}

impl Worker {
    /// The same, without a trace of it.
    pub(crate) async fn known_due(
        &self,
        tenant: &str,
        policies: &Policies,
        blocks: &TenantBlocks,
        now: DateTime<Utc>,
    ) -> Result<DueBlocks, Error> {
        if policies.is_empty() {
            return Ok(DueBlocks::default());
        }
        let (known, _) = self.known(tenant, policies).await?;
        Ok(sorted(
            policies,
            blocks,
            &inherited(&known.blocks, blocks),
            now,
        ))
    }
}

fn applied(known: &Applied, meta: &BlockMeta) -> Duration {
    Duration::from_millis(known.get(&meta.block_id).copied().unwrap_or(0))
}

fn sorted(
    policies: &Policies,
    blocks: &TenantBlocks,
    known: &Applied,
    now: DateTime<Utc>,
) -> DueBlocks {
    let due = blocks.live.iter().rev().filter_map(|meta| {
        let over = policies.due(age(now, meta), applied(known, meta))?;
        Some((Arc::clone(meta), over))
    });
    let (whole, to_scan): (Vec<_>, Vec<_>) = due.partition(|(_, over)| policies.all_go(*over));
    let metas = |due: Vec<(Arc<BlockMeta>, Duration)>| due.into_iter().map(|(meta, _)| meta);
    (metas(whole).collect(), metas(to_scan).collect())
}
