//! Traces by id: finding, putting together, leaving out what was not asked for.

use std::collections::HashSet;

use futures_util::future::try_join;
use http::StatusCode;
use vivace_model::TraceId;
use vivace_protocol::internal::{BlockLookup, Caller, Gaps};
use vivace_protocol::tempopb::TraceByIdMetrics;
use vivace_protocol::trace::{CombineOptions, Combined, Fragment, combine_pausing};
use vivace_shards::http::Response;
use vivace_shards::http::response;
use vivace_shards::memory::{self, Kind};
use vivace_shards::time::Instant;

use crate::accept;
use crate::answer;
use crate::api::Api;
use crate::error::QueryError;
use crate::external::{self, Fetched};
use crate::limits::ANSWER_FACTOR;
use crate::mask::Redactor;
use crate::metrics::Op;
use crate::params::{
    BadParameter, LookupMode, Pairs, Pruning, TraceByIdParams, TraceFilter, parse_pruning,
    parse_trace_by_id,
};
use crate::query::Question;
use crate::source::{Recent, TraceSourceError, is_restricted, tenant_label};
use crate::trace_filter::{self, SpanIds};
use crate::traced;
use crate::{partial, prune};

/// In a second.
const NANOS: u64 = 1_000_000_000;

/// Of a trace that has more spans than those that are stored.
pub(crate) const CUT: &str =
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
        let params = parse_trace_by_id(id, pairs, v2, max_query_bytes);
        let params = params.and_then(|params| Ok((params, self.pruning(callers, pairs, v2)?)));
        let (params, pruning) = match params {
            Ok(params) => params,
            Err(error) => return response::text(StatusCode::BAD_REQUEST, error.to_string()),
        };
        let joined = tenant_label(callers);
        tracing::info!(msg = "trace id request", tenant = %joined, traceID = %params.trace_id);
        let started = Instant::now();
        let work = self.find_and_answer(question, callers, &params, pruning, v2, &joined);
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

    /// None unless it is asked for, and enabled for all tenants of the request.
    fn pruning(
        &self,
        callers: &[Caller],
        pairs: &Pairs,
        v2: bool,
    ) -> Result<Option<Pruning>, BadParameter> {
        let Some(queries) = self.deps.queries.as_ref().filter(|_| v2) else {
            return Ok(None);
        };
        let is_enabled = |caller: &Caller| {
            let own = self
                .deps
                .limits
                .of(&caller.tenant)
                .limits
                .read
                .span_pruning_enabled;
            own.unwrap_or(queries.config.span_pruning)
        };
        match callers.iter().all(is_enabled) {
            true => parse_pruning(pairs, queries.config.span_pruning_by_default),
            false => Ok(None),
        }
    }

    /// Whether spans of the trace were left out when they came, and the reader may know.
    pub(crate) fn is_cut(&self, callers: &[Caller], trace_id: TraceId) -> bool {
        let mut unrestricted = callers
            .iter()
            .filter(|caller| !caller.policy.is_restricted());
        unrestricted.any(|caller| self.deps.traces.is_cut(caller, trace_id))
    }

    async fn find_and_answer(
        &self,
        question: &Question,
        callers: &[Caller],
        params: &TraceByIdParams,
        pruning: Option<Pruning>,
        v2: bool,
        joined: &str,
    ) -> Result<Response, QueryError> {
        let form = accept::form(question.request.header("accept"));
        self.queue.admit(joined)?;
        let running = self.metrics.begin(joined, Op::Traces);
        let found = self.find(callers, params, v2).await?;
        let answer = if v2 {
            // Counters would tell a hidden trace from an absent one, and a cut that a trace has more spans.
            let mut metrics = TraceByIdMetrics::default();
            if !is_restricted(callers) {
                metrics.inspected_bytes = found.inspected_bytes;
                if question.wants_all_stats() {
                    metrics.backend_reads = found.reads;
                    metrics.backend_bytes = found.read_bytes;
                }
            }
            let is_cut = !found.combined.is_empty() && self.is_cut(callers, params.trace_id);
            let mut whole = found.combined.into_response(metrics);
            if is_cut {
                trace_filter::add_reason(&mut whole, CUT);
            }
            if let Some(Filtered { matching, sent }) = found.filtered
                && let Some(filter) = &params.filter
            {
                trace_filter::apply(&mut whole, filter, &matching, &sent);
            }
            if let Some(pruning) = &pruning {
                prune::apply(&mut whole, pruning).await;
            }
            if !found.gaps.is_empty() {
                trace_filter::add_reason(&mut whole, &found.gaps.to_string());
            }
            if let Some(why) = &found.external_failure {
                trace_filter::add_reason(&mut whole, why);
            }
            answer::v2(whole, form).await
        } else {
            found.check_absence()?;
            answer::v1(found.combined, form).await
        };
        running.complete(found.inspected_bytes, self.objective);
        let answer = partial::marked(answer, &found.gaps);
        Ok(match found.external_failure {
            Some(_) => partial::lacking(answer, external::NAME),
            None => answer,
        })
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
        traced::asked(callers, "");
        let mut fragments: Vec<Fragment> = Vec::new();
        let (mut unsampled, mut outlines, mut charges) = (Vec::new(), Vec::new(), Vec::new());
        let (mut reads, mut read_bytes) = (0, 0);
        let (mut gaps, mut outage, mut external_failure) = (Gaps::default(), None, None);
        let mut max_bytes = 0;
        let lookup = BlockLookup {
            trace_id: params.trace_id,
            blocks: params.block_start..=params.block_end,
            start_seconds: params.start_seconds,
            end_seconds: params.end_seconds,
        };
        for caller in callers {
            // A trace of several tenants may be as large as the largest of them allows; 0 is no limit.
            let limit = self.deps.limits.of(&caller.tenant).max_bytes_per_trace;
            max_bytes = match (max_bytes, limit) {
                (_, 0) => u64::MAX,
                (so_far, limit) => limit.max(so_far),
            };
            let stored = async {
                let (whole, mut own) = (caller.before_mask(), Recent::default());
                if matches!(params.mode, LookupMode::All | LookupMode::Recent) {
                    own = traced::step(
                        "query.find_recent",
                        self.deps.traces.find_recent(&whole, params.trace_id),
                    )
                    .await?;
                }
                if matches!(params.mode, LookupMode::All | LookupMode::Blocks) {
                    let found = traced::step(
                        "query.find_in_blocks",
                        self.deps.traces.find_in_blocks(&whole, &lookup),
                    )
                    .await?;
                    own.fragments.extend(found.fragments);
                    own.gaps.merge(&found.gaps);
                    reads += found.reads;
                    read_bytes += found.read_bytes;
                }
                Ok(own)
            };
            let (mut own, fetched) =
                try_join(stored, self.find_external(caller, params, limit)).await?;
            // As with spans before sampling, a stored copy goes first. They are masked with the others.
            own.unsampled.extend(fetched.fragments);
            charges.extend(fetched.charge);
            external_failure = external_failure.or(fetched.failure);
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
            TraceSourceError::Busy(format!("not enough memory for this trace: {over}"))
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
            external_failure,
            filtered,
            inspected_bytes,
            reads,
            read_bytes,
        })
    }

    /// A failure of the endpoint makes the answer partial, unless nothing else was asked.
    async fn find_external(
        &self,
        caller: &Caller,
        params: &TraceByIdParams,
        max_bytes: u64,
    ) -> Result<Fetched, TraceSourceError> {
        let Some(external) = self.deps.external.as_ref().filter(|_| params.external) else {
            return Ok(Fetched::default());
        };
        // On the heap: most lookups don't need the state of a connection.
        let fetched = Box::pin(external.find(caller, params, max_bytes)).await;
        match (params.mode, &fetched.failure) {
            (LookupMode::External, Some(why)) => Err(TraceSourceError::Failed(why.clone())),
            _ => Ok(fetched),
        }
    }
}

