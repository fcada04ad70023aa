//! What the querier needs of others.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use uuid::Uuid;
use vivace_block::{BlockMeta, Countable, TraceIndexObject};
use vivace_block_reader::limits::REQUEST_BYTES;
use vivace_messages::ObjectReadError;

/// What is read of an object. Whoever keeps copies knows by it how often each will be asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectPart {
    /// A part of the bloom filter, which is an object of its own.
    Bloom,
    /// The end of `data.parquet`: its footer and the indexes of its pages. Or the directory of a trace index.
    Footer(Range<u64>),
    /// Pages of `data.parquet`.
    Pages(Range<u64>),
    /// The whole of `sidecar-0`.
    SidecarDirectory,
    /// Pages of another object of the sidecar, or of a trace index.
    SidecarPages(Range<u64>),
}

impl ObjectPart {
    /// None: the whole object.
    pub fn range(self) -> Option<Range<u64>> {
        match self {
            Self::Bloom | Self::SidecarDirectory => None,
            Self::Footer(range) | Self::Pages(range) | Self::SidecarPages(range) => Some(range),
        }
    }
}

/// The blocks of all tenants, and the bytes of their objects.
pub trait BlockSource {
    /// Every block that may hold a trace of the tenant: live ones, and those compacted so recently that what replaced them may
    /// not be listed yet. A span may be in several. An error says why the list is not known.
    fn of_tenant(&self, tenant: &str) -> Result<Arc<[Arc<BlockMeta>]>, String>;

    /// The same blocks, apart, with the commits of that moment.
    fn countable(&self, tenant: &str) -> Result<Countable, String>;

    /// Blocks of the tenant that are in no list, because their metas can't be read.
    fn unreadable(&self, _tenant: &str) -> Vec<Uuid> {
        Vec::new()
    }

    /// The metas of these compacted blocks. None: some are no longer listed.
    fn compacted(&self, _tenant: &str, _blocks: &[Uuid]) -> Option<Vec<Arc<BlockMeta>>> {
        None
    }

    /// Whether a block one of whose objects is not there has been deleted as a whole. If so, the lists know it when this answers, and
    /// have what took its place.
    fn is_gone<'a>(&'a self, meta: &'a BlockMeta) -> LocalBoxFuture<'a, bool>;

    /// Fewer bytes than asked for are an error.
    fn read<'a>(
        &'a self,
        key: &'a str,
        part: ObjectPart,
    ) -> LocalBoxFuture<'a, Result<Bytes, ObjectReadError>>;

    /// Several parts of the pages of one object, in order.
    fn read_pages<'a>(
        &'a self,
        key: &'a str,
        ranges: &'a [Range<u64>],
    ) -> LocalBoxFuture<'a, Result<Vec<Bytes>, ObjectReadError>> {
        let reads = ranges
            .iter()
            .map(|range| self.read(key, ObjectPart::Pages(range.clone())));
        try_join_all(reads).boxed_local()
    }

    /// Whether queries may use the sidecar of this block.
    fn reads_sidecar(&self, _meta: &BlockMeta) -> bool {
        true
    }

    /// The trace indexes that lookups may use. Any of them may be stale or gone.
    fn trace_indexes(&self, _tenant: &str) -> Vec<TraceIndexObject> {
        Vec::new()
    }

    /// What a request costs, in bytes that could be read in its place.
    fn request_bytes(&self) -> u64 {
        REQUEST_BYTES
    }
}
