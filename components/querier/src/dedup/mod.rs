//! Spans that came more than once count once.
//!
//! A client that got no answer sends its spans again. All copies of a span pass the same partition, since its trace and its end choose it,
//! one after the other, since a log has an order. The first one stays. The others are stored like any span, as nothing may be acknowledged
//! on the strength of something that may still fail; they are left out whenever live data is read: by queries, and when a section becomes a
//! block. So neither ingest nor a query compares spans, and no block has a span of another one.
//!
//! What decides is a memory of hashes, [`SeenSpans`], that goes through a partition's batches in the order of their offsets, each batch once:
//! when the first query asks for it, at the latest when it becomes a block. A copy of a span is one with its trace and its `Identity`.
//!
//! *Why none is missed.* Take a copy and the span that it repeats. When the copy is looked at, the other one has been looked at: its offset is
//! lower, or its row. Then either its hash is remembered, or it was forgotten, which happens only to what is in listed blocks. These blocks are
//! asked ([`Stored`]), but for those that are made of offsets from [`SeenSpans::known_from`] on: what they have is remembered. A new merged
//! block is asked as far as its inputs would be. Only blocks whose times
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
mod stored;

use futures_util::future::LocalBoxFuture;
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_shards::BoxError;

pub use self::deduplicator::Deduplicator;
pub use self::seen::{BatchToCheck, SeenSpans};
pub use self::stored::{NothingStored, StoredSpans};

/// Independent hash tables that remember spans of a partition.
const ID_TABLES: usize = 256;

/// Spans of a partition that are remembered beyond those that are live: at least, and (once there were twice as many) at most. Each takes
/// 10 to 15 bytes.
pub const REMEMBERED_SPANS: (usize, usize) = (1 << 14, 1 << 18);

/// Spans that are looked at between two breaths, to find those that came twice.
pub const SPANS_PER_BREATH: usize = 8192;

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

/// The batches without some of their rows, which are named by offset. Both ascending.
#[boxed]
pub async fn without_rows(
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
