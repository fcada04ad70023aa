//! Queries over recent data while spans arrive, and whether their answers are the generator's.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::time::Instant;

use serde_json::Value as Json;
use vivace_shards::time::unix_nanos;

use super::deployment::Deployment;
use super::traffic::{SEED, Traffic};
use super::whole_traces::{WHOLE_RUNS, WholeTraces, descendants};
use crate::data::shop::{self, CHUNK_SPANS, Order, Service, Span, Value};
use crate::scenario::Error;
use crate::scenario::connection::{Connection, escape};
use crate::scenario::response::list;
use crate::scenario::summary::{Measured, geometric_mean, median};

pub const ALL_SEARCHES: &str = "recent searches, geometric mean";
const LIMIT: usize = 20;
const COUNT: &str = "{} | count_over_time() by (resource.service.name)";
const ERROR: u8 = 2;

struct Search {
    name: &'static str,
    text: String,
    /// Whether a span makes its trace a result.
    matches: Box<dyn Fn(&Span<'_>) -> bool>,
}

fn search(name: &'static str, text: &str, matches: impl Fn(&Span<'_>) -> bool + 'static) -> Search {
    Search {
        name,
        text: text.to_owned(),
        matches: Box::new(matches),
    }
}

fn text_of<'a>(span: &Span<'a>, key: &str) -> Option<&'a str> {
    match span.attributes.iter().find(|(name, _)| *name == key) {
        Some((_, Value::Text(text))) => Some(*text),
        _ => None,
    }
}

fn has(span: &Span<'_>, key: &str, text: &str) -> bool {
    text_of(span, key) == Some(text)
}

/// One of them finds the first order of this chunk.
fn searches(chunk: u64) -> Vec<Search> {
    let order = |name: &'static str, id: String| {
        let text = format!(r#"{{ span.order.id = "{id}" }}"#);
        search(name, &text, move |span| has(span, "order.id", &id))
    };
    vec![
        search("errors", "{ status = error }", |span| span.status == ERROR),
        order("an absent value", Order::of(SEED, 0, CHUNK_SPANS).id),
        order("a value of one trace", Order::of(SEED, chunk, 0).id),
        search(
            "descendants",
            r#"{ resource.service.name = "frontend" } >> { span.db.system = "postgresql" && status = error }"#,
            // Every trace starts in the frontend.
            |span| span.status == ERROR && has(span, "db.system", "postgresql"),
        ),
        search("slow spans", "{ duration > 2s }", |span| {
            span.nanos > 2_000_000_000
        }),
        search(
            "a regular expression",
            r#"{ span.db.statement =~ ".*id = 4711.*" }"#,
            |span| text_of(span, "db.statement").is_some_and(|text| text.contains("id = 4711")),
        ),
        search(
            "a service and a route",
            r#"{ resource.service.name = "frontend" && span.http.route = "/login" && status = error }"#,
            |span| {
                span.service == Service::Frontend
                    && span.status == ERROR
                    && has(span, "http.route", "/login")
            },
        ),
    ]
}

/// The traces of one answer.
struct Found {
    /// Chunks that were acknowledged before the question.
    acknowledged: u64,
    traces: Vec<u128>,
}

/// All traffic so far, in whole minutes.
pub(super) fn range(traffic: &Traffic) -> String {
    let minutes = |nanos: u64| nanos / 60_000_000_000;
    let (start, end) = (minutes(traffic.from) - 1, minutes(unix_nanos()) + 2);
    format!("start={}&end={}", start * 60, end * 60)
}

/// A complete answer, and the milliseconds that it took.
fn ask(connection: &mut Connection, path: &str) -> Result<(Json, f64), Error> {
    let began = Instant::now();
    let body = connection.fetch(path)?;
    let took = began.elapsed().as_secs_f64() * 1e3;
    let wrong = |what: String| Error::Failed(format!("{path}: {what}"));
    let json: Json = serde_json::from_slice(&body).map_err(|error| wrong(error.to_string()))?;
    match json["status"] == "PARTIAL" {
        true => Err(wrong(format!("partial response: {}", json["message"]))),
        false => Ok((json, took)),
    }
}

