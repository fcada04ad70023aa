//! What was measured. CPU is in microseconds for each span. Sections are those of bench/RESULTS.md.

pub const MIB: f64 = 1024.0 * 1024.0;

/// "Steady state": the bytes of its span as OTLP protobuf. Costs are scaled from this size, but a smaller span is not taken to cost
/// less CPU.
pub const OTLP_BYTES: f64 = 408.0;
/// That span in the ingest log of one process, which is a little more than in Kafka before compression; and in the bucket.
pub const LOG_BYTES: f64 = 261.0;
pub const BUCKET_BYTES: f64 = 68.4;
/// The default of `--span-bytes`: the span that `vivace-load` sends.
pub const LOAD_SPAN_BYTES: f64 = 563.0;

/// "Steady state": one process, and the part of that which is compaction.
pub const SINGLE_CPU: f64 = 17.2;
pub const COMPACTION_CPU: f64 = 7.93;

/// "Everyday load": one process, by the spans of a request, with the slower protocol where both were run.
pub const REQUEST_CPU: [(f64, f64); 3] = [(500.0, 11.7), (100.0, 21.3), (10.0, 70.8)];

/// "Steady state": a cluster of one partition. That of live stores is for one zone, and the builder writes final blocks.
pub const DISTRIBUTOR_CPU: f64 = 3.65;
pub const LIVE_STORE_CPU: f64 = 2.81;
pub const BLOCK_BUILDER_CPU: f64 = 7.59;
pub const GENERATOR_CPU: f64 = 2.86;
/// There: how long the slowest serial stage of a partition is busy, which is the builder's.
pub const SERIAL_CPU: f64 = 6.83;

/// "Steady state", with a policy that keeps every trace, and with span metrics.
pub const SAMPLER_CPU: f64 = 20.6;
pub const SAMPLER_GATEWAY_CPU: f64 = 6.45;

/// "Steady state", with a cold broker. It is less at higher rates of a distributor and partition, whose batches are larger.
pub const KAFKA_CPU: f64 = 2.75;

/// "Scale": the geometric mean of the cost of a cold query for each span in its range, from projections and from a scan.
const PROJECTED_QUERY_CPU: f64 = 0.0116;
const SCANNED_QUERY_CPU: f64 = 0.124;
/// One in so many spans is assumed to be scanned: recent ones, and those of queries that projections do not answer.
pub const SCANNED_ONE_IN: f64 = 5.0;
pub const QUERY_CPU: f64 =
    PROJECTED_QUERY_CPU + (SCANNED_QUERY_CPU - PROJECTED_QUERY_CPU) / SCANNED_ONE_IN;

// The others are those of README.md, docs/operate/sizing.md and docs/concepts/sampling.md.

/// A span that is not in a final block at once is compacted once or twice.
pub const COMPACTIONS: f64 = 2.0;

/// A partition's serial stages are planned to be busy for this part of the time. That gives it so many spans a second.
pub const SERIAL_SHARE: f64 = 0.5;
pub const PARTITION_RATE: f64 = SERIAL_SHARE * 1e6 / SERIAL_CPU;
/// A live store with an empty disk is to consume at so many times its partition's rate.
pub const CATCH_UP: f64 = 5.0;
pub const MOST_PARTITIONS: u64 = 4096;

/// How long a live store keeps a span, its memory for each, and that of its index for each trace of a request.
pub const LIVE_SECONDS: f64 = 25.0 * 60.0;
pub const LIVE_SPAN_BYTES: f64 = 15.0;
pub const LIVE_INDEX_BYTES: f64 = 21.0;

/// A sampler's memory for a recent trace that came in two requests, and for a kept trace.
pub const RECENT_TRACE_BYTES: f64 = 120.0 + 2.0 * 28.0;
pub const KEPT_TRACE_BYTES: f64 = 64.0;

/// Memory of a query over whole traces, for each trace that is not in a block yet, and for how long that is so at most.
pub const LISTED_TRACE_BYTES: f64 = 32.0;
pub const LISTED_SECONDS: f64 = 5.0 * 60.0;

