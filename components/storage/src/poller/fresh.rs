//! Blocks that only Vivace sees although what they were made of is committed: whoever made them died before the last step, or could not reach
//! the store.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use uuid::Uuid;
use vivace_block::keys::{self, BlockObject};

use super::Poller;
use crate::blocklist::{TenantBlocks, now};
use crate::error::Error;

/// Of what another process has made nobody knows whether it is committed. After this time it is, or that process is no more.
const OF_OTHERS: TimeDelta = TimeDelta::days(1);

/// A block that has a `meta.fresh.json`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fresh {
    pub block: Uuid,
    pub since: DateTime<Utc>,
    /// It has another meta already.
    pub is_published: bool,
}

impl Fresh {
    /// All lists in the order of ids.
    pub fn of(
        listed: Vec<(Uuid, DateTime<Utc>)>,
        live: &[Uuid],
        compacted: &[(Uuid, DateTime<Utc>)],
    ) -> Vec<Self> {
        let one = |(block, since)| Self {
            block,
            since,
            is_published: live.binary_search(&block).is_ok()
                || compacted.binary_search_by_key(&block, |one| one.0).is_ok(),
        };
        listed.into_iter().map(one).collect()
    }

    /// Whether others don't see a block.
    pub fn is_among(fresh: &[Self], block: Uuid) -> bool {
        let found = fresh.binary_search_by_key(&block, |one| one.block);
        found.is_ok_and(|at| !fresh[at].is_published)
    }
}

impl Poller {
    /// Publishes what should have been long ago. Errors are logged: the next poll comes.
    pub(super) async fn publish_left(
        &self,
        tenant: &str,
        blocks: &TenantBlocks,
        fresh: &[Fresh],
        least_age: Duration,
    ) {
        let least_age = TimeDelta::from_std(least_age).unwrap_or(TimeDelta::MAX);
        for one in fresh {
            self.has_met_fresh.set(true);
            let age = now() - one.since;
            if age < least_age {
                continue;
            }
            let mut live = blocks.live.iter();
            let meta = live.find(|meta| meta.block_id == one.block);
            let done = if let Some(meta) = meta.filter(|meta| meta.replaces.is_some()) {
                self.storage.publish_merged(meta).await
            } else if one.is_published {
                let key = keys::block_object(tenant, one.block, BlockObject::FreshMeta);
                self.storage.delete(&key).await
            } else if age >= OF_OTHERS || self.is_committed(blocks, one.block) {
                self.publish(tenant, one.block).await
            } else {
                Ok(())
            };
            if let Err(error) = done {
                tracing::warn!(tenant, block = %one.block, %error, "a block can't be published yet; only Vivace sees it");
            }
        }
    }

    /// Whether a block is made of what this process has committed.
    fn is_committed(&self, blocks: &TenantBlocks, block: Uuid) -> bool {
        let commits = self.list.commits();
        let mut live = blocks.live.iter();
        let meta = live.find(|meta| meta.block_id == block);
        let origin = meta.and_then(|meta| Some((meta, meta.origin?)));
        origin.is_some_and(|(meta, origin)| origin.log == commits.log && commits.count(meta))
    }

    async fn publish(&self, tenant: &str, block: Uuid) -> Result<(), Error> {
        self.storage.publish(tenant, block).await?;
        tracing::info!(tenant, %block, "published a block that was left behind");
        Ok(())
    }
}
