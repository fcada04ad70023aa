//! What is remembered of the blocks of a tenant: how far retention has come with each, so that none is searched twice for the same, and which
//! blocks have lost traces that go on in others.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_shards::rand;
use vivace_storage::{ConflictRetry, Modification, ModifyError, ObjectVersion, TenantBlocks};

use crate::error::Error;
use crate::limits::{
    ANCESTORS, REMEMBER_PAUSE, REMEMBER_TRIES, REMEMBERED_BLOCKS, REMEMBERED_BYTES,
};
use crate::policies::Policies;
use crate::worker::Worker;

/// Name of the object in the folder of a tenant.
const NAME: &str = "vivace_retention.json";

const RETRY: ConflictRetry = ConflictRetry {
    attempts: REMEMBER_TRIES,
    pause: |_, _| Duration::from_millis(rand::below(millis(REMEMBER_PAUSE)) + 1),
};

/// Milliseconds by block: what is kept for so long or less has gone.
pub(crate) type Applied = BTreeMap<Uuid, u64>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Known {
    /// Of which policies this is. With others, blocks begin anew.
    pub policies: Uuid,
    pub blocks: Applied,
    /// Blocks that have lost parts of traces; see [`crate::split_traces`].
    #[serde(rename = "parted")]
    pub split_traces: BTreeMap<Uuid, SplitTraces>,
    /// The object is unreadable, and has to be written in any case.
    #[serde(skip)]
    is_damaged: bool,
}

/// A block that has lost parts of traces of which others lie elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SplitTraces {
    pub policies: Uuid,
    /// When the block ended.
    pub end: DateTime<Utc>,
    /// The longest time that one of the traces was kept, in milliseconds.
    pub keep: u64,
}

pub(crate) fn millis(keep: Duration) -> u64 {
    u64::try_from(keep.as_millis()).unwrap_or(u64::MAX)
}

impl Worker {
    /// What is known for these policies, and the version of the object that has it.
    pub(crate) async fn known(
        &self,
        tenant: &str,
        policies: &Policies,
    ) -> Result<(Known, Option<ObjectVersion>), Error> {
        let key = format!("{tenant}/{NAME}");
        let found = self.context.storage.get_versioned(&key).await;
        let found = found.map_err(Error::store("read the retention state"))?;
        let (bytes, version) = found.unzip();
        let mut known = bytes.map_or_else(Known::default, |bytes| parse(&key, &bytes));
        if known.policies != policies.id() {
            known.policies = policies.id();
            known.blocks.clear();
        }
        Ok((known, version))
    }

    /// Reads what is known, lets it be changed, and writes it. `change` is called again if somebody else was first.
    pub(crate) async fn remember(
        &self,
        tenant: &str,
        policies: &Policies,
        change: impl Fn(&mut Known),
    ) -> Result<Known, Error> {
        let modify = async || -> Result<Modification<Known>, Error> {
            let (before, version) = self.known(tenant, policies).await?;
            let mut known = Known {
                is_damaged: false,
                ..before.clone()
            };
            change(&mut known);
            while known.blocks.len() > REMEMBERED_BLOCKS {
                // It is looked at again.
                known.blocks.pop_last();
            }
            if known == before {
                return Ok(Modification::Unchanged(known));
            }
            let json = serde_json::to_vec(&known);
            let json = json.expect("ids, times and numbers always have a JSON form");
            Ok(Modification::Changed(known, json.into(), version))
        };
        let (key, what) = (format!("{tenant}/{NAME}"), "write the retention state");
        let modified = self.context.storage.modify_document(&key, RETRY, modify);
        modified.await?.map_err(|error| match error {
            ModifyError::Write(error) => Error::store(what)(error),
            ModifyError::Contended => {
                let source = format!("too many conflicting writes to {key}").into();
                Error::Store { what, source }
            }
        })
    }
}

fn parse(key: &str, bytes: &[u8]) -> Known {
    let parsed = match bytes.len() {
        0..=REMEMBERED_BYTES => serde_json::from_slice(bytes).map_err(|error| error.to_string()),
        many => Err(format!(
            "{many} bytes exceed the limit of {REMEMBERED_BYTES}"
        )),
    };
    parsed.unwrap_or_else(|why| {
        tracing::error!(
            object = key,
            error = why,
            "failed to read the retention state; resetting it and scanning each block again"
        );
        Known {
            is_damaged: true,
            ..Known::default()
        }
    })
}

/// How far the live blocks are. One that took the place of others is as far as the least of them.
pub(crate) fn inherited(known: &Applied, blocks: &TenantBlocks) -> Applied {
    let marked = blocks.compacted.iter().map(|block| &block.meta);
    let metas = blocks.live.iter().chain(marked);
    let metas: HashMap<Uuid, &BlockMeta> = metas.map(|meta| (meta.block_id, &**meta)).collect();
    let live = blocks.live.iter().map(|meta| meta.block_id);
    let of_live = live.map(|block| (block, applied(block, known, &metas, ANCESTORS)));
    of_live.filter(|(_, millis)| *millis > 0).collect()
}

fn applied(
    block: Uuid,
    known: &Applied,
    metas: &HashMap<Uuid, &BlockMeta>,
    generations: usize,
) -> u64 {
    if let Some(millis) = known.get(&block) {
        return *millis;
    }
    let replaces = metas.get(&block).and_then(|meta| meta.replaces.as_deref());
    let Some(replaces) = replaces.filter(|_| generations > 0) else {
        return 0;
    };
    let inputs = replaces.blocks.iter();
    let of_inputs = inputs.map(|input| applied(*input, known, metas, generations - 1));
    of_inputs.min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vivace_block::Replaces;
    use vivace_storage::CompactedBlock;

    use super::*;

    #[test]
    fn a_new_block_is_as_far_as_the_least_of_those_that_it_replaces() {
        let block = |id: u128, replaces: &[u128]| {
            let id = Uuid::from_u128(id);
            let json = format!(r#"{{"format":"vParquet5","blockID":"{id}","tenantID":"t"}}"#);
            let blocks = replaces.iter().map(|id| Uuid::from_u128(*id)).collect();
            Arc::new(BlockMeta {
                replaces: Some(Arc::new(Replaces {
                    blocks,
                    kept: false,
                })),
                ..BlockMeta::from_json(json.as_bytes()).unwrap()
            })
        };
        let blocks = TenantBlocks {
            live: vec![
                block(1, &[]),
                block(10, &[2, 3]),
                block(11, &[2, 12]),
                block(13, &[3, 4]),
            ],
            compacted: vec![CompactedBlock {
                meta: block(12, &[3]),
                compacted_time: DateTime::UNIX_EPOCH,
            }],
            ..TenantBlocks::default()
        };
        let known = |all: &[(u128, u64)]| -> Applied {
            let all = all.iter();
            all.map(|(id, millis)| (Uuid::from_u128(*id), *millis))
                .collect()
        };
        let before = known(&[(1, 5), (2, 9), (3, 7), (99, 1)]);
        let after = inherited(&before, &blocks);
        assert_eq!(after, known(&[(1, 5), (10, 7), (11, 7)]));
    }

    #[test]
    fn what_is_damaged_begins_anew() {
        let damaged = parse("k", b"{");
        assert!(damaged.is_damaged && damaged.blocks.is_empty());
        let json = br#"{"policies":"00000000-0000-0000-0000-000000000001","blocks":{"00000000-0000-0000-0000-000000000002":3}}"#;
        assert_eq!(parse("k", json).blocks.len(), 1);
    }
}
