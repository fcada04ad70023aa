//! Reads a trace back in each way, and compares the result with what was written.

use vivace_protocol::tempopb::{KeyValue, SearchResponse, Span, Trace, TraceByIdResponse};
use vivace_sort::ColdSort;

use super::probe::{MARKER, Probe};
use crate::query::MetricsResponse;
use crate::server::{JSON, PROTOBUF, Server};
use crate::server_texts::lacks_live_data;
use crate::text::hex;
use crate::time::SECOND;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Check {
    ById,
    Search,
    TraceQl,
    Metrics,
}

/// The values of the label `error`, as tempo-vulture has them.
pub const REQUEST_FAILED: &str = "requestfailed";
const NOT_FOUND_BY_ID: &str = "notfound_byid";
const MISSING_SPANS: &str = "missingspans";
const INCORRECT: &str = "incorrectresult";
const NOT_FOUND_SEARCH: &str = "notfound_search";
const NOT_FOUND_TRACEQL: &str = "notfound_traceql";
const NOT_FOUND_METRICS: &str = "notfound_metrics";
const INACCURATE_METRICS: &str = "inaccurate_metrics";
const INCORRECT_METRICS: &str = "incorrect_metrics_result";
pub const ERRORS: [&str; 9] = [
    REQUEST_FAILED,
    NOT_FOUND_BY_ID,
    MISSING_SPANS,
    INCORRECT,
    NOT_FOUND_SEARCH,
    NOT_FOUND_TRACEQL,
    NOT_FOUND_METRICS,
    INACCURATE_METRICS,
    INCORRECT_METRICS,
];

/// Of a query's range, on both sides of the trace.
const MARGIN_SECONDS: u64 = 60;

#[derive(Debug)]
pub struct Failure {
    pub error: &'static str,
    pub detail: String,
}

impl From<String> for Failure {
    fn from(detail: String) -> Self {
        Self {
            error: REQUEST_FAILED,
            detail,
        }
    }
}

fn fail(error: &'static str, detail: impl Into<String>) -> Result<(), Failure> {
    Err(Failure {
        error,
        detail: detail.into(),
    })
}

impl Check {
    pub fn name(self) -> &'static str {
        match self {
            Self::ById => "by_id",
            Self::Search => "search",
            Self::TraceQl => "traceql",
            Self::Metrics => "metrics",
        }
    }

    pub async fn run(self, server: &Server, probe: Probe) -> Result<(), Failure> {
        let (written, id, marker) = (probe.trace(), hex(&probe.trace_id()), probe.marker());
        let filter = format!("{{ span.{MARKER} = \"{marker}\" }}");
        let in_range = |name, value: String| {
            let time = probe.time / SECOND;
            [
                (name, value),
                ("start", (time - MARGIN_SECONDS).to_string()),
                ("end", (time + MARGIN_SECONDS).to_string()),
            ]
        };
        let (outcome, partial) = match self {
            Self::ById => {
                // Pruning would look like a loss, and a copy in another backend would hide one.
                let as_stored = ["span_pruning", "external"].map(|name| (name, "false".to_owned()));
                let response: TraceByIdResponse = server
                    .get(&["api", "v2", "traces", &id], &as_stored, PROTOBUF)
                    .await?
                    .protobuf()?;
                (
                    compare(written, response.trace.unwrap_or_default()),
                    response.message,
                )
            }
            Self::Search | Self::TraceQl => {
                let (parameters, error) = match self {
                    Self::Search => (
                        in_range("tags", format!("{MARKER}={marker}")),
                        NOT_FOUND_SEARCH,
                    ),
                    _ => (in_range("q", filter), NOT_FOUND_TRACEQL),
                };
                let response: SearchResponse = server
                    .get(&["api", "search"], &parameters, PROTOBUF)
                    .await?
                    .protobuf()?;
                let outcome = match &response.traces[..] {
                    [] => fail(error, "the search found nothing"),
                    [found] if format!("{:0>32}", found.trace_id) == id => Ok(()),
                    _ => fail(INCORRECT, "the search found other traces"),
                };
                (outcome, response.message)
            }
            Self::Metrics => {
                let parameters = in_range("q", format!("{filter} | count_over_time()"));
                let response: MetricsResponse = server
                    .get(&["api", "metrics", "query"], &parameters, JSON)
                    .await?
                    .json()?;
                let counts: Vec<_> = response.series.iter().map(|series| series.value).collect();
                (
                    compare_count(spans(written).len(), &counts),
                    response.message,
                )
            }
        };
        outcome.map_err(|failure| failure.of_partial(&partial))
    }
}

impl Failure {
    /// Spans that wait in Kafka or in an unreachable live store are not lost. Those of an unreadable block are.
    fn of_partial(mut self, message: &str) -> Self {
        if !message.is_empty() {
            self.detail += &format!("; the result is partial: {message}");
        }
        if lacks_live_data(message) {
            self.error = REQUEST_FAILED;
        }
        self
    }
}

