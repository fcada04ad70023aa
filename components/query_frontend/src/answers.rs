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
use vivace_traceql::NeverMatches;

use crate::accept::{Form, form};
use crate::answer::Encoded;
use crate::api::Api;
use crate::convert::{self, Ids};
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::pages::Paged;
use crate::params::{RawMetrics, RawSearch, RawTags, TagsPlan, What, check_tag_filter};
use crate::query::Question;
use crate::query_log::{self, QueryLog};
use crate::run::{Progress, TenantTrace, discard};
use crate::schedule::{Scheduled, Submission};
use crate::source::tenant_label;
use crate::stats::QueryStats;
use crate::{answer, partial, query};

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
            let plan_search = || self.plan_search(callers, raw.clone());
            let plan = plan_search()?;
            let submission = Submission::search(&plan, Some(question.response_key("search")));
            let attempt = async |query: &Scheduled<'_>| {
                let plan = query.current_plan(&plan, plan_search)?;
                let (
                    Paged {
                        traces,
                        next,
                        charge,
                    },
                    progress,
                ) = match plan.page {
                    Some(_) => self.page(query, &plan, None).await?,
                    None => self.search(query, &plan).await?.finish().await?,
                };
                let (status, message) =
                    self.search_status(question, form, &progress.gaps, plan.never_matches)?;
                let message = SearchResponse {
                    status,
                    message,
                    traces: self.traces(callers, &traces, plan.legacy).await,
                    metrics: Some(convert::search_metrics(&reported(question, &progress))),
                    next_cursor: next.map_or_else(String::new, |next| next.to_string()),
                };
                discard(traces).await;
                Ok(Encoded::new(
                    answer::search(message, form).await,
                    charge,
                    progress,
                ))
            };
            self.schedule(callers, submission, attempt).await
        };
        lines.end(self.in_time_of(true, work).await)
    }

    /// `status` and `message` of a search or a tag query. Clients that reject unknown JSON members get only the header.
    fn search_status(
        &self,
        question: &Question,
        form: Form,
        gaps: &Gaps,
        never_matches: Option<NeverMatches>,
    ) -> Result<(i32, String), QueryError> {
        let is_strict = self.queries()?.config.search.omits_status || question.is_from_grafana();
        Ok(match form {
            Form::Json if is_strict => partial::status(&Gaps::default()),
            // It may be Tempo's client, which would fail on a complete result for the sake of a remark.
            Form::Json if question.is_from_go_client() => partial::status(gaps),
            _ => partial::search_status(gaps, never_matches),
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
            let key = question.response_key(if instant { "instant" } else { "range" });
            let attempt = async |query: &Scheduled<'_>| {
                let call = query.current_plan(&call, || self.plan_metrics(callers, &raw))?;
                let (outcome, charge, progress) =
                    self.metrics(query, &call).await?.finish().await?;
                let text = if instant {
                    let message = convert::instant(outcome, &reported(question, &progress)).await;
                    let text = json::query_instant(&message, breathe).await;
                    discard(message.series).await;
                    text
                } else {
                    let message = convert::range(outcome, &reported(question, &progress)).await;
                    let text = json::query_range(&message, breathe).await;
                    discard(message.series).await;
                    text
                };
                Ok(Encoded::json(text, charge, progress))
            };
            self.schedule(callers, Submission::metrics(text, &call, key), attempt)
                .await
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
            let attempt = async |query: &Scheduled<'_>| {
                let mut run = self.tags(query, &plan).await?;
                run.advance(None).await?;
                let (progress, found) = (run.progress(), known(&plan, run.into_answer().await));

                let status = self.search_status(question, form, &progress.gaps, None)?;
                let (content_type, body) = tags(
                    &plan,
                    of,
                    &found,
                    &reported(question, &progress),
                    status,
                    form,
                )
                .await;
                discard(found.values).await;
                Ok(Encoded {
                    content_type,
                    parts: vec![body.into()],
                    progress,
                })
            };
            self.schedule(callers, Submission::tags(&raw, &plan), attempt)
                .await
        };
        lines.end(self.in_time_of(true, work).await)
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
) -> (&'static str, Vec<u8>) {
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
            answer::body(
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
            answer::body(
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
            answer::body(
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
            answer::body(&message, json, form).await
        }
    }
}