/// The spans that a query finds in the time of the traffic, and the milliseconds that it took.
pub fn counted(connection: &mut Connection, traffic: &Traffic) -> Result<(u64, f64), Error> {
    let (query, range) = (escape(COUNT), range(traffic));
    let path = format!("/api/metrics/query_range?q={query}&step=10s&{range}");
    let (json, took) = ask(connection, &path)?;
    let series = list(&json, "series").iter();
    let samples = series.flat_map(|series| list(series, "samples"));
    let counted: f64 = samples.filter_map(|sample| sample["value"].as_f64()).sum();
    Ok((counted as u64, took))
}

/// Counts all spans, and returns the milliseconds that it took. `others` were sent beside the traffic.
pub fn count(
    connection: &mut Connection,
    traffic: &Traffic,
    deployment: usize,
    others: u64,
) -> Result<f64, Error> {
    let least = traffic.acknowledged(deployment) * traffic.source.chunk_spans() + others;
    let (counted, took) = counted(connection, traffic)?;
    let expected: RangeInclusive<u64> = least..=traffic.spans() + others;
    match expected.contains(&counted) {
        true => Ok(took),
        false => Err(Error::Failed(format!(
            "{COUNT} counted {counted} spans, expected {expected:?}"
        ))),
    }
}

/// Answers and their times, for one deployment.
struct Answers {
    /// By search.
    found: Vec<Vec<(Found, f64)>>,
    counts: Vec<f64>,
    whole: WholeTraces,
}

/// All searches, as they were asked.
pub struct Asked {
    searches: Vec<Search>,
    /// By deployment.
    answers: Vec<Answers>,
}

impl Asked {
    /// The deployments take turns, one query at a time. `others`: the spans that each has got beside the traffic.
    pub fn ask(
        deployments: &[Deployment],
        traffic: &Traffic,
        others: &[u64],
        runs: u64,
    ) -> Result<Self, Error> {
        let searches = searches(traffic.begun() / 2);
        let mut turns = Vec::new();
        for deployment in deployments {
            let answers = Answers {
                found: searches.iter().map(|_| Vec::new()).collect(),
                counts: Vec::new(),
                whole: WholeTraces::default(),
            };
            turns.push((Connection::new(&deployment.query)?, answers));
        }
        for _ in 0..runs {
            for (number, search) in searches.iter().enumerate() {
                for (at, (connection, answers)) in turns.iter_mut().enumerate() {
                    answers.found[number].push(find(connection, search, traffic, at)?);
                }
            }
            for (at, (connection, answers)) in turns.iter_mut().enumerate() {
                let took = count(connection, traffic, at, others[at])?;
                answers.counts.push(took);
            }
        }
        for _ in 0..runs.min(WHOLE_RUNS) {
            for (at, (_, answers)) in turns.iter_mut().enumerate() {
                answers.whole.ask(&deployments[at].query, traffic, at)?;
            }
        }
        let answers = turns.into_iter().map(|(_, answers)| answers).collect();
        Ok(Self { searches, answers })
    }

    /// Generates the traffic again, and compares every answer with it.
    pub fn check(&self, traffic: &Traffic) -> Result<(), Error> {
        let matching = matching(&self.searches, traffic, traffic.begun());
        let descendants = descendants(traffic);
        for (at, answers) in self.answers.iter().enumerate() {
            answers.whole.check(&descendants)?;
            let searches = self.searches.iter().zip(&matching).zip(&answers.found);
            for ((search, matching), runs) in searches {
                for (found, _) in runs {
                    found.check(matching).map_err(|what| {
                        let whose = if at == 0 { "" } else { " of the baseline" };
                        Error::Failed(format!("{}: the answer{whose} {what}", search.text))
                    })?;
                }
            }
        }
        Ok(())
    }

