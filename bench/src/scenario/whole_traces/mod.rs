//! Everyday queries over whole traces in a day of millions of small traces, within a memory limit.

mod queries;

use std::path::Path;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::Value;

use self::queries::{Expected, Kind, QUERIES, Query};
use super::response::statistic;
use super::scale::{Cost, Dataset, Subject, Vivace, in_kept_folder};
use super::summary::{MIB, geometric_mean, median};
use super::{Error, Measured, Options, Scenario, Summary, Table, TableRow, Target};
use crate::data::calls::{Calls, Ids, REQUEST_TRACES};

/// Spans in an hour that spread every size over the longest time range.
const HOUR_SPANS: u64 = 1;
const COLUMNS: [&str; 8] = [
    "query",
    "cold ms",
    "cold CPU ms",
    "cold requests",
    "cold KiB",
    "warm ms",
    "peak RSS MiB",
    "text",
];

/// Where the server reads its bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Place {
    /// On a local disk.
    Local,
    /// Behind an object store that waits --scale-latency before each response.
    Remote,
}

/// Options of the `whole-traces` scenario. It also takes `--scale-keep`, `--scale-queries` and `--scale-latency`.
#[derive(Debug, Clone, Args)]
pub struct WholeTracesOptions {
    /// Sizes of the whole-traces scenario, in traces (comma-separated).
    #[arg(long, value_delimiter = ',', default_value = "3000000,30000000", value_parser = clap::value_parser!(u64).range(REQUEST_TRACES..=10_000_000_000))]
    pub traces: Vec<u64>,
    /// Its kinds of trace ID (comma-separated).
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "random,short,timed"
    )]
    pub traces_ids: Vec<Ids>,
    /// Its traces in 100 whose second span starts half an hour or three hours after the first.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(..=100))]
    pub traces_split: u64,
    /// Where its bucket is (comma-separated).
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "remote,local"
    )]
    pub traces_places: Vec<Place>,
    /// The memory.limit of the server that it queries, in MiB.
    #[arg(long, default_value_t = 512)]
    pub traces_memory: u64,
}

/// One query on a server that has just started, and then again.
struct Run {
    cold: Cost,
    warm: Cost,
    peak_mib: f64,
}

/// The runs of a query. One that was refused ends them.
struct Line {
    query: &'static Query,
    runs: Vec<Run>,
    is_refused: bool,
}

/// A summary for each size, kind of ID and place. A refused query is a result, and a wrong answer an error.
pub fn whole_traces(options: &Options) -> Result<Vec<Summary>, Error> {
    in_kept_folder(options, |keep| {
        let (own, mut summaries) = (&options.whole_traces, Vec::new());
        for &traces in &own.traces {
            for &ids in &own.traces_ids {
                let (calls, subject, name) = fill(options, keep, traces, ids)?;
                let queries = QUERIES.iter().filter(|one| options.scale.asks(one.name));
                let queries = queries.map(|query| (query, Expected::new(query, &calls)));
                let queries: Vec<_> = queries.collect();
                for &place in &own.traces_places {
                    let name = format!("{}-{name}-{}", Scenario::WholeTraces.name(), word(place));
                    eprintln!("  {name}");
                    let lines = measure(options, &subject, place, &queries)?;
                    summaries.push(summary(options, &subject, &lines).named(&name));
                }
            }
        }
        Ok(summaries)
    })
}

