//! The server in the simulated world: crashes of one process and of a cluster, and a month of uptime.

mod bucket;
mod cluster_clients;
mod cluster_crashes;
mod cluster_world;
#[path = "../common/mod.rs"]
mod common;
mod compaction_crashes;
mod crashes;
mod deletion;
mod flush_crashes;
#[path = "../common/load.rs"]
mod load;
mod month;
mod partial_failures;
mod progress;
mod replicas;
mod sampling;
mod sampling_cluster;
mod sampling_crashes;
mod shutdown_delay;
mod world;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
