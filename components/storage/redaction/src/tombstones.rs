//! Hashes of the IDs that a redaction has released. Kafka still has their records, and after a truncation a block builder consumes some again.
//!
//! Each redaction has an object of its own: release 0.2 would erase a new field of the pending redactions.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, TraceId};
use vivace_shards::{BoxError, breathe, side};
use vivace_storage::Storage;

use crate::{Barrier, RunningRedaction, without};

/// Of the objects, beside the folders of tenants.
const PREFIX: &str = "vivace_redacted=";

type Hash = [u8; 16];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    tenant: String,
    barrier: Barrier,
    /// Base64 of the first 16 bytes of each ID's SHA-256.
    trace_id_hashes: String,
}

struct Tombstones {
    tenant: String,
    barrier: Barrier,
    hashes: HashSet<Hash>,
}

fn hash(id: &TraceId) -> Hash {
    let hash = digest(&SHA256, &id.0);
    std::array::from_fn(|at| hash.as_ref()[at])
}

fn parse(bytes: &[u8]) -> Result<Tombstones, BoxError> {
    let stored: Stored = serde_json::from_slice(bytes)?;
    let hashes = BASE64_STANDARD.decode(stored.trace_id_hashes)?;
    Ok(Tombstones {
        tenant: stored.tenant,
        barrier: stored.barrier,
        hashes: hashes.as_chunks().0.iter().copied().collect(),
    })
}

/// None: it is gone, or damaged. No builder waits for a damaged one: Kafka's retention would delete the spans of all tenants meanwhile.
async fn read(storage: &Storage, key: &str) -> Result<Option<Tombstones>, BoxError> {
    let read = storage.read_document::<_, BoxError>(key, |bytes| parse(&bytes));
    let Some((parsed, _)) = read.await? else {
        return Ok(None);
    };
    let parsed = parsed.inspect_err(|error| {
        tracing::error!(object = key, %error, "failed to parse the hashes of redacted traces; if the Kafka log is truncated, submit that redaction again; delete the object to end this error");
    });
    Ok(parsed.ok())
}

/// Stores the hashes of a redaction's traces, for the records below its barrier.
#[boxed]
pub async fn write(
    storage: &Storage,
    tenant: &str,
    entry: Arc<RunningRedaction>,
    batch: String,
    barrier: Barrier,
) -> Result<(), BoxError> {
    let (key, tenant) = (format!("{PREFIX}{batch}.json"), tenant.into());
    let print = move || {
        let hashes: Vec<u8> = entry.traces_of(&batch).iter().flat_map(hash).collect();
        serde_json::to_vec(&Stored {
            tenant,
            barrier,
            trace_id_hashes: BASE64_STANDARD.encode(hashes),
        })
    };
    let bytes = side::blocking(print).await??;
    Ok(storage.put(&key, bytes.into()).await?)
}

/// Removes the traces of finished redactions from records that are consumed again: those below `until` in a partition of the topic `key`.
#[boxed]
pub async fn apply(
    storage: &Storage,
    (key, partition, until): (u64, u32, u64),
    records: &mut BTreeMap<String, Vec<(u64, SpanBatch)>>,
) -> Result<(), BoxError> {
    for (object, _) in storage.list_root(PREFIX).await? {
        let found = read(storage, &object).await?;
        let Some(found) = found.filter(|found| found.barrier.key == key) else {
            continue;
        };
        let Some(batches) = records.get_mut(&found.tenant) else {
            continue;
        };
        let until = until.min(found.barrier.end(partition));
        for (offset, batch) in std::mem::take(batches) {
            let is_redacted = |id: &TraceId| offset < until && found.hashes.contains(&hash(id));
            batches.extend(without(&batch, &is_redacted).map(|batch| (offset, batch)));
            breathe().await;
        }
    }
    Ok(())
}

/// The objects with their barriers. One may be deleted when Kafka has no record below its barrier.
#[boxed]
pub async fn list(storage: &Storage) -> Result<Vec<(String, Barrier)>, BoxError> {
    let mut all = Vec::new();
    for (object, _) in storage.list_root(PREFIX).await? {
        let found = read(storage, &object).await?;
        all.extend(found.map(|found| (object, found.barrier)));
    }
    Ok(all)
}
