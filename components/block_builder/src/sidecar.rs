//! Builds the sidecar of a local block.

use std::io;
use std::ops::Range;
use std::rc::Rc;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_block_reader::Ranges;
use vivace_columns::OwnLimit;
use vivace_shards::disk::File;
use vivace_sidecar::ObjectSink;
use vivace_sidecar::limits::OBJECT_BYTES;
use vivace_sidecar::projection::ProjectionOptions;

use crate::build::LocalBlock;
use crate::metrics::Metrics;

/// What a read of a local file costs, in bytes that could be read in its place.
const FILE_READ_BYTES: u64 = 16 << 10;

/// The objects of the block's sidecar in upload order; none if it cannot be built, which does not fail the block.
///
/// It runs within the section's memory charge, after the block's batches and column buffers have been dropped.
pub(crate) async fn build(local: &LocalBlock, metrics: &Metrics) -> Vec<(u32, SidecarObject)> {
    let (meta, data) = (&local.built.meta, Data(&local.file));
    let mut spool = Spool {
        file: &local.file,
        end: meta.size,
        objects: Vec::new(),
    };
    let projection = ProjectionOptions::for_memory(vivace_shards::memory::limit());
    let (room, pause) = (Rc::new(OwnLimit), vivace_shards::breathe);
    match vivace_sidecar::build(meta, &data, &mut spool, projection, room, pause).await {
        Ok(built) => {
            metrics.sidecars.inc();
            metrics.sidecar_bytes.inc_by(built.bytes);
            spool.objects
        }
        Err(error) => {
            metrics.sidecar_failures.inc();
            let (tenant, block) = (&meta.tenant_id, meta.block_id);
            tracing::warn!(tenant, %block, %error, "failed to build a sidecar; the block is stored without one");
            Vec::new()
        }
    }
}

/// An object of a sidecar that waits for its upload.
pub(crate) enum SidecarObject {
    InMemory(Bytes),
    /// A range of the block's file, behind `data.parquet`.
    InFile(Range<u64>),
}

/// Moves large objects to the block's file, so that memory does not grow with the block.
struct Spool<'f> {
    file: &'f File,
    end: u64,
    objects: Vec<(u32, SidecarObject)>,
}

#[async_trait(?Send)]
impl ObjectSink for Spool<'_> {
    async fn put(&mut self, number: u32, bytes: Bytes) -> io::Result<()> {
        let range = self.end..self.end + bytes.len() as u64;
        // A full disk must not cost the block its sidecar.
        let object = if bytes.len() >= OBJECT_BYTES
            && self
                .file
                .write_at(range.start, vec![bytes.clone()])
                .await
                .is_ok()
        {
            self.end = range.end;
            SidecarObject::InFile(range)
        } else {
            SidecarObject::InMemory(bytes)
        };
        self.objects.push((number, object));
        Ok(())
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
