//! Traces that can't be copied as they are become a small block in memory, whose rows can.

use bytes::{Bytes, BytesMut};
use vivace_block_reader::OpenBlock;
use vivace_model::SpanBatch;
use vivace_pause::Pause;

use crate::compactor::error::Error;
use crate::{Bounds, Options, write_block};

/// It is read once, and soon.
const ZSTD_LEVEL: i32 = 1;

pub(crate) struct Combined {
    pub(crate) block: OpenBlock,
    pub(crate) file: Bytes,
    /// Spans that were there several times.
    pub(crate) duplicates: u64,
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
            bounds: Bounds {
                dictionary_bytes: u64::MAX,
                ..options.bounds.for_any_row()
            },
            ..options.clone()
        };
        let mut data = BytesMut::new();
        let built = write_block(batches, &options, &mut data, pause).await?;
        let file = data.freeze();
        let block = OpenBlock::open(&built.meta, &file).await;
        Ok(Some(Self {
            block: block?,
            file,
            duplicates: built.duplicates,
        }))
    }
}
