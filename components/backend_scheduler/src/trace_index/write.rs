//! Writes one trace index, from blocks or from other indexes, in bounded memory.

use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use thiserror::Error;
use uuid::Uuid;
use vivace_block::keys::{BlockObject, block_object};
use vivace_block::{BlockMeta, TraceIndexObject};
use vivace_block_reader::{Ranges, ReadError};
use vivace_model::TraceId;
use vivace_shards::breathe;
use vivace_shards::memory::{self, Charge, Kind, OverBudget};
use vivace_sidecar::trace_index::{
    Cursor, MAX_BLOCKS, PAGE_BYTES, Writer, hash, hash_bits, read_trace_ids,
};
use vivace_storage::{Error as StorageError, Storage, Upload};

use super::plan::Index;

/// A pass over blocks sorts its entries in so many parts, by hash, and yields in between.
const PARTS: u64 = 512;

/// Blocks whose IDs are read at once, and what that takes at most, about.
const BLOCKS_AT_ONCE: usize = 4;
const READING_BYTES: u64 = 16 << 20;

/// Of one read of a merge's input, and of one write.
const CHUNK_BYTES: usize = 1 << 20;

/// What an upload holds by default.
const UPLOAD_BYTES: u64 = 32 << 20;

const ENTRIES_PER_BREATH: usize = 4096;

#[derive(Debug, Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Store(#[from] StorageError),
    #[error(transparent)]
    Memory(#[from] OverBudget),
    /// It is in [`Writing::unreadable`].
    #[error("failed to read the trace IDs of block {0}")]
    Block(Uuid),
    /// Another try would fail too.
    #[error("trace index {} is unusable: {why}", .object.file_name())]
    Unusable {
        object: TraceIndexObject,
        why: String,
    },
}

impl Failure {
    /// Of reading an index.
    pub fn of_read(object: TraceIndexObject, error: StorageError) -> Self {
        match error.is_retryable() {
            true => Self::Store(error),
            false => Self::unusable(object, error),
        }
    }

    pub fn unusable(object: TraceIndexObject, why: impl ToString) -> Self {
        let why = why.to_string();
        Self::Unusable { object, why }
    }
}

/// Traces that are sorted at once, at 8 bytes each. A larger block takes several passes.
pub(super) fn run_traces() -> u64 {
    (memory::limit() / 64).clamp(1 << 16, 1 << 23)
}

/// At most a third of the budget: more would rarely be admitted beside ingestion.
fn charge(traces: u64, beside_upload: u64) -> Result<Charge, OverBudget> {
    let bytes = beside_upload + (traces * 4).min(UPLOAD_BYTES);
    memory::try_charge(bytes.min(memory::limit() / 3), Kind::Background)
}

/// The writing of one index.
pub(super) struct Writing<'a> {
    pub storage: &'a Storage,
    pub tenant: &'a str,
    /// Blocks that were left out, or that made it fail.
    pub unreadable: Vec<(Uuid, ReadError)>,
}

impl Writing<'_> {
    /// `blocks`: in order of their IDs. None: none of them is readable.
    pub async fn build(
        &mut self,
        blocks: &[Arc<BlockMeta>],
    ) -> Result<Option<TraceIndexObject>, Failure> {
        let traces: u64 = blocks.iter().map(|meta| meta.total_objects).sum();
        let passes = traces.div_ceil(run_traces());
        let _charge = charge(
            traces,
            traces / passes * 9 + (traces * 48).min(READING_BYTES),
        )?;
        let mut parts = self.read_pass(blocks, 0, passes).await?;
        let is_readable =
            |meta: &&BlockMeta| (self.unreadable.iter()).all(|(id, _)| *id != meta.block_id);
        let metas: Vec<&BlockMeta> = blocks
            .iter()
            .map(|meta| &**meta)
            .filter(is_readable)
            .collect();
        let Some(first) = metas.first() else {
            return Ok(None);
        };
        let mut output = self.begin(&metas, hash_bits(first))?;
        let ordinals: Vec<_> = (blocks.iter().map(|meta| output.writer.ordinal(meta))).collect();
        for pass in 0..passes {
            if pass > 0 {
                parts = self.read_pass(blocks, pass, passes).await?;
            }
            for mut part in parts.drain(..) {
                part.sort_unstable();
                for some in part.chunks(ENTRIES_PER_BREATH) {
                    for entry in some {
                        if let Some(ordinal) = ordinals[(entry % MAX_BLOCKS as u64) as usize] {
                            output.writer.push(entry / MAX_BLOCKS as u64, ordinal);
                        }
                    }
                    output.flush().await?;
                }
            }
        }
        output.finish().await.map(Some)
    }

    /// The entries whose hashes belong to a pass, in unsorted parts that follow each other. An entry is a hash and a place in `blocks`.
    async fn read_pass(
        &mut self,
        blocks: &[Arc<BlockMeta>],
        pass: u64,
        passes: u64,
    ) -> Result<Vec<Vec<u64>>, Failure> {
        let traces: u64 = blocks.iter().map(|meta| meta.total_objects).sum();
        let expected = traces / passes / PARTS;
        let part = |_| Vec::with_capacity((expected + 5 * expected.isqrt()) as usize);
        let parts = RefCell::new((0..PARTS).map(part).collect::<Vec<Vec<u64>>>());
        let (storage, tenant, shared) = (self.storage, self.tenant, &parts);
        let reads = stream::iter((0_u64..).zip(blocks)).map(|(place, meta)| async move {
            let bits = hash_bits(meta);
            let found = |id: TraceId| {
                let hash = hash(id, bits);
                let number = (hash * passes * PARTS) >> bits;
                if number / PARTS == pass {
                    let entry = hash * MAX_BLOCKS as u64 + place;
                    shared.borrow_mut()[(number % PARTS) as usize].push(entry);
                }
            };
            let data = Data::new(storage, tenant, meta.block_id);
            let read = read_trace_ids(meta, &data, breathe, &found).await;
            (meta.block_id, read)
        });
        let mut reads = reads.buffer_unordered(BLOCKS_AT_ONCE);
        while let Some((block, read)) = reads.next().await {
            let Err(error) = read else { continue };
            let is_outage = matches!(store_error(&error), Some(StorageError::Unavailable { .. }));
            self.unreadable.push((block, error));
            // After the first pass, the directory names the block.
            if is_outage || pass > 0 {
                return Err(Failure::Block(block));
            }
        }
        Ok(parts.take())
    }

    pub async fn merge(&self, inputs: &[Index]) -> Result<TraceIndexObject, Failure> {
        let blocks = inputs.iter().flat_map(|input| &input.blocks);
        let metas: Vec<&BlockMeta> = blocks.map(|meta| &**meta).collect();
        let traces = metas.iter().map(|meta| meta.total_objects).sum();
        let chunks = inputs
            .iter()
            .map(|input| input.object.size.min(CHUNK_BYTES as u64));
        let _charge = charge(traces, chunks.sum())?;
        let mut output = self.begin(&metas, inputs[0].directory.hash_bits())?;
        let mut readers = Vec::new();
        for index in inputs {
            let mut ordinals = vec![None; index.object.blocks as usize];
            for meta in &index.blocks {
                if let Some(ordinal) = index.directory.ordinal(meta) {
                    ordinals[ordinal] = output.writer.ordinal(meta);
                }
            }
            let mut reader = Reader {
                index,
                ordinals,
                cursor: index.directory.scan(),
                pages: Bytes::new(),
                entries: Vec::new(),
            };
            if reader.fill(self).await? {
                readers.push(reader);
            }
        }
        while let Some(least) = (0..readers.len()).min_by_key(|at| readers[*at].entries.last()) {
            let reader = &mut readers[least];
            if let Some((hash, ordinal)) = reader.entries.pop() {
                output.writer.push(hash, ordinal);
            }
            if reader.entries.is_empty() {
                output.flush().await?;
                if !reader.fill(self).await? {
                    readers.swap_remove(least);
                }
            }
        }
        output.finish().await
    }

    fn begin(&self, metas: &[&BlockMeta], hash_bits: u32) -> Result<Output, Failure> {
        let mut id = [0; 16];
        vivace_shards::rand::fill(&mut id);
        let writer = Writer::new(Uuid::from_bytes(id), metas, hash_bits);
        let upload = self.storage.upload(&writer.key(self.tenant))?;
        Ok(Output { writer, upload })
    }
}

