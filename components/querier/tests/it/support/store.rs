//! Blocks with sidecars that tests write, in memory.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use prost::Message as _;
use vivace_block::keys::{self, BlockObject};
use vivace_block::{BlockMeta, Countable};
use vivace_block_reader::Ranges;
use vivace_block_writer::{Options, Sink, write_block};
use vivace_columns::OwnLimit;
use vivace_model::Partitions;
use vivace_pause::never;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_querier::{BlockSource, ObjectPart, ObjectReadError};
use vivace_sidecar::projection::{ProjectionBuilder, ProjectionOptions};
use vivace_sidecar::rollup::RollupBuilder;
use vivace_sidecar::{build, build_with};

use super::{BoxError, TENANT};

/// A file in memory.
#[derive(Default)]
pub struct Data(pub Vec<u8>);

#[async_trait(?Send)]
impl Sink for Data {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.extend_from_slice(&bytes);
        Ok(())
    }
}

#[async_trait(?Send)]
impl Ranges for Data {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        Ok(Bytes::copy_from_slice(
            &self.0[range.start as usize..range.end as usize],
        ))
    }
}

/// What the sidecar of a block has.
#[derive(Clone, Copy)]
pub enum Sections {
    All,
    Rollup,
    Projection(ProjectionOptions),
}

#[derive(Clone, Default)]
pub struct Store {
    pub objects: HashMap<String, Bytes>,
    pub metas: Vec<Arc<BlockMeta>>,
    /// The keys of all reads.
    pub reads: RefCell<Vec<String>>,
    pub fails_sidecars: Cell<bool>,
    pub stalls_sidecars: Cell<bool>,
}

impl Store {
    pub async fn add(
        &mut self,
        resource_spans: Vec<ResourceSpans>,
        options: &Options,
        sections: Sections,
    ) -> Result<(), BoxError> {
        let request = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        let scan = ScanOptions {
            max_attribute_bytes: 2048,
            partitions: Partitions::new(1),
        };
        let batches = Scanner::new().scan(TENANT, &request, &scan)?.batches;
        let batches: Vec<_> = batches.into_iter().map(|(_, batch)| batch).collect();
        let mut data = Data::default();
        let built = write_block(&batches, options, &mut data, never).await?;
        let (mut sidecar, room) = (Vec::<(u32, Bytes)>::new(), Rc::new(OwnLimit));
        let meta = &built.meta;
        match sections {
            Sections::All => {
                build(meta, &data, &mut sidecar, Default::default(), room, never).await?
            }
            Sections::Projection(options) => {
                build_with(
                    ProjectionBuilder::new(options),
                    meta,
                    &data,
                    &mut sidecar,
                    room,
                    never,
                )
                .await?
            }
            Sections::Rollup => {
                let builder = RollupBuilder::default();
                build_with(builder, meta, &data, &mut sidecar, room, never).await?
            }
        };
        let mut put = |object, bytes| {
            let key = keys::block_object(TENANT, meta.block_id, object);
            self.objects.insert(key, bytes);
        };
        put(BlockObject::Data, data.0.into());
        for (number, bytes) in sidecar {
            put(BlockObject::Sidecar(number), bytes);
        }
        for (number, bloom) in (0..).zip(&built.blooms) {
            put(BlockObject::Bloom(number), Bytes::copy_from_slice(bloom));
        }
        self.metas.push(Arc::new(built.meta));
        Ok(())
    }

    pub fn without_sidecars(&self) -> Self {
        let mut store = self.clone();
        store.objects.retain(|key, _| !key.contains("sidecar"));
        store
    }
}

impl BlockSource for Store {
    fn of_tenant(&self, _: &str) -> Result<Arc<[Arc<BlockMeta>]>, String> {
        Ok(self.metas.clone().into())
    }

    fn countable(&self, _: &str) -> Result<Countable, String> {
        Err("not asked for".into())
    }

    fn is_gone<'a>(&'a self, _: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async { false }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        part: ObjectPart,
    ) -> LocalBoxFuture<'a, Result<Bytes, ObjectReadError>> {
        self.reads.borrow_mut().push(key.into());
        if self.stalls_sidecars.get() && key.contains("sidecar") {
            return std::future::pending().boxed_local();
        }
        if self.fails_sidecars.get() && key.contains("sidecar") {
            let (text, retryable) = ("HTTP 503".into(), true);
            return std::future::ready(Err(ObjectReadError::Other { text, retryable }))
                .boxed_local();
        }
        let object = self.objects.get(key).ok_or(ObjectReadError::NotFound);
        let read = object.map(|object| match part.range() {
            Some(range) => object.slice(range.start as usize..range.end as usize),
            None => object.clone(),
        });
        std::future::ready(read).boxed_local()
    }
}
