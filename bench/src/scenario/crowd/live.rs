//! How `>>` grows with the live data of a cluster.

use std::time::Instant;

use vivace_shards::time::unix_nanos;

use super::{SECOND, SEED, SHOP, at_most, fill, window};
use crate::data::shop::{self, CHUNK_SPANS};
use crate::scenario::connection::{Connection, escape};
use crate::scenario::cpu::cpu_time;
use crate::scenario::steady::{AGE, Broker, DESCENDANTS, Deployment, Layout, Phase, taken_in};
use crate::scenario::summary::{Measured, median};
use crate::scenario::{Error, Options};

const CHUNKS: [u64; 2] = [600, 2_400];
const RUNS: usize = 9;
/// For four times the spans: linear, within a tenth.
const GROWTH: f64 = 4.4;

/// Two clusters take turns, so that other work on the machine slows both alike.
pub fn descendants(options: &Options) -> Result<Vec<Measured>, Error> {
    let (small, large) = (
        Live::fill(options, CHUNKS[0])?,
        Live::fill(options, CHUNKS[1])?,
    );
    let runs = (0..RUNS).map(|_| Ok([small.ask()?, large.ask()?]));
    let runs: Vec<_> = runs.collect::<Result<_, Error>>()?;
    let mut figures = Vec::new();
    for (size, chunks) in CHUNKS.into_iter().enumerate() {
        let name = format!("`>>` over {} live spans", chunks * CHUNK_SPANS);
        let middle = |at: usize| median(&Vec::from_iter(runs.iter().map(|run| run[size][at])));
        let [took, cpu, records] = [0, 1, 2].map(middle);
        figures.extend([
            Measured::new(&name, "ms", took),
            Measured::new(format!("{name}, CPU"), "ms", cpu),
            Measured::new(format!("{name}, records read back"), "", records),
        ]);
    }
    let ratios =
        |at: usize| Vec::from_iter(runs.iter().map(|[small, large]| large[at] / small[at]));
    let [took, cpu] = [0, 1].map(|at| median(&ratios(at)));
    figures.extend([
        at_most("`>>`, 2.4 to 0.6 million live spans", "", took, GROWTH),
        Measured::new("`>>`, the same for CPU", "", cpu),
    ]);
    Ok(figures)
}

/// A cluster whose spans are all live.
struct Live {
    cluster: Deployment,
    _broker: Broker,
    path: String,
    /// The spans that are no roots.
    expected: u32,
}

impl Live {
    fn fill(options: &Options, chunks: u64) -> Result<Self, Error> {
        let (program, broker) = (options.binary()?, Broker::start(options)?);
        let cluster =
            Deployment::cluster(options, Layout::Cluster, &program, &broker, Phase::Live)?;
        taken_in(&cluster.otlp[0], AGE)?;
        let (now, mut expected) = (unix_nanos() / SECOND, 0);
        let (query, times) = (escape(DESCENDANTS), now - 120..now - 60);
        fill(&cluster.otlp[0], SHOP, &(0..chunks), &times)?;
        for chunk in 0..chunks {
            shop::spans(SEED, chunk, window(&times), &mut |span| {
                expected += u32::from(span.parent != 0)
            });
        }
        let path = format!("/api/metrics/query?q={query}&start={}&end={now}", now - 180);
        let live = Self {
            cluster,
            _broker: broker,
            path,
            expected,
        };
        // The first query waits until the live store has caught up, and makes the missing summaries.
        live.ask()?;
        Ok(live)
    }

    /// Milliseconds until the answer, those of the live store's CPU, and the records that it reads back.
    fn ask(&self) -> Result<[f64; 3], Error> {
        let (cluster, expected, store) = (&self.cluster, self.expected, &self.cluster.members[0]);
        let read_back =
            || Ok::<_, Error>(store.samples()?.sum("vivace_live_store_read_back_total"));
        let (records, cpu, began) = (read_back()?, cpu_time(store.pid)?, Instant::now());
        let body = Connection::new(&cluster.query)?.fetch(&self.path)?;
        let times = [began.elapsed(), cpu_time(store.pid)?.saturating_sub(cpu)];
        let json: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        if json["series"][0]["value"].as_f64() != Some(expected.into()) {
            return Err(cluster.failure(&format!("expected {expected} spans: {json}")));
        }
        let [took, cpu] = times.map(|time| time.as_secs_f64() * 1e3);
        Ok([took, cpu, read_back()? - records])
    }
}
