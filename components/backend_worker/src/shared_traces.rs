//! Finds the traces that blocks share with other places, in one pass over their trace IDs and in bounded memory.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_messages::QuerierError;
use vivace_model::TraceId;
use vivace_protocol::internal::{JobOutput, Source};
use vivace_querier::FoundMemory;
use vivace_shards::{BoxError, breathe, memory, side};

use crate::search::search_job;
use crate::worker::Worker;

/// Parts of split traces that one step finds: one for so many bytes of the memory budget, within these bounds.
const BUDGET_BYTES_PER_PART: u64 = 2048;
const PARTS_PER_STEP: (u64, u64) = (1024, 1 << 17);

/// A comparison fails if more blocks than this cannot be read.
pub(crate) const MAX_UNREADABLE_BLOCKS: usize = 16;

/// The result of a comparison takes about this much at most, and so do the IDs that it is given.
pub(crate) fn max_comparison_bytes() -> usize {
    (memory::limit() / 16).min(512 << 20) as usize
}

/// Where a trace can have a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TracePlace {
    Block(Uuid),
    /// The stored decisions about the split traces that this block has lost.
    Decisions(Uuid),
    LiveData,
}

/// The traces of one block that have parts elsewhere.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedTraces {
    /// Ascending.
    pub ids: Vec<TraceId>,
    /// The places that have any of them.
    pub places: HashSet<TracePlace>,
}

impl SharedTraces {
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.ids.capacity() * size_of::<TraceId>()
            + self.places.capacity() * size_of::<TracePlace>()
    }
}

/// The result of [`Worker::compare`].
pub(crate) struct BlockComparison {
    pub by_block: HashMap<Uuid, SharedTraces>,
    /// The blocks that were left out, since they cannot be read or have been deleted.
    pub unreadable: Vec<Arc<BlockMeta>>,
}

impl Worker {
    /// Compares blocks with each other, and with the IDs of `other_places`. The result has the first block, and as many of the first
    /// `wanted` as [`max_comparison_bytes`] allows.
    pub(crate) async fn compare(
        &self,
        mut blocks: Vec<Arc<BlockMeta>>,
        wanted: usize,
        mut other_places: Vec<(TraceId, TracePlace)>,
    ) -> Result<BlockComparison, BoxError> {
        let job = search_job(
            &blocks[0].tenant_id,
            "{}",
            0..=u64::MAX,
            Arc::default(),
            &[],
        );
        let mut wanted = Vec::from_iter(blocks[..wanted].iter().map(|meta| meta.block_id));
        let mut by_block: HashMap<_, _> = wanted
            .iter()
            .map(|block| (*block, SharedTraces::default()))
            .collect();
        let sorted = side::blocking(move || {
            other_places.sort_unstable_by_key(|(id, _)| *id);
            let ids = other_places
                .chunk_by(|a, b| a.0 == b.0)
                .map(|same| same[0].0);
            (Arc::<[TraceId]>::from_iter(ids), other_places)
        });
        let (others, other_places) = sorted.await?;
        let most = (memory::limit() / BUDGET_BYTES_PER_PART)
            .clamp(PARTS_PER_STEP.0, PARTS_PER_STEP.1) as u32;
        let (mut unreadable, mut memory) = (Vec::new(), FoundMemory::default());
        let mut next = Some(TraceId::default());
        while let Some(first) = next.filter(|_| blocks.len() > 1 || !others.is_empty()) {
            let range = first..=TraceId([u8::MAX; 16]);
            let source = Source::Ids {
                range,
                blocks: blocks.as_slice().into(),
                others: Arc::clone(&others),
                most,
            };
            let answer = match self.querier.run_maintenance(&job, source).await {
                Ok(answer) => answer,
                Err(error) => {
                    let at = blocks.iter().position(|meta| is_caused_by(&error, meta));
                    let at = at
                        .filter(|at| *at > 0 && unreadable.len() < MAX_UNREADABLE_BLOCKS)
                        .ok_or(error)?;
                    by_block.remove(&blocks[at].block_id);
                    unreadable.push(blocks.remove(at));
                    continue;
                }
            };
            let JobOutput::Splits(splits) = answer.partial.found else {
                return Err("internal error: the response type does not match the request".into());
            };
            next = splits.next;
            if next.is_some_and(|next| next <= first) {
                return Err("a block's trace IDs are not sorted".into());
            }
            let mut parts = Vec::new();
            for (at, ids) in splits.by_block {
                parts.extend(ids.into_iter().map(|id| (id, blocks[at as usize].block_id)));
            }
            add_parts(&mut by_block, parts, &other_places).await;
            let mut bytes: usize = by_block.values().map(SharedTraces::bytes).sum();
            while bytes > max_comparison_bytes() && wanted.len() > 1 {
                bytes -= wanted
                    .pop()
                    .and_then(|last| by_block.remove(&last))
                    .map_or(0, |shared| shared.bytes());
            }
            memory.is_now(bytes + size_of_val(&other_places[..]) + size_of_val(&others[..]))?;
        }
        Ok(BlockComparison {
            by_block,
            unreadable,
        })
    }
}

fn is_caused_by(error: &QuerierError, meta: &BlockMeta) -> bool {
    use QuerierError::{Corrupt, Outdated, Read};
    matches!(error, Read { block, .. } | Corrupt { block, .. } | Outdated { block, .. } if *block == meta.block_id)
}

/// Adds the parts that blocks have of the next split traces. `other_places` is sorted.
async fn add_parts(
    by_block: &mut HashMap<Uuid, SharedTraces>,
    mut parts: Vec<(TraceId, Uuid)>,
    other_places: &[(TraceId, TracePlace)],
) {
    parts.sort_unstable();
    for same in parts.chunk_by(|a, b| a.0 == b.0) {
        let trace = same[0].0;
        let others = &other_places[other_places.partition_point(|(id, _)| *id < trace)..];
        for (_, block) in same {
            if let Some(shared) = by_block.get_mut(block) {
                shared.ids.push(trace);
                shared
                    .places
                    .extend(same.iter().map(|(_, block)| TracePlace::Block(*block)));
                shared.places.extend(
                    others
                        .iter()
                        .map_while(|(id, place)| (*id == trace).then_some(*place)),
                );
            }
            breathe().await;
        }
    }
}