    pub fn figures(&self, deployment: usize) -> Vec<Measured> {
        let answers = &self.answers[deployment];
        let medians = answers.found.iter().map(|runs| {
            let times: Vec<f64> = runs.iter().map(|(_, took)| *took).collect();
            median(&times)
        });
        let medians: Vec<f64> = medians.collect();
        let mean = geometric_mean(medians.iter().copied());
        let mut figures = vec![Measured::new(ALL_SEARCHES, "ms", mean)];
        for (search, took) in self.searches.iter().zip(medians) {
            let name = format!("{}: recent search", search.name);
            figures.push(Measured::new(name, "ms", took));
        }
        let first = answers.found.iter().filter_map(|runs| runs.first());
        let first = geometric_mean(first.map(|(_, took)| *took));
        figures.push(Measured::new("recent searches, first run", "ms", first));
        let count = median(&answers.counts);
        figures.push(Measured::new("count of recent spans", "ms", count));
        figures.extend(answers.whole.figures());
        figures
    }
}

fn find(
    connection: &mut Connection,
    search: &Search,
    traffic: &Traffic,
    deployment: usize,
) -> Result<(Found, f64), Error> {
    let acknowledged = traffic.acknowledged(deployment);
    let (query, range) = (escape(&search.text), range(traffic));
    let path = format!("/api/search?q={query}&limit={LIMIT}&{range}");
    let (json, took) = ask(connection, &path)?;
    let id = |trace: &Json| u128::from_str_radix(trace["traceID"].as_str()?, 16).ok();
    let traces: Option<Vec<u128>> = list(&json, "traces").iter().map(id).collect();
    let traces = traces.ok_or_else(|| Error::Failed(format!("{path}: a trace has no ID")))?;
    let found = Found {
        acknowledged,
        traces,
    };
    Ok((found, took))
}

/// For each search, the chunk of each trace that it may find in the first `chunks`.
fn matching(searches: &[Search], traffic: &Traffic, chunks: u64) -> Vec<HashMap<u128, u64>> {
    let mut all = vec![HashMap::new(); searches.len()];
    for chunk in 0..chunks {
        shop::spans(SEED, chunk, traffic.window(chunk), &mut |span| {
            for (search, traces) in searches.iter().zip(&mut all) {
                if (search.matches)(span) {
                    traces.insert(u128::from_be_bytes(span.trace_id), chunk);
                }
            }
        });
    }
    all
}

impl Found {
    /// Every trace matches, and an answer below the limit has all that were acknowledged.
    fn check(&self, matching: &HashMap<u128, u64>) -> Result<(), String> {
        let found: HashSet<u128> = self.traces.iter().copied().collect();
        if found.len() != self.traces.len() || found.len() > LIMIT {
            return Err("has a trace twice, or more than its limit".to_owned());
        }
        if let Some(id) = found.iter().find(|id| !matching.contains_key(*id)) {
            return Err(format!("has trace {id:x}, which does not match"));
        }
        if found.len() == LIMIT {
            return Ok(());
        }
        let mut expected = matching.iter();
        match expected.find(|(id, chunk)| **chunk < self.acknowledged && !found.contains(*id)) {
            Some((id, _)) => Err(format!("lacks trace {id:x}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::steady::traffic::Source;

    #[test]
    fn wrong_answers_are_noticed() {
        let traffic = Traffic::new(
            Source::Shop,
            50_000,
            std::time::Duration::ZERO,
            std::iter::empty(),
        );
        let matching = matching(&searches(2), &traffic, 4);
        let (errors, absent, needle) = (&matching[0], &matching[1], &matching[2]);
        let is_right = |matching: &HashMap<u128, u64>, acknowledged: u64, traces: &[u128]| {
            let found = Found {
                acknowledged,
                traces: traces.to_vec(),
            };
            found.check(matching).is_ok()
        };
        let order = u128::from_be_bytes(Order::of(SEED, 2, 0).trace_id);
        assert!(is_right(absent, 4, &[]) && !is_right(absent, 4, &[order]));
        assert!(is_right(needle, 3, &[order]) && !is_right(needle, 3, &[order, order]));
        assert!(is_right(needle, 2, &[]) && !is_right(needle, 3, &[]));
        let failed: Vec<u128> = errors.keys().copied().collect();
        assert!(is_right(errors, 4, &failed[..LIMIT]));
        assert!(!is_right(errors, 4, &failed[..LIMIT - 1]));
        assert!(!is_right(errors, 4, &failed[..=LIMIT]));
    }
}