/// The bytes of a tenant's records in a section, and its seconds, from which its first block is final.
pub const FINAL_SECTION: (f64, f64) = (256.0 * MIB, 30.0);

/// Memory of a shard, and of one that runs queries or merges.
pub const SHARD_BYTES: f64 = 128.0 * MIB;
pub const JOB_SHARD_BYTES: f64 = 512.0 * MIB;

/// The part of a container's memory that the process takes, and the part of that which its shards share.
pub const PROCESS_SHARE: f64 = 0.8;
pub const BUDGET_SHARE: f64 = PROCESS_SHARE * 7.0 / 8.0;

/// Parts of the budget: for the index of traces, for sampling in one process and in a sampler, and what may be used before queries wait.
pub const INDEX_SHARE: f64 = 1.0 / 8.0;
pub const SAMPLING_SHARE: f64 = 1.0 / 8.0;
pub const SAMPLER_SHARE: f64 = 1.0 / 2.0;
pub const QUERY_SHARE: f64 = 3.0 / 4.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_are_those_of_the_last_benchmarks() {
        let results = include_str!("../../../../bench/RESULTS.md");
        let (process, full) = ("steady-process-50000", "steady-cluster-50000-generator");
        let of = |component: &str| format!("{component}: component's CPU, us/span");
        let row = str::to_owned;
        for (column, row, figure) in [
            (process, row("OTLP, B/span"), OTLP_BYTES),
            (process, row("log, B/span"), LOG_BYTES),
            (process, row("bucket, B/span"), BUCKET_BYTES),
            ("scale", row("cold CPU, ns/span"), PROJECTED_QUERY_CPU * 1e3),
            (
                "scale",
                row("CPU without sidecars, ns/span"),
                SCANNED_QUERY_CPU * 1e3,
            ),
            (process, row("CPU, us/span"), SINGLE_CPU),
            (
                process,
                row("compact: stage's time, us/span"),
                COMPACTION_CPU,
            ),
            (
                "everyday",
                row("500 spans, HTTP: server CPU, us/span"),
                REQUEST_CPU[0].1,
            ),
            (
                "everyday",
                row("100 spans, gRPC: server CPU, us/span"),
                REQUEST_CPU[1].1,
            ),
            (
                "everyday",
                row("10 spans, gRPC: server CPU, us/span"),
                REQUEST_CPU[2].1,
            ),
            (full, of("distributor"), DISTRIBUTOR_CPU),
            (full, of("live-store"), LIVE_STORE_CPU),
            (full, of("block-builder"), BLOCK_BUILDER_CPU),
            (full, of("metrics-generator"), GENERATOR_CPU),
            (
                full,
                row("build: partitions' busy time, us/span"),
                SERIAL_CPU,
            ),
            ("steady-cluster-20000-sampling", of("sampler"), SAMPLER_CPU),
            (
                "steady-cluster-20000-sampling",
                of("sampler-gateway"),
                SAMPLER_GATEWAY_CPU,
            ),
            (full, row("Kafka's CPU, us/span"), KAFKA_CPU),
        ] {
            let cells = |line: &'static str| line.split('|').map(str::trim).skip(1);
            let mut lines = results.lines();
            let at = lines.find_map(|line| {
                let mut cells = cells(line);
                (cells.next() == Some("figure")).then(|| cells.position(|name| name == column))?
            });
            let line = lines.find(|line| cells(line).next() == Some(&row));
            let cell = at.zip(line).and_then(|(at, line)| cells(line).nth(at + 1));
            let measured = cell.and_then(|cell| cell.split(' ').next()?.parse::<f64>().ok());
            let is_near = measured.is_some_and(|measured| (measured / figure - 1.0).abs() <= 0.01);
            assert!(
                is_near,
                "{column}, {row}: {measured:?} in bench/RESULTS.md, {figure} in laws.rs"
            );
        }
    }
}
