//! Traces by id: finding, putting together, leaving out what was not asked for.

use std::collections::HashSet;

use http::StatusCode;
use vivace_model::View;
use vivace_protocol::internal::{BlockLookup, Caller, Gaps};
use vivace_protocol::tempopb::TraceByIdMetrics;
use vivace_protocol::trace::{CombineOptions, Combined, Fragment, combine_pausing};
use vivace_shards::http::Response;
use vivace_shards::http::response;
use vivace_shards::memory::{self, Kind};
use vivace_shards::time::Instant;

use crate::accept::{self, Form};
use crate::answer;
use crate::api::Api;
use crate::error::QueryError;
use crate::limits::ANSWER_FACTOR;
use crate::mask::Redactor;
use crate::metrics::Op;
use crate::params::{Mode, TraceByIdParams, TraceFilter, parse_trace_by_id};
use crate::partial;
use crate::query::Question;
use crate::source::{Recent, SourceError, is_restricted, tenant_label};
use crate::trace_filter::{self, SpanIds};

/// In a second.
const NANOS: u64 = 1_000_000_000;

/// Of a trace that has more spans than those that are stored.
const CUT: &str =
    "Trace exceeded max_bytes_per_trace when it was received, later spans of it were not stored";

impl Api {
    pub(crate) async fn trace_by_id(
        &self,
        question: &Question,
        callers: &[Caller],
        v2: bool,
    ) -> Response {
        let Question { request, pairs } = question;
        let id = request.params.get("traceID").unwrap_or_default();
        let queries = self.deps.queries.as_ref();
        let max_query_bytes = queries.map_or(0, |queries| queries.config.search.max_query_bytes);
        let params = match parse_trace_by_id(id, pairs, v2, max_query_bytes) {
            Ok(params) => params,
            Err(error) => return response::text(StatusCode::BAD_REQUEST, error.to_string()),
        };
        let form = accept::form(request.header("accept"));
        let joined = tenant_label(callers);
        tracing::info!(msg = "trace id request", tenant = %joined, traceID = %params.trace_id);
        let started = Instant::now();
        let work = self.find_and_answer(callers, &params, v2, form, &joined);
        let response = match self.in_time(work).await {
            Ok(response) => response,
            Err(error) => {
                tracing::warn!(msg = "trace lookup failed", tenant = joined, traceID = %params.trace_id, %error);
                response::text(error.status(), error.to_string())
            }
        };
        tracing::info!(
            msg = "trace id response",
            tenant = %joined,
            traceID = %params.trace_id,
            status_code = response.status().as_u16(),
            duration_seconds = started.elapsed().as_secs_f64(),
        );
        response
    }

    async fn find_and_answer(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        v2: bool,
        form: Form,
        joined: &str,
    ) -> Result<Response, QueryError> {
        self.queue.admit(joined)?;
        let running = self.metrics.begin(joined, Op::Traces);
        let found = self.find(callers, params, v2).await?;
        let answer = if v2 {
            // Counters would tell a hidden trace from an absent one, and a cut that a trace has more spans.
            let metrics = match is_restricted(callers) {
                true => TraceByIdMetrics::default(),
                false => TraceByIdMetrics {
                    inspected_bytes: found.inspected_bytes,
                    backend_reads: found.reads,
                    backend_bytes: found.read_bytes,
                    ..TraceByIdMetrics::default()
                },
            };
            let is_cut = !found.combined.is_empty()
                && callers
                    .iter()
                    .filter(|caller| !caller.policy.is_restricted())
                    .any(|caller| self.deps.traces.is_cut(caller, params.trace_id));
            let mut whole = found.combined.into_response(metrics);
            if is_cut {
                trace_filter::add_reason(&mut whole, CUT);
            }
            if let Some(Filtered { matching, sent }) = found.filtered
                && let Some(filter) = &params.filter
            {
                trace_filter::apply(&mut whole, filter, &matching, &sent);
            }
            if !found.gaps.is_empty() {
                trace_filter::add_reason(&mut whole, &found.gaps.to_string());
            }
            answer::v2(whole, form).await
        } else if found.combined.is_empty() && !found.gaps.is_empty() {
            return Err(partial::maybe_in(&found.gaps).into());
        } else {
            answer::v1(found.combined, form).await
        };
        running.complete(found.inspected_bytes, self.objective);
        Ok(partial::marked(answer, &found.gaps))
    }

    /// The spans that a filter matches, and all there are.
    async fn filter(
        &self,
        filter: &TraceFilter,
        params: &TraceByIdParams,
        fragments: &[Fragment],
    ) -> Result<Filtered, QueryError> {
        let source = &self.queries()?.source;
        let matching = source.matching_spans(&filter.query, params.trace_id, fragments);
        Ok(Filtered {
            matching: matching.await?.into_iter().collect(),
            sent: trace_filter::ids_of(fragments),
        })
    }

    /// Whether a lookup fails for want of live data. What blocks had is an answer if it can say that it is partial, or if it is so old that
    /// no more spans are expected.
    fn needs_live_data(
        &self,
        params: &TraceByIdParams,
        found: &[Fragment],
        has_status: bool,
    ) -> bool {
        let end = match (found.is_empty(), u64::try_from(params.end_seconds)) {
            (true, Ok(seconds @ 1..)) => seconds.saturating_mul(NANOS),
            (true, _) => u64::MAX,
            (false, _) if has_status => return false,
            (false, _) => found.iter().map(last_start).max().unwrap_or(0),
        };
        self.deps.traces.needs_live_data(end)
    }

