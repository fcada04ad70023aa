//! The same decision for a reader that keeps no live data: a block builder of a cluster sees each section once, and then lets it go.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use vivace_boxed::boxed;
use vivace_messages::LiveStoreError;
use vivace_model::SpanBatch;

use super::seen::{BatchToCheck, SeenSpans};
use super::{BatchOrigin, REMEMBERED_SPANS, Stored, without_rows};

/// Leaves out the spans of a partition that repeat earlier ones.
pub struct Deduplicator {
    partition: u32,
    seen: SeenSpans,
    hasher: FixedState,
    /// Where the section begins that is not in blocks yet.
    first: u64,
}

impl Deduplicator {
    /// For the records from `first` on. Call on a shard: the hash seed comes from its randomness.
    pub fn new(partition: u32, first: u64) -> Self {
        Self {
            partition,
            seen: SeenSpans::default(),
            hasher: FixedState::with_seed(vivace_shards::rand::u64()),
            first,
        }
    }

    /// All batches of a tenant in the section, with their offsets, ascending, without the spans that came before. Batches of which nothing is
    /// left are not in the answer. The same batches give the same answer again, until they are released.
    #[boxed]
    pub async fn each_once(
        &mut self,
        tenant: &str,
        batches: Vec<(u64, SpanBatch)>,
        stored: &dyn Stored,
    ) -> Result<Vec<(u64, SpanBatch)>, LiveStoreError> {
        let place = BatchOrigin {
            tenant,
            partition: self.partition,
            known_from: self.seen.known_from(self.first),
        };
        let in_blocks = stored.find(place, &batches).await;
        let in_blocks = in_blocks.map_err(|source| LiveStoreError::Stored { source })?;
        let mut copies = Vec::new();
        for (number, (offset, batch)) in batches.iter().enumerate() {
            let piece = BatchToCheck {
                tenant: self.hasher.hash_one(tenant),
                offset: *offset,
                view: &batch.view(),
                in_blocks: in_blocks.get(number).map_or(&[][..], Vec::as_slice),
                first_live: self.first,
            };
            while !self.seen.look(&piece, &self.hasher) {
                vivace_shards::breathe().await;
            }
            let rows = self.seen.copies(*offset).filter(|rows| !rows.is_empty());
            copies.extend(rows.map(|rows| (*offset, rows.to_vec())));
            vivace_shards::breathe().await;
        }
        Ok(without_rows(batches, copies).await)
    }

    /// Everything below an offset is in blocks that are listed.
    pub fn release(&mut self, offset: u64) {
        self.first = offset;
        self.seen.release(offset, REMEMBERED_SPANS.1);
    }
}
