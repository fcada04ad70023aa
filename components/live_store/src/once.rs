//! Spans that came more than once count once.
//!
//! A client that got no answer sends its spans again. All copies of a span pass the same partition, since its trace does, one after the
//! other, since a log has an order. The first one stays. The others are stored like any span, as nothing may be acknowledged on the strength
//! of something that may still fail; they are left out whenever live data is read: by queries, and when a section becomes a block. So
//! neither ingest nor a query compares spans, and no block has a span of another one.
//!
//! What decides is a memory of hashes, [`Seen`], that goes through a partition's batches in the order of their offsets, each batch once:
//! when the first query asks for it, at the latest when it becomes a block. A copy of a span is one with its trace and its `Identity`.
//!
//! *Why none is missed.* Take a copy and the span that it repeats. When the copy is looked at, the other one has been looked at: its offset is
//! lower, or its row. Then either its hash is remembered, or it was forgotten, which happens only to what is in listed blocks. These blocks are
//! asked ([`Stored`]), but for those that are made of offsets from [`Seen::known_from`] on: what they have is remembered. Only blocks whose times
//! cover a span can have it. Those that ended lately are remembered, so for spans that arrive in time no block is looked at.
//!
//! *Why nothing is lost.* A span is left out if another one with its hash is there, which is durable: it is in the log with a lower offset, and
//! stays there until it is in a block, or it is in a block. Hashes have 64 bits under a secret seed. Of a batch each row is looked at once,
//! however many look at it, and whoever gives up half-way leaves the rest to the next one: no span is taken for its own copy.
//!
//! After a start the memory is empty, and everything that is not in blocks is new: it is looked at again in the same order, with the same outcome.

mod deduplicator;
mod ids;
mod seen;

use std::hash::BuildHasher;

use futures_util::future::LocalBoxFuture;
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, SpanBatchBuilder, View};

use crate::error::{BoxError, Error};
use crate::limits::BATCHES_PER_BREATH;
use crate::store::Store;
pub use deduplicator::Deduplicator;
use seen::Piece;
pub(crate) use seen::Seen;

/// Where batches come from.
#[derive(Clone, Copy, Debug)]
pub struct BatchOrigin<'t> {
    pub tenant: &'t str,
    pub partition: u32,
    /// Blocks made of offsets of the partition from this one on are not to be looked at.
    pub known_from: u64,
}

/// Looks for spans in blocks.
pub trait Stored {
    /// By batch: the rows, ascending, whose spans are in listed blocks.
    fn find<'a>(
        &'a self,
        place: BatchOrigin<'a>,
        batches: &'a [(u64, SpanBatch)],
    ) -> LocalBoxFuture<'a, Result<Vec<Vec<u32>>, BoxError>>;
}

impl Store {
    /// Leaves out of a tenant's batches the spans that repeat others. These are batches with their offsets, ascending: all that are live, or
    /// all of a section that is about to become a block. Batches of which nothing is left are not in the answer.
    ///
    /// # Errors
    /// [`Error::Moved`] if the batches have been in blocks for so long that nobody knows any more: take live data anew.
    #[boxed]
    pub async fn each_once(
        &self,
        tenant: &str,
        partition: u32,
        batches: Vec<(u64, SpanBatch)>,
        stored: &dyn Stored,
    ) -> Result<Vec<(u64, SpanBatch)>, Error> {
        let key = self.inner.hasher.hash_one(tenant);
        while let Some((first, known_from)) = self.first_new(key, partition, &batches) {
            let place = BatchOrigin {
                tenant,
                partition,
                known_from,
            };
            let new = &batches[first..];
            let in_blocks = stored.find(place, new).await;
            let in_blocks = in_blocks.map_err(|source| Error::Stored { source })?;
            for (number, (offset, batch)) in new.iter().enumerate() {
                let view = batch.view();
                let rows = in_blocks.get(number).map_or(&[][..], Vec::as_slice);
                while !self.look(key, partition, *offset, &view, rows, known_from) {
                    vivace_shards::breathe().await;
                }
                if number % BATCHES_PER_BREATH == 0 {
                    vivace_shards::breathe().await;
                }
            }
        }
        let copies = self.copies(partition, &batches)?;
        Ok(without_rows(batches, copies).await)
    }

