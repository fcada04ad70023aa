//! Builds the sidecar of a local block.

use std::io;
use std::ops::Range;
use std::rc::Rc;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_block_reader::Ranges;
use vivace_columns::OwnLimit;
use vivace_shards::disk::File;

use crate::build::LocalBlock;
use crate::metrics::Metrics;

/// What a read of a local file costs, in bytes that could be read in its place.
const FILE_READ_BYTES: u64 = 16 << 10;

/// The objects of the block's sidecar in upload order; none if it cannot be built, which does not fail the block.
///
/// It runs within the section's memory charge, after the block's batches and column buffers have been dropped.
pub(crate) async fn build(local: &LocalBlock, metrics: &Metrics) -> Vec<(u32, Bytes)> {
    let (meta, data, mut objects) = (&local.built.meta, Data(&local.file), Vec::new());
    let (room, pause) = (Rc::new(OwnLimit), vivace_shards::breathe);
    match vivace_sidecar::build(meta, &data, &mut objects, room, pause).await {
        Ok(built) => {
            metrics.sidecars.inc();
            metrics.sidecar_bytes.inc_by(built.bytes);
            objects
        }
        Err(error) => {
            metrics.sidecar_failures.inc();
            let (tenant, block) = (&meta.tenant_id, meta.block_id);
            tracing::warn!(tenant, %block, %error, "failed to build a sidecar; the block is stored without one");
            Vec::new()
        }
    }
}

struct Data<'f>(&'f File);

#[async_trait(?Send)]
impl Ranges for Data<'_> {
    fn request_bytes(&self) -> u64 {
        FILE_READ_BYTES
    }

    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let length = range.end.saturating_sub(range.start);
        self.0.read_at(range.start, length as usize).await
    }
}
