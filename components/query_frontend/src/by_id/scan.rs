//! One pass over all sources of a trace. Each piece is masked before anything else sees it.

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join};
use vivace_messages::{FragmentSink, Origin, fragment_bytes};
use vivace_protocol::internal::{BlockLookup, Caller, Gaps};
use vivace_protocol::trace::Fragment;

use super::stub::Rank;
use crate::api::Api;
use crate::external::Fetched;
use crate::mask::Redactor;
use crate::params::{LookupMode, TraceByIdParams};
use crate::source::{Recent, TraceSourceError};
use crate::traced;

/// Takes what the reader may see of a trace.
pub trait Receiver {
    async fn add(&mut self, rank: Rank, fragments: Vec<Fragment>) -> Result<(), TraceSourceError>;

    /// A tenant has no more pieces. Its pending outlines count if it had a visible span, and are dropped otherwise.
    fn settle(&mut self, has_visible: bool);
}

/// What the passes of a lookup have learned besides the spans.
#[derive(Default)]
pub struct Scanned {
    pub gaps: Gaps,
    pub outage: Option<TraceSourceError>,
    /// For each tenant. The endpoint is asked in the first pass only.
    pub external: Vec<Fetched>,
    pub reads: u64,
    pub read_bytes: u64,
}

impl Api {
    pub(super) async fn scan_sources(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        receiver: &mut impl Receiver,
        scanned: &mut Scanned,
    ) -> Result<(), TraceSourceError> {
        for (number, caller) in callers.iter().enumerate() {
            let mut sink = Masking {
                redactor: None,
                receiver: &mut *receiver,
            };
            if let Some(restriction) = caller.policy.restriction() {
                sink.redactor = Some(Redactor::new(restriction)?);
            }
            let is_fetched = number < scanned.external.len();
            let external = async {
                match is_fetched {
                    true => Ok(None),
                    false => self.find_external(caller, params).await.map(Some),
                }
            };
            let stored = self.scan_stored(caller, params, &mut sink, scanned);
            let (mut own, fetched) = try_join(stored, external).await?;
            if let Some(mut fetched) = fetched {
                if let Some(charge) = &mut fetched.charge {
                    // The response has been decoded.
                    charge.shrink_to(fetched.fragments.iter().map(fragment_bytes).sum());
                }
                scanned.external.push(fetched);
            }
            // As with spans before sampling, a stored copy goes first.
            let external = &scanned.external[number].fragments;
            own.unsampled.extend_from_slice(external);
            sink.take(Origin::Stored, own.fragments).await?;
            sink.take(Origin::Unsampled, own.unsampled).await?;
            if let Some(redactor) = sink.redactor {
                sink.receiver.settle(redactor.has_visible());
                own.gaps.forget_limited();
            }
            scanned.gaps.merge(&own.gaps);
            scanned.outage = scanned.outage.take().or(own.outage);
        }
        Ok(())
    }

    /// Recent data, then blocks. Returns the pieces that the sink has not got.
    async fn scan_stored(
        &self,
        caller: &Caller,
        params: &TraceByIdParams,
        sink: &mut dyn FragmentSink,
        scanned: &mut Scanned,
    ) -> Result<Recent, TraceSourceError> {
        let (whole, mut own) = (caller.before_mask(), Recent::default());
        let traces = &self.deps.traces;
        if matches!(params.mode, LookupMode::All | LookupMode::Recent) {
            let recent = traces.scan_recent(&whole, params.trace_id, &mut *sink);
            own = traced::step("query.find_recent", recent).await?;
        }
        if matches!(params.mode, LookupMode::All | LookupMode::Blocks) {
            let lookup = BlockLookup {
                trace_id: params.trace_id,
                blocks: params.block_start..=params.block_end,
                start_seconds: params.start_seconds,
                end_seconds: params.end_seconds,
            };
            let found = traces.scan_blocks(&whole, &lookup, &mut *sink);
            let found = traced::step("query.find_in_blocks", found).await?;
            own.fragments.extend(found.fragments);
            own.gaps.merge(&found.gaps);
            scanned.reads += found.reads;
            scanned.read_bytes += found.read_bytes;
        }
        Ok(own)
    }
}

/// Applies a tenant's label policy, if it has one.
struct Masking<'a, R> {
    redactor: Option<Redactor<'a>>,
    receiver: &'a mut R,
}

impl<R: Receiver> FragmentSink for Masking<'_, R> {
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        let rank = match origin {
            Origin::Stored => Rank::Stored,
            Origin::Unsampled => Rank::Unsampled,
        };
        async move {
            let Some(redactor) = &mut self.redactor else {
                return self.receiver.add(rank, fragments).await;
            };
            let visible = redactor.visible(fragments).await?;
            let outlines = redactor.take_outlines();
            self.receiver.add(rank, visible).await?;
            self.receiver.add(Rank::PendingOutline, outlines).await
        }
        .boxed_local()
    }
}
