//! Live data without the spans that came before: what the live store can't remember is in blocks.

use std::collections::BTreeMap;

use vivace_live_store::{Error as LiveError, LiveBatch, Snapshot, Store};
use vivace_querier::dedup::Stored;

/// How often live data is taken at most, while it moves into blocks faster than it can be looked at.
const SNAPSHOTS_MAX: usize = 8;

/// Everything of a tenant that is live on this shard from these offsets on, without the spans that repeat others.
pub(super) async fn snapshot(
    store: &Store,
    stored: &dyn Stored,
    tenant: &str,
    from: &BTreeMap<u32, u64>,
) -> Result<Snapshot, LiveError> {
    let mut taken = 1;
    loop {
        let mut snapshot = store.snapshot(tenant, from).await?;
        match each_once(store, stored, tenant, &mut snapshot).await {
            Err(LiveError::Moved { .. }) if taken < SNAPSHOTS_MAX => taken += 1,
            outcome => return outcome.map(|()| snapshot),
        }
    }
}

async fn each_once(
    store: &Store,
    stored: &dyn Stored,
    tenant: &str,
    snapshot: &mut Snapshot,
) -> Result<(), LiveError> {
    let mut all = std::mem::take(&mut snapshot.batches).into_iter().peekable();
    while let Some(partition) = all.peek().map(|one| one.partition) {
        let mut batches = Vec::new();
        while let Some(one) = all.next_if(|one| one.partition == partition) {
            batches.push((one.offset, one.batch));
        }
        let once = store.each_once(tenant, partition, batches, stored).await?;
        let once = once.into_iter().map(|(offset, batch)| LiveBatch {
            partition,
            offset,
            batch,
        });
        snapshot.batches.extend(once);
    }
    Ok(())
}
