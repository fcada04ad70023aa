//! What the summary and the pages of a trace need of others.

use futures_util::future::LocalBoxFuture;
use vivace_protocol::internal::{Caller, Gaps};
use vivace_protocol::trace::Fragment;
use vivace_shards::memory::Charge;
use vivace_skeleton::{Skeleton, SpanKey};

use crate::params::TraceByIdParams;
use crate::source::TraceSourceError;

/// Makes skeletons out of the sources of a lookup. After `Outdated`, from any method, the request begins again.
pub trait SkeletonSource {
    /// What the callers may see of a trace. `external`: by caller, what the external endpoint has, unmasked.
    fn open<'a>(
        &'a self,
        callers: &'a [Caller],
        params: &'a TraceByIdParams,
        external: Vec<Vec<Fragment>>,
    ) -> LocalBoxFuture<'a, Result<OpenTrace, TraceSourceError>>;
}

pub struct OpenTrace {
    pub spans: Box<dyn TraceSpans>,
    pub gaps: Gaps,
    /// Set if one of the gaps is an outage of live stores or Kafka.
    pub outage: Option<TraceSourceError>,
}

/// The spans of a trace at one moment.
pub trait TraceSpans {
    fn skeleton(&self) -> &Skeleton;

    /// Whole spans of one place of the skeleton: any of them, until they have `max_bytes`.
    fn pick<'a>(
        &'a self,
        place: u16,
        keys: &'a [SpanKey],
        max_bytes: usize,
    ) -> LocalBoxFuture<'a, Result<Picked, TraceSourceError>>;
}

/// Spans as they are stored. Whoever gets them applies the caller's policy.
pub struct Picked {
    /// The position of that caller.
    pub caller: usize,
    pub fragments: Vec<Fragment>,
    pub memory: Charge,
}
