//! What is asked for, and what came of it.

use std::io;
use std::ops::RangeInclusive;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use uuid::Uuid;
use vivace_block::dedicated::DedicatedColumn;
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::limits::{MAX_PAGE_BYTES, TRUSTED_PAGE_BYTES};
use vivace_model::TraceId;

use crate::limits::{DICTIONARY_BYTES, MAX_ROW_BYTES};

/// Every trace ID.
pub const ALL_TRACES: RangeInclusive<TraceId> = TraceId([0; 16])..=TraceId([u8::MAX; 16]);

/// What block to write.
#[derive(Clone, Debug)]
pub struct Options {
    /// Version 4 or 5.
    pub format: Format,
    pub tenant: String,
    pub block_id: Uuid,
    /// As configured; what the format does not keep is left out (block-format.md §6).
    pub dedicated: Vec<DedicatedColumn>,
    /// Estimated bytes (block-format.md §3.1) above which a row group ends.
    pub row_group_bytes: u64,
    pub bounds: Bounds,
    /// 1 to 22.
    pub zstd_level: i32,
    /// Share of ids that a bloom filter may find by mistake, above 0 and below 1.
    pub bloom_false_positive: f64,
    /// The most that a shard takes: a block of few traces has a smaller one.
    pub bloom_shard_bytes: u64,
    /// Whether the caller builds a sidecar from the finished block, unless that is small.
    pub sidecar: bool,
    /// A merge is about to replace the block: it is laid out so that an open input takes little memory.
    pub is_short_lived: bool,
    /// [`crate::write_block`] leaves other traces out.
    pub traces: RangeInclusive<TraceId>,
    /// Commit that the writing program was built from, for the file's `created_by`.
    pub build: &'static str,
}

/// How large the parts of a block get before compression, so that readers and merges can hold them.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Bytes of texts after which a row group ends.
    pub dictionary_bytes: u64,
    /// A trace of several spans that is estimated to take more fails the block.
    pub row_bytes: u64,
    /// A larger page fails the block.
    pub page_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            dictionary_bytes: DICTIONARY_BYTES,
            row_bytes: MAX_ROW_BYTES,
            page_bytes: TRUSTED_PAGE_BYTES,
        }
    }
}

impl Bounds {
    /// For rows that are stored already: writing one again must not fail, whatever its size.
    #[must_use]
    pub fn for_any_row(self) -> Self {
        Self {
            row_bytes: u64::MAX,
            page_bytes: MAX_PAGE_BYTES,
            ..self
        }
    }

    /// Smaller rows and row groups are not mentioned in the meta.
    pub(crate) fn notable_bytes(self) -> u64 {
        self.dictionary_bytes / 16
    }

    /// A merge weighs the rows of a leaf if it copies so many bytes of it at once, which ordinary spans don't reach.
    pub(crate) fn weighed_bytes(self) -> u64 {
        self.dictionary_bytes / 4
    }
}

impl Options {
    /// With Tempo's defaults.
    pub fn new(format: Format, tenant: &str, block_id: Uuid) -> Self {
        Self {
            format,
            tenant: tenant.to_owned(),
            block_id,
            dedicated: vivace_block::dedicated::default_columns(),
            row_group_bytes: 100_000_000,
            bounds: Bounds::default(),
            zstd_level: 3,
            bloom_false_positive: 0.01,
            bloom_shard_bytes: 102_400,
            sidecar: true,
            is_short_lived: false,
            traces: ALL_TRACES,
            build: "unknown",
        }
    }
}

/// Where `data.parquet` goes.
#[async_trait(?Send)]
pub trait Sink {
    /// Takes the next bytes of the file: some pages, or the footer.
    async fn append(&mut self, bytes: Bytes) -> io::Result<()>;
}

/// A file in memory.
#[async_trait(?Send)]
impl Sink for BytesMut {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.extend_from_slice(&bytes);
        Ok(())
    }
}

/// The other objects of the block, to be stored after `data.parquet`: blooms, then index, then meta.
#[derive(Clone, Debug)]
pub struct Built {
    pub meta: BlockMeta,
    /// `bloom-0`, `bloom-1` and so on.
    pub blooms: Vec<Bytes>,
    /// `index`
    pub index: Bytes,
    /// Spans in the block.
    pub spans: u64,
    /// Spans left out because they were there already.
    pub duplicates: u64,
}
