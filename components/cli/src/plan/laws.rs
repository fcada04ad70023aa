//! What was measured. CPU is in microseconds for each span. Sections are those of bench/RESULTS.md.

/// The benchmarks' span, of 15 attributes: its bytes as OTLP protobuf, as `vivace-load` reports them.
pub const OTLP_BYTES: f64 = 563.0;
/// "From OTLP to blocks": that span in the ingest log, or in Kafka before compression.
pub const LOG_BYTES: f64 = 310.0;
/// "Storage": a span in the bucket, if values rarely repeat.
pub const BUCKET_BYTES: f64 = 85.8;

/// "Everyday load": one process, by the spans of a request, with the slower protocol where both were run.
pub const SINGLE_CPU: [(f64, f64); 3] = [(500.0, 7.6), (100.0, 12.5), (10.0, 52.5)];

/// "Cluster". That of live stores is for both zones. Its spans arrive at a sampler gateway without policies, which does a distributor's work.
pub const DISTRIBUTOR_CPU: f64 = 3.98;
pub const LIVE_STORES_CPU: f64 = 6.62;
pub const BLOCK_BUILDER_CPU: f64 = 4.32;
pub const KAFKA_CPU: f64 = 16.8;

/// "Sampling": one process that receives, decides and stores.
pub const SAMPLING_CPU: f64 = 7.22;

/// "Queries": 83 of them take 1,764 ms over 630,000 spans. For each query and span in its range.
pub const QUERY_CPU: f64 = 1764e3 / 83.0 / 630e3;

// The others are those of docs/operate/sizing.md and docs/concepts/sampling.md.

/// A span is compacted once or twice, at up to 2.4 each.
pub const COMPACTIONS: f64 = 2.0;
pub const COMPACTION_CPU: f64 = COMPACTIONS * 2.4;

/// Spans a second for one partition: 32 take a million.
pub const PARTITION_RATE: f64 = 1e6 / 32.0;
pub const MOST_PARTITIONS: u64 = 4096;

/// How long a live store keeps a span, its memory for each, and that of its index for each trace of a request.
pub const LIVE_SECONDS: f64 = 25.0 * 60.0;
pub const LIVE_SPAN_BYTES: f64 = 20.0;
pub const LIVE_INDEX_BYTES: f64 = 25.0;

/// A sampler's memory for a recent trace that came in two requests, and for a kept trace.
pub const RECENT_TRACE_BYTES: f64 = 120.0 + 2.0 * 28.0;
pub const KEPT_TRACE_BYTES: f64 = 64.0;

/// Memory of a query over whole traces, for each trace that is not in a block yet, and for how long that is so at most.
pub const LISTED_TRACE_BYTES: f64 = 32.0;
pub const LISTED_SECONDS: f64 = 5.0 * 60.0;

/// What a shard starts with.
pub const SHARD_BYTES: f64 = 512.0 * 1024.0 * 1024.0;

/// The part of a container's memory that the process takes, and the part of that which its shards share.
pub const PROCESS_SHARE: f64 = 0.8;
pub const BUDGET_SHARE: f64 = PROCESS_SHARE * 7.0 / 8.0;

/// Parts of a shard's budget: for the index of traces, for sampling in one process and in a sampler, and for a query.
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
        for (row, figure) in [
            ("log written, B/span", LOG_BYTES),
            ("all objects, B/span", BUCKET_BYTES),
            ("500 spans, HTTP: server CPU, us/span", SINGLE_CPU[0].1),
            ("100 spans, gRPC: server CPU, us/span", SINGLE_CPU[1].1),
            ("10 spans, gRPC: server CPU, us/span", SINGLE_CPU[2].1),
            ("CPU of sampler-gateway, us/span", DISTRIBUTOR_CPU),
            ("CPU of live-store, us/span", LIVE_STORES_CPU),
            ("CPU of block-builder, us/span", BLOCK_BUILDER_CPU),
            ("CPU of kafka, us/span", KAFKA_CPU),
            ("with sampling: CPU, us/span", SAMPLING_CPU),
            ("CPU of one run of all, ms", QUERY_CPU * 83.0 * 630.0),
        ] {
            let start = format!("| {row} | ");
            let cells = results.lines().find_map(|line| line.strip_prefix(&start));
            let measured = cells.and_then(|cells| cells.split(' ').next()?.parse::<f64>().ok());
            // Runs differ by up to 30 %.
            let is_near = measured.is_some_and(|measured| (measured / figure - 1.0).abs() <= 0.3);
            assert!(
                is_near,
                "{row}: {measured:?} in bench/RESULTS.md, {figure} in laws.rs"
            );
        }
    }
}
