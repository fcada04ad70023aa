//! Finds the split traces of a block for a retention policy, without reading the IDs of all its neighbours for each block.
//!
//! A *window* is one comparison for all blocks that end within `reach` after a block, which become due next. It stays true while
//! blocks are rewritten and merged, since a new block has only traces of those that it replaces. Other new blocks are compared when
//! they are needed.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tokio::sync::Mutex;
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_shards::memory::{self, Charge, Kind};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, spawn};

use crate::limits::ANCESTORS;
use crate::policies::Policies;
use crate::shared_traces::{MAX_UNREADABLE_BLOCKS, SharedTraces, TracePlace, max_comparison_bytes};
use crate::split_traces::is_near;
use crate::worker::Worker;

/// A window is made anew if it says nothing of more neighbours than this.
const MAX_UNCOMPARED_BLOCKS: usize = 2 * MAX_UNREADABLE_BLOCKS;
/// A window is kept for this long after its last block has become due.
const GRACE_PERIOD: Duration = Duration::from_secs(2 * 3600);
/// A window is idle when no job has used it for this long.
const IDLE_AFTER: Duration = Duration::from_secs(300);
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The recent windows of a process, oldest first. Clones share them.
#[derive(Clone, Default)]
pub struct SplitWindows(Arc<Mutex<Vec<SplitWindow>>>);

struct SplitWindow {
    tenant: String,
    compared: Arc<HashSet<TracePlace>>,
    by_block: HashMap<Uuid, SharedTraces>,
    expires: Instant,
    last_used: Instant,
    charge: Charge,
}

/// What a window knows of one block.
pub(crate) struct KnownSplits {
    pub shared: SharedTraces,
    compared: Arc<HashSet<TracePlace>>,
    /// The listed blocks that have replaced others.
    rewritten: HashMap<Uuid, Arc<BlockMeta>>,
}

impl KnownSplits {
    /// Whether a place may have any of the block's traces. None: it has not been compared.
    pub fn shares_with(&self, place: TracePlace) -> Option<bool> {
        self.shares_within(place, ANCESTORS)
    }

    fn shares_within(&self, place: TracePlace, generations: usize) -> Option<bool> {
        match place {
            _ if self.compared.contains(&place) => Some(self.shared.places.contains(&place)),
            TracePlace::Decisions(block) => {
                self.shares_within(TracePlace::Block(block), generations)
            }
            TracePlace::Block(block) => {
                let inputs = &self.rewritten.get(&block)?.replaces.as_ref()?.blocks;
                let generations = generations.checked_sub(1).filter(|_| !inputs.is_empty())?;
                inputs.iter().try_fold(false, |shares, input| {
                    Some(self.shares_within(TracePlace::Block(*input), generations)? || shares)
                })
            }
            TracePlace::LiveData => None,
        }
    }
}

impl SplitWindows {
    /// Drops the windows that have expired, and the idle ones when queries lack memory. Runs until none is left.
    async fn sweep(self) {
        loop {
            let refusals = memory::query_refusals();
            sleep(SWEEP_INTERVAL).await;
            let (mut windows, is_short) =
                (self.0.lock().await, memory::query_refusals() > refusals);
            windows.retain(|window| {
                Instant::now() < window.expires
                    && !(is_short && window.last_used.elapsed() > IDLE_AFTER)
            });
            if windows.is_empty() {
                return;
            }
        }
    }
}

