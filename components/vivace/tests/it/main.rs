//! The binary as real processes on loopback. Simulated crashes are in `tests/sim`.

mod api;
mod attributes;
mod backend_commands;
mod bucket;
mod caches;
mod cli;
mod cluster;
mod cluster_members;
mod cluster_soak;
#[path = "../common/mod.rs"]
mod common;
mod compactor;
mod conformance;
mod cut_traces;
mod dependencies;
mod deploy;
mod explorer;
mod gateway;
mod grafana;
mod hostile;
mod jaeger_query;
mod kafka_receiver;
mod kill;
mod large_lookups;
mod lifecycle;
#[path = "../common/load.rs"]
mod load;
mod manual;
mod mcp;
mod memory;
mod metrics_generator;
mod newest;
mod once;
mod overrides;
mod pages;
mod queries;
mod readme;
mod receivers;
mod redaction;
mod retention_policies;
mod sampling;
mod sdks;
mod self_tracing;
mod support;
mod tools;
mod trace_index;
