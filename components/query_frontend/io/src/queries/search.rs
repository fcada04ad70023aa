//! Searches.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{try_join, try_join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_engine::{Order, SortPosition, TraceExtent, TraceResult};
use vivace_model::TraceId;
use vivace_protocol::internal::{Caller, JobOutput, LiveTraces, QueryJob, Question, Source};
use vivace_querier::TenantView;
use vivace_query_frontend::{FrontendJobs, SearchSpec, TraceSourceError};

use super::jobs::{failed, no_jobs, taken};
use super::parents::RangeQuery;
use super::source::Inner;
use super::view::QueryView;
use super::view::ReplicatedBlocks;

/// The results of traces that were evaluated again. None: the trace does not match.
type Completed = HashMap<TraceId, Option<TraceResult>>;

/// Jobs that run at once to complete the traces of one search.
const COMPLETING_JOBS: usize = 8;

pub(super) fn traces(found: JobOutput) -> Option<Vec<TraceResult>> {
    match found {
        JobOutput::Traces(traces) => Some(traces),
        _ => None,
    }
}

/// A job of an ordered search may find only sort keys in a block. For a restricted reader, earlier releases return results all the same.
pub(super) fn with_sort_keys(job: &QueryJob, source: &Source) -> Source {
    match (&job.question, source.clone()) {
        (Question::Search(search), Source::Block { meta, part, parts })
            if search.options.is_top_k() =>
        {
            Source::SortKeys { meta, part, parts }
        }
        (_, source) => source,
    }
}

/// A result that stands for a trace of a block until it is completed.
pub(super) fn of_sort_key(job: &QueryJob, key: &SortPosition, block: Uuid) -> TraceResult {
    let nanos = |order| match &job.question {
        Question::Search(search) if search.options.order == order => key.nanos,
        _ => 0,
    };
    TraceResult {
        trace_id: key.trace,
        root_service: Box::default(),
        root_name: Box::default(),
        start_unix_nano: nanos(Order::Newest),
        duration_nano: nanos(Order::Slowest),
        services: Vec::new(),
        span_sets: Vec::new(),
        sort_key_block: Some(block.into_bytes()),
        extent: TraceExtent::Part,
    }
}

impl Inner {
    pub(super) async fn search(
        self: &Rc<Self>,
        caller: &Caller,
        spec: &SearchSpec,
    ) -> Result<FrontendJobs<Vec<TraceResult>>, TraceSourceError> {
        let job = self.search_job(caller, spec);
        if self.plan(&job)?.is_never() {
            return Ok(no_jobs());
        }
        if let Some(samplers) = self.samplers_for(&caller.tenant, &spec.question.query) {
            let window = &spec.question.window;
            return Ok(self.unsampled_jobs(samplers, job, window, traces).await);
        }
        let query_view = self.view_of(caller, spec).await?;
        spec.remembered.set(&caller.tenant, query_view.clone());
        let query = RangeQuery {
            job,
            view: query_view,
            range: spec.question.window.clone(),
            replicated: ReplicatedBlocks::Read,
            target: self.search.target_bytes,
            remembered: Some(spec.remembered.clone()),
        };
        self.jobs_with_parents(query, traces).await
    }

    fn search_job(&self, caller: &Caller, spec: &SearchSpec) -> Arc<QueryJob> {
        self.job(caller, Question::Search(spec.question.clone()))
    }

    async fn view_of(
        &self,
        caller: &Caller,
        spec: &SearchSpec,
    ) -> Result<Rc<QueryView>, TraceSourceError> {
        let window = &spec.question.window;
        let need = self.search.need(*window.end());
        self.view(caller, window, ReplicatedBlocks::Read, need)
            .await
    }

    /// See `QuerySource::complete`.
    pub(super) async fn complete(
        self: &Rc<Self>,
        caller: &Caller,
        spec: &SearchSpec,
        found: Vec<TraceResult>,
    ) -> Result<Vec<TraceResult>, TraceSourceError> {
        let job = self.search_job(caller, spec);
        if found
            .iter()
            .all(|one| one.extent == TraceExtent::Whole && one.sort_key_block.is_none())
        {
            return Ok(found);
        }
        // The very data that the jobs saw: in a later view two parts of a trace may have become one that nobody would ask for.
        let remembered = spec.remembered.get(&caller.tenant);
        let query_view = match remembered.map(|query_view| query_view.downcast::<QueryView>()) {
            Some(Ok(query_view)) => query_view,

            _ => self.view_of(caller, spec).await?,
        };
        let mut whole = self.evaluate_whole(&job, &query_view, &found).await?;
        // What was found of a trace in one place gives way to the whole, or to nothing if the whole does not match.
        let complete = |one: TraceResult| match whole.get_mut(&one.trace_id) {
            Some(whole) => whole.take(),
            None => Some(one),
        };
        Ok(found.into_iter().filter_map(complete).collect())
    }

