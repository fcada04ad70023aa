//! Command line of the scenarios.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};

use super::Error;
use super::cluster::kafka_home;
use super::cores::CoresOptions;
use super::crowd::CrowdPart;
use super::scale::ScaleOptions;
use super::server::{External, sibling};
use super::steady::SteadyOptions;
use super::whole_traces::WholeTracesOptions;
use crate::load::Protocol;

/// One scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// An empty server: from start to ready, and its memory when idle.
    Start,
    /// Fixed rate over OTLP/HTTP, then traces by id.
    RateHttp,
    /// As fast as answers come back, OTLP/HTTP.
    FullHttp,
    /// As fast as answers come back, OTLP/gRPC.
    FullGrpc,
    /// Half the fixed rate with trace reads beside it.
    Mixed,
    /// Small and large requests of many clients at --everyday-rate, while blocks are made.
    Everyday,
    /// The same spans as OTLP, Jaeger and Zipkin: the CPU time of each.
    Receivers,
    /// A filled log: killed, started, ready again.
    Replay,
    /// As fast as answers come back over OTLP/HTTP, until everything is in blocks; then traces from there.
    Blocks,
    /// Live traffic until every span is in its final block, and searches over recent data. Runs only when it is named.
    Steady,
    /// The same traffic on 2, 16 and 64 shards: its cost, and the rate that the serial stages allow. Runs only when it is named.
    Cores,
    /// What a span takes in the bucket, by file and by column.
    Storage,
    /// Traces by id among a thousand blocks, warm and cold.
    ManyBlocks,
    /// Ingest at half of full speed with and without queries beside it, while blocks are made.
    Fair,
    /// The processes of a cluster around Kafka, at the fixed rate. Without --only it runs where there is a Kafka.
    Cluster,
    /// One stream into a server without sampling, one with it, and an OpenTelemetry Collector. Runs only when it is named.
    Sampling,
    /// Ingest with 10,000 tokens, forwarding, and restricted queries. Runs only when it is named.
    Gateway,
    /// Queries of all kinds over blocks and live data, warm and cold.
    Queries,
    /// Filters, queries over whole traces and lookups, where most traces lie in several blocks.
    CutTraces,
    /// Ingest with compaction and cold queries over the spans of a fleet, beside another binary and ClickHouse. Runs only when it is named.
    Scale,
    /// Queries over whole traces in a day of millions of traces, within a memory limit. Runs only when it is named.
    WholeTraces,
    /// Twenty people open their dashboards at once. Runs only when it is named.
    Crowd,
    /// Thousands of tenants with three spans each: bytes in the bucket, lines of /metrics and memory.
    SmallTenants,
    /// The web page in Chromium, with traces of up to 50,000 spans. Runs only when it is named.
    Explorer,
}

