//! `/api/causes`: summarizes two sets of traces, given or on both sides of a change, and ranks the services that explain their difference.

use std::time::Duration;

use chrono::DateTime;
use serde::Serialize;
use vivace_causes::{
    Change, Deploy, Report, Status, Summary, find_change, rank, rank_at_guess, service_name,
};
use vivace_protocol::internal::{Caller, CausesQuestion, TraceSelection};
use vivace_shards::http::Response;
use vivace_shards::memory::{Charge, Kind, charge, try_charge};
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::unix_nanos;
use vivace_shards::{breathe, side};

use crate::accept::{Form, form};
use crate::answer::Encoded;
use crate::api::Api;
use crate::config::nanos;
use crate::error::QueryError;
use crate::jobs::{FrontendJobs, TraceOrigin};
use crate::metrics::Op;
use crate::params::{CausesCall, plan_causes};
use crate::query::{self, Question};
use crate::query_log::{self, QueryLog};
use crate::run::{Progress, no_memory};
use crate::schedule::{Scheduled, Submission};
use crate::source::{TraceSourceError, tenant_label};
use crate::traced;

/// A side with more traces is sampled down to about as many.
const MOST_TRACES: f64 = 200_000.0;
/// The share of a side's traces that is counted to estimate their number.
const PILOT_RATE: f64 = 1.0 / 64.0;
/// Spans of a trace that ended within this time may still be on their way. SDKs export every 5 s.
const SETTLING: Duration = Duration::from_secs(10);
/// Larger summaries are merged and ranked beside the shard.
const ROWS_ON_THE_SHARD: usize = 1024;
/// Of the critical path, in a response for a language model.
const ROWS_FOR_MODELS: usize = 10;
const SECOND: u64 = 1_000_000_000;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    #[serde(flatten)]
    report: Report,
    /// Unix seconds, as the parameters take them.
    start: u64,
    end: u64,
    baseline_start: u64,
    baseline_end: u64,
    sample_rate: f64,
    baseline_sample_rate: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    partial: Option<String>,
    #[serde(flatten)]
    found: Option<FoundChange>,
}

/// With `baseline=auto`, if the status is `changed`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FoundChange {
    changed_at: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_at: Option<u64>,
    deploys: Vec<Deploy>,
}

impl Answer {
    fn new(report: Report, [baseline, observed]: [&TraceSelection; 2], rates: [f64; 2]) -> Self {
        Self {
            report,
            start: observed.window.start() / SECOND,
            end: observed.window.end() / SECOND,
            baseline_start: baseline.window.start() / SECOND,
            baseline_end: baseline.window.end() / SECOND,
            baseline_sample_rate: rates[0],
            sample_rate: rates[1],
            partial: None,
            found: None,
        }
    }

    fn add_change(
        &mut self,
        Change {
            start,
            end,
            mut deploys,
            ..
        }: Change,
    ) {
        let causes = &self.report.causes;
        let place = |deploy: &Deploy| {
            causes
                .iter()
                .position(|cause| cause.service == deploy.service)
        };
        deploys.sort_by_key(|deploy| place(deploy).unwrap_or(usize::MAX));
        let time =
            |seconds: u64| DateTime::from_timestamp(seconds.cast_signed(), 0).unwrap_or_default();
        let message = &mut self.report.message;
        *message += &format!(" The change began at {}", time(start));
        *message += &end.map_or(".".to_owned(), |end| {
            format!(" and ended at {}.", time(end))
        });
        if let Some(Deploy {
            service,
            version,
            first_seen_at,
        }) = deploys.first()
        {
            let (service, first) = (service_name(service), time(*first_seen_at));
            *message += &format!(" Version {version} of {service} first appeared at {first}.");
        }
        self.found = Some(FoundChange {
            changed_at: start,
            ended_at: end,
            deploys,
        });
    }
}

type Rank = fn(&Summary, &Summary) -> Report;

/// The summary of one side, and its memory.
struct Summarized {
    summary: Summary,
    charge: Charge,
}

async fn by_size<T: Send + 'static>(
    rows: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, QueryError> {
    if rows <= ROWS_ON_THE_SHARD {
        return Ok(work());
    }
    beside_the_shard(work).await
}

