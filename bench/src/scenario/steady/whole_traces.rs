//! Queries that must see every recent trace whole, while spans arrive.

use std::ops::RangeInclusive;
use std::time::Instant;

use serde_json::Value as Json;

use super::searches::range;
use super::traffic::{SEED, Traffic};
use crate::data::shop::{self, CHUNK_SPANS};
use crate::scenario::Error;
use crate::scenario::connection::{Connection, escape};
use crate::scenario::response::list;
use crate::scenario::summary::{Measured, median};

pub const WHOLE_RUNS: u64 = 3;

/// Every trace starts in the frontend, so this counts all spans but the roots.
pub const DESCENDANTS: &str = r#"{ resource.service.name = "frontend" } >> {} | count_over_time()"#;

/// What one deployment has answered.
#[derive(Default)]
pub struct WholeTraces {
    /// Milliseconds, also until a refusal.
    descendants: Vec<f64>,
    causes: Vec<f64>,
    refusals: u32,
    /// Each count, with the chunks that were acknowledged before it and those that were begun at its end.
    counts: Vec<(u64, RangeInclusive<u64>)>,
    /// Of each query for descendants.
    spans: Vec<f64>,
}

impl WholeTraces {
    pub fn ask(&mut self, url: &str, traffic: &Traffic, deployment: usize) -> Result<(), Error> {
        // Further timeouts would only delay the other deployment.
        if self.refusals > 0 {
            return Ok(());
        }
        let acknowledged = traffic.acknowledged(deployment);
        self.spans.push((acknowledged * CHUNK_SPANS) as f64);
        let path = format!(
            "/api/metrics/query?q={}&{}",
            escape(DESCENDANTS),
            range(traffic)
        );
        let (json, took) = self.timed(url, &path)?;
        self.descendants.push(took);
        if let Some(json) = json {
            let values = list(&json, "series")
                .iter()
                .filter_map(|series| series["value"].as_f64());
            self.counts
                .push((values.sum::<f64>() as u64, acknowledged..=traffic.begun()));
        }
        let (_, took) = self.timed(url, "/api/causes?since=15m")?;
        self.causes.push(took);
        Ok(())
    }

    /// None: the query was refused, or has timed out.
    fn timed(&mut self, url: &str, path: &str) -> Result<(Option<Json>, f64), Error> {
        let began = Instant::now();
        // A server closes the connection at its write timeout.
        let (status, body) = Connection::new(url)?.get(path).unwrap_or((504, Vec::new()));
        let took = began.elapsed().as_secs_f64() * 1e3;
        eprintln!("  {url}{path}: {status} after {took:.0} ms");
        match (status, serde_json::from_slice(&body)) {
            (200, Ok(json)) => Ok((Some(json), took)),
            (429 | 500.., _) => {
                self.refusals += 1;
                Ok((None, took))
            }
            _ => Err(Error::Failed(format!(
                "{path}: {status} {}",
                String::from_utf8_lossy(&body)
            ))),
        }
    }

    /// `descendants`: see [`descendants`].
    pub fn check(&self, descendants: &[u64]) -> Result<(), Error> {
        for (counted, chunks) in &self.counts {
            let expected =
                descendants[*chunks.start() as usize]..=descendants[*chunks.end() as usize];
            if !expected.contains(counted) {
                return Err(Error::Failed(format!(
                    "{DESCENDANTS} counted {counted} spans, expected {expected:?}"
                )));
            }
        }
        Ok(())
    }

    pub fn figures(&self) -> [Measured; 4] {
        [
            Measured::new(
                "descendants of all recent spans",
                "ms",
                median(&self.descendants),
            ),
            Measured::new(
                "descendants of all recent spans: spans sent",
                "",
                median(&self.spans),
            ),
            Measured::new("causes of recent spans", "ms", median(&self.causes)),
            Measured::new("descendants and causes: refusals", "", self.refusals.into()),
        ]
    }
}

/// For each number of chunks, how many of their spans are no roots.
pub fn descendants(traffic: &Traffic) -> Vec<u64> {
    let (mut sums, mut sum) = (vec![0], 0);
    for chunk in 0..traffic.begun() {
        shop::spans(SEED, chunk, traffic.window(chunk), &mut |span| {
            sum += u64::from(span.parent != 0)
        });
        sums.push(sum);
    }
    sums
}
