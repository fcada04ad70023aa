//! What the query frontend needs of others.

use futures_util::future::LocalBoxFuture;
use vivace_messages::FragmentSink;
pub use vivace_messages::TraceSourceError;
use vivace_model::TraceId;
use vivace_protocol::internal::{BlockLookup, Caller, FromBlocks, Gaps};
use vivace_protocol::trace::Fragment;

/// What live data has of a trace.
#[derive(Debug, Default)]
pub struct Recent {
    pub fragments: Vec<Fragment>,
    /// Recent spans as they came, before sampling. A stored copy of a span goes before these.
    pub unsampled: Vec<Fragment>,
    /// Partitions that could not be read.
    pub gaps: Gaps,
    /// Set if one of the gaps is an outage of live stores or Kafka: the error of a lookup that can't do without live data.
    pub outage: Option<TraceSourceError>,
}

/// Finds the pieces of a trace, wherever they lie. Dropping a future gives its lookup up.
///
/// Spans move from recent data to blocks, never back. Whoever wants all of a trace asks for recent data first and, after that
/// answer, for blocks: then nothing is missed that moves in between.
///
/// The pieces are as they are stored, so a restricted caller is refused: ask with `Caller::before_mask`, and mask them.
pub trait TraceSource {
    /// All pieces of the trace of one tenant that are acknowledged and not yet in listed blocks; empty when it is not known.
    fn find_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>>;

    /// All pieces of the trace in the tenant's blocks.
    fn find_in_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>>;

    /// [`TraceSource::find_recent`] in bounded memory: pieces go to the sink as they are found. The result has the others.
    fn scan_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
        _sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        self.find_recent(caller, trace_id)
    }

    /// The same for [`TraceSource::find_in_blocks`].
    fn scan_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
        _sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        self.find_in_blocks(caller, lookup)
    }

    /// Whether a lookup that reaches up to this time (Unix nanoseconds) fails during an outage of live data.
    fn needs_live_data(&self, _end: u64) -> bool {
        true
    }

    /// Whether it is known that spans of the trace were left out when they came.
    fn is_cut(&self, _caller: &Caller, _trace_id: TraceId) -> bool {
        false
    }
}

/// Whether any tenant of a request has spans that the reader must not learn of.
pub(crate) fn is_restricted(callers: &[Caller]) -> bool {
    callers.iter().any(|caller| caller.policy.is_restricted())
}

/// The tenants of a request as logs, metrics and the queue name them: `a|b`.
pub(crate) fn tenant_label(callers: &[Caller]) -> String {
    let tenants: Vec<&str> = callers.iter().map(|caller| &*caller.tenant).collect();
    tenants.join("|")
}
