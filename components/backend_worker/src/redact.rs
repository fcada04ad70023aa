//! Redaction: a block is written again without some traces.

use std::sync::Arc;

use chrono::SecondsFormat;
use ring::digest::{SHA256, digest};
use serde_json::json;
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block::keys::receipt;
use vivace_model::TraceId;
use vivace_protocol::backend_work::{Assigned, Criteria, Redaction};
use vivace_shards::side;
use vivace_shards::time::{Instant, sleep};

use crate::admission::{reserve, scan_bytes};
use crate::error::Error;
use crate::limits::{PUBLISH_LOOK, PUBLISH_PATIENCE};
use crate::retain::now;
use crate::worker::Worker;

impl Worker {
    /// Returns how many traces of the block are, or would be, removed.
    pub(crate) async fn redact(&self, job: &Assigned, wanted: &Redaction) -> Result<u64, Error> {
        let (storage, tenant) = (&self.context.storage, &job.tenant);
        let Some(meta) = self.published(tenant, wanted.block).await? else {
            // Compacted or expired since: what took its place is looked at too.
            self.metrics.block_missing.inc();
            return Ok(0);
        };
        // None: the scheduler could not run the query. Running it here instead would miss the parts of a trace that do not match.
        let redacted = (!wanted.dry_run).then(|| self.context.redactions.of(tenant));
        let redacted = redacted.transpose();
        let redacted = redacted
            .map_err(|error| Error::Search(error.to_string()))?
            .flatten();
        let meta = Arc::new(meta);
        let memory = reserve(scan_bytes(&meta)).await;
        let found = Box::pin(self.traces_to_remove(&meta, wanted, redacted.as_deref()));
        let mut found = memory.cover(found).await?;
        drop(memory);
        found.sort_unstable();
        found.dedup();
        let count = found.len() as u64;
        if wanted.dry_run || found.is_empty() {
            return Ok(count);
        }
        if let Some(redacted) = redacted {
            // First: once the block is replaced nobody knows any more what it had.
            let key = receipt(tenant, &redacted.batch, wanted.block);
            let traces = found.clone();
            let (batch, of) = (redacted.batch.clone(), Arc::clone(&meta));
            // Hashing many ids would hold others up.
            let receipt = side::blocking(move || print_receipt(&batch, &of, &traces)).await;
            let receipt = receipt.map_err(|error| Error::Search(error.to_string()))?;
            let written = storage.put(&key, receipt);
            written.await.map_err(Error::store("write the receipt"))?;
        }
        let inputs = [wanted.block];
        let output = self.replace(tenant, &inputs, &job.id, &found, None).await?;
        if output.is_none() {
            let deleted = self.context.remover().delete_with_inputs(&meta).await;
            deleted.map_err(Error::store("delete a block"))?;
        }
        tracing::info!(
            msg = "block redacted",
            tenant,
            block = %wanted.block,
            traces = count,
            written = ?output,
        );
        Ok(count)
    }

    /// The meta of a block, once everybody sees it. None: there is no such block any more.
    pub(crate) async fn published(
        &self,
        tenant: &str,
        block: Uuid,
    ) -> Result<Option<BlockMeta>, Error> {
        let (storage, started) = (&self.context.storage, Instant::now());
        loop {
            // First: what is listed then and not settled after it is on its way.
            let blocks = self.context.blocks(tenant);
            let is_live = blocks.live.iter().any(|meta| meta.block_id == block);
            let is_fresh = storage.is_fresh(tenant, block).await;
            let is_fresh = is_fresh.map_err(Error::store("check for the meta of a block"))?;
            let meta = storage.find_settled_meta(tenant, block).await;
            let meta = meta.map_err(Error::store("read the meta of a block"))?;
            if meta.is_some() || !(is_live || is_fresh) {
                return Ok(meta);
            }
            if started.elapsed() > PUBLISH_PATIENCE {
                return Err(Error::NotThere { block });
            }
            sleep(PUBLISH_LOOK).await;
        }
    }

    async fn traces_to_remove(
        &self,
        meta: &Arc<BlockMeta>,
        wanted: &Redaction,
        redacted: Option<&vivace_redaction::RunningRedaction>,
    ) -> Result<Vec<TraceId>, Error> {
        let failed = |error: &dyn ToString| Error::Search(error.to_string());
        let found = match (redacted, &*wanted.criteria) {
            // A trace goes as a whole, though only one of its blocks may have the span that matches.
            (Some(redacted), _) => self.querier.traces_among(meta, &redacted.traces).await,
            (None, Criteria::TraceIds(ids)) => {
                let ids = ids.iter().copied().map(TraceId).collect();
                self.querier.traces_among(meta, &ids).await
            }
            (None, Criteria::Query { text, window }) => {
                let found = self.traces_matching(meta, text, *window).await;
                return found.map_err(|error| failed(&error));
            }
        };
        found.map_err(|error| failed(&error))
    }
}

/// Says what was removed without saying it: whoever knows an id can find its hash.
fn print_receipt(batch: &str, meta: &BlockMeta, traces: &[TraceId]) -> bytes::Bytes {
    let hash = |id: &TraceId| -> String {
        let hash = digest(&SHA256, &id.0);
        hash.as_ref()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect()
    };
    let mut hashes: Vec<String> = traces.iter().map(hash).collect();
    hashes.sort_unstable();
    let receipt = json!({
        "batch": batch,
        "tenant": meta.tenant_id,
        "block": meta.block_id.to_string(),
        "blockStart": meta.start_time.to_rfc3339_opts(SecondsFormat::Secs, true),
        "blockEnd": meta.end_time.to_rfc3339_opts(SecondsFormat::Secs, true),
        "removedAt": now().to_rfc3339_opts(SecondsFormat::Secs, true),
        "traceIdSha256": hashes,
    });
    receipt.to_string().into()
}
