//! Compaction: some blocks become one that takes their place.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::try_join_all;
use uuid::Uuid;
use vivace_backend_scheduler::limits::FINAL_BYTES;
use vivace_block::keys::{BlockObject, block_object};
use vivace_block::{BlockMeta, Replaces};
use vivace_block_reader::limits::REQUEST_BYTES;
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_block_writer::compactor::{Input, merge, output_id, output_options};
use vivace_block_writer::{Built, Sink};
use vivace_model::TraceId;
use vivace_shards::time::Instant;
use vivace_storage::{Storage, Upload};

use crate::admission::MergePermit;
use crate::error::Error;
use crate::limits::FILE_READ_BYTES;
use crate::space::Output;
use crate::worker::Worker;

impl Worker {
    /// Returns the block that took the place of the inputs; None if nothing was left. May be done again from the beginning at any point.
    pub(crate) async fn compact(
        &self,
        tenant: &str,
        inputs: &[Uuid],
    ) -> Result<Option<Uuid>, Error> {
        self.replace(tenant, inputs, "", &[], None).await
    }

    /// As `compact`, without some traces, which are sorted. The output's id follows from `purpose`, too.
    pub(crate) async fn replace(
        &self,
        tenant: &str,
        inputs: &[Uuid],
        purpose: &str,
        without: &[TraceId],
        permit: Option<MergePermit<'_>>,
    ) -> Result<Option<Uuid>, Error> {
        let storage = &self.context.storage;
        let block = output_id(tenant, inputs, purpose);
        let existing = storage.find_any_meta(tenant, block).await;
        if let Some(meta) = existing.map_err(Error::store("check for the output block"))? {
            // An earlier try has written it whole.
            self.take_over(meta).await?;
            return Ok(Some(block));
        }
        let mut metas = Vec::with_capacity(inputs.len());
        for &input in inputs {
            let meta = storage.find_settled_meta(tenant, input).await;
            let meta = meta.map_err(|source| Error::InputMeta {
                block: input,
                source,
            })?;
            let meta = match meta {
                // A single process selects blocks at their commit, which comes just before they are published.
                None => self.published(tenant, input).await?,
                meta => meta,
            };
            metas.push(meta.ok_or(Error::NotThere { block: input })?);
        }
        // An earlier attempt may have had traces that this one leaves out.
        let deleted = storage.delete_sidecar(tenant, block).await;
        deleted.map_err(Error::store("delete the sidecar of an earlier attempt"))?;
        let permit = match permit {
            Some(permit) => permit,
            None => self.admit(&metas, 0).await,
        };
        let started = Instant::now();
        let output = Output {
            tenant,
            block,
            removes_traces: !without.is_empty(),
        };
        let merge = Box::pin(self.merge(tenant, block, &metas, without));
        let Some(built) = self.while_space_lasts(output, merge).await? else {
            return Ok(None);
        };
        let mut meta = built.meta;
        drop((built.blooms, built.index));
        if self.context.block_options(tenant).sidecar && !meta.is_small() {
            let sidecar = Box::pin(self.write_sidecar(&meta, output, inputs.len()));
            let sidecar = self.while_space_lasts(output, permit.memory.cover(sidecar));
            meta.sidecar_revision = sidecar.await?;
        }
        drop(permit);
        self.confirm_job().await?;
        meta.replaces = Some(Arc::new(Replaces {
            blocks: inputs.to_vec(),
            kept: metas.iter().any(|meta| !meta.expires_by_default()),
        }));
        self.metrics.merged(&metas, &meta, built.duplicates);
        tracing::info!(
            msg = "blocks compacted",
            tenant,
            block = %block,
            inputs = inputs.len(),
            level = meta.compaction_level,
            traces = meta.total_objects,
            spans = built.spans,
            bytes = meta.size,
            seconds = started.elapsed().as_secs_f64(),
        );
        let key = block_object(tenant, block, BlockObject::FreshMeta);
        let written = storage.put(&key, meta.to_json()).await;
        written.map_err(Error::store("write the meta"))?;
        self.take_over(meta).await?;
        Ok(Some(block))
    }

