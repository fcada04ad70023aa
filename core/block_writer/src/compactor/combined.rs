//! Traces that can't be copied as they are become a small block in memory, whose rows can.

use std::io;
use std::ops::Range;

use crate::{Options, Sink, write_block};
use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_model::SpanBatch;
use vivace_pause::Pause;

use crate::compactor::error::Error;

/// It is read once, and soon.
const ZSTD_LEVEL: i32 = 1;

/// `data.parquet` in memory.
#[derive(Default)]
pub(crate) struct Memory(BytesMut);

pub(crate) struct Combined {
    pub(crate) block: OpenBlock,
    pub(crate) file: File,
    /// Spans that were there several times.
    pub(crate) duplicates: u64,
}

pub(crate) struct File(Bytes);

#[async_trait(?Send)]
impl Sink for Memory {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.extend_from_slice(&bytes);
        Ok(())
    }
}

#[async_trait(?Send)]
impl Ranges for File {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let len = self.0.len();
        let at = |offset: u64| usize::try_from(offset).unwrap_or(len).min(len);
        Ok(self
            .0
            .slice(at(range.start)..at(range.end).max(at(range.start))))
    }
}

impl Combined {
    /// Puts the batches together: each span once, numbered anew. None: no spans.
    pub(crate) async fn new(
        batches: &[SpanBatch],
        options: &Options,
        pause: Pause,
    ) -> Result<Option<Self>, Error> {
        if batches.is_empty() {
            return Ok(None);
        }
        let options = Options {
            zstd_level: ZSTD_LEVEL,
            row_group_bytes: u64::MAX,
            ..options.clone()
        };
        let mut data = Memory::default();
        let built = write_block(batches, &options, &mut data, pause).await?;
        let file = File(data.0.freeze());
        let block = OpenBlock::open(&built.meta, &file).await;
        Ok(Some(Self {
            block: block?,
            file,
            duplicates: built.duplicates,
        }))
    }
}
