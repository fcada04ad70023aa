//! The queries, and their right answers.

use std::collections::{BinaryHeap, HashSet};

use serde_json::Value;

use crate::data::calls::{Call, Calls};
use crate::scenario::connection::escape;
use crate::scenario::response::list;

const LIMIT: usize = 20;
/// The trace that the needle finds, if there are so many.
const NEEDLE: u64 = 12_345;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Any `LIMIT` traces that match.
    Search,
    Newest,
    Slowest,
    /// A metrics query that counts one span of each trace that matches.
    Count,
    /// Of the first trace that matches, or of an unknown ID; without a time range.
    Lookup,
}

#[derive(Debug)]
pub struct Query {
    pub name: &'static str,
    pub kind: Kind,
    pub text: &'static str,
    /// Whether the answer depends on all traces, so that its time grows with their number.
    pub sees_all: bool,
    matches: fn(&Call) -> bool,
}

const fn query(
    name: &'static str,
    kind: Kind,
    text: &'static str,
    sees_all: bool,
    matches: fn(&Call) -> bool,
) -> Query {
    Query {
        name,
        kind,
        text,
        sees_all,
        matches,
    }
}

#[rustfmt::skip]
pub const QUERIES: &[Query] = &[
    query("filter", Kind::Search, "{ status = error }", false, Call::has_failed),
    query("descendant", Kind::Search, "{ kind = server } >> { status = error }", false, Call::has_failed),
    query("and", Kind::Search, r#"{ name = "GET /page/0" } && { status = error }"#, false, Call::has_failed),
    query("count", Kind::Search, "{ } | count() > 1", false, |_| true),
    query("trace duration", Kind::Search, "{ trace:duration > 190ms }", false, |call| call.nanos() > 190_000_000),
    query("root name", Kind::Search, r#"{ rootName = "GET /page/3" }"#, false, |call| call.page() == 3),
    query("needle", Kind::Search, r#"{ span.order = "0000012345" } >> { }"#, false, |call| call.number == NEEDLE),
    query("newest", Kind::Newest, "{ kind = server } >> { status = error }", false, Call::has_failed),
    query("slowest", Kind::Slowest, "{ status = error }", true, Call::has_failed),
    query("nothing", Kind::Search, r#"{ name = "GET /page/1" } >> { status = error }"#, true, |_| false),
    query("only parts match", Kind::Search, "{ } | count() = 1", true, |_| false),
    query("only joined traces match", Kind::Search, "{ trace:duration > 1h }", true, |call| call.nanos() > 3_600_000_000_000),
    query("metrics", Kind::Count, "{ kind = server } >> { status = error } | count_over_time()", true, Call::has_failed),
    query("lookup", Kind::Lookup, "", false, |_| true),
    query("lookup, split", Kind::Lookup, "", false, |call| call.nanos() > 3_600_000_000_000),
    query("lookup, unknown", Kind::Lookup, "", false, |_| false),
];

/// A query, and what it must find in some traces.
pub struct Expected<'c> {
    query: &'static Query,
    calls: &'c Calls,
    count: u64,
    first: Option<Call>,
    /// The greatest sort keys of the traces that match, descending.
    keys: Vec<u64>,
}

impl<'c> Expected<'c> {
    pub fn new(query: &'static Query, calls: &'c Calls) -> Self {
        let (mut count, mut first, mut greatest) = (0, None, BinaryHeap::new());
        for call in calls.all().filter(query.matches) {
            count += 1;
            first = first.or(Some(call));
            greatest.push(std::cmp::Reverse(query.key(&call)));
            if greatest.len() > LIMIT {
                greatest.pop();
            }
        }
        let keys = greatest.into_sorted_vec().into_iter().map(|key| key.0);
        Self {
            query,
            calls,
            count,
            first,
            keys: keys.collect(),
        }
    }

    pub fn path(&self) -> String {
        let (route, more) = match self.query.kind {
            Kind::Search => ("search", ""),
            Kind::Newest => ("search", "&order=newest"),
            Kind::Slowest => ("search", "&order=slowest"),
            Kind::Count => ("metrics/query", ""),
            Kind::Lookup => {
                let id = self.first.map_or("5a".repeat(16), |call| call.hex_id());
                return format!("/api/v2/traces/{id}?stats=all");
            }
        };
        let (window, text) = (self.calls.window, escape(self.query.text));
        let (start, end) = (
            window.from / 1_000_000_000 - 60,
            window.to / 1_000_000_000 + 60,
        );
        format!("/api/{route}?q={text}&start={start}&end={end}&limit={LIMIT}&stats=all{more}")
    }

    /// Says what is wrong with an answer.
    pub fn check(&self, answer: &Value) -> Result<(), String> {
        if answer["status"] == "PARTIAL" {
            return Err(format!("the answer is partial: {}", answer["message"]));
        }
        let (what, found, right) = match self.query.kind {
            Kind::Search | Kind::Newest | Kind::Slowest => {
                return self.check_traces(list(answer, "traces"));
            }
            Kind::Count => {
                let series = list(answer, "series").iter();
                let sum: f64 = series.filter_map(|one| one["value"].as_f64()).sum();
                ("a count of", sum.round() as u64, self.count)
            }
            Kind::Lookup => {
                let resources = list(&answer["trace"], "resourceSpans").iter();
                let scopes = resources.flat_map(|resource| list(resource, "scopeSpans"));
                let spans = scopes.map(|scope| list(scope, "spans").len() as u64);
                ("spans:", spans.sum(), 2 * self.count.min(1))
            }
        };
        match found == right {
            true => Ok(()),
            false => Err(format!("{what} {found} instead of {right}")),
        }
    }

    fn check_traces(&self, traces: &[Value]) -> Result<(), String> {
        let (mut keys, mut seen) = (Vec::new(), HashSet::new());
        for trace in traces {
            let id = format!("{:0>32}", trace["traceID"].as_str().unwrap_or_default());
            let start = trace["startTimeUnixNano"].as_str();
            let call = start.and_then(|start| self.calls.starting_at(start.parse().ok()?));
            let whole = call.filter(|call| {
                call.hex_id() == id && trace["durationMs"].as_u64() == Some(millis(call))
            });
            let call = whole.ok_or_else(|| format!("no trace was sent like this: {trace}"))?;
            if !(self.query.matches)(&call) || !seen.insert(call.number) {
                return Err(format!("trace {id} does not match, or is there twice"));
            }
            keys.push(self.query.key(&call));
        }
        match keys == self.keys {
            true => Ok(()),
            false if keys.len() == self.keys.len() => {
                Err(format!("sort keys {keys:?} instead of {:?}", self.keys))
            }
            false => Err(format!(
                "{} traces instead of {}",
                keys.len(),
                self.keys.len()
            )),
        }
    }
}

impl Query {
    /// What its results are sorted by, descending; 0 if they are not.
    fn key(&self, call: &Call) -> u64 {
        match self.kind {
            Kind::Newest => call.start,
            Kind::Slowest => millis(call),
            _ => 0,
        }
    }
}

fn millis(call: &Call) -> u64 {
    call.nanos() / 1_000_000
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::data::calls::Ids;
    use crate::data::varied::Window;

    const CALLS: Calls = Calls {
        traces: 5_000,
        ids: Ids::Short,
        split_percent: 20,
        window: Window {
            from: 1_800_000_000_000_000_000,
            to: 1_800_080_000_000_000_000,
        },
    };

    fn check(name: &str, answer: &Value) -> Result<(), String> {
        let query = QUERIES.iter().find(|query| query.name == name).unwrap();
        Expected::new(query, &CALLS).check(answer)
    }

    fn found(calls: &[Call]) -> Value {
        let traces = calls.iter().map(|call| {
            let (id, start) = (call.hex_id(), call.start.to_string());
            json!({"traceID": id.trim_start_matches('0'), "startTimeUnixNano": start, "durationMs": millis(call)})
        });
        json!({"traces": traces.collect::<Vec<_>>()})
    }

    #[test]
    fn only_right_answers_pass() {
        let mut failed: Vec<_> = CALLS.all().filter(Call::has_failed).collect();
        assert_eq!(check("descendant", &found(&failed[5..25])), Ok(()));
        assert!(check("descendant", &found(&failed[..19])).is_err());
        for other in [failed[0], CALLS.call(1)] {
            let traces = [&failed[..19], &[other]].concat();
            assert!(check("descendant", &found(&traces)).is_err());
        }
        failed.sort_by_key(|call| std::cmp::Reverse(call.nanos()));
        let mut slowest = found(&failed[..20]);
        assert_eq!(check("slowest", &slowest), Ok(()));
        assert!(check("slowest", &found(&failed[1..21])).is_err());
        // The duration of a part.
        slowest["traces"][0]["durationMs"] = 100.into();
        assert!(check("descendant", &slowest).is_err());

        assert_eq!(check("nothing", &json!({})), Ok(()));
        assert!(check("nothing", &json!({"status": "PARTIAL"})).is_err());
        let count = |value: u64| json!({"series": [{"value": value}]});
        assert_eq!(check("metrics", &count(50)), Ok(()));
        assert!(check("metrics", &count(49)).is_err());
        assert_eq!(check("lookup, unknown", &json!({})), Ok(()));
        assert!(check("lookup, split", &json!({})).is_err());
    }
}
