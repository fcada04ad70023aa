//! A local block, object by object into the bucket, but for the meta, which makes it a block (block-format.md §1.3).

use vivace_block::BlockMeta;
use vivace_block::keys::{BlockObject, block_object};
use vivace_shards::BoxError;
use vivace_storage::Storage;

use crate::build::LocalBlock;
use crate::limits::UPLOAD_CHUNK_BYTES;
use crate::sidecar::SidecarObject;

/// Writes data, bloom filter, index and sidecar, in this order.
pub(crate) async fn upload(bucket: &Storage, local: &LocalBlock) -> Result<(), BoxError> {
    let meta: &BlockMeta = &local.built.meta;
    let key = |object| block_object(&meta.tenant_id, meta.block_id, object);
    upload_range(bucket, &key(BlockObject::Data), local, 0..meta.size).await?;
    for (number, shard) in (0..).zip(&local.built.blooms) {
        bucket
            .put(&key(BlockObject::Bloom(number)), shard.clone())
            .await?;
    }
    // It tells which row group has a trace, and readers can do without it.
    if meta.total_records > 1 {
        bucket
            .put(&key(BlockObject::Index), local.built.index.clone())
            .await?;
    }
    for (number, object) in &local.sidecar {
        let key = key(BlockObject::Sidecar(*number));
        match object {
            SidecarObject::InMemory(bytes) => bucket.put(&key, bytes.clone()).await?,
            SidecarObject::InFile(range) => {
                upload_range(bucket, &key, local, range.clone()).await?
            }
        }
    }
    Ok(())
}

/// Streams a range of the block's file into an object.
async fn upload_range(
    bucket: &Storage,
    key: &str,
    local: &LocalBlock,
    range: std::ops::Range<u64>,
) -> Result<(), BoxError> {
    let (mut stream, mut next) = (bucket.upload(key)?, range.start);
    while next < range.end {
        let wanted = (range.end - next).min(UPLOAD_CHUNK_BYTES as u64) as usize;
        let chunk = local.file.read_at(next, wanted).await?;
        if chunk.len() < wanted {
            let path = local.path.display();
            return Err(format!("{path} was truncated: expected {} bytes", range.end).into());
        }
        next += chunk.len() as u64;
        stream.write(chunk).await?;
    }
    stream.finish().await?;
    Ok(())
}
