//! `/api/causes`: summarizes two sets of traces, given or on both sides of a change, and ranks the services that explain their difference.

mod changes;
mod sides;
mod summaries;

use std::time::Duration;

use serde::Serialize;
use vivace_causes::{AttributeReport, Status, SummaryDialect};
use vivace_protocol::internal::Caller;
use vivace_shards::http::Response;
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::unix_nanos;

use self::sides::Ranking;
use self::summaries::Analysis;
use crate::accept::{Form, form};
use crate::answer::Encoded;
use crate::api::Api;
use crate::config::nanos;
use crate::error::QueryError;
use crate::metrics::Op;
use crate::params::{CausesCall, CausesRoute, plan_causes};
use crate::query::{self, Question};
use crate::query_log::{self, QueryLog};
use crate::run::{Progress, no_memory};
use crate::schedule::{Scheduled, Submission};
use crate::source::{TraceSourceError, tenant_label};
use crate::traced;

/// Spans of a trace that ended within this time may still be on their way. SDKs export every 5 s.
const SETTLING: Duration = Duration::from_secs(10);
const SECOND: u64 = 1_000_000_000;

#[derive(Serialize)]
struct Answer {
    #[serde(flatten)]
    found: Found,
    #[serde(skip_serializing_if = "Option::is_none")]
    partial: Option<String>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Found {
    Ranking(Box<Ranking>),
    Attributes(AttributeReport),
}

fn count(status: Status) {
    let label = match status {
        Status::Changed => "changed",
        Status::Unchanged => "unchanged",
        Status::InsufficientData => "insufficient_data",
    };
    let help = "Responses of /api/causes, by their status.";
    let responses = counter_vec("vivace_query_frontend_causes_total", help, &["status"]);
    responses.with_label_values(&[label]).inc();
}

impl Analysis<'_> {
    async fn answer(&mut self, call: &CausesCall) -> Result<Found, QueryError> {
        loop {
            let ranking = match call {
                CausesCall::Sides(sides) => self.rank_given(sides).await,
                CausesCall::Auto(traces, nearest) => self.rank_changes(traces, *nearest).await,
                CausesCall::Attributes(sides) => {
                    return self.compare_attributes(sides).await.map(Found::Attributes);
                }
            };
            match ranking {
                // All parts of both sides have to be summarized alike, so it starts over.
                Err(QueryError::Source(TraceSourceError::Unsupported(_)))
                    if self.dialect != SummaryDialect::Release03 =>
                {
                    self.dialect = self.dialect.previous()
                }
                ranking => return Ok(Found::Ranking(Box::new(ranking?))),
            }
        }
    }
}

impl Api {
    pub(crate) async fn answer_causes(
        &self,
        route: CausesRoute,
        question: &Question,
        callers: &[Caller],
    ) -> Response {
        let (text, joined) = (query::first(&question.pairs, "q"), tenant_label(callers));
        let lines = QueryLog::begin(self.slow_after(), query_log::CAUSES, &joined, text);
        traced::asked(callers, text);
        let work = async {
            let config = &self.queries()?.config;
            let plan = || {
                Ok(plan_causes(
                    route,
                    &question.pairs,
                    config.search.max_query_bytes,
                    self.search_bounds(callers)?,
                )?)
            };
            let call = plan()?;
            let (name, traces) = match &call {
                CausesCall::Sides([_, traces]) | CausesCall::Auto(traces, _) => ("causes", traces),
                CausesCall::Attributes([_, traces]) => ("attributes", traces),
            };
            let submission = Submission {
                op: Op::Metrics,
                text: format!("{name} {}", traces.query).into(),
                range: traces.window.clone(),
                reads_beyond_range: true,
                key: Some(question.response_key(name)),
            };
            let attempt = async |query: &Scheduled<'_>| {
                let mut analysis = Analysis {
                    api: self,
                    query,
                    settled: unix_nanos().saturating_sub(nanos(SETTLING)),
                    dialect: SummaryDialect::Current,
                    progress: Progress::default(),
                };
                let mut found = analysis.answer(&*query.current_plan(&call, plan)?).await?;
                if let (Found::Ranking(ranking), Form::Llm) =
                    (&mut found, form(question.request.header("accept")))
                {
                    ranking.shorten_for_models();
                }
                let progress = analysis.progress;
                let answer = Answer {
                    found,
                    partial: (!progress.gaps.is_empty()).then(|| progress.gaps.to_string()),
                };
                let body = serde_json::to_vec(&answer)
                    .map_err(|error| TraceSourceError::Failed(error.to_string()))?;
                let charge = try_charge(body.capacity() as u64, Kind::Query).map_err(no_memory)?;
                if let Found::Ranking(ranking) = answer.found {
                    count(ranking.report.status);
                }
                Ok(Encoded::json(body, charge, progress))
            };
            self.schedule(callers, submission, attempt).await
        };
        lines.end(self.in_time(work).await)
    }
}
