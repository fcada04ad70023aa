//! Making batches and blocks.

use std::io;
use std::path::PathBuf;

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;
use vivace_block::Format;
use vivace_block::dedicated::{ColumnOption, DedicatedColumn, Kind, Scope, default_columns};
use vivace_block_writer::{Built, Options, Sink, write_block};
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_pause::{block_on, never};
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_test_data::conformance as recorded;

use crate::support::{self, Span};

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// A sink in memory.
#[derive(Default)]
pub struct File {
    pub bytes: Vec<u8>,
    pub appends: usize,
    /// Fails at this append.
    pub fails_at: Option<usize>,
}

#[async_trait(?Send)]
impl Sink for File {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        if self.fails_at == Some(self.appends) {
            return Err(io::Error::other("the disk is full"));
        }
        self.appends += 1;
        self.bytes.extend_from_slice(&bytes);
        Ok(())
    }
}

pub fn options(format: Format) -> Options {
    Options::new(format, "single-tenant", Uuid::from_u128(7))
}

/// The default columns, and of every kind that they are not.
pub fn many_columns() -> Vec<DedicatedColumn> {
    let mut columns = default_columns();
    columns.push(DedicatedColumn {
        options: vec![ColumnOption::Blob],
        ..DedicatedColumn::new(Scope::Span, "big.blob", Kind::String)
    });
    columns.extend([
        DedicatedColumn::new(Scope::Event, "exception.type", Kind::String),
        DedicatedColumn::new(Scope::Event, "exception.code", Kind::Int),
        DedicatedColumn::new(Scope::Resource, "host.cpus", Kind::Int),
    ]);
    columns
}

pub fn write(batches: &[SpanBatch], options: &Options) -> (Built, Bytes) {
    let mut file = File::default();
    let built = block_on(write_block(batches, options, &mut file, never));
    (built.unwrap(), Bytes::from(file.bytes))
}

pub fn scan(request: &[u8]) -> Vec<SpanBatch> {
    let options = ScanOptions {
        max_attribute_bytes: 2048,
        partitions: vivace_model::Partitions::new(1),
    };
    let scanned = Scanner::new().scan("single-tenant", request, &options);
    let batches = scanned.unwrap().batches;
    batches.into_iter().map(|(_, batch)| batch).collect()
}

/// The spans of the conformance data.
pub fn conformance() -> Vec<SpanBatch> {
    let read = |number| {
        let path = recorded().join(format!("otlp/{number:04}.pb"));
        std::fs::read(path).unwrap()
    };
    (0..28).flat_map(|number| scan(&read(number))).collect()
}

/// `data.parquet` of Tempo's block with the same spans.
pub fn tempo(format: Format) -> PathBuf {
    let folder = recorded().join("blocks").join(format.as_str());
    let block = std::fs::read_dir(folder.join("single-tenant"))
        .unwrap()
        .next();
    block.unwrap().unwrap().path().join("data.parquet")
}

pub fn batch(spans: &[Span]) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    spans
        .iter()
        .for_each(|span| support::put(&mut builder, span));
    builder.finish().unwrap()
}
