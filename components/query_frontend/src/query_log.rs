//! The lines of a query in the log, over HTTP and gRPC alike.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use http::StatusCode;
use vivace_shards::http::Response;
use vivace_shards::time::Instant;

use crate::answer::Encoded;
use crate::error::QueryError;
use crate::execute::TagsOf;
use crate::run::Progress;
use crate::stats::QueryStats;

/// The messages of the lines before and after a query.
pub(crate) type Messages = (&'static str, &'static str);

pub(crate) const SEARCH: Messages = ("search request", "search response");
pub(crate) const JAEGER: Messages = ("jaeger request", "jaeger response");
pub(crate) const CAUSES: Messages = ("causes request", "causes response");

pub(crate) fn of_metrics(is_instant: bool) -> Messages {
    match is_instant {
        true => ("query instant request", "query instant results"),
        false => ("query range request", "query range response"),
    }
}

pub(crate) fn of_tags(of: TagsOf) -> Messages {
    match of {
        TagsOf::Names { .. } => ("search tag request", "search tag response"),
        TagsOf::Values { .. } => ("search tag values request", "search tag values response"),
    }
}

pub(crate) struct QueryLog<'a> {
    messages: Messages,
    tenant: &'a str,
    query: &'a str,
    started: Instant,
    slow_after: Duration,
    stats: Rc<QueryStats>,
    has_ended: Cell<bool>,
}

/// A query whose client has left is dropped where it stands.
impl Drop for QueryLog<'_> {
    fn drop(&mut self) {
        if !self.has_ended.get() {
            self.log(Err(&QueryError::Gone));
        }
    }
}

impl<'a> QueryLog<'a> {
    pub(crate) fn begin(
        slow_after: Duration,
        messages: Messages,
        tenant: &'a str,
        query: &'a str,
    ) -> Self {
        if slow_after.is_zero() {
            tracing::info!(msg = messages.0, tenant, query);
        }
        Self {
            messages,
            tenant,
            query,
            started: Instant::now(),
            stats: QueryStats::current(),
            has_ended: Cell::new(false),
            slow_after,
        }
    }

    pub(crate) fn end(&self, outcome: Result<Encoded, QueryError>) -> Response {
        self.log(outcome.as_ref().map(|encoded| &encoded.progress));
        outcome.map_or_else(|error| error.response(), Encoded::into_response)
    }

    /// A stream's `status_code` is the one that its outcome has over HTTP.
    pub(crate) fn log(&self, outcome: Result<&Progress, &QueryError>) {
        self.has_ended.set(true);
        let mut nothing = Progress::default();
        nothing.cost.inspected_bytes = self.stats.inspected_bytes();
        let progress = outcome.unwrap_or(&nothing);
        let status = outcome.map_or_else(QueryError::status, |_| StatusCode::OK);
        let error = outcome.err().map(QueryError::to_string);
        crate::traced::finished(progress);
        let seconds = self.started.elapsed().as_secs_f64();
        let bytes = progress.cost.inspected_bytes;
        if status.is_server_error() {
            let error = error.as_deref().unwrap_or_default();
            tracing::warn!(
                msg = "query failed",
                of = self.messages.0,
                tenant = self.tenant,
                error
            );
        }
        if self.started.elapsed() < self.slow_after {
            return;
        }
        let (stats, scheduled) = (&self.stats, self.stats.query.borrow());
        let is_of_values = self.messages == of_tags(TagsOf::Values { v1: false });
        stats.is_logged.set(true);
        let [live, blocks, joins] = stats.phases();
        tracing::info!(
            msg = self.messages.1,
            slow_query = (!self.slow_after.is_zero()).then_some(true),
            tenant = self.tenant,
            query = if self.messages == JAEGER {
                &scheduled
            } else {
                self.query
            },
            tag = scheduled
                .strip_suffix(self.query.trim())
                .filter(|_| is_of_values)
                .map(str::trim),
            duration_seconds = seconds,
            cpu_seconds = stats.cpu_time.get().as_secs_f64(),
            request_throughput = bytes as f64 / seconds.max(1e-6),
            total_requests = progress.total_jobs,
            total_blockBytes = progress.block_bytes,
            total_blocks = progress.blocks,
            completed_requests = progress.completed_jobs,
            inspected_bytes = bytes,
            inspected_spans = progress.cost.inspected_spans,
            rollup_spans = progress.cost.sources.rollup_spans,
            projection_spans = progress.cost.sources.projection_spans,
            scanned_spans = progress.cost.scanned_spans(),
            scan_reasons = progress.cost.sources.scan_reasons().join(","),
            strategy = stats.strategies(),
            live_data_seconds = live.time.as_secs_f64(),
            live_data_bytes = live.bytes,
            blocks_seconds = blocks.time.as_secs_f64(),
            blocks_bytes = blocks.bytes,
            joins_seconds = joins.time.as_secs_f64(),
            joins_bytes = joins.bytes,
            status_code = status.as_u16(),
            error = error.as_deref(),
            partial = (!progress.gaps.is_empty()).then(|| progress.gaps.to_string()),
        );
    }
}
