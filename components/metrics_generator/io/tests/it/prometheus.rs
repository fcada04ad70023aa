//! Real servers, each on a free port of its own and gone with the test.
//!
//! They stand in the folder that `VIVACE_TEST_PROMETHEUS` names (`core/testkit/install.sh prometheus` makes it).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;

use reqwest::Url;
use serde_json::Value;
use vivace_testkit::asynchronous::eventually_async;
use vivace_testkit::{Process, Tool, free_address, installed, servers};

use super::support::{Result, now_ms};

/// Which release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Takes version 1 only.
    Debian,
    /// Takes version 2 too. It is built from its Go module, which only the soak does.
    Module,
}

pub struct Prometheus {
    command: Command,
    address: SocketAddr,
    process: Process,
    _home: tempfile::TempDir,
}

impl Prometheus {
    /// None: the test is skipped.
    pub async fn start(release: Release) -> Result<Option<Self>> {
        Self::with_config(release, "global: {}\n").await
    }

    /// `SELF` in the configuration stands for the server's own address.
    pub async fn with_config(release: Release, config: &str) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Prometheus) else {
            return Ok(None);
        };
        // reqwest needs one even without TLS.
        let _installed_already = vivace_shards::tls::provider().install_default();
        let program = folder.join(match release {
            Release::Debian => "debian/prometheus",
            Release::Module => "module/prometheus",
        });
        let (address, home) = (free_address()?, tempfile::tempdir()?);
        let config = config.replace("SELF", &address.to_string());
        std::fs::write(home.path().join("config.yml"), config)?;
        let mut command = servers::prometheus(&program, address, home.path())?;
        let process = Process::serve(&mut command, address)?;
        let server = Self {
            command,
            address,
            process,
            _home: home,
        };
        server.wait_until_ready().await?;
        Ok(Some(server))
    }

    async fn wait_until_ready(&self) -> Result {
        let url = format!("http://{}/-/ready", self.address);
        eventually_async("Prometheus is ready", async || {
            let answer = reqwest::get(&url).await;
            answer.is_ok_and(|answer| answer.status().is_success())
        })
        .await
    }

    /// As a crash would.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts it again where it was, with its data.
    pub async fn restart(&mut self) -> Result {
        self.process = Process::serve(&mut self.command, self.address)?;
        self.wait_until_ready().await
    }

    pub fn receiver(&self) -> String {
        format!("http://{}/api/v1/write", self.address)
    }

    async fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value> {
        let url = format!("http://{}/api/v1/{path}", self.address);
        let url = Url::parse_with_params(&url, parameters)?;
        let answer = reqwest::get(url).await?.bytes().await?;
        let mut answer: Value = serde_json::from_slice(&answer)?;
        match answer["status"].as_str() {
            Some("success") => Ok(answer["data"].take()),
            _ => Err(answer.to_string().into()),
        }
    }

    /// The result of a query at this moment.
    pub async fn query(&self, query: &str) -> Result<Vec<Value>> {
        let at = (now_ms() as f64 / 1000.0).to_string();
        let mut data = self
            .get("query", &[("query", query), ("time", &at)])
            .await?;
        match data["result"].take() {
            Value::Array(result) => Ok(result),
            other => Err(format!("no list: {other}").into()),
        }
    }

    /// All samples of the last hour of one series: time in milliseconds, and value.
    pub async fn samples(&self, series: &str) -> Result<Vec<(i64, f64)>> {
        let result = self.query(&format!("{series}[1h]")).await?;
        let Some(values) = result.first().and_then(|one| one["values"].as_array()) else {
            return Ok(Vec::new());
        };
        let sample = |pair: &Value| {
            let at = pair[0].as_f64()? * 1000.0;
            Some((at.round() as i64, pair[1].as_str()?.parse().ok()?))
        };
        let samples: Option<_> = values.iter().map(sample).collect();
        samples.ok_or_else(|| format!("no samples: {result:?}").into())
    }

    /// The labels of each scrape target by its path. None: it was dropped.
    pub async fn targets(&self) -> Result<BTreeMap<String, Option<BTreeMap<String, String>>>> {
        let mut data = self.get("targets", &[]).await?;
        let mut all = BTreeMap::new();
        for (list, active) in [("droppedTargets", false), ("activeTargets", true)] {
            for target in data[list].as_array_mut().into_iter().flatten() {
                let path = target["discoveredLabels"]["__metrics_path__"].as_str();
                let path = path.ok_or("no path")?.to_owned();
                let mut labels = None;
                if active {
                    let mut all: BTreeMap<_, _> = serde_json::from_value(target["labels"].take())?;
                    // Made of the address, after relabelling.
                    all.remove("instance");
                    labels = Some(all);
                }
                all.insert(path, labels);
            }
        }
        Ok(all)
    }

    /// The exemplars of the last hour.
    pub async fn exemplars(&self, query: &str) -> Result<Vec<Value>> {
        let time = |ms: i64| (ms as f64 / 1000.0).to_string();
        let (start, end) = (time(now_ms() - 3_600_000), time(now_ms()));
        let parameters = [("query", query), ("start", &start), ("end", &end)];
        match self.get("query_exemplars", &parameters).await? {
            Value::Array(result) => Ok(result),
            other => Err(format!("no list: {other}").into()),
        }
    }
}
