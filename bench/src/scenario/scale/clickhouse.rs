//! ClickHouse with the same spans, embedded in a Python process by `chdb`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use prost::encoding::encode_varint;
use serde::Deserialize;

use super::answer::Answer;
use super::dataset::{Dataset, SEED, clear};
use super::list::{Kind, Query, with_orders};
use super::measure::{Cost, Target};
use crate::data::shop::{self, Span, Value};
use crate::scenario::Error;

const SESSION: &str = include_str!("../../../clickhouse/session.py");
/// No query reads events, links or the other attributes of resources, so they are left out.
const TABLE: &str = "CREATE TABLE shop.spans (service LowCardinality(String), name LowCardinality(String), \
    start UInt64, duration UInt64, trace_id FixedString(16), span_id UInt64, parent_id UInt64, kind UInt8, \
    status UInt8, attributes Map(LowCardinality(String), String)) ENGINE = MergeTree ORDER BY (service, name, start) \
    SETTINGS old_parts_lifetime = 0";
const INSERT_CHUNKS: u64 = 500;

/// The end of a span's step, in milliseconds.
const STEP_END: &str =
    "intDiv(start + STEP * 1000000000 - 1, STEP * 1000000000) * STEP * 1000 AS t";
const RATE: &str = "SELECT service, TIME, count() / STEP FROM shop.spans GROUP BY service, t";
const P99: &str =
    "SELECT name, 0.99, TIME, quantile(0.99)(duration) / 1e9 FROM shop.spans GROUP BY name, t";

/// SQL for some of the queries, by their names. The time range covers the whole table, so they have no condition on time:
/// it would make each read the `start` column, where a table that is partitioned by time need not.
#[rustfmt::skip]
pub const QUERIES: [(&str, &str); 14] = [
    ("service, 20 traces", "SELECT DISTINCT hex(trace_id) FROM shop.spans WHERE service = 'payment' LIMIT 20"),
    ("service values", "SELECT DISTINCT service FROM shop.spans"),
    ("rate, 60 s", RATE),
    ("p99, 60 s", P99),
    ("sum, 60 s", "SELECT attributes['db.system'] AS db, TIME, sum(toUInt64OrZero(attributes['db.rows'])) FROM shop.spans WHERE mapContains(attributes, 'db.rows') GROUP BY db, t"),
    ("rate, 15 s", RATE),
    ("p99, 15 s", P99),
    ("errors, 60 s", "SELECT name, TIME, count() FROM shop.spans WHERE status = 2 GROUP BY name, t"),
    ("generic values", "SELECT DISTINCT attributes['db.sql.table'] FROM shop.spans WHERE mapContains(attributes, 'db.sql.table')"),
    ("generic string", "SELECT DISTINCT hex(trace_id) FROM shop.spans WHERE attributes['db.sql.table'] = 'stock' LIMIT 50"),
    ("duration", "SELECT DISTINCT hex(trace_id) FROM shop.spans WHERE duration > 900000000 LIMIT 50"),
    ("regex", "SELECT DISTINCT hex(trace_id) FROM shop.spans WHERE match(attributes['db.statement'], 'id = 4711') LIMIT 50"),
    ("newest", "SELECT hex(trace_id) FROM shop.spans WHERE parent_id = 0 ORDER BY start DESC LIMIT 20"),
    ("string needle", "SELECT DISTINCT hex(trace_id) FROM shop.spans WHERE attributes['order.id'] = 'ORDER_ID' LIMIT 20"),
];

/// Stopped when dropped.
pub struct ClickHouse {
    child: Child,
    replies: BufReader<ChildStdout>,
}

#[derive(Deserialize)]
struct Reply {
    rows: String,
    ms: f64,
    cpu_ms: f64,
}

pub fn sql(query: &Query) -> Option<&'static str> {
    let mut all = QUERIES.iter();
    all.find_map(|(name, sql)| (*name == query.name).then_some(*sql))
}

impl ClickHouse {
    /// Loads the dataset, unless an earlier run has.
    pub fn start(python: &Path, dataset: &Dataset) -> Result<Self, Error> {
        let folder = dataset.folder.join("clickhouse");
        let loaded = folder.join("loaded");
        if !loaded.exists() {
            clear(&folder)?;
            Self::open(python, &folder)?.load(dataset, &folder.join("rows"))?;
            fs::write(&loaded, "").map_err(Error::at(&loaded))?;
        }
        Self::open(python, &folder)
    }

