//! Searches for the newest or the slowest traces, page by page.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use vivace_engine::{SortPosition, TraceResult};
use vivace_model::TraceId;
use vivace_protocol::internal::Caller;
use vivace_shards::memory::{Charge, Kind, charge};
use vivace_shards::time::{Instant, timeout};

use crate::api::Api;
use crate::error::QueryError;
use crate::jobs::{Remembered, SearchSpec};
use crate::limits::{ANSWER_FACTOR, STREAM_PERIOD};
use crate::metrics::Op;
use crate::params::{Cursor, SearchPlan};
use crate::run::{Page, Progress, Runner, TenantTrace, no_memory};
use crate::schedule::Scheduled;

/// A page that is ready.
pub struct Paged {
    pub traces: Vec<TenantTrace>,
    /// Where the next one begins; None: this is the last.
    pub next: Option<Cursor>,
    /// What the answer needs until it is sent.
    pub charge: Charge,
}

/// Periodically takes the traces that are certain to be on the page.
pub(crate) type InterimSink<'s> =
    dyn Fn(Vec<TenantTrace>, Progress) -> LocalBoxFuture<'s, Result<(), QueryError>> + 's;

impl Api {
    /// The next traces of an order.
    pub(crate) async fn page(
        &self,
        query: &Scheduled<'_>,
        plan: &SearchPlan,
        interim: Option<&InterimSink<'_>>,
    ) -> Result<(Paged, Progress), QueryError> {
        let question = &plan.spec.question;
        let paging = plan.page.unwrap_or_default();
        let mut page = Page::new(question.options, paging.after);
        let mut memory = charge(0, Kind::Query);
        let (mut from, mut progress) = (question.options.from, Progress::default());
        let is_left = loop {
            let mut spec = SearchSpec {
                question: question.clone(),
                remembered: Remembered::default(),
            };
            spec.question.options.limit = page.most_parts();
            spec.question.options.from = from;
            let spec = Rc::new(spec);
            let mut runner = self.search_jobs(query, &spec, plan.empty).await?;
            let round = self.round(
                query.callers,
                &spec,
                &mut runner,
                &mut page,
                &mut memory,
                interim,
            );
            round.await?;
            progress = progress.and(runner.progress());
            match page.next_round() {
                Some(next) => from = Some(next),
                // Jobs that are left may have hidden spans only. So a restricted reader gets a cursor with every full page.
                None => break progress.is_restricted || runner.newest_left().is_some(),
            }
        };
        let next = page.next_page(is_left).filter(|_| paging.has_cursor);
        let next = next.map(|(after, from)| Cursor {
            order: question.options.order,
            start: *question.window.start(),
            end: *question.window.end(),
            after,
            from,
        });
        let bytes = (page.memory_bytes().await as u64).saturating_mul(ANSWER_FACTOR);
        query
            .ticket
            .resize(&mut memory, bytes, 0)
            .await
            .map_err(no_memory)?;
        Ok((
            Paged {
                charge: memory,
                traces: page.answer().await,
                next,
            },
            progress,
        ))
    }

    /// Runs jobs, and evaluates traces whole, until the jobs that are left can't change the page.
    async fn round(
        &self,
        callers: &[Caller],
        spec: &Rc<SearchSpec>,
        runner: &mut Runner<Vec<TraceResult>>,
        page: &mut Page,
        memory: &mut Charge,
        interim: Option<&InterimSink<'_>>,
    ) -> Result<(), QueryError> {
        let source = &self.queries()?.source;
        let mut due = Instant::now() + STREAM_PERIOD;
        loop {
            let is_due = || interim.is_some() && Instant::now() >= due;
            while !page.is_enough(runner.newest_left()) && !is_due() {
                let next = match interim {
                    Some(_) => timeout(due - Instant::now(), runner.next()).await,
                    None => Ok(runner.next().await),
                };
                let Ok(Some(found)) = next else {
                    break;
                };
                let (tenant, found) = found?;
                page.add(tenant, found).await;
                let bytes = page.memory_bytes().await as u64;
                runner.resize(memory, bytes, 0).await.map_err(no_memory)?;
            }
            let newest = runner.newest_left();
            let parts = page.take_parts(newest);
            // The parts that filled the page may have been further ones of traces that are whole already.
            if parts.is_empty() && page.is_enough(newest) {
                return Ok(());
            }
            if let Some(send) = interim.filter(|_| parts.is_empty() && is_due()) {
                let sent = send(page.take_certain(newest), runner.progress());
                runner.during(sent).await?;
                due = Instant::now() + STREAM_PERIOD;
            }
            for (tenant, parts) in parts {
                let Some(caller) = callers.get(tenant) else {
                    continue;
                };
                let (places, parts): (Vec<SortPosition>, Vec<TraceResult>) =
                    parts.into_iter().unzip();
                let ids: Vec<TraceId> = parts.iter().map(|part| part.trace_id).collect();
                let complete = async || {
                    source
                        .complete(caller, Rc::clone(spec), parts.clone())
                        .await
                };
                let whole = runner.during_retries(complete).await?;
                let found_at = ids.into_iter().zip(places).collect();
                page.put_whole(tenant, &found_at, whole);
                vivace_shards::breathe().await;
            }
        }
    }

    /// The jobs of a search of all tenants; none if nothing can match.
    pub(crate) async fn search_jobs(
        &self,
        query: &Scheduled<'_>,
        spec: &Rc<SearchSpec>,
        is_empty: bool,
    ) -> Result<Runner<Vec<TraceResult>>, QueryError> {
        let queries = self.queries()?;
        let mut jobs = Vec::new();
        for caller in query.callers.iter().filter(|_| !is_empty) {
            jobs.push(queries.source.search(caller, Rc::clone(spec)).await?);
        }
        let concurrent = queries.config.search.concurrent_jobs;
        self.runner(query, Op::Search, jobs, (concurrent, true))
    }
}
