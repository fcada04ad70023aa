//! Comparing two traces by id (http-api.md §5).

use bytes::Bytes;
use http::StatusCode;
use prost::Message as _;
use serde::Deserialize;
use vivace_protocol::internal::Caller;
use vivace_protocol::trace::Combined;
use vivace_shards::http::{Response, response};
use vivace_shards::memory::{Kind, try_charge};

use crate::answer;
use crate::api::Api;
use crate::diff::{Format, diff};
use crate::error::QueryError;
use crate::limits::ANSWER_FACTOR;
use crate::metrics::Op;
use crate::params::{TraceByIdParams, parse_trace_by_id};
use crate::partial;
use crate::run::no_memory;
use crate::source::{TraceSourceError, tenant_label};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    base: Side,
    compare: Side,
    format: String,
}

/// A trace, and when its blocks are from, in Unix seconds.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Side {
    trace_id: String,
    start: i64,
    end: i64,
}

impl Side {
    fn params(&self, name: &str) -> Result<TraceByIdParams, String> {
        let Self {
            trace_id,
            start,
            end,
        } = self;
        if trace_id.is_empty() {
            return Err(format!("{name}.traceId is required"));
        }
        let params = parse_trace_by_id(trace_id, &[], true, 0);
        let mut params = params.map_err(|error| format!("invalid {name}.traceId: {error}"))?;
        if *start != 0 && *end != 0 && end <= start {
            return Err(format!(
                "{name}.start must be before {name}.end. received start={start} end={end}"
            ));
        }
        (params.start_seconds, params.end_seconds) = (*start, *end);
        Ok(params)
    }
}

fn checked(body: &Result<Bytes, String>) -> Result<(Request, [TraceByIdParams; 2]), String> {
    let bad = |why: &dyn std::fmt::Display| format!("invalid trace diff request body: {why}");
    let body = body.as_ref().map_err(|why| bad(why))?;
    let request: Request = serde_json::from_slice(body).map_err(|why| bad(&why))?;
    let sides = [
        request.base.params("base")?,
        request.compare.params("compare")?,
    ];
    Ok((request, sides))
}

impl Api {
    /// Answers with what differs between two traces.
    pub(crate) async fn compare(
        &self,
        body: &Result<Bytes, String>,
        callers: &[Caller],
    ) -> Response {
        let bad = |why| response::text(StatusCode::BAD_REQUEST, why);
        let (request, sides) = match checked(body) {
            Ok(checked) => checked,
            Err(why) => return bad(why),
        };
        let format = match Format::of(&request.format) {
            Ok(format) => format,
            Err(why) => return bad(why),
        };
        let ids = [request.base.trace_id, request.compare.trace_id];
        let answer = self.in_time(self.compared(callers, ids, &sides, format));
        match answer.await {
            Ok(response) => response,
            Err(error) => error.response(),
        }
    }

    async fn compared(
        &self,
        callers: &[Caller],
        ids: [String; 2],
        [base, compare]: &[TraceByIdParams; 2],
        format: Format,
    ) -> Result<Response, QueryError> {
        let joined = tenant_label(callers);
        self.check_queue_enabled(&joined)?;
        let running = self.metrics.begin(&joined, Op::Traces);
        let traces = [base.trace_id, compare.trace_id];
        let (base, compare) = (
            self.find(callers, base, true).await?,
            self.find(callers, compare, true).await?,
        );
        base.check_absence()?;
        compare.check_absence()?;
        let external_failure = base.external_failure.or(compare.external_failure);
        let mut gaps = base.gaps;
        gaps.merge(&compare.gaps);
        if let Some(refused) = refusal(&base.combined, &compare.combined) {
            return Ok(refused);
        }
        let inspected = base.inspected_bytes + compare.inspected_bytes;
        let bytes = base.answer_bytes + compare.answer_bytes;
        let charge = try_charge(bytes.saturating_mul(ANSWER_FACTOR), Kind::Query);
        let charge = charge.map_err(no_memory)?;
        let text = diff(ids, &base.combined.trace, &compare.combined.trace, format).await;
        let is_cut = traces.iter().any(|trace| self.is_cut(callers, *trace));
        let reasons = (!gaps.is_empty()).then(|| gaps.to_string());
        let reasons: Vec<_> = reasons
            .into_iter()
            .chain(external_failure.clone())
            .chain(is_cut.then(|| crate::by_id::CUT.to_owned()))
            .collect();
        let text = text.and_then(|text| with_status(text, &reasons));
        let text = text.map_err(|error| TraceSourceError::Failed(error.to_string()))?;
        running.complete(inspected, self.objective);
        let answer = partial::marked(answer::json(text, charge), &gaps);
        Ok(match external_failure {
            Some(_) => partial::lacking(answer, crate::external::NAME),
            None => answer,
        })
    }
}

/// Adds `status` and `message` to a JSON object, if something is missing.
fn with_status(mut object: String, reasons: &[String]) -> Result<String, serde_json::Error> {
    if !reasons.is_empty() {
        let message = serde_json::to_string(&reasons.join("; "))?;
        object.pop();
        object.push_str(&format!(r#","status":"PARTIAL","message":{message}}}"#));
    }
    Ok(object)
}

/// Why two traces can't be compared.
fn refusal(base: &Combined, compare: &Combined) -> Option<Response> {
    if base.is_empty() || compare.is_empty() {
        return Some(response::text(
            StatusCode::NOT_FOUND,
            "Not Found".to_owned(),
        ));
    }
    if let Some(partial) = [base, compare].iter().find(|one| one.is_partial()) {
        return Some(response::text(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("cannot compare partial traces: {}", partial.message()),
        ));
    }
    let max = base.max_bytes;
    let bytes = (base.trace.encoded_len() + compare.trace.encoded_len()) as u64;
    (max > 0 && bytes > max).then(|| {
        let error = QueryError::Source(TraceSourceError::TooLarge(format!(
            "the two traces have {bytes} bytes together, more than max_bytes_per_trace ({max})"
        )));
        // The status is Tempo's. The kind says that a retry does not help.
        let mut response = response::text(StatusCode::TOO_MANY_REQUESTS, error.to_string());
        error.add_kind(response.headers_mut());
        response
    })
}