/// As on the command line.
fn word(value: impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// Loads a bucket unless it is there, whichever binary has loaded it. Returns its traces, itself and its name.
fn fill(
    options: &Options,
    keep: &Path,
    traces: u64,
    ids: Ids,
) -> Result<(Calls, Subject, String), Error> {
    let split_percent = options.whole_traces.traces_split;
    let name = match traces % 1_000_000 {
        0 => format!("{}M-{}", traces / 1_000_000, word(ids)),
        _ => format!("{traces}-{}", word(ids)),
    };
    let folder = keep.join(format!("traces-{name}-split-{split_percent}"));
    let dataset = Dataset::open(&folder, 2 * traces, HOUR_SPANS)?;
    let calls = Calls {
        traces,
        ids,
        split_percent,
        window: dataset.window(),
    };
    let subject = Subject {
        name: "server",
        program: options.binary()?,
        folder: dataset.folder.join("server"),
    };
    if subject.ingested().is_none() {
        eprintln!("  {name}: ingest");
        let spans = (2 * traces, 2 * REQUEST_TRACES);
        subject.load(options, spans, &mut calls.requests())?;
    }
    Ok((calls, subject, name))
}

fn measure(
    options: &Options,
    subject: &Subject,
    place: Place,
    queries: &[(&'static Query, Expected<'_>)],
) -> Result<Vec<Line>, Error> {
    let latency = Duration::from_millis(options.scale.scale_latency);
    let latency = (place == Place::Remote).then_some(latency);
    let limit = options.whole_traces.traces_memory;
    let yaml = format!("memory: {{limit: {limit}MiB}}\n");
    let mut server = Vivace::start(options, subject, latency, &yaml)?;
    let mut lines = Vec::new();
    for (query, expected) in queries {
        let mut runs = Vec::new();
        let repeat = options.runs(3);
        while runs.len() < repeat {
            server.restart()?;
            let Some(cold) = ask(&mut server, query, expected)? else {
                break;
            };
            let Some(warm) = ask(&mut server, query, expected)? else {
                break;
            };
            runs.push(Run {
                cold,
                warm,
                peak_mib: server.peak_rss()? as f64 / MIB,
            });
        }
        lines.push(Line {
            query,
            is_refused: runs.len() < repeat,
            runs,
        });
    }
    Ok(lines)
}

/// `None` if there is no answer.
fn ask(server: &mut Vivace, query: &Query, expected: &Expected<'_>) -> Result<Option<Cost>, Error> {
    let (mut cost, body) = match server.fetch(&expected.path()) {
        Ok(answer) => answer,
        Err(error) => {
            eprintln!("  {}: refused: {error}", query.name);
            return Ok(None);
        }
    };
    let wrong = |why: String| Error::Failed(format!("{}: wrong answer: {why}", query.name));
    let answer: Value = serde_json::from_slice(&body).map_err(|error| wrong(error.to_string()))?;
    expected.check(&answer).map_err(wrong)?;
    if !server.counts_reads() {
        cost.requests = statistic(&answer, "backendReads").unwrap_or_default();
        cost.kib = statistic(&answer, "backendBytes").unwrap_or_default() / 1024.0;
    }
    Ok(Some(cost))
}

impl Line {
    fn median(&self, figure: fn(&Run) -> f64) -> Option<f64> {
        (!self.is_refused).then(|| median(&self.runs.iter().map(figure).collect::<Vec<_>>()))
    }

    fn row(&self) -> TableRow {
        let figures: [fn(&Run) -> f64; 6] = [
            |run| run.cold.ms,
            |run| run.cold.cpu_ms,
            |run| run.cold.requests,
            |run| run.cold.kib,
            |run| run.warm.ms,
            |run| run.peak_mib,
        ];
        let Query { name, text, .. } = self.query;
        TableRow {
            name: (*name).to_owned(),
            values: figures.map(|figure| self.median(figure)).into(),
            note: match self.query.kind {
                Kind::Newest | Kind::Slowest => format!("{text}, order={name}"),
                _ => (*text).to_owned(),
            },
        }
    }
}

fn summary(options: &Options, subject: &Subject, lines: &[Line]) -> Summary {
    let blocks = subject.ingested().map_or(0, |ingested| ingested.blocks);
    let refused = lines.iter().filter(|line| line.is_refused).count();
    let runs = lines.iter().flat_map(|line| &line.runs);
    let peak = runs.map(|run| run.peak_mib).fold(0.0, f64::max);
    let limit = options.whole_traces.traces_memory as f64;
    let mut measured = vec![
        Measured::new("blocks", "", blocks as f64),
        Measured::new("queries refused", "", refused as f64).target(Some(Target::AtMost(0.0))),
        Measured::new("peak RSS", "MiB", peak).target(Some(Target::AtMost(limit))),
    ];
    let group_of = |query: &Query| match (query.kind, query.sees_all) {
        (Kind::Lookup, _) => "lookups",
        (_, false) => "searches that stop early",
        (_, true) => "queries that see every trace",
    };
    for group in lines.chunk_by(|a, b| group_of(a.query) == group_of(b.query)) {
        let mut add = |state: &str, figure: fn(&Run) -> f64| {
            // Without the refused ones, the mean would not compare with that of another run.
            let times: Option<Vec<_>> = group.iter().map(|line| line.median(figure)).collect();
            let name = format!("{}, {state}", group_of(group[0].query));
            let mean = times.map(|times| geometric_mean(times.into_iter()));
            measured.extend(mean.map(|mean| Measured::new(name, "ms", mean)));
        };
        add("cold", |run| run.cold.ms);
        add("warm", |run| run.warm.ms);
    }
    let summary = Summary {
        runs: options.runs(3),
        ..Summary::new(Scenario::WholeTraces, &[measured])
    };
    summary.with_table(Table {
        columns: COLUMNS.into(),
        rows: lines.iter().map(Line::row).collect(),
    })
}
