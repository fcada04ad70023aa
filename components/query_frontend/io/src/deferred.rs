//! Queries that come before there is anything to ask.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_causes::Summary;
use vivace_engine::{FoundTags, TraceResult};
use vivace_messages::FragmentSink;
use vivace_model::TraceId;
use vivace_protocol::internal::{
    BlockLookup, Caller, CausesQuestion, FromBlocks, MetricsQuestion, TagsQuestion,
};
use vivace_protocol::trace::Fragment;
use vivace_query_frontend::{
    FrontendJobs, QuerySource, Recent, SearchSpec, TraceOrigin, TraceSource, TraceSourceError,
};
use vivace_query_metrics::Partials;
use vivace_traceql::Query;

use crate::queries::ShardQueries;
use crate::traces::Traces;

/// Where spans are found.
#[derive(Clone)]
pub struct Sources {
    /// By trace id.
    pub traces: Rc<Traces>,
    /// By query.
    pub queries: ShardQueries,
}

/// Sources that are connected when the live store has started; until then queries are told to come again.
#[derive(Clone, Default)]
pub struct DeferredSources(Rc<RefCell<Option<Sources>>>);

impl DeferredSources {
    /// Connects them.
    pub(crate) fn set(&self, sources: Sources) {
        *self.0.borrow_mut() = Some(sources);
    }

    pub(crate) fn sources(&self) -> Result<Sources, TraceSourceError> {
        let sources = self.0.borrow().clone();
        sources.ok_or_else(|| TraceSourceError::Unavailable("live-store is starting".into()))
    }
}

impl TraceSource for DeferredSources {
    fn find_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        async move { self.sources()?.traces.find_recent(caller, trace_id).await }.boxed_local()
    }

    fn find_in_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        async move { self.sources()?.traces.find_in_blocks(caller, lookup).await }.boxed_local()
    }

    fn scan_recent<'a>(
        &'a self,
        caller: &'a Caller,
        trace_id: TraceId,
        sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<Recent, TraceSourceError>> {
        async move {
            self.sources()?
                .traces
                .scan_recent(caller, trace_id, sink)
                .await
        }
        .boxed_local()
    }

    fn scan_blocks<'a>(
        &'a self,
        caller: &'a Caller,
        lookup: &'a BlockLookup,
        sink: &'a mut dyn FragmentSink,
    ) -> LocalBoxFuture<'a, Result<FromBlocks, TraceSourceError>> {
        async move {
            self.sources()?
                .traces
                .scan_blocks(caller, lookup, sink)
                .await
        }
        .boxed_local()
    }

    fn needs_live_data(&self, end: u64) -> bool {
        let sources = self.0.borrow();
        let sources = sources.as_ref();
        sources.is_none_or(|sources| sources.traces.needs_live_data(end))
    }

    fn is_cut(&self, caller: &Caller, trace_id: TraceId) -> bool {
        let sources = self.sources();
        sources.is_ok_and(|sources| sources.traces.is_cut(caller, trace_id))
    }
}

impl QuerySource for DeferredSources {
    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        spec: Rc<SearchSpec>,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Vec<TraceResult>>, TraceSourceError>> {
        async move { self.sources()?.queries.search(caller, spec).await }.boxed_local()
    }

    fn complete<'a>(
        &'a self,
        caller: &'a Caller,
        spec: Rc<SearchSpec>,
        found: Vec<TraceResult>,
    ) -> LocalBoxFuture<'a, Result<Vec<TraceResult>, TraceSourceError>> {
        async move {
            let sources = self.sources()?;
            sources.queries.complete(caller, spec, found).await
        }
        .boxed_local()
    }

    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        question: MetricsQuestion,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Partials>, TraceSourceError>> {
        async move { self.sources()?.queries.metrics(caller, question).await }.boxed_local()
    }

    fn summaries<'a>(
        &'a self,
        caller: &'a Caller,
        question: CausesQuestion,
        origin: TraceOrigin,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<Box<Summary>>, TraceSourceError>> {
        async move {
            let sources = self.sources()?;
            sources.queries.summaries(caller, question, origin).await
        }
        .boxed_local()
    }

    fn has_blocks(&self, tenant: &str, range: &RangeInclusive<u64>) -> bool {
        let sources = self.sources();
        sources.is_ok_and(|sources| sources.queries.has_blocks(tenant, range))
    }

    fn has_unsampled(&self, tenant: &str) -> bool {
        let sources = self.sources();
        sources.is_ok_and(|sources| sources.queries.has_unsampled(tenant))
    }

    fn tags<'a>(
        &'a self,
        caller: &'a Caller,
        question: TagsQuestion,
    ) -> LocalBoxFuture<'a, Result<FrontendJobs<FoundTags>, TraceSourceError>> {
        async move { self.sources()?.queries.tags(caller, question).await }.boxed_local()
    }

    fn matching_spans<'a>(
        &'a self,
        query: &'a Query,
        trace_id: TraceId,
        fragments: &'a [Fragment],
    ) -> LocalBoxFuture<'a, Result<Vec<[u8; 8]>, TraceSourceError>> {
        async move {
            let sources = self.sources()?;
            let found = sources.queries.matching_spans(query, trace_id, fragments);
            found.await
        }
        .boxed_local()
    }
}
