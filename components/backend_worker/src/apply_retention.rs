//! Applies a tenant's retention policies to one block.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block_writer::compactor::output_id;
use vivace_model::TraceId;
use vivace_shards::BoxError;

use crate::admission::room;
use crate::error::Error;
use crate::limits::TRACE_BYTES;
use crate::policies::{Policies, Policy, Verdict};
use crate::remembered::millis;
use crate::retain::{age, now};
use crate::worker::Worker;

/// For the id of the block that is written instead.
const PURPOSE: &str = "retention";

/// What the policies say of a block.
pub(crate) struct Expired {
    pub traces: HashSet<TraceId>,
    /// Those that have parts elsewhere, and for how long they were kept.
    pub split_traces: Vec<(TraceId, Duration)>,
    /// How many of them, by policy.
    pub by_policy: Vec<(Policy, u64)>,
}

impl Worker {
    /// Removes expired traces. Returns the surviving block's ID, if any. A block that cannot be searched is kept as it is.
    pub(crate) async fn apply_retention(
        &self,
        tenant: &str,
        block: Uuid,
    ) -> Result<Vec<Uuid>, Error> {
        let (storage, none) = (&self.context.storage, HashSet::new());
        let written = output_id(tenant, &[block], PURPOSE);
        let written = storage.find_any_meta(tenant, written).await;
        if written
            .map_err(Error::store("check for the output block"))?
            .is_some()
        {
            // An earlier try has come so far.
            let output = self.replace(tenant, &[block], PURPOSE, &none).await?;
            return Ok(output.into_iter().collect());
        }
        let meta = storage.find_settled_meta(tenant, block).await;
        let Some(meta) = meta.map_err(Error::store("read the meta of a block"))? else {
            // Compacted or marked since, so that what took its place has its turn; or so new that others don't see it yet.
            let live = self.context.blocks(tenant).live;
            let is_live = live.iter().any(|meta| meta.block_id == block);
            return Ok(is_live.then_some(block).into_iter().collect());
        };
        let (meta, policies) = (Arc::new(meta), self.context.policies(tenant));
        let Some(over) = policies.due(age(now(), &meta), Duration::ZERO) else {
            return Ok(vec![block]);
        };
        let outputs = match self.expired(tenant, &meta, &policies, over).await {
            Ok(expired) => self.drop_traces(tenant, &meta, &policies, &expired).await,
            Err(error) => Err(Error::Search(error.to_string())),
        };
        let outputs = match outputs {
            Ok(outputs) => outputs,
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => {
                self.metrics.retention_errors.inc();
                tracing::warn!(
                    msg = "failed to remove expired traces from a block; retrying in the next retention cycle",
                    tenant, %block, %error,
                );
                return Ok(vec![block]);
            }
        };
        if let [output] = outputs[..] {
            let noted = self.remember(tenant, &policies, |known| {
                known.blocks.insert(output, millis(over));
            });
            if let Err(error) = noted.await {
                tracing::warn!(msg = "failed to save the retention state of a block; it will be scanned for expired traces again", tenant, block = %output, %error);
            }
        }
        Ok(outputs)
    }

    /// The traces of a block that go when so much time is over.
    pub(crate) async fn expired(
        &self,
        tenant: &str,
        meta: &Arc<BlockMeta>,
        policies: &Policies,
        over: Duration,
    ) -> Result<Expired, BoxError> {
        let _room = room(meta.total_objects.saturating_mul(TRACE_BYTES)).await;
        let traces = self.whole_traces(tenant.into(), meta, policies.reach());
        let traces = traces.await?;
        let mut verdict = Verdict::new(over, &traces.split_traces);
        let decided = self.decided(tenant, meta, policies).await?;
        let is_here = |trace: &TraceId| traces.all.binary_search(trace).is_ok();
        for (trace, keep) in decided.into_iter().filter(|(trace, _)| is_here(trace)) {
            verdict.add(keep, [trace]);
        }
        let mut by_policy = Vec::new();
        for policy in policies.asked(over) {
            let matching = match policy.matches_all {
                true => traces.all.to_vec(),
                false => self.whole_traces_matching(&traces, &policy.query).await?,
            };
            by_policy.push((policy.clone(), verdict.add(policy.keep, matching)));
            vivace_shards::breathe().await;
            if policy.matches_all {
                // Nothing is left for others.
                break;
            }
        }
        Ok(Expired {
            traces: verdict.goes,
            split_traces: verdict.split_traces,
            by_policy,
        })
    }

    async fn drop_traces(
        &self,
        tenant: &str,
        meta: &BlockMeta,
        policies: &Policies,
        expired: &Expired,
    ) -> Result<Vec<Uuid>, Error> {
        let block = meta.block_id;
        let count = expired.traces.len() as u64;
        if count == 0 {
            return Ok(vec![block]);
        }
        for (policy, traces) in expired.by_policy.iter().filter(|(_, traces)| *traces > 0) {
            tracing::info!(
                msg = "removing expired traces",
                tenant,
                %block,
                query = &*policy.query,
                keep = ?policy.keep,
                traces,
                of = meta.total_objects,
                bytes = share(meta, *traces),
            );
        }
        self.record_split_traces(tenant, meta, policies, &expired.split_traces)
            .await?;
        let output = match count < meta.total_objects {
            true => {
                let inputs = [block];
                self.replace(tenant, &inputs, PURPOSE, &expired.traces)
                    .await?
            }
            false => None,
        };
        self.metrics.expired.inc_by(count);
        if output.is_none() {
            let marked = self.context.mark_block(tenant, block).await;
            marked.map_err(Error::store("mark a block for deletion"))?;
            self.metrics.marked.inc();
        }
        Ok(output.into_iter().collect())
    }
}

/// About the bytes that some traces of a block take.
pub(crate) fn share(meta: &BlockMeta, traces: u64) -> u64 {
    let bytes = u128::from(meta.size) * u128::from(traces) / u128::from(meta.total_objects.max(1));
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
