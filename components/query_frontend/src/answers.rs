//! Searches, tags and metrics queries over HTTP: parameters in, an answer in the wanted form out.

use vivace_engine::FoundTags;
use vivace_protocol::internal::{Caller, Gaps};
use vivace_protocol::json;
use vivace_protocol::tempopb::{
    SearchResponse, SearchTagValuesResponse, SearchTagValuesV2Response, SearchTagsResponse,
    SearchTagsV2Response,
};
use vivace_shards::breathe;
use vivace_shards::http::Response;

use crate::accept::{Form, form};
use crate::api::Api;
use crate::convert::{self, Ids};
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::metrics::Op;
use crate::pages::Paged;
use crate::params::{
    Page, RawMetrics, RawSearch, RawTags, SearchPlan, TagsPlan, What, check_tag_filter,
};
use crate::query::Question;
use crate::query_log::{self, QueryLog};
use crate::run::{Progress, TenantTrace};
use crate::source::tenant_label;
use crate::stats::QueryStats;
use crate::{answer, partial, query};

type Answered = Result<(Response, Progress), QueryError>;

/// The statistics of a response: without the reads of the bucket and the phases, unless the request asks for them.
fn reported(question: &Question, progress: &Progress) -> Progress {
    let mut progress = progress.clone();
    match question.wants_all_stats() {
        true => progress.details = QueryStats::current().metrics(&progress.cost),
        false => (progress.cost.reads, progress.cost.read_bytes) = (0, 0),
    }
    progress
}

impl Api {
    pub(crate) async fn answer_search(&self, question: &Question, callers: &[Caller]) -> Response {
        let Question { request, pairs } = question;
        let text = query::first(pairs, "q");
        let joined = tenant_label(callers);
        let lines = QueryLog::begin(self.slow_after(), query_log::SEARCH, &joined, text);
        let form = form(request.header("accept"));
        let work = async {
            let raw = RawSearch::from_pairs(pairs)?;
            let plan = self.plan_search(callers, raw)?;
            let running = self.metrics.begin(&joined, Op::Search);
            let Paged {
                traces,
                next,
                progress,
                charge,
            } = match plan.page {
                Some(Page { after }) => {
                    let page = self.anew(async || self.page(callers, &plan, after).await);
                    page.await?
                }
                None => self.any_page(callers, &plan).await?,
            };
            let (status, message) = self.search_status(question, form, &progress.gaps)?;
            let message = SearchResponse {
                status,
                message,
                traces: self.traces(callers, &traces, plan.legacy).await,
                metrics: Some(convert::search_metrics(&reported(question, &progress))),
                next_cursor: next.map_or_else(String::new, |next| next.to_string()),
            };
            drop(traces);
            let json = async |message: &SearchResponse| json::search(message, breathe).await;
            let response = answer::charged(&message, json, form, charge).await;
            let objective = self.queries()?.config.search.objective;
            running.complete(progress.cost.inspected_bytes, objective);
            Ok((response, progress))
        };
        lines.end(self.in_time_of(true, work).await)
    }

    /// `status` and `message` of a search or a tag query. Clients that reject unknown JSON members get only the header.
    fn search_status(
        &self,
        question: &Question,
        form: Form,
        gaps: &Gaps,
    ) -> Result<(i32, String), QueryError> {
        let is_strict = self.queries()?.config.search.omits_status || question.is_from_grafana();
        Ok(match form == Form::Json && is_strict {
            true => partial::status(&Gaps::default()),
            false => partial::status(gaps),
        })
    }

    /// A search without an order, as a page that is the last.
    async fn any_page(&self, callers: &[Caller], plan: &SearchPlan) -> Result<Paged, QueryError> {
        let run = self.anew(async || {
            let mut run = self.search(callers, plan).await?;
            run.advance(None).await?;
            Ok(run)
        });
        let run = run.await?;
        Ok(Paged {
            charge: run.charge_answer()?,
            traces: run.answer(),
            next: None,
            progress: run.progress(),
        })
    }

    /// Traces as messages, with ids as their tenants want them.
    pub(crate) async fn traces(
        &self,
        callers: &[Caller],
        found: &[TenantTrace],
        legacy: bool,
    ) -> Vec<vivace_protocol::tempopb::TraceSearchMetadata> {
        let ids: Vec<Ids> = callers
            .iter()
            .map(|caller| match self.deps.limits.of(&caller.tenant) {
                own if own.limits.read.left_pad_trace_ids => Ids::Whole,
                _ => Ids::Short,
            })
            .collect();
        let mut traces = Vec::with_capacity(found.len());
        for (tenant, trace) in found {
            let ids = ids.get(*tenant).copied().unwrap_or(Ids::Short);
            traces.push(convert::trace(trace, ids, legacy));
            breathe().await;
        }
        traces
    }

