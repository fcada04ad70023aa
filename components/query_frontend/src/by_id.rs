//! Traces by id: finding, putting together, leaving out what was not asked for.
//!
//! A trace that is answered whole is read once. Otherwise the spans of the answer are chosen by their stubs, and a trace that is too
//! large to keep meanwhile is read a second time for them.

mod held;
pub(crate) mod retry;
mod scan;
mod select;
pub(crate) mod stub;
mod survey;

use http::StatusCode;
use vivace_messages::{fragment_bytes, no_memory_for_trace};
use vivace_model::{Identity, TraceId};
use vivace_protocol::internal::{Caller, Gaps};
use vivace_protocol::tempopb::{Span, TraceByIdMetrics};
use vivace_protocol::trace::{
    CombineOptions, Combined, Fragment, WholeTrace, combine_part, combine_pausing,
};
use vivace_shards::breathe;
use vivace_shards::http::Response;
use vivace_shards::http::response;
use vivace_shards::memory::{Charge, Kind, try_charge};
use vivace_shards::time::Instant;

use self::held::{Held, Picker};
use self::scan::{Receiver as _, Scanned};
use self::select::{Selection, select};
pub(crate) use self::stub::Stub;
use self::survey::Survey;
use crate::accept;
use crate::answer;
use crate::api::Api;
use crate::error::QueryError;
use crate::external::{self, Fetched};
use crate::limits::{ANSWER_FACTOR, HELD_TRACE_BYTES};
use crate::metrics::Op;
use crate::params::{
    BadParameter, LookupMode, Pairs, Pruning, TraceByIdParams, TraceFilter, parse_pruning,
    parse_trace_by_id,
};
use crate::partial;
use crate::prune::Looks;
use crate::query::Question;
use crate::source::{TraceSourceError, is_restricted, tenant_label};
use crate::trace_filter;
use crate::traced;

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
        let logs_all = self.slow_after().is_zero();
        if logs_all {
            tracing::info!(msg = "trace id request", tenant = %joined, traceID = %params.trace_id);
        }
        let started = Instant::now();
        let work = self.find_and_answer(question, callers, &params, pruning, v2, &joined);
        let response = match self.in_time(work).await {
            Ok(response) => response,
            Err(error) => {
                tracing::warn!(msg = "trace lookup failed", tenant = joined, traceID = %params.trace_id, %error);
                error.response()
            }
        };
        if !logs_all {
            return response;
        }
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
        let of_tenant = |caller: &Caller| {
            let tenant = self.deps.limits.of(&caller.tenant);
            tenant.limits.read.max_bytes_per_llm_response
        };
        let llm_budget = match answer::llm_budget(&question.pairs, callers.iter().map(of_tenant)) {
            Ok(bytes) => bytes,
            Err(_) if !v2 || form != accept::Form::Llm => 0,
            Err(why) => return Ok(response::text(StatusCode::BAD_REQUEST, why)),
        };
        self.check_queue_enabled(joined)?;
        let running = self.metrics.begin(joined, Op::Traces);
        let found = self
            .find_pruned(callers, params, pruning.as_ref(), v2)
            .await?;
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
            let exists = !found.combined.is_empty() || !found.reasons.is_empty();
            let is_cut = exists && self.is_cut(callers, params.trace_id);
            let mut whole = found.combined.into_response(metrics);
            if is_cut {
                trace_filter::add_reason(&mut whole, CUT);
            }
            for why in &found.reasons {
                trace_filter::add_reason(&mut whole, why);
            }
            if !found.gaps.is_empty() {
                trace_filter::add_reason(&mut whole, &found.gaps.to_string());
            }
            if let Some(why) = &found.external_failure {
                trace_filter::add_reason(&mut whole, why);
            }
            answer::v2(whole, form, llm_budget).await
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

    /// Fails for want of live data. What blocks had is an answer if it can say that it is partial, or if it is so old that no more spans
    /// are expected. Also fails if nothing was found without the bucket. `last_start`: of the spans that were found.
    fn check_outage(
        &self,
        scanned: &mut Scanned,
        params: &TraceByIdParams,
        last_start: impl FnOnce() -> Option<u64>,
        has_status: bool,
    ) -> Result<(), TraceSourceError> {
        let lacks_blocks = scanned.gaps.has_all_blocks();
        let last_start = (lacks_blocks || scanned.outage.is_some()).then(last_start);
        if lacks_blocks && last_start == Some(None) {
            return Err(partial::maybe_in(&scanned.gaps));
        }
        let Some((outage, last_start)) = scanned.outage.take().zip(last_start) else {
            return Ok(());
        };
        let end = match (last_start, u64::try_from(params.end_seconds)) {
            (None, Ok(seconds @ 1..)) => seconds.saturating_mul(NANOS),
            (None, _) => u64::MAX,
            (Some(_), _) if has_status => return Ok(()),
            (Some(start), _) => start,
        };
        match self.deps.traces.needs_live_data(end) {
            true => Err(outage),
            false => Ok(()),
        }
    }

    /// `has_status`: the answer has a field that says whether it is partial. Without one, a trace above the limit comes without its spans.
    pub(crate) async fn find(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        has_status: bool,
    ) -> Result<Found, QueryError> {
        self.find_pruned(callers, params, None, has_status).await
    }

    async fn find_pruned(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        pruning: Option<&Pruning>,
        has_status: bool,
    ) -> Result<Found, QueryError> {
        traced::asked(callers, "");
        let mut retries = self.waiting_lookup.retries();
        loop {
            match self.try_find(callers, params, pruning, has_status).await {
                Err(error) => retries.wait_after(error).await?,
                found => return found,
            }
        }
    }

    async fn try_find(
        &self,
        callers: &[Caller],
        params: &TraceByIdParams,
        pruning: Option<&Pruning>,
        has_status: bool,
    ) -> Result<Found, QueryError> {
        let limit_of = |caller: &Caller| {
            let limits = self.deps.limits.of(&caller.tenant);
            limits.max_bytes_per_trace_response
        };
        let max_bytes = largest(callers.iter().map(limit_of));
        let filter = params.filter.as_ref();
        let is_plain = filter.is_none() && pruning.is_none();
        let hold_bytes = match is_plain {
            true => (max_bytes > 0).then_some(max_bytes.max(HELD_TRACE_BYTES)),
            false if filter.is_some_and(TraceFilter::needs_tree) => None,
            false => Some(HELD_TRACE_BYTES),
        };
        let source = match filter {
            Some(_) => Some(&*self.queries()?.source),
            None => None,
        };
        let mut survey = Survey::new(params, source, pruning.map(Looks::new), hold_bytes);
        let mut scanned = Scanned::default();
        self.scan_sources(callers, params, &mut survey, &mut scanned)
            .await?;
        let (held, mut stubs) = (survey.held, survey.stubs);
        let mut inspected_bytes = survey.inspected_bytes;
        if let Some(held) = &held {
            let merged = held.merged().await;
            inspected_bytes = merged.iter().map(fragment_bytes).sum();
            if is_plain && (max_bytes == 0 || inspected_bytes <= max_bytes) {
                let last = || merged.iter().map(last_start).max();
                self.check_outage(&mut scanned, params, last, has_status)?;
                let _memory = for_answer(inspected_bytes)?;
                let options = CombineOptions::trace_by_id(max_bytes);
                let combined = combine_pausing(&merged, options, breathe).await;
                return Ok(Found::new(combined, scanned, inspected_bytes));
            }
            stubs.add_whole(held, &merged).await?;
        }
        let last = stubs.all.iter().map(|stub| stub.start).max();
        self.check_outage(&mut scanned, params, || last, has_status)?;
        let mut selection = select(stubs.all, filter, pruning, max_bytes).await?;
        // With the picker's set.
        let charged = stubs
            .memory
            .try_resize(2 * size_of_val(&selection.chosen[..]) as u64);
        charged.map_err(no_memory_for_trace)?;
        if !has_status && selection.left_out > 0 {
            selection.left_out += std::mem::take(&mut selection.chosen).len();
        }
        let held = match held {
            Some(held) if selection.is_whole => held,
            _ if selection.chosen.is_empty() => Held::new(),
            Some(mut held) => {
                let mut picker = Picker::new(&selection.chosen);
                for (rank, fragments) in held.pieces.drain(..) {
                    picker.add(rank, fragments).await?;
                }
                picker.held
            }
            None => {
                let mut picker = Picker::new(&selection.chosen);
                self.scan_sources(callers, params, &mut picker, &mut scanned)
                    .await?;
                self.check_outage(&mut scanned, params, || last, has_status)?;
                picker.held
            }
        };
        let (combined, answer_bytes) = assemble(&held, &selection, max_bytes).await?;
        Ok(Found {
            reasons: selection.reasons,
            answer_bytes,
            ..Found::new(combined, scanned, inspected_bytes)
        })
    }

    /// A failure of the endpoint makes the answer partial, unless nothing else was asked.
    pub(crate) async fn find_external(
        &self,
        caller: &Caller,
        params: &TraceByIdParams,
    ) -> Result<Fetched, TraceSourceError> {
        let Some(external) = self.deps.external.as_ref().filter(|_| params.external) else {
            return Ok(Fetched::default());
        };
        let limits = self.deps.limits.of(&caller.tenant);
        let max_bytes = largest([
            limits.max_bytes_per_trace,
            limits.max_bytes_per_trace_response,
        ]);
        // On the heap: most lookups don't need the state of a connection.
        let fetched = Box::pin(external.find(caller, params, max_bytes)).await;
        match (params.mode, &fetched.failure) {
            (LookupMode::External, Some(why)) => Err(TraceSourceError::Failed(why.clone())),
            _ => Ok(fetched),
        }
    }
}

