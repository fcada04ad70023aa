//! A local block, object by object into the bucket, but for the meta, which makes it a block (block-format.md §1.3).

use vivace_block::BlockMeta;
use vivace_block::keys::{BlockObject, block_object};
use vivace_shards::BoxError;
use vivace_storage::Storage;

use crate::build::LocalBlock;
use crate::limits::UPLOAD_CHUNK_BYTES;

/// Writes data, bloom filter, index and sidecar, in this order.
pub(crate) async fn upload(bucket: &Storage, local: &LocalBlock) -> Result<(), BoxError> {
    let meta: &BlockMeta = &local.built.meta;
    let key = |object| block_object(&meta.tenant_id, meta.block_id, object);
    let data = key(BlockObject::Data);
    let mut stream = bucket.upload(&data)?;
    let mut sent = 0;
    while sent < meta.size {
        let wanted = (meta.size - sent).min(UPLOAD_CHUNK_BYTES as u64) as usize;
        let chunk = local.file.read_at(sent, wanted).await?;
        if chunk.len() < wanted {
            let path = local.path.display();
            return Err(format!("{path} was truncated: expected {} bytes", meta.size).into());
        }
        sent += chunk.len() as u64;
        stream.write(chunk).await?;
    }
    stream.finish().await?;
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
        bucket.put(&key, object.clone()).await?;
    }
    Ok(())
}