/// Why the store has failed, if it has.
pub(super) fn store_error(error: &ReadError) -> Option<&StorageError> {
    match error {
        ReadError::Ranges { source, .. } => source.get_ref()?.downcast_ref(),
        _ => None,
    }
}

/// An index on its way. It appears as a whole, or not at all.
struct Output {
    writer: Writer,
    upload: Upload,
}

impl Output {
    async fn flush(&mut self) -> Result<(), Failure> {
        if let Some(bytes) = self.writer.take(CHUNK_BYTES) {
            self.upload.write(bytes).await?;
        }
        breathe().await;
        Ok(())
    }

    async fn finish(mut self) -> Result<TraceIndexObject, Failure> {
        let (object, bytes) = self.writer.finish();
        self.upload.write(bytes).await?;
        self.upload.finish().await?;
        Ok(object)
    }
}

/// An input of a merge.
struct Reader<'a> {
    index: &'a Index,
    /// For each of its ordinals, that in the output. Both follow the order of block IDs.
    ordinals: Vec<Option<usize>>,
    cursor: Cursor,
    /// From the cursor's page on.
    pages: Bytes,
    /// Hash and ordinal in the output, descending.
    entries: Vec<(u64, usize)>,
}

impl Reader<'_> {
    /// Decodes pages until there are entries. False: the index is at its end.
    async fn fill(&mut self, writing: &Writing<'_>) -> Result<bool, Failure> {
        let (object, directory) = (self.index.object, &self.index.directory);
        while self.entries.is_empty() {
            let Some(number) = self.cursor.page() else {
                return Ok(false);
            };
            if self.pages.is_empty() {
                let range = directory.page_bytes(number..number + CHUNK_BYTES as u64 / PAGE_BYTES);
                let range = range.map_err(|error| Failure::unusable(object, error))?;
                let key = object.key(writing.tenant);
                let pages = writing.storage.get_range(&key, range).await;
                self.pages = pages.map_err(|error| Failure::of_read(object, error))?;
            }
            let page = self.pages.split_to(PAGE_BYTES as usize);
            let (entries, ordinals) = (&mut self.entries, &self.ordinals);
            let mut found =
                |hash: u64, own: usize| entries.extend(ordinals[own].map(|new| (hash, new)));
            let advanced = directory.advance(&mut self.cursor, &page, &mut found);
            advanced.map_err(|error| Failure::unusable(object, error))?;
            breathe().await;
        }
        self.entries.reverse();
        Ok(true)
    }
}

/// `data.parquet` of a block.
pub(crate) struct Data<'a> {
    storage: &'a Storage,
    key: String,
}

impl<'a> Data<'a> {
    pub fn new(storage: &'a Storage, tenant: &str, block: Uuid) -> Self {
        let key = block_object(tenant, block, BlockObject::Data);
        Self { storage, key }
    }
}

#[async_trait(?Send)]
impl Ranges for Data<'_> {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let read = self.storage.get_range(&self.key, range).await;
        read.map_err(io::Error::other)
    }
}
