//! A bucket in a local folder: writes its blocks, and reads them for a querier.

use std::cell::Cell;
use std::fs;
use std::io;
use std::io::{ErrorKind, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_block::dedicated::{Scope, default_columns};
use vivace_block::{BlockMeta, Countable, Format, keys};
use vivace_block_reader::Ranges;
use vivace_block_writer::{Options, Sink, write_block};
use vivace_columns::{Level, OwnLimit};
use vivace_engine::Dedicated;
use vivace_model::Partitions;
use vivace_pause::never;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_querier::{Blocks, Part, StoreError};

use crate::data::shop;
use crate::data::varied::{self, CHUNK_SPANS, Window};
use crate::{Result, SECOND};

pub const TENANT: &str = "single-tenant";
const SEED: u64 = 7;
/// Ten minutes.
const WINDOW: Window = Window {
    from: 1_790_000_000 * SECOND,
    to: 1_790_000_600 * SECOND,
};

struct File(fs::File);

#[async_trait(?Send)]
impl Sink for File {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.write_all(&bytes)
    }
}

/// Writes blocks that follow each other in time.
pub async fn write(path: &Path, data: &str, spans: u64, blocks: u64) -> Result {
    let chunks = spans.div_ceil(CHUNK_SPANS as u64);
    let scan = ScanOptions {
        max_attribute_bytes: 2048,
        partitions: Partitions::new(1),
    };
    let mut scanner = Scanner::new();
    for block in 0..blocks {
        let mut batches = Vec::new();
        for number in chunks * block / blocks..chunks * (block + 1) / blocks {
            let window = WINDOW.part(number, chunks);
            let requests = match data {
                "varied" => varied::chunk(SEED, number, window).to_vec(),
                "shop" => shop::chunk(SEED, number, window).to_vec(),
                _ => return Err(format!("unknown data {data:?}").into()),
            };
            for request in requests {
                let scanned = scanner.scan(TENANT, &request, &scan)?;
                batches.extend(scanned.batches.into_iter().map(|(_, batch)| batch));
            }
        }
        let id = Uuid::from_u128(u128::from(block) + 1);
        let folder = path.join(keys::block_folder(TENANT, id));
        fs::create_dir_all(&folder)?;
        let mut file = File(fs::File::create(folder.join(keys::DATA))?);
        let options = Options::new(Format::VParquet5, TENANT, id);
        let built = write_block(&batches, &options, &mut file, never).await?;
        for (number, bloom) in built.blooms.iter().enumerate() {
            let name = format!("{}{number}", keys::BLOOM_PREFIX);
            fs::write(folder.join(name), bloom)?;
        }
        fs::write(folder.join(keys::INDEX), &built.index)?;
        fs::write(folder.join(keys::META), built.meta.to_json())?;
    }
    Ok(())
}

struct Data(Bytes);

#[async_trait(?Send)]
impl Ranges for Data {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        Ok(self.0.slice(range.start as usize..range.end as usize))
    }
}

#[derive(Clone, Copy, Default)]
pub struct Reads {
    /// Requests that are sent together count once.
    pub round_trips: u64,
    pub requests: u64,
    pub bytes: u64,
}

pub struct Folder {
    path: PathBuf,
    metas: Arc<[Arc<BlockMeta>]>,
    reads: Cell<Reads>,
    pub request_bytes: u64,
    pub reads_sidecars: bool,
}

impl Folder {
    pub fn open(path: PathBuf) -> Result<Self> {
        let mut metas = Vec::new();
        for block in fs::read_dir(path.join(TENANT))? {
            if let Ok(meta) = fs::read(block?.path().join(keys::META)) {
                metas.push(Arc::new(BlockMeta::from_json(&meta)?));
            }
        }
        Ok(Self {
            path,
            metas: metas.into(),
            reads: Cell::default(),
            request_bytes: vivace_querier::REQUEST_BYTES,
            reads_sidecars: true,
        })
    }

    pub fn metas(&self) -> Vec<Arc<BlockMeta>> {
        self.metas.to_vec()
    }

    /// Unix nanoseconds around all spans.
    pub fn window(&self) -> (u64, u64) {
        let start = self.metas.iter().map(|meta| meta.start_time.timestamp());
        let end = self.metas.iter().map(|meta| meta.end_time.timestamp());
        let nanos = |seconds: Option<i64>| seconds.unwrap_or(0).cast_unsigned() * SECOND;
        (nanos(start.min()) - SECOND, nanos(end.max()) + SECOND)
    }

    pub fn dedicated(&self) -> Dedicated {
        let level = |scope| match scope {
            Scope::Resource => Level::Resource,
            Scope::Span => Level::Span,
            Scope::Event => Level::Event,
        };
        let columns = default_columns().into_iter();
        columns
            .map(|column| (level(column.scope), column.name.into()))
            .collect()
    }

    /// Builds the sidecars of all blocks, or replaces them.
    pub async fn write_sidecars(&self) -> Result {
        for meta in self.metas.iter() {
            let folder = self.path.join(keys::block_folder(TENANT, meta.block_id));
            let data = Data(fs::read(folder.join(keys::DATA))?.into());
            let mut objects: Vec<(u32, Bytes)> = Vec::new();
            let room = Rc::new(OwnLimit);
            vivace_sidecar::build(meta, &data, &mut objects, room, never).await?;
            for (number, bytes) in objects {
                fs::write(folder.join(format!("sidecar-{number}")), bytes)?;
            }
        }
        Ok(())
    }

    /// Those since the last call.
    pub fn take_reads(&self) -> Reads {
        self.reads.take()
    }

    fn read_now(&self, key: &str, part: Part) -> std::io::Result<Vec<u8>> {
        let path = self.path.join(key);
        let Some(range) = part.range() else {
            return fs::read(path);
        };
        let mut bytes = vec![0; (range.end - range.start) as usize];
        fs::File::open(path)?.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes)
    }
}

impl Blocks for Folder {
    fn of_tenant(&self, _: &str) -> std::result::Result<Arc<[Arc<BlockMeta>]>, String> {
        Ok(self.metas.clone())
    }

    fn countable(&self, _: &str) -> std::result::Result<Countable, String> {
        Ok(Countable {
            live: self.metas.clone(),
            ..Countable::default()
        })
    }

    fn is_gone<'a>(&'a self, _: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async { false }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        part: Part,
    ) -> LocalBoxFuture<'a, std::result::Result<Bytes, StoreError>> {
        let read = self.read_now(key, part);
        self.reads.update(|reads| Reads {
            round_trips: reads.round_trips + 1,
            requests: reads.requests + 1,
            bytes: reads.bytes + read.as_ref().map_or(0, Vec::len) as u64,
        });
        let read = read.map(Bytes::from).map_err(|error| match error.kind() {
            ErrorKind::NotFound => StoreError::NotFound,
            _ => StoreError::Damaged(error.to_string()),
        });
        std::future::ready(read).boxed_local()
    }

    fn read_pages<'a>(
        &'a self,
        key: &'a str,
        ranges: &'a [Range<u64>],
    ) -> LocalBoxFuture<'a, std::result::Result<Vec<Bytes>, StoreError>> {
        let round_trips = self.reads.get().round_trips + 1;
        let read = |range: &Range<u64>| self.read(key, Part::Pages(range.clone()));
        let all = futures_util::future::try_join_all(ranges.iter().map(read));
        self.reads.update(|reads| Reads {
            round_trips,
            ..reads
        });
        all.boxed_local()
    }

    fn request_bytes(&self) -> u64 {
        self.request_bytes
    }

    fn reads_sidecars(&self) -> bool {
        self.reads_sidecars
    }
}
