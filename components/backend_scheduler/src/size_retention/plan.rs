//! Which blocks exceed the limits by size. No I/O.

use std::sync::Arc;

use vivace_block::BlockMeta;
use vivace_config::blocks::object_stores::LocalStore;
use vivace_sort::ColdSort;

use crate::Volume;

/// A merge takes at most this fraction of a limit. Blocks are deleted whole, so a larger block would take much of the history with it.
pub(crate) const MERGE_FRACTION: u64 = 25;

/// This fraction of the space that blocks can have is left to the output of such a merge.
const MERGE_ROOM_FRACTION: u64 = 12;

/// A live block, with the bytes of all its objects.
#[derive(Clone, Debug)]
pub struct SizedBlock {
    pub meta: Arc<BlockMeta>,
    pub bytes: u64,
}

/// What a tenant has in the bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct TenantContents {
    pub tenant: String,
    pub limit: Option<u64>,
    /// `compaction_disabled` is set: its blocks count for the bucket, but none is removed.
    pub is_exempt: bool,
    pub live: Vec<SizedBlock>,
    pub compacted_bytes: u64,
    pub index_bytes: u64,
}

impl TenantContents {
    fn live_bytes(&self) -> u64 {
        let blocks = self.live.iter().map(|block| block.bytes);
        blocks.fold(self.index_bytes, u64::saturating_add)
    }

    pub fn all_bytes(&self) -> u64 {
        self.live_bytes().saturating_add(self.compacted_bytes)
    }
}

/// The size of a tenant or of the bucket, and its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SizeUsage {
    pub limit: Option<u64>,
    /// Bytes of trace indexes, and of the live blocks that stay.
    pub kept_bytes: u64,
    /// Bytes of all blocks now, compacted ones included, and of trace indexes.
    pub stored_bytes: u64,
}

impl SizeUsage {
    /// Whether live blocks have to go.
    pub fn keeps_too_much(&self) -> bool {
        self.limit.is_some_and(|limit| self.kept_bytes > limit)
    }

    /// The bytes by which live blocks can grow before the oldest has to go.
    pub(super) fn room(&self) -> u64 {
        (self.limit.unwrap_or(u64::MAX)).saturating_sub(self.kept_bytes)
    }

    /// Whether compacted blocks have to go early.
    pub(super) fn stores_too_much(&self) -> bool {
        self.limit.is_some_and(|limit| self.stored_bytes > limit)
    }
}

/// What the limits mean for one tenant.
#[derive(Clone, Debug)]
pub struct TenantSizePlan {
    pub tenant: String,
    pub usage: SizeUsage,
    /// The live blocks that go, oldest first.
    pub excess: Vec<SizedBlock>,
}

/// What the limits mean for the tenants to which any applies.
#[derive(Clone, Debug, Default)]
pub struct SizePlan {
    pub tenants: Vec<TenantSizePlan>,
    pub bucket: SizeUsage,
}

/// The limit that the configuration gives a local bucket.
pub(super) fn configured_limit(local: &LocalStore, volume: Option<&Volume>) -> Option<u64> {
    let size = Some(local.retention_size.0).filter(|bytes| *bytes > 0);
    let share = (volume.filter(|_| local.retention_percentage > 0.0))
        .map(|volume| (volume.total_bytes as f64 * local.retention_percentage / 100.0) as u64);
    size.into_iter().chain(share).min()
}

/// The most that blocks can take of the volume beside its other files, without stopping ingestion or merges. They take `block_bytes` now.
///
/// Returns None if the log would lack space even without any block. Deleting blocks is no remedy then.
pub(super) fn volume_limit(volume: &Volume, block_bytes: u64) -> Option<u64> {
    let without_blocks = volume.free_bytes.saturating_add(block_bytes);
    let usable = without_blocks.checked_sub(volume.log_minimum_bytes)?;
    let capacity = usable - volume.headroom_bytes.min(usable / 2);
    Some(capacity - capacity / MERGE_ROOM_FRACTION)
}

