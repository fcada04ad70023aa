//! Runs the jobs of queries.

use std::pin::{Pin, pin};
use std::sync::Arc;

use vivace_admission::{DataSource, Origin, Ticket};
use vivace_boxed::boxed;
use vivace_engine::{MatchedFilters, Part};
use vivace_messages::LiveRun;
use vivace_model::TraceId;
use vivace_protocol::internal::{Cost, LiveTraces, QueryJob, Source};
use vivace_shards::mailbox::Reply;
use vivace_shards::{Class, spawn};

use super::causes::Summarizing;
use super::masked::{Masked, Shortcut, reads_own_values};
use super::metrics::Counting;
use super::plan::{Kind, QueryPlan};
use super::room::lacks_room;
use super::search::Search;
use super::source::choice::BlockJob;
use super::split::live_traces::LiveJoin;
use super::tags::Tags;
use super::view::TenantView;
use super::walk::Visitor;
use crate::Error;
use crate::JobAnswer;
use crate::lookup::Querier;

/// Runs, and the traces of them that are evaluated whole.
type LiveInput<'r> = (&'r [LiveRun], Option<&'r LiveTraces>);

/// Returns whether a job on this source may wait for the bucket.
pub fn data_source(source: &Source) -> DataSource {
    match source {
        Source::Live(_) => DataSource::LiveData,
        Source::Traces { blocks, .. } if blocks.is_empty() => DataSource::LiveData,
        _ => DataSource::Blocks,
    }
}

/// Runs a job in a task of its own, which ends when the caller stops waiting.
pub fn run_job(
    querier: Querier,
    job: Arc<QueryJob>,
    source: Source,
    mut reply: Reply<Result<JobAnswer, Error>>,
) {
    spawn(Class::Query, async move {
        if let Some(answer) = reply.work(querier.run(&job, source)).await {
            // Whoever waited may have gone this very moment.
            let _ = reply.send(answer);
        }
    })
    .detach();
}

impl Querier {
    /// Runs a job of a query: looks at its source, until it has enough. Dropping the future ends the work.
    #[boxed]
    pub async fn run(&self, job: &Arc<QueryJob>, source: Source) -> Result<JobAnswer, Error> {
        let data = data_source(&source);
        let work = pin!(self.run_once(job, source, (&[], None)));
        let answer = self.measured(job, data, work).await;
        self.count_cache_bytes();
        answer
    }

    /// [`Querier::run`] for a job that belongs to no scheduled query. It takes its turn, and is retried if it lacks memory.
    #[boxed]
    pub async fn run_maintenance(
        &self,
        job: &Arc<QueryJob>,
        source: Source,
    ) -> Result<JobAnswer, Error> {
        let (scheduler, tenant) = (&self.gate().scheduler, &job.caller.tenant);
        let (data, run) = (data_source(&source), async |_: &Ticket| {
            self.run(job, source.clone()).await
        });
        scheduler
            .run_job(Origin::Maintenance, data, tenant, run, lacks_room)
            .await
    }

    /// Runs a job's work with its rank in the scheduler, and adds the CPU time to its cost.
    pub(super) async fn measured(
        &self,
        job: &QueryJob,
        data: DataSource,
        work: Pin<&mut dyn Future<Output = Result<JobAnswer, Error>>>,
    ) -> Result<JobAnswer, Error> {
        let work = self.gate().run(data, work);
        let (answer, time) = self.scheduler().measure_job(&job.caller.tenant, work).await;
        let mut answer = answer?;
        answer.partial.cost.cpu_time = time;
        Ok(answer)
    }

