//! Searches.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_engine::TraceResult;
use vivace_messages::block_error;
use vivace_model::TraceId;
use vivace_protocol::internal::{Caller, JobOutput, QueryJob, Question};
use vivace_querier::{TenantView, block_of_sort_key, with_sort_keys};
use vivace_query_frontend::{FrontendJobs, SearchSpec, TraceSourceError};

use super::jobs::{no_jobs, taken};
use super::oversized::in_parts;
use super::source::Inner;
use super::unsampled::WholeTraces;
use super::view::Held;

/// Jobs that run at once to complete the traces of one search.
const COMPLETING_JOBS: usize = 8;

pub(super) fn traces(found: JobOutput) -> Option<Vec<TraceResult>> {
    match found {
        JobOutput::Traces(traces) => Some(traces),
        _ => None,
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
            spec.remembered.set(&caller.tenant, Rc::new(WholeTraces));
            let window = &spec.question.window;
            return Ok(self.unsampled_jobs(samplers, job, window, traces).await);
        }
        let held = self.view_of(caller, spec).await?;
        spec.remembered.set(&caller.tenant, held.clone());
        self.jobs(job, held, self.search.target_bytes, traces).await
    }

    fn search_job(&self, caller: &Caller, spec: &SearchSpec) -> Arc<QueryJob> {
        self.job(caller, Question::Search(with_sort_keys(&spec.question)))
    }

    async fn view_of(
        &self,
        caller: &Caller,
        spec: &SearchSpec,
    ) -> Result<Rc<Held>, TraceSourceError> {
        let window = &spec.question.window;
        let need = self.search.need(*window.end());
        self.view(caller, window, |_| true, need).await
    }

    /// See `QuerySource::complete`.
    pub(super) async fn complete(
        &self,
        caller: &Caller,
        spec: &SearchSpec,
        found: Vec<TraceResult>,
    ) -> Result<Vec<TraceResult>, TraceSourceError> {
        let job = self.search_job(caller, spec);
        if found.is_empty() {
            return Ok(found);
        }
        // The very data that the jobs saw: in a later view two parts of a trace may have become one that nobody would ask for.
        let remembered = spec.remembered.get(&caller.tenant);
        let held = match remembered.map(|held| held.downcast::<Held>()) {
            Some(Ok(held)) => held,
            Some(Err(other)) if other.is::<WholeTraces>() => return Ok(found),
            _ => self.view_of(caller, spec).await?,
        };
        let mut whole = HashMap::new();
        let evaluate =
            async |some: &[TraceResult]| self.evaluate_whole(&job, &held, some, &mut whole).await;
        in_parts(&found, evaluate).await?;
        // What was found of a trace in one place gives way to the whole, or to nothing if the whole does not match.
        let complete = |one: TraceResult| match whole.get_mut(&one.trace_id) {
            Some(whole) => whole.take(),
            None => Some(one),
        };
        Ok(found.into_iter().filter_map(complete).collect())
    }

    /// Evaluates those results again that may be of a part of their trace, and adds them to `whole`. None: the trace does not match.
    async fn evaluate_whole(
        &self,
        job: &Arc<QueryJob>,
        held: &Held,
        found: &[TraceResult],
        whole: &mut HashMap<TraceId, Option<TraceResult>>,
    ) -> Result<(), TraceSourceError> {
        // Then each trace was evaluated whole already.
        let are_whole = self.plan(job)?.needs_whole_traces() && !held.has_parts.get();
        let (mut view, mut several) = (None, BTreeSet::new());
        if !are_whole && held.has_several_places(&held.view) {
            let mut ids: Vec<TraceId> = found.iter().map(|one| one.trace_id).collect();
            ids.sort_unstable();
            ids.dedup();
            let all = self.whole(held, &held.view, &ids).await?;
            let places = self.querier.in_several_places(&all, &ids).await;
            let (ids, places) = places.map_err(|error| block_error(&error))?;
            several.extend(ids);
            view = Some(places);
        }
        let mut jobs = in_their_blocks(&held.view, found, &mut several);
        if !several.is_empty() {
            let ids: Vec<TraceId> = several.into_iter().collect();
            let view = match view {
                Some(view) => view,
                None => self.whole(held, &held.view, &ids).await?,
            };
            jobs.push((view, ids));
        }
        let asked = jobs.iter().flat_map(|(_, ids)| ids);
        whole.extend(asked.map(|id| (*id, None)));
        let mut answers = stream::iter(jobs)
            .map(|(view, ids)| async move { self.run_whole(job, held, view, &ids).await })
            .buffer_unordered(COMPLETING_JOBS);
        while let Some(answer) = answers.try_next().await? {
            let traces = taken(answer.partial.found, traces)?.into_iter();
            whole.extend(traces.map(|one| (one.trace_id, Some(one))));
        }
        Ok(())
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
        let Some(block) = block_of_sort_key(one) else {
            continue;
        };
        let is_merged = one.services.len() > 1 || !one.span_sets.is_empty();
        if is_merged || several.contains(&one.trace_id) {
            several.insert(one.trace_id);
        } else {
            by_block.entry(block).or_default().push(one.trace_id);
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
