//! Whole traces: by ID, and those that a search finds.

use futures_util::future::try_join_all;
use vivace_model::TraceId;
use vivace_protocol::internal::Caller;
use vivace_protocol::tempopb::Trace;
use vivace_shards::memory::{Charge, Kind, try_charge};

use super::missing::Missing;
use super::search::{Range, Search};
use crate::api::Api;
use crate::by_id::CUT;
use crate::error::QueryError;
use crate::external;
use crate::limits::{ANSWER_FACTOR, JAEGER_LOOKUPS};
use crate::metrics::Op;
use crate::params::{BadParameter, TraceByIdParams};
use crate::run::no_memory;
use crate::source::tenant_label;

const SECOND: u64 = 1_000_000_000;
const SIZE_LIMIT: &str = "size limit";
const NOT_ASKED: &str = "The external endpoint was not asked after it had failed for another trace";

/// What is known of a trace; it may have no spans.
pub struct Whole {
    pub id: TraceId,
    pub trace: Trace,
    pub missing: Missing,
    _charge: Charge,
}

impl Whole {
    pub fn is_empty(&self) -> bool {
        self.trace.resource_spans.is_empty()
    }
}

pub fn trace_id(text: &str) -> Result<TraceId, BadParameter> {
    TraceId::from_hex(text).map_err(|error| BadParameter(error.to_string()))
}

impl Api {
    /// One trace with at least one span.
    pub(super) async fn whole_trace(
        &self,
        callers: &[Caller],
        id: &str,
        range: Range,
    ) -> Result<Whole, QueryError> {
        self.check_deny_list_as(&format!("/api/v2/traces/{id}"), &[])?;
        let mut found = None;
        let keep = async |whole| {
            found = Some(whole);
            Ok(())
        };
        let missing = self
            .whole_traces(callers, &[trace_id(id)?], range, keep)
            .await?;
        let found = found.filter(|whole| !whole.is_empty());
        found.ok_or_else(|| missing.not_found("trace not found"))
    }

    /// Gives each trace to `take`, in order, also those without spans. Returns what any of them lacks.
    pub(super) async fn whole_traces(
        &self,
        callers: &[Caller],
        ids: &[TraceId],
        range: Range,
        mut take: impl AsyncFnMut(Whole) -> Result<(), QueryError>,
    ) -> Result<Missing, QueryError> {
        if let (Some(start), Some(end)) = (range.start, range.end)
            && end < start
        {
            return Err(
                BadParameter("the start time must not be after the end time".into()).into(),
            );
        }
        let mut missing = Missing::default();
        for ids in ids.chunks(JAEGER_LOOKUPS) {
            // An endpoint that hangs would cost its timeout for every chunk.
            let asks_external = !missing.has(external::NAME);
            let lookups = ids
                .iter()
                .map(|id| self.look_up(callers, *id, range, asks_external));
            for whole in try_join_all(lookups).await? {
                missing.merge(&whole.missing);
                take(whole).await?;
            }
        }
        Ok(missing)
    }

    /// Gives each trace that matches to `take`, newest first. Returns what the search lacks, and what any of the traces lacks.
    pub(super) async fn search_whole(
        &self,
        callers: &[Caller],
        search: &Search,
        mut take: impl AsyncFnMut(Whole) -> Result<(), QueryError>,
    ) -> Result<(Missing, Missing), QueryError> {
        let Some(plan) = self.plan_jaeger(callers, search)? else {
            return Ok(Default::default());
        };
        let (page, progress) = self.newest(callers, &plan).await?;
        let mut of_search = Missing::default();
        of_search.gaps = progress.gaps;
        // The other spans of a trace may be any time before or after the search's range.
        let range = Range::default();
        let found = page.traces.into_iter();
        let ids: Vec<TraceId> = found.map(|(_, trace)| trace.trace_id).collect();
        let with_spans = async |whole: Whole| {
            if !whole.is_empty() {
                return take(whole).await;
            }
            of_search.merge(&whole.missing);
            Ok(())
        };
        let of_traces = self.whole_traces(callers, &ids, range, with_spans).await?;
        Ok((of_search, of_traces))
    }

    async fn look_up(
        &self,
        callers: &[Caller],
        id: TraceId,
        range: Range,
        asks_external: bool,
    ) -> Result<Whole, QueryError> {
        let joined = tenant_label(callers);
        self.check_queue_enabled(&joined)?;
        let running = self.metrics.begin(&joined, Op::Traces);
        let mut params = TraceByIdParams {
            start_seconds: range.start.map_or(0, |nanos| nanos / SECOND) as i64,
            end_seconds: range.end.map_or(0, |nanos| nanos.div_ceil(SECOND)) as i64,
            ..TraceByIdParams::of(id)
        };
        params.external &= asks_external;
        let found = self.find(callers, &params, true).await?;
        let bytes = found.answer_bytes.saturating_mul(ANSWER_FACTOR);
        let charge = try_charge(bytes, Kind::Lookup).map_err(no_memory)?;
        let mut missing = Missing::default();
        missing.gaps = found.gaps;
        if let Some(why) = found.external_failure {
            missing.add(external::NAME, why);
        } else if !asks_external {
            missing.add(external::NAME, NOT_ASKED.into());
        }
        if found.combined.is_partial() {
            missing.add(SIZE_LIMIT, found.combined.message());
        } else if !found.combined.is_empty() && self.is_cut(callers, id) {
            missing.add(SIZE_LIMIT, CUT.into());
        }
        running.complete(found.inspected_bytes, self.objective);
        Ok(Whole {
            id,
            trace: found.combined.trace,
            missing,
            _charge: charge,
        })
    }
}
