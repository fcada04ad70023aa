//! A bucket that Tempo's workers were at, in memory.

mod store;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_block::{BlockMeta, Countable};
use vivace_block_reader::OpenBlock;
use vivace_model::SpanBatch;
use vivace_pause::never;
use vivace_protocol::internal::{Partial, QueryJob, Source, wire};
use vivace_querier::Querier;
use vivace_querier::{BlockSource, ObjectPart, ObjectReadError};
use vivace_shards::sim::{Ended, Sim};

pub use self::store::{Data, Sections, Store};

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub const TENANT: &str = "single-tenant";

/// The objects of a bucket, and its blocks as the store has them marked.
pub struct Bucket {
    objects: BTreeMap<String, Bytes>,
    pub live: Vec<Arc<BlockMeta>>,
    pub marked: Vec<Arc<BlockMeta>>,
    /// Compacted blocks whose successor is listed.
    pub replaced: Vec<Arc<BlockMeta>>,
    pub refuses: bool,
}

impl Bucket {
    pub fn read() -> Result<Self, BoxError> {
        let folder = vivace_test_data::conformance()
            .join("blocks/cut")
            .join(TENANT);
        let mut bucket = Self {
            objects: BTreeMap::new(),
            live: Vec::new(),
            marked: Vec::new(),
            replaced: Vec::new(),
            refuses: false,
        };
        for block in std::fs::read_dir(folder)? {
            let block = block?;
            for file in std::fs::read_dir(block.path())? {
                let file = file?;
                let bytes = Bytes::from(std::fs::read(file.path())?);
                let (block, name) = (block.file_name(), file.file_name());
                let (block, name) = (block.to_string_lossy(), name.to_string_lossy());
                match &*name {
                    "meta.json" => bucket.live.push(Arc::new(BlockMeta::from_json(&bytes)?)),
                    "meta.compacted.json" => {
                        bucket.marked.push(Arc::new(BlockMeta::from_json(&bytes)?));
                    }
                    _ => {}
                }
                let key = format!("{TENANT}/{block}/{name}");
                bucket.objects.insert(key, bytes);
            }
        }
        Ok(bucket)
    }
}

impl Bucket {
    /// One block, of which there is only the data.
    pub fn of(meta: &Arc<BlockMeta>, data: Bytes) -> Self {
        Self {
            objects: [(format!("{TENANT}/{}/data.parquet", meta.block_id), data)].into(),
            live: vec![Arc::clone(meta)],
            marked: Vec::new(),
            replaced: Vec::new(),
            refuses: false,
        }
    }

    /// The same block once more, as a compaction of it alone would write it.
    pub fn rewritten(&mut self, meta: &BlockMeta, level: u32) -> Arc<BlockMeta> {
        let copy = BlockMeta {
            block_id: Uuid::from_u128(meta.block_id.as_u128() + 1),
            compaction_level: level,
            ..meta.clone()
        };
        let folder = |id: Uuid| format!("{TENANT}/{id}/");
        let (from, to) = (folder(meta.block_id), folder(copy.block_id));
        let objects = self.objects.iter();
        let copies: Vec<_> = objects
            .filter_map(|(key, bytes)| {
                let name = key.strip_prefix(&from)?;
                Some((format!("{to}{name}"), bytes.clone()))
            })
            .collect();
        self.objects.extend(copies);
        Arc::new(copy)
    }

    /// Deletes the objects of a block whose names begin so.
    pub fn lose(&mut self, block: Uuid, name: &str) {
        let lost = format!("{TENANT}/{block}/{name}");
        self.objects.retain(|key, _| !key.starts_with(&lost));
    }

    /// All spans of a block.
    pub async fn batches(&self, meta: &Arc<BlockMeta>) -> Result<Vec<SpanBatch>, BoxError> {
        let data = self.data(meta);
        let open = OpenBlock::open(meta, &data).await?;
        let mut traces = open.traces(&data);
        let mut batches = Vec::new();
        while let Some(batch) = traces.next(never).await? {
            batches.push(batch);
        }
        Ok(batches)
    }

    fn data(&self, meta: &BlockMeta) -> Data {
        let key = format!("{TENANT}/{}/data.parquet", meta.block_id);
        Data(self.objects[&key].to_vec())
    }
}

impl BlockSource for Bucket {
    fn of_tenant(&self, _: &str) -> Result<Arc<[Arc<BlockMeta>]>, String> {
        Ok(self.live.iter().chain(&self.marked).cloned().collect())
    }

    fn countable(&self, _: &str) -> Result<Countable, String> {
        Ok(Countable {
            live: self.live.clone().into(),
            marked: self.marked.clone().into(),
            ..Countable::default()
        })
    }

    fn compacted(&self, _: &str, blocks: &[Uuid]) -> Option<Vec<Arc<BlockMeta>>> {
        let find = |id: &Uuid| self.replaced.iter().find(|meta| meta.block_id == *id);
        blocks.iter().map(|id| find(id).cloned()).collect()
    }

    fn is_gone<'a>(&'a self, _: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async { false }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        part: ObjectPart,
    ) -> LocalBoxFuture<'a, Result<Bytes, ObjectReadError>> {
        let object = self.objects.get(key).cloned();
        async move {
            if self.refuses {
                return Err(ObjectReadError::Refused("HTTP 400".to_owned()));
            }
            let object = object.ok_or(ObjectReadError::NotFound)?;
            Ok(match part.range() {
                Some(range) => object.slice(range.start as usize..range.end as usize),
                None => object,
            })
        }
        .boxed_local()
    }
}

pub fn simulate<Fut: Future<Output = Result<(), BoxError>> + 'static>(test: fn() -> Fut) {
    match Sim::new(1).run(test) {
        Ok(Ended::Finished) => {}
        other => panic!("{other:?}"),
    }
}

/// Runs a job as a querier of a cluster does: the job and its result pass through their wire forms.
pub async fn run_remotely(
    querier: &Querier,
    job: &QueryJob,
    source: Source,
) -> Result<Partial, BoxError> {
    // Hidden traces travel beside the job.
    let mut job = job.clone();
    let hidden = std::mem::take(&mut job.excluded.hidden);
    let (mut job, source) = wire::decode_job(&wire::encode_job(&job, &source)?)?;
    job.excluded.hidden = hidden;
    let job = Arc::new(job);
    let message = wire::encode_partial(&querier.run(&job, source).await?.partial)?;
    Ok(wire::decode_partial(
        &message,
        querier.plan(&job)?.metrics(),
    )?)
}
