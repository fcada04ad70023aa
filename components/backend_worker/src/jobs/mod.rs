//! What the worker needs of others.

use std::collections::HashSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block_writer::Options;
use vivace_model::TraceId;
use vivace_protocol::backend_work::{Assigned, Outcome};

use crate::policies::Policies;

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Where jobs come from.
pub trait Jobs {
    /// Waits for a job for some time; None: there was none.
    fn next(&self) -> LocalBoxFuture<'_, Result<Option<Assigned>, BoxError>>;

    /// Tells how a job has ended. An error: the same may be told again later.
    fn update<'a>(
        &'a self,
        job: &'a str,
        outcome: Outcome,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Keeps a job that was just assigned. Resolves, with the reason, when another worker may get it: the work has to end at once.
    fn hold<'a>(&'a self, _job: &'a str) -> LocalBoxFuture<'a, BoxError> {
        Box::pin(std::future::pending())
    }

    /// The process stops before the job is done. A worker with an identity says nothing, and gets the job again when it is back.
    fn hand_back<'a>(&'a self, _job: &'a str) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// A block that is no longer searched, and when it was marked.
#[derive(Clone, Debug)]
pub struct MarkedBlock {
    pub meta: Arc<BlockMeta>,
    pub since: DateTime<Utc>,
}

/// What is known of a tenant's blocks.
#[derive(Clone, Debug, Default)]
pub struct TenantBlocks {
    pub live: Vec<Arc<BlockMeta>>,
    pub marked: Vec<MarkedBlock>,
}

/// An object on its way; it appears when it is finished. Dropping it gives it up.
pub trait UploadStream {
    fn write(&mut self, bytes: Bytes) -> LocalBoxFuture<'_, Result<(), BoxError>>;
    fn finish(self: Box<Self>) -> LocalBoxFuture<'static, Result<(), BoxError>>;
}

/// Where blocks are.
pub trait Bucket {
    fn blocks(&self, tenant: &str) -> TenantBlocks;

    /// The meta of a block that everybody sees, and that nothing is left to be done for.
    fn settled<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<Option<BlockMeta>, BoxError>>;

    /// Whether a block is not published yet, or only half.
    fn is_fresh<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<bool, BoxError>>;

    /// The meta of a block that is there, whatever has become of it since.
    fn existing<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<Option<BlockMeta>, BoxError>>;

    /// A part of an object, all of it.
    fn read<'a>(
        &'a self,
        key: &'a str,
        range: Range<u64>,
    ) -> LocalBoxFuture<'a, Result<Bytes, BoxError>>;

    /// Begins a large object.
    fn upload<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Box<dyn UploadStream>, BoxError>>;

    /// A small object beside the blocks, and what tells its states apart; none if there is none.
    fn get<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Option<(Bytes, String)>, BoxError>>;

    /// Writes one if it is as it was read. False: somebody else was first, or this write has come through before.
    fn put_if<'a>(
        &'a self,
        key: &'a str,
        bytes: Bytes,
        version: Option<String>,
    ) -> LocalBoxFuture<'a, Result<bool, BoxError>>;

    /// Deletes one, if it is there.
    fn remove<'a>(&'a self, key: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Writes a small object, durably.
    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Deletes what an earlier attempt has uploaded of a block's sidecar.
    fn delete_sidecar<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// From now on everybody who asks this process finds this block, and none that it takes the place of.
    fn add(&self, meta: BlockMeta);

    /// Shows others a block, and marks those that it took the place of.
    fn publish<'a>(&'a self, meta: &'a BlockMeta) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Marks a block that has expired: it is no longer searched. If the store is too full for that, deletes it.
    fn mark<'a>(&'a self, tenant: &'a str, block: Uuid)
    -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Deletes a block.
    fn delete<'a>(
        &'a self,
        tenant: &'a str,
        block: Uuid,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Blocks that have objects but no meta, all of them older than `age`.
    fn orphans<'a>(
        &'a self,
        tenant: &'a str,
        age: Duration,
    ) -> LocalBoxFuture<'a, Result<Vec<Uuid>, BoxError>>;
}

/// For how long blocks are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// After the end of a block; zero: for ever.
    pub blocks: Duration,
    /// Whether somebody has said so. Otherwise only blocks go that this release has made.
    pub is_configured: bool,
    /// After a block was marked.
    pub marked: Duration,
}

/// What tenants want, as it is now.
pub trait Tenants {
    fn keep(&self, tenant: &str) -> Keep;

    /// Which traces are kept for less time.
    fn policies(&self, tenant: &str) -> Policies;

    /// How a tenant's blocks are written.
    fn options(&self, tenant: &str) -> Options;
}

/// Traces that a redaction removes from everywhere.
pub struct Redacted {
    pub batch: String,
    pub has: Box<dyn Fn(&TraceId) -> bool>,
}

/// Looks into single blocks.
pub trait Search {
    /// Traces of a block that are wanted.
    fn among<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        is_wanted: &'a dyn Fn(&TraceId) -> bool,
    ) -> LocalBoxFuture<'a, Result<HashSet<TraceId>, BoxError>>;

    /// Traces of a block with a span that matches the query and, if there is a window (first and last Unix nanosecond), one that overlaps it.
    fn matching<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        query: &'a str,
        window: Option<(i64, i64)>,
    ) -> LocalBoxFuture<'a, Result<HashSet<TraceId>, BoxError>>;
}

/// By tenant; None: nothing is being removed, or nobody knows all of it.
pub type RedactedOf = Rc<dyn Fn(&str) -> Option<Redacted>>;
/// The traces of blocks, with all that other blocks and live data have of them.
pub trait Traces {
    /// Those of a block. Parts are looked for in blocks whose ends are within `reach` of its own.
    fn open<'a>(
        &'a self,
        tenant: &'a str,
        block: &'a Arc<BlockMeta>,
        reach: Duration,
    ) -> LocalBoxFuture<'a, Result<Box<dyn WholeTraces>, BoxError>>;
}

/// The traces of one block, each with all of its spans.
pub trait WholeTraces {
    /// Ascending.
    fn all(&self) -> &[TraceId];

    /// Those that have spans elsewhere, too; ascending.
    fn parted(&self) -> &[TraceId];

    /// Those that match a query.
    fn matching<'a>(&'a self, query: &'a str)
    -> LocalBoxFuture<'a, Result<Vec<TraceId>, BoxError>>;
}

/// What the worker is connected to.
#[derive(Clone)]
pub struct Deps {
    pub jobs: Rc<dyn Jobs>,
    pub bucket: Rc<dyn Bucket>,
    pub tenants: Rc<dyn Tenants>,
    pub search: Rc<dyn Search>,
    /// What is being removed.
    pub redacted: RedactedOf,
    pub traces: Rc<dyn Traces>,
    pub merge_slots: crate::MergeSlots,
}
