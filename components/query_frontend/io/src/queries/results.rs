//! What jobs have found in blocks, in the cache of the role `frontend-search`. A block never changes: whoever asks the same of it gets the same.

use std::ops::RangeInclusive;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use vivace_block::BlockMeta;
use vivace_cache::{Caches, Role};
use vivace_protocol::internal::{Cost, QueryJob, Question, Source, wire};
use vivace_querier::JobAnswer;
use vivace_query_frontend::TraceSourceError;

use super::limits::NANOS_PER_SECOND;
use super::source::Inner;
use super::workers::partial;

impl Inner {
    /// Runs a job on a unit of a view, or finds what it has found before.
    pub(super) async fn run_unit(
        &self,
        job: &Arc<QueryJob>,
        source: Source,
    ) -> Result<JobAnswer, TraceSourceError> {
        let Some((caches, asked, name)) = self.remembered(job, &source) else {
            return self.run(job, source).await;
        };
        if let Some(message) = caches.get(Role::FrontendSearch, &name).await
            && let Ok(mut answer) = partial(&self.querier, job, &message)
        {
            // Nothing was looked at.
            answer.partial.cost = Cost::default();
            return Ok(answer);
        }
        let answer = self.run(&asked, source).await?;
        if let Ok(message) = wire::encode_partial(&answer.partial) {
            caches.put(Role::FrontendSearch, &name, message);
        }
        Ok(answer)
    }

    /// Where the answer to a job would be, and the job as it is asked for that. None: it has to run.
    fn remembered(
        &self,
        job: &Arc<QueryJob>,
        source: &Source,
    ) -> Option<(&Caches, Arc<QueryJob>, String)> {
        let caches = self.caches.as_ref()?;
        let (Source::Block { meta, .. } | Source::SortKeys { meta, .. }) = source else {
            return None;
        };
        // What it leaves to others changes with all other blocks, live data and redactions.
        if !job.apart.is_empty() {
            return None;
        }
        let job = of_block(job, meta)?;
        let asked = wire::encode_job(&job, source).ok()?;
        // All that the answer depends on: the message, which has tenant, question, policy and block, and the program.
        let asked = BASE64.encode(asked);
        let name = format!("job:{}:{asked}", self.build);
        Some((caches, job, name))
    }
}

/// The same job for all ranges that the block lies in. None: its range is seldom the same twice.
fn of_block(job: &Arc<QueryJob>, meta: &BlockMeta) -> Option<Arc<QueryJob>> {
    let own = range_of(meta);
    let mut question = job.question.clone();
    match &mut question {
        Question::Search(search) => {
            // Of others it is not known whether all of their spans are in the range that they name.
            let is_exact = meta.expires_by_default();
            let (start, end) = (*search.window.start(), *search.window.end());
            if is_exact && start <= *own.start() && end >= *own.end() {
                search.window = own;
            }
        }
        // The range has chosen the blocks, and means nothing to a job.
        Question::Tags(tags) => tags.window = own,
        Question::Metrics(_) | Question::Causes(_) => return None,
    }
    Some(Arc::new(QueryJob {
        question,
        ..QueryJob::clone(job)
    }))
}

/// Unix nanoseconds, in whole seconds: metas may be cut to them.
fn range_of(meta: &BlockMeta) -> RangeInclusive<u64> {
    let seconds = |value: i64| u64::try_from(value).unwrap_or(0);
    let start = seconds(meta.start_time.timestamp());
    let end = seconds(meta.end_time.timestamp()).saturating_add(1);
    start.saturating_mul(NANOS_PER_SECOND)..=end.saturating_mul(NANOS_PER_SECOND)
}
