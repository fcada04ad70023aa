//! The redactions under way, as an object of the bucket: whoever starts knows them before it answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use vivace_model::TraceId;
use vivace_shards::{BoxError, side};
use vivace_storage::{ConflictRetry, Modification, ModifyError, ObjectVersion, Storage};

use super::{ByTenant, RunningRedaction};

/// Beside the folders of tenants.
const KEY: &str = "vivace_redactions.json";

const RETRY: ConflictRetry = ConflictRetry {
    attempts: 8,
    pause: |_, _| Duration::from_millis(200),
};

#[derive(Serialize, Deserialize)]
struct List {
    redactions: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    tenant: String,
    batch: String,
    log: u64,
    until: BTreeMap<u32, u64>,
    /// Base64 of 16 bytes each.
    trace_ids: String,
}

/// What the store has.
pub async fn read(storage: &Storage) -> Result<ByTenant, BoxError> {
    Ok(read_versioned(storage).await?.0)
}

/// Changes what the store has, durably. Returns what it has then. `what` must be idempotent.
pub async fn change(storage: &Storage, what: impl Fn(&mut ByTenant)) -> Result<ByTenant, BoxError> {
    let modify = async || -> Result<Modification<ByTenant>, BoxError> {
        let (mut all, version) = read_versioned(storage).await?;
        let before = all.clone();
        what(&mut all);
        if all == before {
            return Ok(Modification::Unchanged(all));
        }
        let written = all.clone();
        let bytes = side::blocking(move || print(&written)).await??;
        Ok(Modification::Changed(all, bytes, version))
    };
    match storage.modify_document(KEY, RETRY, modify).await? {
        Ok(all) => Ok(all),
        Err(ModifyError::Write(error)) => Err(error.into()),
        Err(ModifyError::Contended) => {
            Err(format!("failed to update {KEY}: too many concurrent writes").into())
        }
    }
}

async fn read_versioned(storage: &Storage) -> Result<(ByTenant, Option<ObjectVersion>), BoxError> {
    let read = storage.read_document::<_, BoxError>(KEY, |bytes| (parse(&bytes), bytes));
    let Some(((parsed, bytes), version)) = read.await? else {
        return Ok((ByTenant::new(), None));
    };
    let all = match parsed {
        Ok(all) => all,
        Err(why) => {
            let aside = format!("{KEY}.unreadable");
            tracing::error!(
                object = KEY,
                kept_as = aside,
                why,
                "failed to parse the pending redactions; submit them again"
            );
            // Every process reads it every few seconds.
            if storage.get(&aside).await.ok().as_ref() != Some(&bytes) {
                storage.put(&aside, bytes).await?;
            }
            ByTenant::new()
        }
    };
    Ok((all, Some(version)))
}

fn print(all: &ByTenant) -> Result<Bytes, serde_json::Error> {
    let entry = |(tenant, redaction): (&String, &Arc<RunningRedaction>)| {
        let ids: Vec<u8> = redaction.traces.iter().flat_map(|id| id.0).collect();
        Entry {
            tenant: tenant.clone(),
            batch: redaction.batch.clone(),
            log: redaction.log,
            until: redaction.until.clone(),
            trace_ids: BASE64_STANDARD.encode(ids),
        }
    };
    let redactions = all.iter().map(entry).collect();
    serde_json::to_vec(&List { redactions }).map(Bytes::from)
}

fn parse(text: &[u8]) -> Result<ByTenant, String> {
    let list: List = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let mut all = ByTenant::new();
    for entry in list.redactions {
        let ids = BASE64_STANDARD.decode(entry.trace_ids);
        let ids = ids.map_err(|error| error.to_string())?;
        let (ids, rest) = ids.as_chunks();
        if !rest.is_empty() {
            return Err("truncated trace ID".to_owned());
        }
        let redaction = RunningRedaction {
            batch: entry.batch,
            traces: ids.iter().map(|id| TraceId(*id)).collect(),
            log: entry.log,
            until: entry.until,
        };
        all.insert(entry.tenant, Arc::new(redaction));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_object_of_de7f96c_is_read_and_written_alike() {
        let stored = br#"{"redactions":[{"tenant":"single-tenant","batch":"0d106c6e-2dd2-40ce-baa2-8258e51a8aa9","log":14594876731211469864,"until":{},"traceIds":"3q0AAAAAAAAAAAAAAAAAAQ=="}]}"#;
        let all = parse(stored).unwrap();
        let trace = TraceId::from_hex("dead0000000000000000000000000001").unwrap();
        assert!(all["single-tenant"].traces.contains(&trace));
        assert_eq!(print(&all).unwrap(), stored[..]);
    }

    #[test]
    fn what_is_written_is_read() {
        let redaction = RunningRedaction {
            batch: "b".to_owned(),
            traces: [TraceId([1; 16]), TraceId([2; 16])].into_iter().collect(),
            log: u64::MAX,
            until: BTreeMap::from([(0, 1), (3, u64::MAX)]),
        };
        let all = ByTenant::from([("a\"b".to_owned(), Arc::new(redaction))]);
        assert_eq!(parse(&print(&all).unwrap()), Ok(all));
        assert_eq!(parse(br#"{"redactions":[]}"#), Ok(ByTenant::new()));
        let cut =
            br#"{"redactions":[{"tenant":"t","batch":"b","log":1,"until":{},"traceIds":"AAAA"}]}"#;
        assert!(parse(cut).is_err());
        assert!(parse(b"").is_err());
    }
}
