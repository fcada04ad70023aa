//! What queries and redactions need of samplers, which have recent spans that are stored nowhere else.

use futures_util::future::LocalBoxFuture;
use vivace_model::TraceId;
use vivace_protocol::internal::{Caller, Gaps, SearchQuestion};
use vivace_protocol::trace::Fragment;
use vivace_shards::BoxError;

/// The samplers of a process or of a cluster.
pub trait Samplers {
    /// Whether they may have spans of a tenant. If not, the other methods need not be called.
    fn may_have(&self, tenant: &str) -> bool;

    /// The recent spans of a trace, whether it is kept, dropped or undecided. A sampler that does not answer is a gap.
    fn find<'a>(
        &'a self,
        caller: &'a Caller,
        trace: TraceId,
    ) -> LocalBoxFuture<'a, (Vec<Fragment>, Gaps)>;

    /// The traces with a recent span that matches.
    fn matching<'a>(
        &'a self,
        tenant: &'a str,
        question: &'a SearchQuestion,
    ) -> LocalBoxFuture<'a, Result<Vec<TraceId>, BoxError>>;

    /// Asks them never to read the spans of a tenant's pending redaction again. True: that is durable everywhere. Else ask again.
    fn forget<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
    ) -> LocalBoxFuture<'a, Result<bool, BoxError>>;

    /// Overwrites what the files of an embedded adaptive log have now, where `begin` says so. True: all that had to be overwritten is.
    fn erase(&self, begin: bool) -> LocalBoxFuture<'_, Result<bool, BoxError>>;
}
