//! Blocks of our own writer, in memory.

use std::io;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use vivace_block_writer::{Built, Options, Sink, write_block};
use vivace_model::SpanBatch;
use vivace_pause::never;

use super::now;

#[derive(Default)]
struct Buffer(BytesMut);

#[async_trait(?Send)]
impl Sink for Buffer {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.extend_from_slice(&bytes);
        Ok(())
    }
}

/// The block and its `data.parquet`.
pub fn write(batches: &[SpanBatch], options: &Options) -> (Built, Bytes) {
    let mut sink = Buffer::default();
    let built = now(write_block(batches, options, &mut sink, never)).unwrap();
    (built, sink.0.freeze())
}
