//! What the scheduler needs of others.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use vivace_block::BlockMeta;
use vivace_protocol::backend_work::Criteria;

use crate::Refused;

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// What is known of blocks.
pub trait Blocks {
    /// All tenants that have blocks, replaced ones included. None: blocks are not listed yet.
    fn tenants(&self) -> Option<Vec<String>>;

    /// Live blocks that nobody has replaced.
    fn live(&self, tenant: &str) -> Arc<[Arc<BlockMeta>]>;
}

/// What a tenant's overrides say about its blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantLimits {
    /// `compaction.compaction_window`; zero: that of the scheduler's configuration.
    pub compaction_window: Duration,
    /// `compaction.compaction_disabled`; it stops retention, too.
    pub compaction_disabled: bool,
}

/// The overrides, as they are now.
pub trait Tenants {
    fn limits(&self, tenant: &str) -> TenantLimits;
}

/// Tells the states of an object apart: the store's own text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(pub String);

/// Small objects beside the blocks, by key.
pub trait Store {
    /// An object and its version; none if there is none.
    fn get<'a>(
        &'a self,
        key: &'a str,
    ) -> LocalBoxFuture<'a, Result<Option<(Bytes, Version)>, BoxError>>;

    /// Writes an object, whatever is there.
    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Writes an object if it still has this version, or if there is none and none is given. None: somebody else was first, or this very
    /// write has come through before and its answer was lost.
    fn put_if<'a>(
        &'a self,
        key: &'a str,
        bytes: Bytes,
        version: Option<Version>,
    ) -> LocalBoxFuture<'a, Result<Option<Version>, BoxError>>;

    /// Whether a write has just failed for lack of space.
    fn is_full(&self) -> bool;

    /// The least time between two writes of one object.
    fn write_interval(&self) -> Duration;
}

/// What [`Hidden::hide`] has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hiding {
    /// Traces that match the query. None for trace IDs, and where only workers run the query.
    pub matched: Option<usize>,
    /// Some of their spans may not be in blocks yet.
    pub is_live: bool,
    /// The end of the ingest log is not known: the redaction must not finish before [`Hidden::cover_log`] has succeeded.
    pub awaits_log: bool,
}

/// Traces that are being removed: nobody finds them any more, wherever they still are.
pub trait Hidden {
    /// How many of the traces that are asked for exist. None: that cannot be found out now.
    fn count<'a>(
        &'a self,
        tenant: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Option<usize>>;

    /// Hides the traces that are asked for. It is durable when this resolves.
    fn hide<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Result<Hiding, Refused>>;

    /// Records durably how far the ingest log may have spans of a tenant's hidden traces.
    fn cover_log<'a>(&'a self, tenant: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Whether all spans that a tenant's redaction has to remove are in blocks that are listed.
    fn is_in_blocks(&self, tenant: &str) -> bool;

    /// These redactions are under way; what others have hidden is removed from all blocks. Called again and again.
    fn keep<'a>(&'a self, batches: &'a [String]) -> LocalBoxFuture<'a, Result<(), BoxError>>;
}

/// What the scheduler is connected to.
#[derive(Clone)]
pub struct Deps {
    pub blocks: Rc<dyn Blocks>,
    pub tenants: Rc<dyn Tenants>,
    pub store: Rc<dyn Store>,
    pub hidden: Rc<dyn Hidden>,
}
