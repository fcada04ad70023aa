//! ONCE while blocks are compacted and deleted, in the simulated world: the server is crashed at any step of it, with a store that fails, answers
//! late, or loses its answers. What is asked meanwhile never changes, but for the traces that expire, a quarter of all: these are gone in the end.
//!
//! `VIVACE_SIM_SEEDS` sets how many worlds (8 by default), `VIVACE_SIM_SEED` replays the one that a failure names.

use std::time::Duration;

use vivace_block::keys::{self, BlockObject};
use vivace_shards::sim::Sim;
use vivace_storage::sim::{Faults, Quirks, SimStore};
use vivace_testkit::{for_each_seed, seeds_of_part};

use crate::bucket::{TENANT, every_span_is_in_one_block};
use crate::common::Result;
use crate::world::{Kept, RESIZED, World};

const CRASHES_PER_SEED: u64 = 5;
const TESTS: u64 = 4;
/// Small blocks all the time, compacted at once, and deleted some seconds later.
const CONFIG: &str = "
server: {http_listen_address: 127.0.0.1, grpc_listen_address: 127.0.0.1}
distributor: {receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}}
storage: {trace: {backend: local, local: {path: /bucket}, wal: {path: /data/wal}, blocklist_poll: 5s}}
overrides:
  defaults:
    ingestion: {max_traces_per_user: 0}
    compaction: {retention_policies: [{query: '{ trace:id =~ `.*[0-3]` }', keep: 1s}]}
query_frontend: {query_end_cutoff: 0s}
ingest_log: {embedded: {segment_size: 1MiB, max_record_size: 512KiB, min_free_bytes: 0}}
live_store: {flush_check_period: 60ms, max_trace_idle: 20ms, max_trace_live: 60ms, max_block_duration: 40ms, max_block_bytes: 60000}
backend_scheduler:
  local_work_path: /data/scheduler
  job_timeout: 500ms
  maintenance_interval: 1s
  backend_flush_interval: 1s
  provider:
    compaction: {max_input_blocks: 4, min_cycle_interval: 100ms, measure_interval: 1s}
    retention: {interval: 2s}
backend_worker: {compaction: {compacted_block_retention: 4s}}
";
/// Long enough for all blocks to be compacted: a failed job is done again after a minute, and what is left of a window after a quarter of an hour.
const SETTLE: Duration = Duration::from_secs(1800);
/// More are compacted: two of one window are enough for a job.
const BLOCKS_LEFT: usize = 8;

/// What the retention policy leaves.
const KEPT: Kept = Kept {
    is_kept: |trace| !trace.ends_with(['0', '1', '2', '3']),
    query: "{ trace:id !~ `.*[0-3]` }",
};

fn crash_and_verify(world: &World) -> Result<usize> {
    for crash in 0..CRASHES_PER_SEED {
        world.crash_while_flushing()?;
        if crash % 2 == 1 {
            world.verify()?;
        }
    }
    let store = world.sim.durable(Sim::MAIN, SimStore::new);
    store.set_faults(Faults::default());
    world.verify()?;
    world.run_quietly(SETTLE, || {
        every_span_is_in_one_block(world, &store)?;
        let objects = store.objects();
        let parsed = objects
            .keys()
            .filter_map(|key| keys::parse_block_object(TENANT, key));
        let live = parsed
            .filter(|(_, object)| *object == BlockObject::Meta)
            .count();
        match live <= BLOCKS_LEFT {
            true => Ok(()),
            false => Err(format!("{live} blocks are left").into()),
        }
    })?;
    world.verify()?;
    Ok(world.acknowledged_spans())
}

fn run_seeds(part: u64, shards: usize, faults: Faults) -> Result {
    let mut acknowledged = 0;
    for_each_seed(seeds_of_part(4, part, TESTS), |seed| {
        let mut world = World::new(CONFIG, seed, shards);
        (world.steps, world.kept) = (1500, KEPT);
        let store = world.sim.durable(Sim::MAIN, SimStore::new);
        store.set_faults(faults.clone());
        store.set_quirks(Quirks {
            conditions: Quirks::of_seed(seed).conditions,
            ..Quirks::default()
        });
        acknowledged += crash_and_verify(&world)?;
        Ok(())
    })?;
    assert!(acknowledged > 0, "nothing was ever acknowledged");
    Ok(())
}

#[test]
fn one_shard_and_a_sound_store() -> Result {
    run_seeds(0, 1, Faults::default())
}

#[test]
fn two_shards_and_a_sound_store() -> Result {
    run_seeds(1, 2, Faults::default())
}

#[test]
fn one_shard_and_a_failing_store() -> Result {
    run_seeds(2, 1, Faults::often())
}

#[test]
fn other_shards_at_each_start_and_a_failing_store() -> Result {
    run_seeds(3, RESIZED, Faults::often())
}
