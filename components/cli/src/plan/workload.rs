//! What is to be carried, and what it costs wherever it runs.

use std::time::Duration;

use clap::{Args, ValueEnum};
use vivace_config::Config;

use crate::plan::laws::{
    BUCKET_BYTES, COMPACTION_CPU, KEPT_TRACE_BYTES, LISTED_SECONDS, LISTED_TRACE_BYTES,
    LOAD_SPAN_BYTES, LOG_BYTES, OTLP_BYTES, QUERY_CPU, RECENT_TRACE_BYTES, REQUEST_CPU,
};
use crate::plan::quantity;

/// How long samplers remember a kept trace by default.
const LATE_SECONDS: f64 = 2.0 * 3600.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// One process if it needs at most 8 CPUs, else a cluster.
    Auto,
    /// One process.
    #[value(alias = "single")]
    Monolithic,
    /// Three equal processes around Kafka, highly available.
    #[value(alias = "scalable")]
    ScalableSingleBinary,
    /// Microservices around Kafka, highly available.
    #[value(alias = "cluster")]
    Distributed,
}

#[derive(Args, Debug)]
#[command(about = None, long_about = None, allow_negative_numbers = true)]
pub struct Workload {
    /// Spans received per second, such as 50000, 50k or 1e6.
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    pub spans_per_second: f64,
    /// How long traces are kept, such as 14d, 2w or 336h. Without it, the sizes are for 14d and --values sets no retention.
    #[arg(long, value_name = "DURATION", value_parser = quantity::retention)]
    pub retention: Option<Duration>,
    /// The kind of deployment.
    #[arg(long, value_enum, default_value = "auto")]
    pub mode: Mode,
    /// Bytes of a span as uncompressed OTLP protobuf. Costs per span are scaled with it.
    #[arg(long, value_name = "N", default_value_t = LOAD_SPAN_BYTES, value_parser = quantity::count)]
    pub span_bytes: f64,
    /// Spans in an export request. Small requests cost more CPU.
    #[arg(long, value_name = "N", default_value = "500", value_parser = quantity::count)]
    pub spans_per_request: f64,
    /// Spans in a trace.
    #[arg(long, value_name = "N", default_value = "20", value_parser = quantity::count)]
    pub spans_per_trace: f64,
    /// Tenants that send all the time, in equal parts. Each adds blocks and requests to the object store.
    #[arg(long, value_name = "N", default_value = "1", value_parser = quantity::count)]
    pub tenants: f64,
    /// The share of spans that tail sampling keeps, such as 10%. 100% means no sampling.
    #[arg(long, value_name = "SHARE", default_value = "100%", value_parser = quantity::part)]
    pub keep: f64,
    /// TraceQL searches and metrics queries per second.
    #[arg(long, value_name = "N", default_value = "0.1", value_parser = quantity::number)]
    pub queries_per_second: f64,
    /// The time range of a query.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = quantity::duration)]
    pub query_range: Duration,
    /// Added to CPU, memory, disk and rate limits, for peaks and for catching up.
    #[arg(long, value_name = "SHARE", default_value = "50%", value_parser = quantity::share)]
    pub headroom: f64,
    /// The CPUs that Vivace may use on each of your machines. No process gets more, and the plan says how many machines it needs.
    #[arg(long, value_name = "N", value_parser = quantity::cpus)]
    pub machine_cpus: Option<u64>,
    /// The same for their memory, such as 128GiB.
    #[arg(long, value_name = "SIZE", value_parser = quantity::gibibytes)]
    pub machine_memory: Option<u64>,
    /// One process: its blocks are in an object store, not on its own disk.
    #[arg(long)]
    pub object_store: bool,
    /// One process with --object-store: the longest outage of the store that its log holds.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = quantity::duration)]
    pub outage: Duration,
    /// Three processes or a cluster: how long Kafka keeps records.
    #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = quantity::duration)]
    pub kafka_retention: Duration,
}

/// CPUs are without headroom.
impl Workload {
    pub fn kept_for(&self) -> Duration {
        self.retention.unwrap_or(Duration::from_secs(14 * 86_400))
    }

    pub fn is_sampled(&self) -> bool {
        self.keep < 1.0
    }

    pub fn with_headroom(&self, amount: f64) -> f64 {
        amount * (1.0 + self.headroom)
    }

    /// Spans stored per second.
    pub fn stored(&self) -> f64 {
        self.spans_per_second * self.keep
    }

    /// The work of a span, in spans of the benchmarks. A smaller span is not taken for cheaper: part of its cost is fixed.
    pub fn size(&self) -> f64 {
        (self.span_bytes / OTLP_BYTES).max(1.0)
    }

    /// Returns the stored bytes of a span, from those of the measured one.
    fn scaled(&self, measured: f64) -> f64 {
        measured * self.span_bytes / OTLP_BYTES
    }

    /// For a cost in microseconds for each span.
    pub fn cpus(&self, rate: f64, micros: f64) -> f64 {
        rate * micros * self.size() / 1e6
    }

    /// What requests of fewer than 500 spans cost more. Between the measured sizes it is linear in the requests.
    pub fn request_cpus(&self) -> f64 {
        let [large, middle, small] = REQUEST_CPU;
        let spans = self.spans_per_request.min(large.0);
        let (from, to) = if spans >= middle.0 {
            (large, middle)
        } else {
            (middle, small)
        };
        let along = (1.0 / spans - 1.0 / from.0) / (1.0 / to.0 - 1.0 / from.0);
        self.spans_per_second * (from.1 + along * (to.1 - from.1) - large.1) / 1e6
    }

    pub fn compaction_cpus(&self) -> f64 {
        self.cpus(self.stored(), COMPACTION_CPU)
    }

    pub fn query_seconds(&self) -> f64 {
        self.query_range.min(self.kept_for()).as_secs_f64()
    }

    /// For the part of queries that covers so many seconds of spans.
    pub fn query_cpus(&self, seconds: f64) -> f64 {
        self.cpus(self.stored() * seconds * self.queries_per_second, QUERY_CPU)
    }

    /// Memory of one query over whole traces.
    pub fn query_bytes(&self) -> f64 {
        self.stored() / self.spans_per_trace * LISTED_SECONDS * LISTED_TRACE_BYTES
    }

    /// Bytes per second in a log, of spans at this rate.
    pub fn log_bytes(&self, rate: f64) -> f64 {
        rate * self.scaled(LOG_BYTES)
    }

    pub fn bucket_bytes(&self) -> f64 {
        self.stored() * self.kept_for().as_secs_f64() * self.bucket_span_bytes()
    }

    pub fn bucket_span_bytes(&self) -> f64 {
        self.scaled(BUCKET_BYTES)
    }

    /// Disk and memory of sampling, with its default settings.
    pub fn sampling_bytes(&self) -> (f64, f64) {
        if !self.is_sampled() {
            return (0.0, 0.0);
        }
        let recent = Config::default()
            .adaptive_traces
            .recent
            .as_std()
            .as_secs_f64();
        let traces = self.spans_per_second / self.spans_per_trace;
        let memory =
            traces * (recent * RECENT_TRACE_BYTES + self.keep * LATE_SECONDS * KEPT_TRACE_BYTES);
        (self.log_bytes(self.spans_per_second) * recent, memory)
    }
}