/// Each span with its resource and its scope's name, in an order that storage does not change.
fn spans(trace: Trace) -> Vec<(Span, Vec<KeyValue>, String)> {
    let sort = |attributes: &mut Vec<KeyValue>| attributes.cold_sort_by(|a, b| a.key.cmp(&b.key));
    let mut all = Vec::new();
    for group in trace.resource_spans {
        let mut resource = group.resource.unwrap_or_default().attributes;
        sort(&mut resource);
        for scope in group.scope_spans {
            let name = scope.scope.unwrap_or_default().name;
            for mut span in scope.spans {
                sort(&mut span.attributes);
                span.status.get_or_insert_default();
                all.push((span, resource.clone(), name.clone()));
            }
        }
    }
    all.cold_sort_by(|a, b| a.0.span_id.cmp(&b.0.span_id));
    all
}

/// Attributes may be added: by an access policy, a sampler or a collector on the way.
fn compare(written: Trace, read: Trace) -> Result<(), Failure> {
    let (written, mut read) = (spans(written), spans(read));
    let missing = written
        .iter()
        .filter(|(span, ..)| !read.iter().any(|(other, ..)| other.span_id == span.span_id))
        .count();
    if read.is_empty() {
        return fail(NOT_FOUND_BY_ID, "the trace was not found");
    } else if missing > 0 {
        return fail(
            MISSING_SPANS,
            format!("{missing} of {} spans are missing", written.len()),
        );
    } else if read.len() != written.len() {
        return fail(
            INCORRECT,
            format!(
                "{} spans were written, but {} were read",
                written.len(),
                read.len()
            ),
        );
    }
    for (written, read) in written.iter().zip(&mut read) {
        let retain = |own: &[KeyValue], all: &mut Vec<KeyValue>| {
            all.retain(|one| own.iter().any(|own| own.key == one.key))
        };
        retain(&written.0.attributes, &mut read.0.attributes);
        retain(&written.1, &mut read.1);
        // Samplers record their threshold there.
        read.0.trace_state.clear();
        if written != read {
            return fail(
                INCORRECT,
                format!(
                    "span {} differs from what was written",
                    hex(&written.0.span_id)
                ),
            );
        }
    }
    Ok(())
}

fn compare_count(written: usize, counts: &[f64]) -> Result<(), Failure> {
    match *counts {
        [] | [0.0] => fail(NOT_FOUND_METRICS, "the query counted no spans"),
        [count] if count == written as f64 => Ok(()),
        [count] => fail(
            INACCURATE_METRICS,
            format!("{written} spans were written, but {count} were counted"),
        ),
        _ => fail(
            INCORRECT_METRICS,
            format!("expected one series, found {}", counts.len()),
        ),
    }
}

#[cfg(test)]
mod tests {
    use vivace_protocol::internal::{Gap, Gaps};

    use super::*;

    #[test]
    fn unreachable_live_data_is_no_loss() {
        for (gap, expected) in [
            (Gap::LiveData, REQUEST_FAILED),
            (Gap::Partition(1), REQUEST_FAILED),
            (Gap::Block(Default::default()), MISSING_SPANS),
        ] {
            let mut gaps = Gaps::default();
            gaps.add(gap, "why");
            let failure = fail(MISSING_SPANS, "").unwrap_err();
            assert_eq!(failure.of_partial(&gaps.to_string()).error, expected);
        }
    }

    #[test]
    fn each_kind_of_damage_has_its_label() {
        let probe = Probe {
            seed: 1,
            time: 1_000 * SECOND,
        };
        let after = |damage: fn(&mut Vec<Span>)| {
            let mut read = probe.trace();
            damage(&mut read.resource_spans[1].scope_spans[0].spans);
            compare(probe.trace(), read)
                .err()
                .map(|failure| failure.error)
        };
        assert_eq!(after(|spans| spans.reverse()), None);
        assert_eq!(after(|spans| spans[0].attributes.reverse()), None);
        assert_eq!(
            after(|spans| spans[0].attributes.push(KeyValue::default())),
            None
        );
        assert_eq!(after(|spans| drop(spans.pop())), Some(MISSING_SPANS));
        assert_eq!(after(|spans| spans.push(spans[0].clone())), Some(INCORRECT));
        assert_eq!(
            after(|spans| drop(spans[0].attributes.pop())),
            Some(INCORRECT)
        );
        assert_eq!(
            after(|spans| spans[0].end_time_unix_nano += 1),
            Some(INCORRECT)
        );
        assert_eq!(
            compare(probe.trace(), Trace::default()).unwrap_err().error,
            NOT_FOUND_BY_ID
        );
        let counted = [&[5.0][..], &[], &[0.0], &[4.0], &[2.0, 3.0]]
            .map(|counts| compare_count(5, counts).err().map(|failure| failure.error));
        assert_eq!(
            counted,
            [
                None,
                Some(NOT_FOUND_METRICS),
                Some(NOT_FOUND_METRICS),
                Some(INACCURATE_METRICS),
                Some(INCORRECT_METRICS)
            ]
        );
    }
}