    /// `has_status`: the answer has a field that says whether it is partial.
    pub(crate) async fn find(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        has_status: bool,
    ) -> Result<Found, QueryError> {
        let mut fragments: Vec<Fragment> = Vec::new();
        let (mut unsampled, mut outlines, mut charges) = (Vec::new(), Vec::new(), Vec::new());
        let (mut reads, mut read_bytes) = (0, 0);
        let (mut gaps, mut outage) = (Gaps::default(), None);
        let mut max_bytes = 0;
        let lookup = BlockLookup {
            trace_id: params.trace_id,
            blocks: params.block_start..=params.block_end,
            start_seconds: params.start_seconds,
            end_seconds: params.end_seconds,
        };
        for caller in callers {
            // A trace of several tenants may be as large as the largest of them allows; 0 is no limit.
            let limit = self.deps.tenants.max_bytes_per_trace(&caller.tenant);
            max_bytes = match (max_bytes, limit) {
                (_, 0) => u64::MAX,
                (so_far, limit) => limit.max(so_far),
            };
            let (whole, mut own) = (caller.before_mask(), Recent::default());
            if matches!(params.mode, Mode::All | Mode::Recent) {
                own = self
                    .deps
                    .traces
                    .find_recent(&whole, params.trace_id)
                    .await?;
            }
            if matches!(params.mode, Mode::All | Mode::Blocks) {
                let found = self.deps.traces.find_in_blocks(&whole, &lookup).await?;
                own.fragments.extend(found.fragments);
                own.gaps.merge(&found.gaps);
                reads += found.reads;
                read_bytes += found.read_bytes;
            }
            if let Some(restriction) = caller.policy.restriction() {
                let mut redactor = Redactor::new(restriction)?;
                own.fragments = redactor.visible(own.fragments).await?;
                own.unsampled = redactor.visible(own.unsampled).await?;
                own.gaps.forget_limited();
                let (hidden, charge) = redactor.into_outlines();
                outlines.extend(hidden);
                charges.push(charge);
            }
            fragments.extend(own.fragments);
            unsampled.extend(own.unsampled);
            gaps.merge(&own.gaps);
            outage = outage.or(own.outage);
        }
        add_missing(&mut fragments, unsampled).await;
        add_missing(&mut fragments, outlines).await;
        if let Some(error) = outage
            && self.needs_live_data(params, &fragments, has_status)
        {
            return Err(error.into());
        }
        if max_bytes == u64::MAX {
            max_bytes = 0;
        }
        let inspected_bytes: u64 = fragments.iter().map(fragment_bytes).sum();
        let needed = inspected_bytes * ANSWER_FACTOR;
        let _charge = memory::try_charge(needed, Kind::Query).map_err(|over| {
            SourceError::Busy(format!("not enough memory for this trace: {over}"))
        })?;
        let filtered = match &params.filter {
            Some(filter) if !fragments.is_empty() => {
                Some(self.filter(filter, params, &fragments).await?)
            }
            _ => None,
        };
        let options = CombineOptions::trace_by_id(max_bytes);
        let combined = combine_pausing(&fragments, options, vivace_shards::breathe).await;
        Ok(Found {
            combined,
            gaps,
            filtered,
            inspected_bytes,
            reads,
            read_bytes,
        })
    }
}

/// Adds the spans of `more` that are not in `fragments`.
async fn add_missing(fragments: &mut Vec<Fragment>, more: Vec<Fragment>) {
    if more.is_empty() {
        return;
    }
    let key = |view: &View<'_>, row| (view.span(row).span_id(), view.span(row).kind());
    let mut stored = HashSet::new();
    for fragment in fragments.iter() {
        let view = fragment.batch.view();
        stored.extend(fragment.rows.clone().map(|row| key(&view, row)));
        vivace_shards::breathe().await;
    }
    for fragment in more {
        let view = fragment.batch.view();
        let rows = fragment.rows.clone();
        let missing: Vec<usize> = rows
            .filter(|row| !stored.contains(&key(&view, *row)))
            .collect();
        let runs = missing.chunk_by(|row, next| row + 1 == *next);
        fragments.extend(runs.map(|run| Fragment {
            batch: fragment.batch.clone(),
            rows: run[0]..run[0] + run.len(),
        }));
        vivace_shards::breathe().await;
    }
}

struct Filtered {
    matching: SpanIds,
    sent: SpanIds,
}

pub(crate) struct Found {
    pub combined: Combined,
    pub gaps: Gaps,
    filtered: Option<Filtered>,
    pub inspected_bytes: u64,
    reads: u64,
    read_bytes: u64,
}

/// When the last span of a fragment starts, in Unix nanoseconds.
fn last_start(fragment: &Fragment) -> u64 {
    let view = fragment.batch.view();
    let starts = view.start_unix_nanos();
    let rows = fragment.rows.clone();
    rows.map(|row| starts.get(row)).max().unwrap_or(0)
}

/// The share of a batch that a fragment is, in bytes: by rows.
fn fragment_bytes(fragment: &Fragment) -> u64 {
    let spans = fragment.batch.view().span_count().max(1) as u64;
    fragment.batch.as_bytes().len() as u64 * fragment.rows.len() as u64 / spans
}