    fn open(python: &Path, folder: &Path) -> Result<Self, Error> {
        let mut child = Command::new(python)
            .args(["-c", SESSION])
            .arg(folder.join("data"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(Error::at(python))?;
        let replies = child.stdout.take().map(BufReader::new);
        let replies = replies.ok_or_else(|| Error::Failed("chdb has no output".into()))?;
        Ok(Self { child, replies })
    }

    /// Into one fully merged part.
    fn load(&mut self, dataset: &Dataset, file: &Path) -> Result<(), Error> {
        eprintln!("  {}: ingest, ClickHouse", dataset.name());
        self.execute("CREATE DATABASE shop")?;
        self.execute(TABLE)?;
        let mut rows = Vec::new();
        for from in (0..dataset.chunks).step_by(INSERT_CHUNKS as usize) {
            rows.clear();
            for chunk in from..dataset.chunks.min(from + INSERT_CHUNKS) {
                let window = dataset.window().part(chunk, dataset.chunks);
                shop::spans(SEED, chunk, window, &mut |span| row(&mut rows, span));
            }
            fs::write(file, &rows).map_err(Error::at(file))?;
            let file = file.display();
            self.execute(&format!(
                "INSERT INTO shop.spans FROM INFILE '{file}' FORMAT RowBinary"
            ))?;
        }
        fs::remove_file(file).map_err(Error::at(file))?;
        self.execute("OPTIMIZE TABLE shop.spans FINAL").map(drop)
    }

    fn execute(&mut self, statement: &str) -> Result<Reply, Error> {
        if let Some(input) = &mut self.child.stdin {
            writeln!(input, "{statement}").map_err(Error::io("chdb"))?;
        }
        let mut line = String::new();
        (self.replies.read_line(&mut line)).map_err(Error::io("chdb"))?;
        serde_json::from_str(&line)
            .map_err(|_| Error::Failed(format!("chdb did not answer {statement}")))
    }
}

impl Drop for ClickHouse {
    fn drop(&mut self) {
        // This closes its input, at the end of which it exits.
        let _reaped = self.child.wait();
    }
}

impl Target for ClickHouse {
    fn name(&self) -> &'static str {
        "ClickHouse"
    }

    fn run(&mut self, query: &Query, dataset: &Dataset) -> Result<(Cost, Answer), Error> {
        let sql = sql(query).ok_or_else(|| Error::Failed("the query has no SQL".into()))?;
        let mut sql = with_orders(sql, dataset);
        if let Kind::Metrics(step) = query.kind {
            sql = sql.replace("TIME", &STEP_END.replace("STEP", &step.to_string()));
            sql = sql.replace("STEP", &step.to_string());
        }
        // That cache remembers where the same filter matched before. Vivace's result cache is off too.
        let reply = self.execute(&format!("{sql} SETTINGS use_query_condition_cache = 0"))?;
        let cost = Cost {
            ms: reply.ms,
            cpu_ms: reply.cpu_ms,
            ..Cost::default()
        };
        Ok((cost, Answer::from_tsv(query.kind, &reply.rows)))
    }

    fn has_own_quantiles(&self) -> bool {
        true
    }
}

/// In the format `RowBinary`.
fn row(out: &mut Vec<u8>, span: &Span<'_>) {
    string(out, span.service.name());
    string(out, span.name);
    out.extend(span.start.to_le_bytes());
    out.extend(span.nanos.to_le_bytes());
    out.extend(span.trace_id);
    out.extend(span.id.to_le_bytes());
    out.extend(span.parent.to_le_bytes());
    out.extend([span.kind, span.status]);
    encode_varint(span.attributes.len() as u64, out);
    for (key, value) in span.attributes {
        string(out, key);
        string(out, &text(value));
    }
}

fn string(out: &mut Vec<u8>, text: &str) {
    encode_varint(text.len() as u64, out);
    out.extend_from_slice(text.as_bytes());
}

fn text(value: &Value<'_>) -> String {
    match value {
        Value::Text(text) => (*text).to_owned(),
        Value::Int(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(text).collect::<Vec<_>>().join(","))
        }
    }
}