/// Takes the oldest blocks of each tenant until it is within its limit, then the oldest of all until the bucket is.
///
/// The newest block of a tenant stays under the tenant's limit, and the newest of all under the bucket's. Compacted blocks never displace a
/// live one, since they are about to be deleted.
pub(super) fn plan(mut tenants: Vec<TenantContents>, bucket_limit: Option<u64>) -> SizePlan {
    let age = |block: &SizedBlock| (block.meta.retention_start(), block.meta.block_id);
    let mut plan = SizePlan::default();
    plan.bucket.limit = bucket_limit;
    // The blocks that the bucket's limit may take, with the number of their tenant.
    let mut remaining = Vec::new();
    for (number, contents) in tenants.iter_mut().enumerate() {
        let mut usage = SizeUsage {
            limit: contents.limit,
            kept_bytes: contents.live_bytes(),
            stored_bytes: contents.all_bytes(),
        };
        let mut excess = Vec::new();
        if !contents.is_exempt {
            contents.live.cold_sort_by_key(age);
            let mut blocks = contents.live.iter();
            while usage.keeps_too_much()
                && blocks.len() > 1
                && let Some(block) = blocks.next()
            {
                usage.kept_bytes = usage.kept_bytes.saturating_sub(block.bytes);
                excess.push(block.clone());
            }
            remaining.extend(blocks.map(|block| (number, block)));
        }
        plan.bucket.kept_bytes = plan.bucket.kept_bytes.saturating_add(usage.kept_bytes);
        plan.bucket.stored_bytes = plan.bucket.stored_bytes.saturating_add(usage.stored_bytes);
        plan.tenants.push(TenantSizePlan {
            tenant: contents.tenant.clone(),
            usage,
            excess,
        });
    }
    if plan.bucket.keeps_too_much() {
        remaining.cold_sort_by_key(|(_, block)| age(block));
        remaining.pop();
        for (number, block) in remaining {
            if !plan.bucket.keeps_too_much() {
                break;
            }
            let tenant = &mut plan.tenants[number];
            for usage in [&mut tenant.usage, &mut plan.bucket] {
                usage.kept_bytes = usage.kept_bytes.saturating_sub(block.bytes);
            }
            tenant.excess.push(block.clone());
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use uuid::Uuid;
    use vivace_config::types::Size;

    use super::*;

    /// A tenant with a block of 10 bytes for each of these end times.
    fn tenant(limit: Option<u64>, ends: &[i64]) -> TenantContents {
        let block = |end: &i64| {
            let id = Uuid::from_u128(1000 - *end as u128);
            let json = format!(r#"{{"format":"vParquet5","blockID":"{id}","tenantID":"t"}}"#);
            let mut meta = BlockMeta::from_json(json.as_bytes()).unwrap();
            meta.end_time = DateTime::from_timestamp(*end, 0).unwrap();
            let meta = Arc::new(meta);
            SizedBlock { meta, bytes: 10 }
        };
        TenantContents {
            limit,
            live: ends.iter().map(block).collect(),
            ..TenantContents::default()
        }
    }

    /// The end times of the blocks that go, by tenant.
    fn excess(tenants: &[TenantContents], bucket_limit: Option<u64>) -> Vec<Vec<i64>> {
        let end = |block: &SizedBlock| block.meta.end_time.timestamp();
        let tenants = plan(tenants.to_vec(), bucket_limit).tenants.into_iter();
        tenants
            .map(|tenant| tenant.excess.iter().map(end).collect())
            .collect()
    }

    #[test]
    fn a_tenant_loses_its_oldest_blocks_and_no_more_than_needed() {
        for (limit, expected) in [
            (40, &[][..]),
            (39, &[1]),
            (30, &[1]),
            (29, &[1, 2]),
            (1, &[1, 2, 3]),
        ] {
            let tenants = [tenant(Some(limit), &[3, 1, 4, 2]), tenant(None, &[0])];
            assert_eq!(excess(&tenants, None), [expected, &[]], "{limit}");
        }
    }

    #[test]
    fn the_bucket_loses_the_oldest_blocks_of_all_after_those_of_tenants_over_their_limit() {
        let tenants = [tenant(Some(20), &[5, 6, 7]), tenant(None, &[1, 2, 8])];
        assert_eq!(excess(&tenants, Some(50)), [vec![5], vec![]]);
        assert_eq!(excess(&tenants, Some(40)), [vec![5], vec![1]]);
        assert_eq!(excess(&tenants, Some(1)), [vec![5, 6, 7], vec![1, 2]]);
    }

    #[test]
    fn indexes_and_exempt_tenants_displace_blocks_but_compacted_blocks_do_not() {
        let mut tenants = [tenant(None, &[3, 4, 5]), tenant(Some(1), &[1, 2])];
        (tenants[0].compacted_bytes, tenants[1].is_exempt) = (1000, true);
        assert_eq!(excess(&tenants, Some(50)), [[0_i64; 0]; 2]);
        assert!(plan(tenants.to_vec(), Some(50)).bucket.stores_too_much());
        tenants[0].index_bytes = 1;
        assert_eq!(excess(&tenants, Some(50)), [vec![3], vec![]]);
    }

    #[test]
    fn the_lowest_limit_applies_and_the_log_keeps_its_space() {
        let mut volume = Volume {
            total_bytes: 2000,
            free_bytes: 600,
            log_minimum_bytes: 300,
            headroom_bytes: 100,
            own_log_bytes: 0,
            frees_late: false,
        };
        let limit = |size, retention_percentage| {
            let local = LocalStore {
                retention_size: Size(size),
                retention_percentage,
                ..LocalStore::default()
            };
            configured_limit(&local, Some(&volume))
        };
        assert_eq!(limit(0, 0.0), None);
        assert_eq!(limit(0, 50.0), Some(1000));
        assert_eq!(limit(900, 50.0), Some(900));
        assert_eq!(limit(1100, 50.0), Some(1000));
        assert_eq!(volume_limit(&volume, 1000), Some(1100));
        // Deleting blocks does not move the limit.
        volume.free_bytes += 500;
        assert_eq!(volume_limit(&volume, 500), Some(1100));
        volume.free_bytes = 100;
        assert_eq!(volume_limit(&volume, 100), None);
    }
}