impl Scenario {
    /// As on the command line.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// Measures a server end to end: by default its own vivace process on free loopback ports with data in a temporary folder.
#[derive(Debug, Clone, Parser)]
#[command(name = "vivace-bench", version)]
pub struct Options {
    /// Only these (comma-separated); all if not given.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub only: Vec<Scenario>,
    /// Times that each scenario is run [default: 3; 1 for steady, cores, scale, storage, queries, cut-traces, crowd and explorer].
    #[arg(long)]
    pub repeat: Option<usize>,
    /// Seconds measured in each ingest scenario.
    #[arg(long, default_value_t = 10)]
    pub seconds: u64,
    /// Seconds of warm-up before.
    #[arg(long, default_value_t = 2)]
    pub warmup: u64,
    /// Spans per second of the fixed rate.
    #[arg(long, default_value_t = 30_000)]
    pub rate: u64,
    /// Spans per second of the everyday load.
    #[arg(long, default_value_t = 20_000)]
    pub everyday_rate: u64,
    /// Seconds of each of its loads, and of the warm-up. Below 30, fewer spans go into blocks than come in.
    #[arg(long, default_value_t = 30)]
    pub everyday_seconds: u64,
    /// Which of its loads run, by the spans of a request (comma-separated).
    #[arg(long, value_delimiter = ',', default_value = "500,100,10")]
    pub everyday_spans: Vec<u64>,
    /// Spans of cut traces.
    #[arg(long, default_value_t = 283_000)]
    pub cut_spans: u64,
    /// Numbers of blocks that they are in (comma-separated).
    #[arg(long, value_delimiter = ',', default_value = "12")]
    pub cut_blocks: Vec<u64>,
    /// Blocks are not compacted beside the load.
    #[arg(long)]
    pub no_compaction: bool,
    /// Spans in the log before the replay.
    #[arg(long, default_value_t = 1_000_000)]
    pub replay_spans: u64,
    /// Spans that become blocks.
    #[arg(long, default_value_t = 2_000_000)]
    pub block_spans: u64,
    /// Spans of the storage scenario.
    #[arg(long, default_value_t = 1_000_000)]
    pub storage_spans: u64,
    /// Blocks of the many-blocks scenario.
    #[arg(long, default_value_t = 1_000)]
    pub many_blocks: u64,
    /// Parts of the crowd scenario (comma-separated).
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "pages,cache,exports,live"
    )]
    pub crowd_parts: Vec<CrowdPart>,
    /// Tenants of the small-tenants scenario.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub tenants: u64,
    /// The vivace binary that steady, cores, everyday, scale, whole-traces, crowd and small-tenants measure [default: the one beside this program].
    #[arg(long)]
    pub binary: Option<PathBuf>,
    /// A vivace binary that steady, cores, everyday and scale compare with.
    #[arg(long, alias = "scale-baseline", conflicts_with = "external_http")]
    pub baseline: Option<PathBuf>,
    /// Spans per second of the fair scenario; 0 = half of what full speed is.
    #[arg(long, default_value_t = 0)]
    pub mixed_rate: u64,
    /// Spans in blocks that are queried; a twentieth of that comes on top as live data.
    #[arg(long, default_value_t = 1_000_000)]
    pub query_spans: u64,
    /// Numbers of blocks that these spans are in (comma-separated): the queries run over each.
    #[arg(long, value_delimiter = ',', default_value = "4")]
    pub query_blocks: Vec<u64>,
    /// Bytes after which a section of the log ends and cuts traces: more blocks than these then (0 = blocks end between traces).
    #[arg(long, default_value_t = 0)]
    pub query_section_bytes: u64,
    /// Runs of a query at least; quick ones run for 250 ms.
    #[arg(long, default_value_t = 15)]
    pub query_runs: usize,
    /// Minutes that these spans are spread over.
    #[arg(long, default_value_t = 60)]
    pub query_minutes: u64,
    /// Seconds before the first query to a server of somebody else that was loaded here.
    #[arg(long, default_value_t = 60)]
    pub query_wait: u64,
    /// Query API of a Tempo-compatible server that has data already: only the queries run, and none of them cold.
    #[arg(long)]
    pub query_url: Option<String>,
    /// Its process on this machine, for its CPU.
    #[arg(long, requires = "query_url")]
    pub query_pid: Option<u32>,
    /// A folder with Apache Kafka, for clusters [default: that of VIVACE_TEST_KAFKA].
    #[arg(long)]
    pub kafka_home: Option<PathBuf>,
    /// Spans per second of the sampling scenario.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub sampling_rate: u64,
    /// Seconds of its stream.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..))]
    pub sampling_seconds: u64,
    /// Protocol of its stream.
    #[arg(long, value_enum, default_value = "http")]
    pub sampling_protocol: Protocol,
    /// An OpenTelemetry Collector with the tail_sampling processor [default: otelcol in the folder VIVACE_TEST_COLLECTOR].
    #[arg(long)]
    pub collector: Option<PathBuf>,
    /// Connections of the load generator.
    #[arg(long, default_value_t = 16)]
    pub connections: usize,
    /// Shards of the server; 0 = one per CPU.
    #[arg(long, default_value_t = 0)]
    pub shards: usize,
    /// Where the server's data goes (a folder on the disk to be measured); a temporary folder if not given.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// Put the figures into this file, in the place of earlier ones of the same scenarios.
    #[arg(long)]
    pub results: Option<PathBuf>,
    /// What to name as the commit [default: asked from git].
    #[arg(long)]
    pub commit: Option<String>,
    /// Another Tempo-compatible server: its OTLP/HTTP address. Scenarios that start servers are left out.
    #[arg(long, requires_all = ["external_grpc", "external_query", "external_pid"])]
    pub external_http: Option<SocketAddr>,
    /// Its OTLP/gRPC address.
    #[arg(long)]
    pub external_grpc: Option<SocketAddr>,
    /// Its query API, such as http://127.0.0.1:3200.
    #[arg(long)]
    pub external_query: Option<String>,
    /// Its process on this machine.
    #[arg(long)]
    pub external_pid: Option<u32>,
    /// Its bucket, where that is a folder of this machine.
    #[arg(long, requires = "external_http")]
    pub external_bucket: Option<PathBuf>,
    /// Those of the steady scenario.
    #[command(flatten)]
    pub steady: SteadyOptions,
    /// Those of the cores scenario.
    #[command(flatten)]
    pub cores: CoresOptions,
    /// Those of the scale scenario.
    #[command(flatten)]
    pub scale: ScaleOptions,
    /// Those of the whole-traces scenario.
    #[command(flatten)]
    pub whole_traces: WholeTracesOptions,
}

