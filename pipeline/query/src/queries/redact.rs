//! What a redaction is about to remove: everywhere, live data included.

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use vivace_boxed::boxed;
use vivace_engine::AnswerOptions;
use vivace_model::TraceId;
use vivace_protocol::backend_work::Criteria;
use vivace_protocol::internal::{Caller, Question, SearchQuestion, TraceSet};
use vivace_query_frontend::{Need, SourceError};
use vivace_redaction::Redaction;

use super::search::traces;
use super::source::Queries;
use super::view::Live;

/// Traces that one redaction removes: every query has to know them until it is done.
const TRACES_MOST: usize = 1_000_000;

/// Jobs that run at once on each shard.
const JOBS_PER_SHARD: usize = 2;

impl Queries {
    /// Finds the traces that are meant, and how far the ingest log has spans of theirs.
    #[boxed]
    pub async fn to_redact(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<Redaction, SourceError> {
        let caller = &Caller::unrestricted(tenant);
        let traces = match criteria {
            Criteria::TraceIds(ids) => ids.iter().map(|id| TraceId(*id)).collect(),
            Criteria::Query { text, window } => self.matching(caller, text, *window).await?,
        };
        let mut redaction = Redaction {
            traces,
            ..Redaction::default()
        };
        let (blocks, live, _) = self.inner.places(caller, Need::Everything).await?;
        redaction.log = blocks.commits.log;
        match live {
            Live::Here(snapshots) => {
                for one in snapshots.iter().flat_map(|snapshot| &snapshot.batches) {
                    redaction.note(one.partition, one.offset, &one.batch);
                    vivace_shards::breathe().await;
                }
            }
            // Any of it may have some of their spans.
            Live::Elsewhere(live) => {
                let ranges = live.iter().flat_map(|live| &live.ranges);
                let until = ranges.map(|range| (range.partition, range.to));
                redaction.until.extend(until);
            }
        }
        Ok(redaction)
    }

    /// Traces with a span that matches, wherever the span is. Fails if a block or partition can't be read.
    async fn matching(
        &self,
        caller: &Caller,
        query: &str,
        window: Option<(i64, i64)>,
    ) -> Result<TraceSet, SourceError> {
        let inner = &self.inner;
        let nanos = |time| u64::try_from(time).unwrap_or(0);
        let window = window.map_or(0..=u64::MAX, |(start, end)| nanos(start)..=nanos(end));
        let question = SearchQuestion {
            query: query.into(),
            window: window.clone(),
            options: AnswerOptions {
                spans_per_set: 1,
                ..AnswerOptions::default()
            },
        };
        let mut all = TraceSet::default();
        // Spans move from samplers to live data, so samplers are asked first.
        if let Some(samplers) = self.samplers_of(&caller.tenant) {
            let recent = samplers.matching(&caller.tenant, &question).await;
            all.extend(recent.map_err(|error| SourceError::Unavailable(error.to_string()))?);
        }
        let job = inner.job(caller, Question::Search(question));
        let held = inner
            .view(caller, &window, |_| true, Need::Everything)
            .await?;
        let target = inner.search.target_bytes;
        let jobs = inner.jobs(job, held, target, traces).await?.jobs;
        // In their order: the last ones wait for the others.
        let found = stream::iter(jobs.iter().map(|job| (job.run)()));
        let mut found = found.buffer_unordered(JOBS_PER_SHARD * inner.workers.count());
        loop {
            if all.len() > TRACES_MOST {
                return Err(SourceError::Failed(format!(
                    "the query matches more than {TRACES_MOST} traces, the limit for one redaction; narrow its time range"
                )));
            }
            match found.try_next().await? {
                Some((some, _)) => all.extend(some.into_iter().map(|trace| trace.trace_id)),
                None => return Ok(all),
            }
        }
    }
}