/// The largest of some limits, of which 0 is none. A trace of several tenants may be as large as any of them allows.
fn largest(limits: impl IntoIterator<Item = u64>) -> u64 {
    let limits = limits.into_iter();
    limits
        .max_by_key(|limit| limit.wrapping_sub(1))
        .unwrap_or(0)
}

/// What it takes to make an answer of spans that are in memory.
fn for_answer(bytes: u64) -> Result<Charge, TraceSourceError> {
    try_charge(bytes * (ANSWER_FACTOR - 1), Kind::Lookup).map_err(no_memory_for_trace)
}

/// Puts the chosen spans together. Also returns about how large they are.
async fn assemble(
    held: &Held,
    selection: &Selection,
    max_bytes: u64,
) -> Result<(Combined, u64), TraceSourceError> {
    let bytes = selection.chosen.iter().map(|stub| u64::from(stub.bytes));
    let bytes: u64 = bytes.sum();
    let _memory = for_answer(bytes)?;
    let summarize = |identity: &Identity, span: &mut Span| {
        if let Some(summary) = selection.summaries.get(identity) {
            summary.write_to(span);
        }
    };
    let whole = WholeTrace {
        shared_ids: &selection.shared_ids,
        edit: &summarize,
    };
    let (fragments, options) = (held.merged().await, CombineOptions::trace_by_id(max_bytes));
    let mut combined = combine_part(&fragments, Some(whole), options, breathe).await;
    combined.left_out += selection.left_out;
    Ok((combined, bytes))
}

pub(crate) struct Found {
    pub combined: Combined,
    pub gaps: Gaps,
    /// Why spans of the external endpoint may be missing.
    pub external_failure: Option<String>,
    /// What the answer says about its filter and about pruning.
    reasons: Vec<&'static str>,
    pub inspected_bytes: u64,
    /// About the size of the spans in `combined`.
    pub answer_bytes: u64,
    reads: u64,
    read_bytes: u64,
}

impl Found {
    fn new(combined: Combined, scanned: Scanned, bytes: u64) -> Self {
        Self {
            combined,
            gaps: scanned.gaps,
            external_failure: scanned.external.into_iter().find_map(|one| one.failure),
            reasons: Vec::new(),
            inspected_bytes: bytes,
            answer_bytes: bytes,
            reads: scanned.reads,
            read_bytes: scanned.read_bytes,
        }
    }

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