    /// `live` takes the place of the batches of a `Source::Live`.
    pub(super) async fn run_once(
        &self,
        job: &Arc<QueryJob>,
        source: Source,
        live: LiveInput<'_>,
    ) -> Result<JobAnswer, Error> {
        if let Source::Ids {
            range,
            blocks,
            others,
            most,
        } = &source
        {
            let tenant = job.caller.whole_tenant().map_err(|error| Error::Internal {
                why: error.to_string(),
            })?;
            return Box::pin(self.splits(tenant, (range.clone(), &blocks[..]), others, *most))
                .await;
        }
        let plan = self.plan(job)?;
        // Of whole traces nothing is elsewhere.
        let is_part = !matches!(source, Source::Traces { .. });
        let apart = (is_part && !job.apart.is_empty()).then_some(&job.apart);
        let (mut cost, present) = (Cost::default(), &mut Vec::new());
        let block = match &source {
            Source::Block { meta, part, parts } | Source::SortKeys { meta, part, parts } => {
                Some(BlockJob {
                    job,
                    plan: &plan,
                    meta,
                    part: (*part, *parts),
                })
            }
            _ => None,
        };
        // Searches try their first rows before they choose, and unfiltered tags have sections of their own.
        let chooses_later = match &plan.kind {
            Kind::Search(_) => plan.mask.is_none(),
            Kind::Tags(tags) => !tags.is_filtered(),
            Kind::Metrics(_) | Kind::Causes(_) => false,
        };
        if let Some(block) = block.filter(|_| !chooses_later)
            && let Some(answer) = Box::pin(self.run_without_scan(block, &mut cost)).await?
        {
            return Ok(answer);
        }
        let mut answer = match &plan.kind {
            Kind::Search(search) => {
                let tenant = &job.caller.tenant;
                match &source {
                    _ if plan.mask.is_some() => {}
                    Source::SortKeys { meta, part, parts } if search.options.is_top_k() => {
                        let keys = self.sort_keys(job, (&*plan, search), meta, (*part, *parts));
                        return Box::pin(keys).await;
                    }
                    Source::Traces { ids, live, blocks } if live.is_empty() => {
                        if let [meta] = &blocks[..] {
                            let results = self.search_rows(tenant, meta, ids.clone(), search);
                            return Box::pin(results).await;
                        }
                    }
                    _ => {}
                }
                let mut search = Search::new(search, apart);
                match block.filter(|_| chooses_later) {
                    Some(block) => {
                        Box::pin(self.search_block(block, &mut search, &mut cost)).await?
                    }
                    None => {
                        self.look(job, (source, live, present), &plan, &mut search, &mut cost)
                            .await?
                    }
                }
                search.answer()
            }
            Kind::Metrics(metrics) => {
                let mut counting = Counting::new(metrics, apart, is_part && live.1.is_none());
                if !live.0.is_empty() {
                    counting.set_live();
                }
                self.look(
                    job,
                    (source, live, present),
                    &plan,
                    &mut counting,
                    &mut cost,
                )
                .await?;
                counting.answer()
            }
            Kind::Causes(causes) => {
                let mut summarizing = Box::new(Summarizing::new(causes, apart));
                Box::pin(self.look(
                    job,
                    (source, live, present),
                    &plan,
                    &mut *summarizing,
                    &mut cost,
                ))
                .await?;
                summarizing.answer()
            }
            Kind::Tags(tags) => {
                let mut tags = Tags::new(tags, apart);
                if !Box::pin(tags.consult(self, job, &source, &mut cost)).await? {
                    self.look(job, (source, live, present), &plan, &mut tags, &mut cost)
                        .await?;
                }
                tags.answer()
            }
        };
        answer.partial.cost = cost;
        let parts = present.iter().map(|&trace| Part {
            trace,
            met: MatchedFilters::ANY,
        });
        answer.partial.apart.extend(parts);
        Ok(answer)
    }

    /// The one place where the chunks of a job meet its visitor. `present` gets those of [`LiveTraces::Named`] that the runs have.
    async fn look(
        &self,
        job: &QueryJob,
        (source, (runs, traces), present): (Source, LiveInput<'_>, &mut Vec<TraceId>),
        plan: &QueryPlan,
        visitor: &mut dyn Shortcut,
        cost: &mut Cost,
    ) -> Result<(), Error> {
        // Whole traces are masked as they are gathered.
        if let Some(traces) = traces {
            let join = LiveJoin::new((job, plan), runs, visitor, cost);
            *present = Box::pin(join.walk(traces)).await?;
            return Ok(());
        }
        match &plan.mask {
            Some(mask) if !matches!(source, Source::Traces { .. }) => {
                let looked = &plan.looked();
                let has_shortcut =
                    job.apart.is_empty() && !plan.needs_whole_traces() && reads_own_values(looked);
                let mut masked = Masked {
                    mask,
                    plan,
                    looked,
                    has_shortcut,
                    visitor,
                };
                // Boxed, so that the jobs of other readers stay as small as they are.
                Box::pin(self.walk(job, (source, runs), plan, &mut masked, cost)).await
            }
            _ => self.walk(job, (source, runs), plan, visitor, cost).await,
        }
    }

    async fn walk(
        &self,
        job: &QueryJob,
        (source, runs): (Source, &[LiveRun]),
        plan: &QueryPlan,
        visitor: &mut dyn Visitor,
        cost: &mut Cost,
    ) -> Result<(), Error> {
        let ranges = match &source {
            Source::Slice { ranges, .. } => plan.sampled_ranges(Some(ranges)),
            Source::Block { .. } => plan.sampled_ranges(None),
            _ => None,
        };
        match source {
            Source::Live(_) if !runs.is_empty() => {
                Box::pin(self.walk_runs((job, plan), runs, visitor, cost)).await
            }
            Source::Live(batches) => self.walk_live(&batches, visitor, cost).await,
            Source::Block { meta, part, parts }
            | Source::SortKeys { meta, part, parts }
            | Source::Slice {
                meta, part, parts, ..
            } => {
                let (tenant, part) = (&job.caller.tenant, (part, parts));
                let Some(mut candidates) = self.candidates(job, plan, &meta, part, cost).await
                else {
                    return Ok(());
                };
                if let Some(ranges) = ranges {
                    let rows = self.rows_within(tenant, &meta, part, &ranges, cost);
                    candidates.slice = Some(Box::pin(rows).await?);
                }
                self.walk_candidates(tenant, &meta, (part, &candidates), visitor, cost)
                    .await
            }
            // It has no spans.
            Source::Ids { .. } => Ok(()),
            Source::Traces { ids, live, blocks } => {
                let view = TenantView {
                    tenant: Arc::clone(&job.caller.tenant),
                    live,
                    blocks,
                };
                self.walk_traces(&view, ids, plan, visitor, cost).await
            }
        }
    }
}