async fn beside_the_shard<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, QueryError> {
    side::blocking(work).await.map_err(|error| {
        TraceSourceError::Unavailable(format!("failed to compare the traces: {error}")).into()
    })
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

impl Api {
    pub(crate) async fn answer_causes(&self, question: &Question, callers: &[Caller]) -> Response {
        let (text, joined) = (query::first(&question.pairs, "q"), tenant_label(callers));
        let lines = QueryLog::begin(self.slow_after(), query_log::CAUSES, &joined, text);
        traced::asked(callers, text);
        let work = async {
            let config = &self.queries()?.config;
            let plan = || {
                Ok(plan_causes(
                    &question.pairs,
                    config.search.max_query_bytes,
                    self.search_bounds(callers)?,
                )?)
            };
            let call = plan()?;
            let (CausesCall::Sides([_, traces]) | CausesCall::Auto(traces)) = &call;
            let submission = Submission {
                op: Op::Metrics,
                text: format!("causes {}", traces.query).into(),
                range: traces.window.clone(),
                key: Some(question.response_key("causes")),
            };
            let attempt = async |query: &Scheduled<'_>| {
                let mut progress = Progress::default();
                let settled = unix_nanos().saturating_sub(nanos(SETTLING));
                let mut found = match &*query.current_plan(&call, plan)? {
                    CausesCall::Sides(sides) => {
                        self.rank_causes(query, (sides, rank), settled, &mut progress)
                            .await?
                    }
                    CausesCall::Auto(traces) => {
                        self.rank_change(query, traces, settled, &mut progress)
                            .await?
                    }
                };
                found.partial = (!progress.gaps.is_empty()).then(|| progress.gaps.to_string());
                if form(question.request.header("accept")) == Form::Llm {
                    found.report.critical_path.truncate(ROWS_FOR_MODELS);
                }
                let body = serde_json::to_vec(&found);
                let body = body.map_err(|error| TraceSourceError::Failed(error.to_string()))?;
                let charge = try_charge(body.capacity() as u64, Kind::Query).map_err(no_memory)?;
                count(found.report.status);
                Ok(Encoded::json(body, charge, progress))
            };
            self.schedule(callers, submission, attempt).await
        };
        lines.end(self.in_time(work).await)
    }

    /// Looks for the change among stored traces only, so that the border to the samplers' recent ones is none.
    async fn rank_change(
        &self,
        query: &Scheduled<'_>,
        traces: &TraceSelection,
        settled: u64,
        progress: &mut Progress,
    ) -> Result<Answer, QueryError> {
        let question = CausesQuestion {
            traces: traces.clone(),
            is_timeline: true,
            ..CausesQuestion::all(0..=0, settled)
        };
        let Summarized { summary, charge } = self.summarize(query, &question, progress).await?;
        let (first, last) = traces.window.clone().into_inner();
        let first = summary
            .earliest_start()
            .map_or(first, |earliest| first.max(earliest - earliest % SECOND));
        let unchanged = Report::without_change(&summary);
        let Some(change) = beside_the_shard(move || find_change(&summary)).await? else {
            return Ok(Answer::new(unchanged, [traces; 2], [1.0; 2]));
        };
        drop(charge);
        let start = change.start * SECOND;
        let end = change.end.map_or(last, |end| last.min(end * SECOND - 1));
        let sides = [first..=start.saturating_sub(1), start..=end].map(|window| TraceSelection {
            query: traces.query.clone(),
            window,
        });
        let rank = if change.is_clear { rank } else { rank_at_guess };
        let mut answer = self
            .rank_causes(query, (&sides, rank), settled, progress)
            .await?;
        match answer.report.status {
            Status::Changed => answer.add_change(change),
            Status::Unchanged if change.is_clear => {}
            _ => answer = Answer::new(unchanged, [traces; 2], [1.0; 2]),
        }
        Ok(answer)
    }

    async fn rank_causes(
        &self,
        query: &Scheduled<'_>,
        ([baseline, observed], rank): (&[TraceSelection; 2], Rank),
        settled: u64,
        progress: &mut Progress,
    ) -> Result<Answer, QueryError> {
        let (own, other) = (&baseline.window, &observed.window);
        let overlaps = own.start() <= other.end() && other.start() <= own.end();
        let question = |traces: &TraceSelection, except: Option<&TraceSelection>| CausesQuestion {
            traces: traces.clone(),
            except: except.cloned(),
            settled,
            sample_rate: 1.0,
            is_timeline: false,
        };
        let of_observed = self.sampled(query, question(observed, None), progress);
        let (after, sample_rate) = of_observed.await?;
        let of_baseline = question(baseline, overlaps.then_some(observed));
        let of_baseline = self.sampled(query, of_baseline, progress);
        let (before, baseline_sample_rate) = of_baseline.await?;

        let summaries = [before.summary, after.summary];
        // Ranking makes tables of references, and at most one copy.
        let bytes = summaries.iter().map(Summary::memory_bytes).sum::<usize>();
        let _ranking = try_charge(bytes as u64, Kind::Query).map_err(no_memory)?;
        let rows = summaries.iter().map(Summary::rows).sum();
        let mut report = by_size(rows, move || rank(&summaries[0], &summaries[1])).await?;
        for (rate, side) in [
            (sample_rate, "the traces"),
            (baseline_sample_rate, "the baseline"),
        ] {
            if rate < 1.0 {
                let percent = 100.0 * rate;
                report.message += &format!(" Used a sample of {percent:.2}% of {side}.");
            }
        }
        Ok(Answer::new(
            report,
            [baseline, observed],
            [baseline_sample_rate, sample_rate],
        ))
    }

    /// The summary of a bounded sample, and its rate. The rate depends only on which traces are selected, not on where they are stored.
    async fn sampled(
        &self,
        query: &Scheduled<'_>,
        mut question: CausesQuestion,
        progress: &mut Progress,
    ) -> Result<(Summarized, f64), QueryError> {
        let pilot = CausesQuestion {
            settled: 0,
            sample_rate: PILOT_RATE,
            ..question.clone()
        };
        let counted = self
            .summarize(query, &pilot, progress)
            .await?
            .summary
            .traces();
        question.sample_rate = MOST_TRACES / (counted as f64 / PILOT_RATE).max(MOST_TRACES);
        let summarized = self.summarize(query, &question, progress).await?;
        Ok((summarized, question.sample_rate))
    }

    /// Takes each trace from one source: from the samplers if it starts with the earliest that they have, or later.
    async fn summarize(
        &self,
        query: &Scheduled<'_>,
        question: &CausesQuestion,
        progress: &mut Progress,
    ) -> Result<Summarized, QueryError> {
        let source = &self.queries()?.source;
        let mut all = Summarized {
            summary: Summary::default(),
            charge: charge(0, Kind::Query),
        };
        for caller in query.callers {
            let mut question = question.clone();
            if !question.is_timeline {
                let recent = source.summaries(caller, question.clone(), TraceOrigin::Recent);
                let recent = self.add_summaries(query, recent.await?, &mut all, progress);
                if let Some(earliest) = recent.await? {
                    let window = &mut question.traces.window;
                    *window = *window.start()..=earliest.saturating_sub(1);
                }
            }
            let stored = source.summaries(caller, question, TraceOrigin::Stored);
            self.add_summaries(query, stored.await?, &mut all, progress)
                .await?;
        }
        Ok(all)
    }

    /// Runs the jobs. Returns the earliest start of their traces.
    async fn add_summaries(
        &self,
        query: &Scheduled<'_>,
        jobs: FrontendJobs<Box<Summary>>,
        all: &mut Summarized,
        progress: &mut Progress,
    ) -> Result<Option<u64>, QueryError> {
        if jobs.stage.jobs.is_empty() && jobs.stage.next.is_none() {
            progress.gaps.merge(&jobs.gaps.get());
            return Ok(None);
        }
        let concurrent = self.queries()?.config.metrics.concurrent_jobs;
        let mut runner = self.runner(query, Op::Metrics, vec![jobs], (concurrent, false))?;
        let mut earliest = None;
        while let Some(found) = runner.next().await {
            let part = found?.1;
            earliest = earliest.into_iter().chain(part.earliest_start()).min();
            let mut sum = std::mem::take(&mut all.summary);
            let merged = by_size(part.rows(), move || {
                sum.merge(&part);
                sum
            });
            all.summary = runner.during(merged).await?;
            let bytes = all.summary.memory_bytes() as u64;
            runner
                .resize(&mut all.charge, bytes, 0)
                .await
                .map_err(no_memory)?;
            breathe().await;
        }
        *progress = std::mem::take(progress).and(runner.progress());
        Ok(earliest)
    }
}
