//! Blocks in memory.

#[path = "../../../../block_reader/tests/it/support/random.rs"]
#[allow(dead_code, reason = "shared with others, who use all of it")]
pub mod random;
#[path = "../../../../block_reader/tests/it/support/rewrite.rs"]
pub mod rewrite;
#[path = "../../../../block_reader/tests/it/support/written.rs"]
pub mod written;

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;
use vivace_block::dedicated::{ColumnOption, DedicatedColumn, Kind, Scope, default_columns};
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_block_writer::Options;
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};

/// A file in memory, which counts what is asked of it.
pub struct Memory {
    pub bytes: Bytes,
    pub requests: Cell<u32>,
    pub fetched: Cell<usize>,
}

#[async_trait(?Send)]
impl Ranges for Memory {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.requests.set(self.requests.get() + 1);
        let len = self.bytes.len() as u64;
        let (start, end) = (range.start.min(len), range.end.min(len));
        let bytes = self.bytes.slice(start as usize..end as usize);
        self.fetched.set(self.fetched.get() + bytes.len());
        Ok(bytes)
    }
}

pub struct Block {
    pub name: String,
    pub meta: BlockMeta,
    pub file: Memory,
    pub open: Arc<OpenBlock>,
}

impl Block {
    pub fn new(name: &str, meta: BlockMeta, data: Bytes) -> Self {
        let file = Memory {
            bytes: data,
            requests: Cell::new(0),
            fetched: Cell::new(0),
        };
        let open = Arc::new(block_on(OpenBlock::open(&meta, &file)).unwrap());
        Self {
            name: name.to_owned(),
            meta,
            file,
            open,
        }
    }

    /// Traces with spans.
    pub fn traces(&self) -> Vec<SpanBatch> {
        let mut traces = self.open.traces(&self.file);
        let mut all = Vec::new();
        while let Some(batch) = block_on(traces.next(never)).unwrap() {
            all.push(batch);
        }
        all
    }
}

/// Tempo's blocks.
pub fn recorded() -> Vec<Block> {
    let folder = vivace_test_data::conformance().join("blocks");
    let block = |format: &str| {
        let tenant = folder.join(format).join("single-tenant");
        let block = std::fs::read_dir(tenant).unwrap().next().unwrap();
        let block = block.unwrap().path();
        let meta = std::fs::read(block.join("meta.json")).unwrap();
        let data = std::fs::read(block.join("data.parquet")).unwrap();
        let meta = BlockMeta::from_json(&meta).unwrap();
        Block::new(format, meta, data.into())
    };
    ["vParquet4", "vParquet5"].map(block).into()
}

/// Tempo's columns, and some of events and blobs.
pub fn columns() -> Vec<DedicatedColumn> {
    let mut columns = default_columns();
    let event = DedicatedColumn::new(Scope::Event, "exception.type", Kind::String);
    let mut blob = DedicatedColumn::new(Scope::Span, "key 1", Kind::String);
    blob.options.push(ColumnOption::Blob);
    let mut array = DedicatedColumn::new(Scope::Resource, "key 2", Kind::Int);
    array.options.push(ColumnOption::Array);
    columns.extend([event, blob, array]);
    columns
}

pub fn written(format: Format, batches: &[SpanBatch], row_group_bytes: u64) -> Block {
    let mut options = Options::new(format, "tenant", Uuid::from_u128(7));
    options.dedicated = columns();
    options.row_group_bytes = row_group_bytes;
    let (built, data) = written::write(batches, &options);
    Block::new(&format!("written {format}"), built.meta, data)
}