    /// Looks at a batch that has just come. What is in blocks only is new.
    pub(crate) fn look_at(&self, tenant: &str, partition: u32, offset: u64, batch: SpanBatch) {
        let key = self.inner.hasher.hash_one(tenant);
        let batch = [(offset, batch)];
        while let Some((_, known_from)) = self.first_new(key, partition, &batch) {
            while !self.look(key, partition, offset, &batch[0].1.view(), &[], known_from) {}
        }
    }

    /// The first batch that has not been looked at, and from which offset on everything is remembered.
    fn first_new(
        &self,
        tenant: u64,
        partition: u32,
        batches: &[(u64, SpanBatch)],
    ) -> Option<(usize, u64)> {
        let state = self.inner.state.borrow();
        let partition = state.partitions.get(&partition)?;
        let first_live = partition.first_live();
        let seen = &partition.seen;
        let first =
            batches.partition_point(|(offset, _)| seen.is_known(tenant, *offset, first_live));
        (first < batches.len()).then_some((first, seen.known_from(first_live)))
    }

    /// Looks at some spans. True: there is nothing more to look at, or something was forgotten that nobody has looked for in blocks.
    fn look(
        &self,
        tenant: u64,
        partition: u32,
        offset: u64,
        view: &View<'_>,
        in_blocks: &[u32],
        known_from: u64,
    ) -> bool {
        let inner = &*self.inner;
        let mut state = inner.state.borrow_mut();
        let Some(partition) = state.partitions.get_mut(&partition) else {
            return true;
        };
        let first_live = partition.first_live();
        if partition.seen.known_from(first_live) != known_from {
            return true;
        }
        let piece = Piece {
            tenant,
            offset,
            view,
            in_blocks,
            first_live,
        };
        let is_done = partition.seen.look(&piece, &inner.hasher);
        state.charge_index();
        is_done
    }

    /// The copies in these batches, by offset.
    fn copies(
        &self,
        partition: u32,
        batches: &[(u64, SpanBatch)],
    ) -> Result<Vec<(u64, Vec<u32>)>, Error> {
        let state = self.inner.state.borrow();
        let Some(of_partition) = state.partitions.get(&partition) else {
            return Ok(Vec::new());
        };
        let mut found = Vec::new();
        for (offset, _) in batches {
            match of_partition.seen.copies(*offset) {
                Some([]) => {}
                Some(rows) => found.push((*offset, rows.to_vec())),
                None => {
                    return Err(Error::Moved {
                        partition,
                        offset: *offset,
                    });
                }
            }
        }
        Ok(found)
    }
}

/// The batches without some of their rows, which are named by offset. Both ascending.
async fn without_rows(
    batches: Vec<(u64, SpanBatch)>,
    copies: Vec<(u64, Vec<u32>)>,
) -> Vec<(u64, SpanBatch)> {
    if copies.is_empty() {
        return batches;
    }
    let mut copies = copies.into_iter().peekable();
    let mut left = Vec::with_capacity(batches.len());
    let mut builder = SpanBatchBuilder::new();
    for (offset, batch) in batches {
        let Some((_, rows)) = copies.next_if(|(of, _)| *of == offset) else {
            left.push((offset, batch));
            continue;
        };
        let view = batch.view();
        if rows.len() < view.span_count() {
            // Never full: it gets fewer rows than one batch held already.
            let full = builder.append_row_ranges(&view, between(&rows, view.span_count()));
            debug_assert!(full.is_ok());
            left.extend(builder.finish().map(|batch| (offset, batch)));
        }
        vivace_shards::breathe().await;
    }
    left
}

/// The rows that are not among these.
fn between(rows: &[u32], count: usize) -> impl Iterator<Item = std::ops::Range<usize>> {
    let starts = std::iter::once(0).chain(rows.iter().map(|row| *row as usize + 1));
    let ends = rows.iter().map(|row| *row as usize).chain([count]);
    std::iter::zip(starts, ends)
        .map(|(start, end)| start..end)
        .filter(|rows| !rows.is_empty())
}
