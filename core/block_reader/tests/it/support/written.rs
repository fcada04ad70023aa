//! Blocks of our own writer, in memory.

use bytes::{Bytes, BytesMut};
use vivace_block_writer::{Built, Options, write_block};
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};

/// The block and its `data.parquet`.
pub fn write(batches: &[SpanBatch], options: &Options) -> (Built, Bytes) {
    let mut sink = BytesMut::new();
    let built = block_on(write_block(batches, options, &mut sink, never)).unwrap();
    (built, sink.freeze())
}