impl Options {
    /// How often a scenario runs: as `--repeat` says, or `usual` times.
    pub(super) fn runs(&self, usual: usize) -> usize {
        self.repeat.unwrap_or(usual).max(1)
    }

    /// The other server, if there is one.
    pub fn external(&self) -> Option<External> {
        Some(External {
            otlp_http: self.external_http?,
            otlp_grpc: self.external_grpc?,
            query: self.external_query.clone()?,
            pid: self.external_pid?,
            bucket: self.external_bucket.clone(),
        })
    }

    /// The absolute path of `--binary`, or of its default.
    pub(super) fn binary(&self) -> Result<PathBuf, Error> {
        match &self.binary {
            Some(path) => path.canonicalize().map_err(Error::at(path)),
            None => sibling("vivace"),
        }
    }

    /// The binary that is measured, then the baseline if there is one.
    pub(super) fn programs(&self) -> Result<Vec<PathBuf>, Error> {
        let mut programs = vec![self.binary()?];
        if let Some(path) = &self.baseline {
            programs.push(path.canonicalize().map_err(Error::at(path))?);
        }
        Ok(programs)
    }

    /// What is to be run.
    pub fn scenarios(&self) -> Vec<Scenario> {
        let usual = |scenario: &&Scenario| match scenario {
            Scenario::Explorer
            | Scenario::Sampling
            | Scenario::Gateway
            | Scenario::Steady
            | Scenario::Cores
            | Scenario::Scale
            | Scenario::Crowd
            | Scenario::WholeTraces => false,
            Scenario::Cluster => kafka_home(self).is_ok(),
            _ => true,
        };
        if self.query_url.is_some() {
            return vec![Scenario::Queries];
        }
        let asked: Vec<Scenario> = match &self.only[..] {
            [] => Scenario::value_variants()
                .iter()
                .filter(usual)
                .copied()
                .collect(),
            only => only.to_vec(),
        };
        let own = [
            Scenario::Start,
            Scenario::Replay,
            Scenario::Cluster,
            Scenario::Cores,
            Scenario::ManyBlocks,
            Scenario::Explorer,
            Scenario::Sampling,
            Scenario::Gateway,
            Scenario::Receivers,
            Scenario::Steady,
            Scenario::Scale,
            Scenario::WholeTraces,
            Scenario::Crowd,
            Scenario::SmallTenants,
        ];
        let possible = |scenario: &Scenario| self.external().is_none() || !own.contains(scenario);
        asked.into_iter().filter(possible).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_that_start_servers_need_a_server_of_our_own() {
        let own = Options::parse_from(["vivace-bench"]);
        assert!(own.scenarios().contains(&Scenario::Blocks));
        assert!(!own.scenarios().contains(&Scenario::Scale));
        let kafka = Options::parse_from(["vivace-bench", "--kafka-home", "/opt/kafka"]);
        assert!(kafka.scenarios().contains(&Scenario::Cluster));
        let long = Options::parse_from(["vivace-bench", "--only", "scale"]);
        assert_eq!(long.scenarios(), [Scenario::Scale]);
        let some = Options::parse_from(["vivace-bench", "--only", "start,full-grpc"]);
        assert_eq!(some.scenarios(), [Scenario::Start, Scenario::FullGrpc]);
        let line = "vivace-bench --external-http 127.0.0.1:1 --external-grpc 127.0.0.1:2 --external-query http://127.0.0.1:3 --external-pid 4";
        let other = Options::parse_from(line.split_whitespace());
        assert_eq!(other.external().map(|other| other.pid), Some(4));
        for own in [Scenario::Start, Scenario::ManyBlocks, Scenario::Replay] {
            assert!(!other.scenarios().contains(&own));
        }
        assert!(other.scenarios().contains(&Scenario::Blocks));
        assert!(other.scenarios().contains(&Scenario::Mixed));
        let asked = Options::parse_from(["vivace-bench", "--query-url", "http://127.0.0.1:3"]);
        assert_eq!(asked.scenarios(), [Scenario::Queries]);
        assert!(
            Options::try_parse_from(["vivace-bench", "--external-http", "127.0.0.1:1"]).is_err()
        );
    }
}