    /// Writes everything but the meta.
    async fn merge(
        &self,
        tenant: &str,
        block: Uuid,
        metas: &[BlockMeta],
        without: &[TraceId],
    ) -> Result<Option<Built>, Error> {
        let storage = &self.context.storage;
        let files: Vec<File<'_>> = metas.iter().map(|meta| File::new(storage, meta)).collect();
        let opened = metas.iter().zip(&files);
        let opened = opened.map(|(meta, file)| OpenBlock::open(meta, file));
        let opened = try_join_all(opened).await;
        let opened = opened.map_err(|error| Error::Merge(error.into()))?;
        let inputs = metas.iter().zip(&opened).zip(&files);
        let inputs: Vec<_> = inputs
            .map(|((meta, block), ranges)| Input {
                meta,
                block,
                ranges,
            })
            .collect();
        let mut options = self.context.block_options(tenant);
        let all: Vec<&BlockMeta> = metas.iter().collect();
        (options.format, options.dedicated) = output_options(&all, &options.dedicated);
        (options.tenant, options.block_id) = (tenant.to_owned(), block);
        options.is_short_lived = is_merged_again(metas);
        if metas.len() == 1 {
            // A redaction has to succeed, and makes no row larger.
            options.bounds = options.bounds.for_any_row();
        }
        let key = |object| block_object(tenant, block, object);
        let upload = storage.upload(&key(BlockObject::Data));
        let mut sink = Data(upload.map_err(Error::store("create the output block"))?);
        let merged = merge(
            &inputs,
            &options,
            without,
            &mut sink,
            vivace_shards::breathe,
        )
        .await;
        let merged = merged?;
        let Some(built) = merged.built else {
            return Ok(None);
        };
        let written = Error::store("write the output block");
        sink.0.finish().await.map_err(written)?;
        for (number, shard) in (0..).zip(&built.blooms) {
            let bloom = key(BlockObject::Bloom(number));
            let written = storage.put(&bloom, shard.clone()).await;
            written.map_err(Error::store("write a bloom filter"))?;
        }
        let index = key(BlockObject::Index);
        let written = storage.put(&index, built.index.clone()).await;
        written.map_err(Error::store("write the index"))?;
        Ok(Some(built))
    }
}

/// Whether the inputs are first blocks that are too small to give a final block. Their window gathers up to 30 such outputs, and
/// merges them when it is at rest. This depends on the inputs alone, so that a repeated job writes the same block.
fn is_merged_again(inputs: &[BlockMeta]) -> bool {
    let is_first = |meta: &BlockMeta| meta.origin.is_some() && meta.sidecar_revision == 0;
    let bytes = (inputs.iter().map(|meta| meta.size)).fold(0, u64::saturating_add);
    inputs.len() > 1 && inputs.iter().all(is_first) && bytes < FINAL_BYTES
}

/// `data.parquet` on its way.
struct Data(Upload);

#[async_trait(?Send)]
impl Sink for Data {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.write(bytes).await.map_err(io::Error::other)
    }
}

/// `data.parquet` of an input.
pub(crate) struct File<'a> {
    storage: &'a Storage,
    key: String,
}

impl<'a> File<'a> {
    pub(crate) fn new(storage: &'a Storage, meta: &BlockMeta) -> Self {
        Self {
            storage,
            key: block_object(&meta.tenant_id, meta.block_id, BlockObject::Data),
        }
    }
}

#[async_trait(?Send)]
impl Ranges for File<'_> {
    fn request_bytes(&self) -> u64 {
        match self.storage.is_local() {
            true => FILE_READ_BYTES,
            false => REQUEST_BYTES,
        }
    }

    async fn read_many(&self, ranges: &[Range<u64>]) -> io::Result<Vec<Bytes>> {
        let read = self.storage.get_ranges(&self.key, ranges).await;
        read.map_err(io::Error::other)
    }

    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.storage
            .get_range(&self.key, range)
            .await
            .map_err(io::Error::other)
    }
}
