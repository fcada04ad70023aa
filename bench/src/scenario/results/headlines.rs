//! The table at the top of RESULTS.md: cells of the scenarios' tables, under names that need no further explanation.

/// The table follows this heading.
pub const HEADING: &str = "\n## Current figures\n\n";

/// What it is, then the column and the figure that it comes from. Those that were not measured are left out.
#[rustfmt::skip]
pub const HEADLINES: &[(&str, &str, &str)] = &[
    ("[One process](#steady-state) at 50,000 spans/s: CPU with block building and compaction, µs per span", PROCESS, "CPU, us/span"),
    ("There: peak RSS, MiB", PROCESS, "peak RSS, MiB"),
    ("There: acknowledgement p99, ms", PROCESS, "ack p99, ms"),
    ("There: searches over recent data, geometric mean, ms", PROCESS, SEARCHES),
    ("[A cluster](#steady-state) at 30,000 spans/s: CPU of all components, µs per span", CLUSTER, "CPU, us/span"),
    ("There: CPU of its Kafka broker, µs per span", CLUSTER, "Kafka's CPU, us/span"),
    ("There: searches over recent data, geometric mean, ms", CLUSTER, SEARCHES),
    ("[Requests of 500 spans](#everyday-load): CPU with block building, µs per span", "everyday", "500 spans, HTTP: server CPU, us/span"),
    ("[Requests of 10 spans](#everyday-load): CPU with block building, µs per span", "everyday", "10 spans, HTTP: server CPU, us/span"),
    ("[17 cold queries](#scale): CPU, geometric mean, ns per stored span", "scale", "cold CPU, ns/span"),
    ("There: ratio to the CPU of ClickHouse", "scale", "to ClickHouse"),
    ("[Trace by ID](#cut-traces) in 40 local blocks, warm cache, ms", "cut-traces-40", "trace by id, warm, ms"),
    ("[Storage](#storage) of spans with few repeated values, bytes per span", "storage", "all objects, B/span"),
];

const PROCESS: &str = "steady-process-50000";
const CLUSTER: &str = "steady-cluster-30000";
const SEARCHES: &str = "recent searches, geometric mean, ms";
