//! The same spans, as traces that blocks have cut.

use std::time::{Duration, Instant};

use vivace_shards::time::unix_nanos;

use super::fill::post;
use super::list::{Kind, Query, of};
use super::measure::{About, cold, warm};
use super::{FILLED, Outcome, SEED, about, all_are_there, filling, table, wait_for_blocks, window};
use crate::data::varied::{CHUNK_SPANS, chunk_of_collectors, trace_id};
use crate::load::Process;
use crate::scenario::connection::Connection;
use crate::scenario::summary::{MIB, geometric_mean, quantile};
use crate::scenario::{Error, Measured, Options, Scenario, Server, Setup, Summary, Target};

/// Each sends the spans of some services, at a time of its own: a trace lies in at most as many blocks.
const COLLECTORS: usize = 4;
/// Between the parts of the load, where another server makes the blocks.
const PAUSE: Duration = Duration::from_secs(3);
const COLD_LOOKUPS: u64 = 10;
const WARM_LOOKUPS: u64 = 500;
/// How much longer than filters searches over whole traces may take: on the whole, and each.
const WHOLE_TO_FILTERS: f64 = 2.0;
const SLOWEST_TO_FILTERS: f64 = 5.0;
const LOOKUP_MS: f64 = 2.0;

#[rustfmt::skip]
const FILTERS: &[Query] = &[
    of(Kind::Search, "service", r#"{ resource.service.name = "payment" }"#),
    of(Kind::Search, "error", "{ status = error }"),
    of(Kind::Search, "string", r#"{ span.db.collection.name = "refunds" }"#),
    of(Kind::Search, "float", "{ span.cart.total > 499.5 }"),
    of(Kind::Search, "regex", r#"{ span.db.query.text =~ ".*user_id = 77[0-9]" }"#),
];
#[rustfmt::skip]
const WHOLE: &[Query] = &[
    of(Kind::Search, "descendant", r#"{ resource.service.name = "frontend" } >> { span.db.system.name = "mysql" && status = error }"#),
    of(Kind::Search, "both", r#"{ resource.service.name = "fraud-detection" } && { status = error }"#),
    of(Kind::Search, "count", "{ status = error } | count() > 6"),
    of(Kind::Search, "average", "{ kind = server } | avg(duration) > 400ms"),
    of(Kind::Search, "by", "{} | by(resource.service.name) | count() > 9"),
];
/// These can't end early.
#[rustfmt::skip]
const OTHERS: &[Query] = &[
    of(Kind::Instant, "all spans", "{} | count_over_time()"),
    of(Kind::Range, "rate of roots", "{ nestedSetParent < 0 } | rate()"),
    of(Kind::Range, "structure", "{ kind = server } >> { kind = client } | rate()"),
    of(Kind::Range, "compare", "{ nestedSetParent < 0 } | compare({ status = error })"),
    of(Kind::Values, "roots", "rootServiceName"),
];

/// One summary for each number of blocks.
pub fn cut_traces(options: &Options) -> Result<Vec<Summary>, Error> {
    let chunks = (options.cut_spans / CHUNK_SPANS as u64).max(1);
    let of_blocks = |&blocks: &u64| {
        let (mut server, now, blocks) = (start(options)?, unix_nanos(), blocks.max(1));
        let mut requests = vec![Vec::new(); blocks as usize];
        for number in 0..chunks {
            let window = window(options, now).part(number, chunks);
            for (late, body) in (0..).zip(chunk_of_collectors::<COLLECTORS>(SEED, number, window)) {
                requests[((number * blocks / chunks + late) % blocks) as usize].push(body);
            }
        }
        let mut otlp = Connection::new(&format!("http://{}", server.at().otlp_http))?;
        for of_block in requests {
            of_block.iter().try_for_each(|body| post(&mut otlp, body))?;
            settle(options, &server, PAUSE)?;
        }
        settle(options, &server, Duration::from_secs(options.query_wait))?;
        let summary = measure(options, &mut server, &about(options, now), chunks)?;
        Ok(summary.named(&format!("cut-traces-{blocks}")))
    };
    options.cut_blocks.iter().map(of_blocks).collect()
}

fn start(options: &Options) -> Result<Server, Error> {
    let setup = Setup {
        yaml: filling(0),
        keeps_blocks: true,
        ..Setup::default()
    };
    Server::start_with(options, &setup)
}

/// Until all is in blocks; of another server that is not known.
fn settle(options: &Options, server: &Server, other: Duration) -> Result<(), Error> {
    if options.external().is_none() {
        return wait_for_blocks(server);
    }
    std::thread::sleep(other);
    Ok(())
}

fn started_anew(options: &Options, server: &mut Server) -> Result<Connection, Error> {
    server.restart_with(options, FILLED)?;
    server.connect()
}

fn measure(
    options: &Options,
    server: &mut Server,
    about: &About,
    chunks: u64,
) -> Result<Summary, Error> {
    let queries = || FILTERS.iter().chain(WHOLE).chain(OTHERS);
    let (mut figures, mut colds) = (Vec::new(), Vec::new());
    let is_own = options.external().is_none();
    if is_own {
        for query in queries() {
            let asked = cold(&mut started_anew(options, server)?, query, about)?;
            colds.push(asked.map_err(Error::Failed)?);
        }
        let mean = geometric_mean(colds.iter().map(|cold| cold.took));
        figures.push(Measured::new("all queries, cold", "ms", mean));
        let took = (0..COLD_LOOKUPS)
            .map(|number| look_up(&mut started_anew(options, server)?, number, chunks));
        figures.push(Measured::new("trace by id, cold", "ms", middle(took)?));
    }
    let (mut connection, pid) = (server.connect()?, server.at().pid);
    figures.extend(warm_lookups(&mut connection, pid, chunks)?);
    let (mut outcomes, mut took) = (Vec::new(), Vec::new());
    for (number, query) in queries().enumerate() {
        let warm = warm(&mut connection, Some(pid), query, about, options.query_runs)?
            .map_err(Error::Failed)?;
        took.push(warm.p50);
        outcomes.push(Outcome {
            query,
            warm: Ok(warm),
            cold: colds.get(number).copied().map(Ok),
        });
    }
    if is_own {
        all_are_there(&outcomes, chunks * CHUNK_SPANS as u64)?;
    }
    figures.extend(ratios(
        &took[..FILTERS.len()],
        &took[FILTERS.len()..][..WHOLE.len()],
    ));
    figures.extend(
        Process::read(pid).map(|used| Measured::new("peak RSS", "MiB", used.peak_rss as f64 / MIB)),
    );
    Ok(Summary::new(Scenario::CutTraces, &[figures]).with_table(table(&outcomes)))
}

fn ratios(filters: &[f64], whole: &[f64]) -> [Measured; 4] {
    let slowest = whole.iter().copied().fold(0.0, f64::max);
    let [filters, whole] = [filters, whole].map(|took| geometric_mean(took.iter().copied()));
    let ratio = |name, took: f64, most| {
        Measured::new(name, "", took / filters).target(Some(Target::AtMost(most)))
    };
    [
        Measured::new("five filters", "ms", filters),
        Measured::new("five searches over whole traces", "ms", whole),
        ratio("these to filters", whole, WHOLE_TO_FILTERS),
        ratio("the slowest to filters", slowest, SLOWEST_TO_FILTERS),
    ]
}

/// No trace is asked for twice: warm is what others have left.
fn warm_lookups(
    connection: &mut Connection,
    pid: u32,
    chunks: u64,
) -> Result<Vec<Measured>, Error> {
    let mut round = |first: u64| {
        middle((first..first + WARM_LOOKUPS).map(|number| look_up(connection, number, chunks)))
    };
    round(0)?;
    let before = Process::read(pid);
    let took = Measured::new("trace by id, warm", "ms", round(WARM_LOOKUPS)?);
    let mut measured = vec![took.target(Some(Target::AtMost(LOOKUP_MS)))];
    if let Some((before, after)) = before.zip(Process::read(pid)) {
        let cpu = (after.cpu - before.cpu).as_secs_f64() * 1e3 / WARM_LOOKUPS as f64;
        measured.push(Measured::new("trace by id, warm, CPU", "ms", cpu));
    }
    Ok(measured)
}

/// Milliseconds.
fn look_up(connection: &mut Connection, number: u64, chunks: u64) -> Result<f64, Error> {
    /// Traces that every chunk has.
    const TRACES: u64 = 16;
    let id = u128::from_be_bytes(trace_id(SEED, number % chunks, number / chunks % TRACES));
    let began = Instant::now();
    match connection.get(&format!("/api/traces/{id:032x}"))?.0 {
        200 => Ok(began.elapsed().as_secs_f64() * 1e3),
        status => Err(Error::Failed(format!("trace {id:032x}: {status}"))),
    }
}

fn middle(took: impl Iterator<Item = Result<f64, Error>>) -> Result<f64, Error> {
    Ok(quantile(&took.collect::<Result<Vec<_>, _>>()?, 0.5))
}