impl Worker {
    /// Returns what a window knows of a block, and makes the window if there is none. `listed` has the tenant's other blocks.
    pub(crate) async fn known_splits(
        &self,
        block: &Arc<BlockMeta>,
        listed: &[Arc<BlockMeta>],
        policies: &Policies,
    ) -> Result<KnownSplits, BoxError> {
        let snapshot = self.context.blocklist.snapshot(&block.tenant_id);
        let of_window = |window: &mut SplitWindow| {
            let shared = window
                .by_block
                .get(&block.block_id)
                .filter(|_| window.tenant == block.tenant_id)?;
            window.last_used = Instant::now();
            let all = listed
                .iter()
                .chain(snapshot.compacted.iter().map(|one| &one.meta));
            let rewritten = all.filter(|meta| {
                meta.replaces.is_some()
                    && is_near(block.retention_start(), meta, policies.reach() * 2)
            });
            Some(KnownSplits {
                shared: shared.clone(),
                compared: Arc::clone(&window.compared),
                rewritten: rewritten
                    .map(|meta| (meta.block_id, Arc::clone(meta)))
                    .collect(),
            })
        };
        // Held while a window is made: the other workers have the next blocks.
        let mut windows = self.context.split_windows.0.lock().await;
        if let Some(known) = windows.iter_mut().rev().find_map(of_window) {
            let near = listed
                .iter()
                .filter(|meta| is_near(block.retention_start(), meta, policies.reach()));
            let uncompared = near.filter(|meta| {
                known
                    .shares_with(TracePlace::Block(meta.block_id))
                    .is_none()
            });
            if uncompared.count() <= MAX_UNCOMPARED_BLOCKS {
                return Ok(known);
            }
        }
        let mut window = self.new_window(block, listed, policies).await?;
        let known =
            of_window(&mut window).ok_or("internal error: a window lacks its first block")?;
        if windows.is_empty() {
            spawn(
                Class::Background,
                self.context.split_windows.clone().sweep(),
            )
            .detach();
        }
        windows.push(window);
        while windows.len() > 1
            && windows
                .iter()
                .map(|one| one.charge.bytes() as usize)
                .sum::<usize>()
                > max_comparison_bytes()
        {
            windows.remove(0);
        }
        Ok(known)
    }

    async fn new_window(
        &self,
        first: &Arc<BlockMeta>,
        listed: &[Arc<BlockMeta>],
        policies: &Policies,
    ) -> Result<SplitWindow, BoxError> {
        let (tenant, start, reach) = (&first.tenant_id, first.retention_start(), policies.reach());
        let is_compared =
            |end: DateTime<Utc>| is_near(end, first, if end < start { reach } else { reach * 2 });
        let mut blocks = Vec::from_iter(
            listed
                .iter()
                .filter(|meta| is_compared(meta.retention_start()))
                .cloned(),
        );
        // The earlier blocks come last among the wanted ones: another worker may have begun with a later block.
        let is_wanted = |meta: &BlockMeta| is_near(start, meta, reach);
        blocks.sort_by_key(|meta| {
            (
                !is_wanted(meta),
                meta.retention_start() < start,
                (meta.retention_start() - start).abs(),
            )
        });
        blocks.insert(0, Arc::clone(first));
        let wanted = blocks.partition_point(|meta| is_wanted(meta));
        let mut compared: HashSet<_> = blocks
            .iter()
            .map(|meta| TracePlace::Block(meta.block_id))
            .collect();
        let mut decided = Vec::new();
        for (block, end) in self.blocks_with_decisions(tenant, policies).await? {
            if is_compared(end)
                && !compared.contains(&TracePlace::Block(block))
                && size_of_val(&decided[..]) < max_comparison_bytes()
            {
                let decisions = self.decisions_of(tenant, block).await?.into_iter();
                decided.extend(decisions.map(|(id, _)| (id, TracePlace::Decisions(block))));
                compared.insert(TracePlace::Decisions(block));
            }
        }
        let found = self.compare(blocks, wanted, decided).await?;
        for meta in &found.unreadable {
            compared.remove(&TracePlace::Block(meta.block_id));
        }
        let bytes = found
            .by_block
            .values()
            .map(SharedTraces::bytes)
            .sum::<usize>()
            + compared.capacity() * size_of::<TracePlace>();
        Ok(SplitWindow {
            tenant: tenant.clone(),
            compared: Arc::new(compared),
            by_block: found.by_block,
            expires: Instant::now() + reach + GRACE_PERIOD,
            last_used: Instant::now(),
            charge: memory::charge(bytes as u64, Kind::Retained),
        })
    }
}