/// Adds the spans of `more` that are not in `fragments`.
async fn add_missing(fragments: &mut Vec<Fragment>, more: Vec<Fragment>) {
    if more.is_empty() {
        return;
    }
    let mut stored = HashSet::new();
    for fragment in fragments.iter() {
        let view = fragment.batch.view();
        stored.extend(fragment.rows.clone().map(|row| view.identity(row)));
        vivace_shards::breathe().await;
    }
    for fragment in more {
        let view = fragment.batch.view();
        let rows = fragment.rows.clone();
        let missing: Vec<usize> = rows
            .filter(|row| !stored.contains(&view.identity(*row)))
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
    /// Why spans of the external endpoint may be missing.
    pub external_failure: Option<String>,
    filtered: Option<Filtered>,
    pub inspected_bytes: u64,
    reads: u64,
    read_bytes: u64,
}

impl Found {
    /// Fails if nothing was found, but not everything could be read.
    pub fn check_absence(&self) -> Result<(), TraceSourceError> {
        match &self.external_failure {
            _ if !self.combined.is_empty() => Ok(()),
            _ if !self.gaps.is_empty() => Err(partial::maybe_in(&self.gaps)),
            Some(why) => Err(TraceSourceError::Failed(format!(
                "the trace was not found in the data that is readable. {why}"
            ))),
            None => Ok(()),
        }
    }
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