    pub(crate) async fn answer_metrics(
        &self,
        question: &Question,
        callers: &[Caller],
        instant: bool,
    ) -> Response {
        let Question { pairs, .. } = question;
        let text = match query::first(pairs, "q") {
            "" => query::first(pairs, "query"),
            text => text,
        };
        let joined = tenant_label(callers);
        let lines = QueryLog::begin(
            self.slow_after(),
            query_log::of_metrics(instant),
            &joined,
            text,
        );
        let work = async {
            let raw = RawMetrics::from_pairs(pairs, instant)?;
            let call = self.plan_metrics(callers, &raw)?;
            let running = self.metrics.begin(&joined, Op::Metrics);
            let run = self.anew(async || {
                let mut run = self.metrics(callers, &call).await?;
                run.advance(None).await?;
                Ok(run)
            });
            let mut run = run.await?;
            let progress = run.progress();
            let (outcome, charge) = run.outcome().await?;
            drop(run);
            let text = if instant {
                let message = convert::instant(&outcome, &reported(question, &progress));
                drop(outcome);
                json::query_instant(&message, breathe).await
            } else {
                let message = convert::range(&outcome, &reported(question, &progress)).await;
                drop(outcome);
                json::query_range(&message, breathe).await
            };
            let objective = self.queries()?.config.metrics.objective;
            running.complete(progress.cost.inspected_bytes, objective);
            Ok((answer::json(text, charge), progress))
        };
        lines.end(self.in_time(work).await)
    }

    pub(crate) async fn answer_tags(
        &self,
        question: &Question,
        callers: &[Caller],
        of: TagsOf,
    ) -> Response {
        let Question { request, pairs } = question;
        let text = query::first(pairs, "q");
        let joined = tenant_label(callers);
        let lines = QueryLog::begin(self.slow_after(), query_log::of_tags(of), &joined, text);
        let form = form(request.header("accept"));
        let work = async {
            let name = request.params.get("tagName").unwrap_or_default();
            let raw = RawTags::from_pairs(pairs, name);
            let plan = self.plan_tags(callers, &raw, of)?;
            check_tag_filter(pairs)?;
            let running = self.metrics.begin(&joined, Op::Metadata);
            let run = self.anew(async || {
                let mut run = self.tags(callers, &plan).await?;
                run.advance(None).await?;
                Ok(run)
            });
            let run = run.await?;
            let progress = run.progress();
            let found = known(&plan, run.answer());
            drop(run);
            let status = self.search_status(question, form, &progress.gaps)?;
            let reported = reported(question, &progress);
            let response = tags(&plan, of, &found, &reported, status, form).await;
            let objective = self.queries()?.config.search.metadata_objective;
            running.complete(progress.cost.inspected_bytes, objective);
            Ok((response, progress))
        };
        let outcome: Answered = self.in_time_of(true, work).await;
        lines.end(outcome)
    }
}

/// With what is known without looking.
pub(crate) fn known(plan: &TagsPlan, mut found: FoundTags) -> FoundTags {
    if let What::Fixed(values) = &plan.what {
        found.values = values.iter().cloned().collect();
    }
    found
}

/// Whether the fixed list of intrinsics is part of the answer.
pub(crate) fn with_intrinsics(plan: &TagsPlan) -> bool {
    matches!(plan.what, What::Names(names) if names.intrinsics)
}

async fn tags(
    plan: &TagsPlan,
    of: TagsOf,
    found: &FoundTags,
    progress: &Progress,
    (status, message): (i32, String),
    form: Form,
) -> Response {
    let metrics = Some(convert::metadata_metrics(progress));
    let intrinsics = with_intrinsics(plan);
    match of {
        TagsOf::Names { v1: true } => {
            let message = SearchTagsResponse {
                tag_names: convert::names(&found.names, intrinsics),
                metrics,
                status,
                message,
            };
            answer::plain(
                &message,
                async |m| json::search_tags(m, breathe).await,
                form,
            )
            .await
        }
        TagsOf::Names { v1: false } => {
            let message = SearchTagsV2Response {
                scopes: convert::scopes(&found.names, intrinsics),
                metrics,
                status,
                message,
            };
            answer::plain(
                &message,
                async |m| json::search_tags_v2(m, breathe).await,
                form,
            )
            .await
        }
        TagsOf::Values { v1: true } => {
            let message = SearchTagValuesResponse {
                tag_values: convert::values(&found.values),
                metrics,
                status,
                message,
            };
            answer::plain(
                &message,
                async |m| json::search_tag_values(m, breathe).await,
                form,
            )
            .await
        }
        TagsOf::Values { v1: false } => {
            let message = SearchTagValuesV2Response {
                tag_values: convert::typed_values(&found.values),
                metrics,
                status,
                message,
            };
            let json = async |m: &SearchTagValuesV2Response| match form {
                Form::Llm => json::search_tag_values_llm(m, breathe).await,
                _ => json::search_tag_values_v2(m, breathe).await,
            };
            answer::plain(&message, json, form).await
        }
    }
}