    /// Evaluates those results again that are sort keys, or may be of a part of their trace.
    async fn evaluate_whole(
        self: &Rc<Self>,
        job: &Arc<QueryJob>,
        query_view: &QueryView,
        found: &[TraceResult],
    ) -> Result<Completed, TraceSourceError> {
        let parts = || found.iter().filter(|one| one.extent != TraceExtent::Whole);
        let (mut whole, mut several, mut blocks) =
            (Completed::new(), BTreeSet::new(), query_view.stored.clone());
        if parts().next().is_some()
            && (!query_view.live.is_empty()
                || query_view.size(&query_view.stored).may_have_split_traces())
        {
            let mut ids: Vec<TraceId> = parts().map(|one| one.trace_id).collect();
            ids.sort_unstable();
            ids.dedup();
            query_view.remove_skipped(&mut blocks);
            let in_blocks = async {
                self.querier
                    .count_blocks(&blocks, &ids)
                    .await
                    .map_err(failed)
            };
            let in_live = (0..query_view.live.len()).map(async |part| {
                let evaluated =
                    parts().filter(|one| one.extent == TraceExtent::LivePart(part as u32));
                let evaluated = BTreeSet::from_iter(evaluated.map(|one| one.trace_id));
                let asked =
                    Vec::from_iter(ids.iter().filter(|id| !evaluated.contains(id)).copied());
                let (mut present, completed) =
                    self.evaluate_live(job, query_view, part, &asked).await?;
                present.extend(evaluated);
                Ok((present, completed))
            });
            let ((mut places, holders), in_live) =
                try_join(in_blocks, try_join_all(in_live)).await?;
            for (present, completed) in in_live {
                present
                    .iter()
                    .flat_map(|id| ids.binary_search(id))
                    .for_each(|at| places[at] += 1);
                whole.extend(completed);
            }
            several.extend(
                ids.into_iter()
                    .zip(places)
                    .filter(|(_, places)| *places > 1)
                    .map(|(id, _)| id),
            );
            blocks = holders;
        }
        let jobs = in_their_blocks(&query_view.stored, found, &mut several);
        let several = Vec::from_iter(several);
        whole.extend(
            jobs.iter()
                .flat_map(|(_, ids)| ids)
                .chain(&several)
                .map(|id| (*id, None)),
        );
        let of_blocks = stream::iter(jobs).map(async |(view, ids): (TenantView, Vec<TraceId>)| {
            taken(
                self.run_whole(job, query_view, view, &ids)
                    .await?
                    .partial
                    .found,
                traces,
            )
        });
        let of_blocks = of_blocks.buffer_unordered(COMPLETING_JOBS).try_concat();
        let (of_blocks, joined) = try_join(
            of_blocks,
            self.join_results(job, query_view, &blocks, &several),
        )
        .await?;
        whole.extend(
            of_blocks
                .into_iter()
                .chain(joined)
                .map(|one| (one.trace_id, Some(one))),
        );
        Ok(whole)
    }

    /// Has some traces evaluated whole in one part of the live data. Returns those that it has, and their results. A trace that has to
    /// travel whatever the other places have is named twice.
    pub(super) async fn evaluate_live(
        &self,
        job: &Arc<QueryJob>,
        query_view: &QueryView,
        part: usize,
        asked: &[TraceId],
    ) -> Result<(Vec<TraceId>, Completed), TraceSourceError> {
        let (mut present, mut completed) = (Vec::new(), Completed::new());
        if asked.is_empty() {
            return Ok((present, completed));
        }
        let named = Some(LiveTraces::Named(asked.into()));
        match self
            .run_live(job, (&query_view.live[part], &query_view.coverage), named)
            .await
        {
            Ok(Some(answer)) => {
                let own = answer.partial.split_parts.iter().map(|part| part.trace);
                present.extend(own.clone());
                completed.extend(own.map(|id| (id, None)));
                let results = taken(answer.partial.found, traces)?.into_iter();
                completed.extend(results.map(|one| (one.trace_id, Some(one))));
            }
            Ok(None) => {}
            // A part may fail where the whole does not. If the failure is real, the join meets it again.
            Err(TraceSourceError::Failed(_) | TraceSourceError::Unsupported(_)) => {
                present.extend(asked.repeat(2))
            }
            Err(error) => return Err(error),
        }
        Ok((present, completed))
    }

    /// The results of some traces, these ascending, with their spans in live data and in some blocks.
    pub(super) async fn join_results(
        self: &Rc<Self>,
        job: &Arc<QueryJob>,
        query_view: &QueryView,
        blocks: &TenantView,
        mut ids: &[TraceId],
    ) -> Result<Vec<TraceResult>, TraceSourceError> {
        let mut results = Vec::new();
        while !ids.is_empty() {
            let (answer, count) = self.join_page(job, query_view, blocks, ids).await?;
            results.extend(taken(answer.partial.found, traces)?);
            ids = &ids[count..];
        }
        Ok(results)
    }
}

/// The traces of which only a sort key is known, by block, each block as a view of its own. Those that are not in that block alone
/// are in `several` afterwards.
fn in_their_blocks(
    view: &TenantView,
    found: &[TraceResult],
    several: &mut BTreeSet<TraceId>,
) -> Vec<(TenantView, Vec<TraceId>)> {
    let mut by_block: BTreeMap<Uuid, Vec<TraceId>> = BTreeMap::new();
    for one in found {
        if let Some(block) = one
            .sort_key_block
            .filter(|_| !several.contains(&one.trace_id))
        {
            by_block
                .entry(Uuid::from_bytes(block))
                .or_default()
                .push(one.trace_id);
        }
    }
    let own_view = |meta: &Arc<BlockMeta>| {
        let ids = by_block.remove(&meta.block_id)?;
        let view = TenantView {
            tenant: Arc::clone(&view.tenant),
            live: Arc::default(),
            blocks: [Arc::clone(meta)].into(),
        };
        Some((view, ids))
    };
    let jobs = view.blocks.iter().filter_map(own_view).collect();
    several.extend(by_block.into_values().flatten());
    jobs
}
