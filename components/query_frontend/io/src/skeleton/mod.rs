//! Skeletons of traces, from the cache or built in this process, and whole spans from where a skeleton found them.

mod survey;

use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_messages::{FragmentSink, Origin, block_error};
use vivace_protocol::internal::Caller;
use vivace_protocol::trace::Fragment;
use vivace_querier::{BuiltSkeleton, Picker, Place};
use vivace_query_frontend::{
    Coverage, OpenTrace, Picked, RequiredCoverage, SkeletonSource, TraceByIdParams,
    TraceSourceError, TraceSpans,
};
use vivace_skeleton::{Skeleton, SpanKey};

use self::survey::SourceState;
use crate::deferred::DeferredSources;
use crate::traces::{Traces, is_hidden};

/// One request's trace.
struct Lookup {
    traces: Rc<Traces>,
    callers: Vec<Caller>,
    params: TraceByIdParams,
    /// By caller.
    external: Vec<Vec<Fragment>>,
}

struct Opened {
    lookup: Lookup,
    built: Arc<BuiltSkeleton>,
}

impl SkeletonSource for DeferredSources {
    fn open<'a>(
        &'a self,
        callers: &'a [Caller],
        params: &'a TraceByIdParams,
        external: Vec<Vec<Fragment>>,
    ) -> LocalBoxFuture<'a, Result<OpenTrace, TraceSourceError>> {
        async move {
            let lookup = Lookup {
                traces: self.sources()?.traces,
                callers: callers.to_vec(),
                params: params.clone(),
                external,
            };
            let (built, SourceState { gaps, outage, .. }) = lookup.skeleton().await?;
            for (caller, _) in &built.places {
                lookup.check_redactions(&callers[*caller])?;
            }
            let spans = Box::new(Opened { lookup, built });
            Ok(OpenTrace {
                spans,
                gaps,
                outage,
            })
        }
        .boxed_local()
    }
}

impl Lookup {
    /// A cached skeleton is used only after a survey of all sources has found the same spans, and no redaction.
    async fn skeleton(&self) -> Result<(Arc<BuiltSkeleton>, SourceState), TraceSourceError> {
        let (querier, trace) = (&self.traces.querier, self.params.trace_id);
        let mut stale = None;
        loop {
            let cached = match querier
                .cached_skeleton(&self.callers, trace, stale.take())
                .await
            {
                Ok(cached) => cached,
                Err(right) => {
                    querier.count_skeleton(false);
                    let built = self.build().await;
                    match &built {
                        Ok((built, survey)) if survey.is_complete(built) => right.keep(built),
                        Err(TraceSourceError::Busy(_)) => right.make_room(),
                        _ => {}
                    }
                    return built;
                }
            };
            if let Some(survey) = self.confirm(&cached).await? {
                querier.count_skeleton(true);
                return Ok((cached, survey));
            }
            stale = Some(cached);
        }
    }

    fn is_hidden(&self, caller: &Caller) -> Result<bool, TraceSourceError> {
        is_hidden(
            &self.traces.redactions,
            &caller.tenant,
            self.params.trace_id,
        )
    }

    /// After a read: the request begins again if a redaction has hidden the trace meanwhile.
    fn check_redactions(&self, caller: &Caller) -> Result<(), TraceSourceError> {
        match self.is_hidden(caller)? {
            true => Err(TraceSourceError::Outdated(
                "the trace has changed while it was read".into(),
            )),
            false => Ok(()),
        }
    }

    async fn pick(
        &self,
        number: usize,
        place: &Place,
        picker: &mut Picker,
    ) -> Result<(), TraceSourceError> {
        let (caller, trace) = (self.callers[number].before_mask(), self.params.trace_id);
        let querier = &self.traces.querier;
        match place {
            Place::Block(meta) => {
                let read = querier.pick_from_block(picker, &caller.tenant, meta, trace);
                let read = read.map(|read| read.map_err(|error| block_error(&error)));
                self.traces.timeout.bound(read).await?;
            }
            Place::External => add(picker, &self.external[number]).await?,
            Place::Samplers => {
                let mut sink = Picking(Origin::Unsampled, picker);
                self.traces.scan_samplers(&caller, trace, &mut sink).await?;
            }
            Place::Live => {
                let mut sink = Picking(Origin::Stored, picker);
                self.traces.walk_recent(&caller, trace, &mut sink).await?;
            }
            Place::Records(live, from) => {
                let commits = self.traces.blocks(&caller)?.commits;
                let coverage = Coverage::new(caller.clone(), commits, RequiredCoverage::Nothing);
                let (stores, mut next) = (self.traces.queries.workers().live.stores(), Some(*from));
                while let Some((stores, from)) = stores.zip(next).filter(|_| !picker.is_done()) {
                    let (fragments, then) = stores.trace_page(&coverage, live, trace, from).await?;
                    add(picker, &fragments).await?;
                    next = then;
                }
                coverage.take_outage().map_or(Ok(()), Err)?;
            }
        }
        self.check_redactions(&caller)
    }
}

impl TraceSpans for Opened {
    fn skeleton(&self) -> &Skeleton {
        &self.built.skeleton
    }

    fn pick<'a>(
        &'a self,
        place: u16,
        keys: &'a [SpanKey],
        max_bytes: usize,
    ) -> LocalBoxFuture<'a, Result<Picked, TraceSourceError>> {
        async move {
            let (caller, place) = &self.built.places[usize::from(place)];
            let mut picker = Picker::new(keys, max_bytes);
            self.lookup.pick(*caller, place, &mut picker).await?;
            let (fragments, memory) = picker.finish();
            Ok(Picked {
                caller: *caller,
                fragments,
                memory,
            })
        }
        .boxed_local()
    }
}

async fn add(picker: &mut Picker, fragments: &[Fragment]) -> Result<(), TraceSourceError> {
    let added = picker.add_fragments(fragments).await;
    added.map_err(|error| block_error(&error))
}

/// Shows a picker the fragments of one origin.
struct Picking<'p>(Origin, &'p mut Picker);

impl FragmentSink for Picking<'_> {
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> LocalBoxFuture<'_, Result<(), TraceSourceError>> {
        async move {
            match origin == self.0 {
                true => add(self.1, &fragments).await,
                false => Ok(()),
            }
        }
        .boxed_local()
    }
}
