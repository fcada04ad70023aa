//! A real Prometheus that takes samples, on a free port.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use vivace_testkit::{Process, Tool, eventually, free_address, installed, servers};

use crate::common::{Error, Result, list, send, with_params};

/// Labels, and samples with their times in milliseconds.
pub type Series = (Value, Vec<(i64, f64)>);

/// How long it may take until it answers.
const READY_MAX: Duration = Duration::from_secs(60);

pub struct Prometheus {
    address: SocketAddr,
    command: Command,
    process: Option<Process>,
    _home: tempfile::TempDir,
}

impl Prometheus {
    /// None: the test is skipped.
    pub fn start() -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Prometheus) else {
            return Ok(None);
        };
        let (address, home) = (free_address()?, tempfile::tempdir()?);
        std::fs::write(home.path().join("config.yml"), "global: {}\n")?;
        let program = folder.join("debian/prometheus");
        let mut server = Self {
            address,
            command: servers::prometheus(&program, address, home.path())?,
            process: None,
            _home: home,
        };
        server.launch()?;
        Ok(Some(server))
    }

    /// Starts it where it was, with its data.
    pub fn launch(&mut self) -> Result {
        self.process = Some(Process::serve(&mut self.command, self.address)?);
        eventually(READY_MAX, || {
            let answer = send("GET", &self.url("/-/ready"), &[]);
            Ok(answer.is_ok_and(|answer| answer.status == 200))
        })
    }

    /// As a crash would.
    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// The configuration of a generator that writes here, each second.
    pub fn generator(&self, more: &str) -> String {
        format!(
            "metrics_generator:\n  storage:\n    path: ./generator\n    remote_write:\n      - url: {}\n        send_exemplars: true\n  registry: {{collection_interval: 1s, inject_tenant_id_as: tenant}}\n{more}",
            self.url("/api/v1/write")
        )
    }

    /// What PromQL gives for an instant: labels with a value.
    pub fn query(&self, query: &str) -> Result<Vec<(Value, f64)>> {
        let rows = self.result(query)?;
        let rows = rows.iter().map(|row| {
            let value = row["value"][1]
                .as_str()
                .and_then(|value| value.parse().ok());
            let value = value.ok_or_else(|| Error::from(format!("no value: {row}")))?;
            Ok((row["metric"].clone(), value))
        });
        rows.collect()
    }

    /// All samples of each series that a selector finds.
    pub fn samples(&self, selector: &str) -> Result<Vec<Series>> {
        let rows = self.result(&format!("{selector}[1h]"))?;
        let rows = rows.iter().map(|row| {
            let sample = |pair: &Value| {
                let at = (pair[0].as_f64()? * 1000.0).round() as i64;
                Some((at, pair[1].as_str()?.parse().ok()?))
            };
            let samples: Option<Vec<_>> = list(&row["values"]).iter().map(sample).collect();
            let samples = samples.ok_or_else(|| Error::from(format!("no samples: {row}")))?;
            Ok((row["metric"].clone(), samples))
        });
        rows.collect()
    }

    fn result(&self, query: &str) -> Result<Vec<Value>> {
        let path = with_params("/api/v1/query", &[("query", query)]);
        let answer = send("GET", &self.url(&path), &[])?;
        let json = answer.json()?;
        if json["status"] != "success" {
            return Err(answer.text().into());
        }
        Ok(list(&json["data"]["result"]).to_vec())
    }
}

/// By how much a counter grew in all, with every reset.
pub fn increase(samples: &[(i64, f64)]) -> f64 {
    let mut last = 0.0;
    let mut sum = 0.0;
    for &(_, value) in samples {
        sum += if value < last { value } else { value - last };
        last = value;
    }
    sum
}
