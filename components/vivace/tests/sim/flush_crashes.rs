//! ACK and ONCE between the log and the bucket, in the simulated world: the server is crashed at every kind of step from
//! the cut of a section to its commit and beyond, with a store that fails, answers late, or loses its answers.
//!
//! `VIVACE_SIM_SEEDS` sets how many worlds (100 by default), `VIVACE_SIM_FIRST` with which one they begin, `VIVACE_SIM_SEED` replays
//! the one that a failure names.

use std::rc::Rc;
use std::time::Duration;

use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_block::keys::{self, BlockObject};
use vivace_ingest_log as ingest_log;
use vivace_ring::Placement;
use vivace_shards::disk::sim::{Effect, Fault, Operation, SimDisk};
use vivace_shards::sim::Sim;
use vivace_shards::{shard_count, shard_id};
use vivace_storage::sim::{Faults, SimStore};
use vivace_testkit::{for_each_seed, seeds_of_part};

use crate::bucket::{TENANT, every_span_is_in_one_block};
use crate::common::Result;
use crate::world::{RESIZED, World};

const CRASHES_PER_SEED: u64 = 4;
const TESTS: u64 = 4;
/// Blocks are made all the time; a section holds some requests.
const CONFIG: &str = "
server: {http_listen_address: 127.0.0.1, grpc_listen_address: 127.0.0.1}
distributor: {receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}}
storage: {trace: {backend: local, local: {path: /bucket}, wal: {path: /data/wal}, blocklist_poll: 1s}}
overrides: {defaults: {ingestion: {max_traces_per_user: 0}}}
query_frontend: {query_end_cutoff: 0s}
ingest_log: {embedded: {segment_size: 1MiB, max_record_size: 512KiB, min_free_bytes: 0}}
live_store: {flush_check_period: 60ms, max_trace_idle: 20ms, max_trace_live: 60ms, max_block_duration: 40ms, max_block_bytes: 60000}
";
const LOG: &str = "/data/wal/ingest-log";
/// Long enough for everything to get into blocks, failures of the store included.
const DRAIN: Duration = Duration::from_secs(10);

fn crash_and_verify(world: &World, seed: u64) -> Result<usize> {
    let store = world.sim.durable(Sim::MAIN, SimStore::new);
    for crash in 0..CRASHES_PER_SEED {
        world.crash_while_flushing()?;
        if crash % 2 == 1 {
            world.verify()?;
        }
    }
    let taken = published(&store);
    world.verify_beside(&[&|| write_again(&store, &taken), &|| mark(&store, &taken)])?;
    store.set_faults(Faults::default());
    if (seed / TESTS).is_multiple_of(2) {
        world.crash_while_flushing()?;
        as_earlier_releases_left_it(world, &store)?;
        world.verify()?;
    }
    world.run_quietly(DRAIN, || every_span_is_in_one_block(world, &store))?;
    world.verify()?;
    Ok(world.acknowledged_spans())
}

/// Turns what a crash has left into what 49c5b50 would have left: the log knows the end of a section under another name, and its blocks are
/// there for everybody, and don't say what they were made of.
fn as_earlier_releases_left_it(world: &World, store: &SimStore) -> Result {
    world.sim.start(Sim::MAIN, || async {
        let config = ingest_log::Config {
            path: LOG.into(),
            ..ingest_log::Config::default()
        };
        let placement = |count| Placement::new(count, shard_count());
        let deps = ingest_log::LogDeps {
            shared: ingest_log::SharedLogState::new(),
            owned: Rc::new(move |count| placement(count).owned_by(shard_id()).collect()),
        };
        let log = ingest_log::LogService::start(config, deps).await?;
        for partition in log.owned() {
            if let Some(planned) = log.committed(partition, "block-builder-section")? {
                log.commit(partition, "live-store-section", planned).await?;
            }
        }
        log.close().await;
        Ok(())
    });
    world.sim.run_until_ended(Sim::MAIN)?;
    for (key, bytes) in store.objects() {
        if let Some((block, BlockObject::FreshMeta)) = keys::parse_block_object(TENANT, &key) {
            let meta = BlockMeta {
                origin: None,
                ..BlockMeta::from_json(&bytes)?
            };
            let live = keys::block_object(TENANT, block, BlockObject::Meta);
            store.insert(&live, meta.to_json());
            store.remove(&key);
        }
    }
    Ok(())
}

/// Blocks that everybody sees.
fn published(store: &SimStore) -> Vec<Uuid> {
    let objects = store.objects();
    let keys = objects.keys();
    let parsed = keys.filter_map(|key| keys::parse_block_object(TENANT, key));
    let live = parsed.filter(|(_, object)| *object == BlockObject::Meta);
    live.map(|(block, _)| block).collect()
}

/// The first half of a compaction by somebody who knows nothing of Vivace: each block alone becomes one of a higher level.
fn write_again(store: &SimStore, blocks: &[Uuid]) {
    let objects = store.objects();
    for &block in blocks {
        let successor = Uuid::from_u128(block.as_u128() ^ 1);
        let folder = keys::block_folder(TENANT, block);
        for (key, bytes) in &objects {
            let Some(name) = key.strip_prefix(&folder) else {
                continue;
            };
            if [keys::FRESH_META, keys::COMPACTED_META].contains(&name) {
                continue;
            }
            let key = format!("{}{name}", keys::block_folder(TENANT, successor));
            if name != keys::META {
                store.insert(&key, bytes.clone());
                continue;
            }
            let Ok(meta) = BlockMeta::from_json(bytes) else {
                continue;
            };
            let meta = BlockMeta {
                block_id: successor,
                compaction_level: meta.compaction_level + 1,
                origin: None,
                ..meta
            };
            store.insert(&key, meta.to_json());
        }
    }
}

/// The second half.
fn mark(store: &SimStore, blocks: &[Uuid]) {
    let objects = store.objects();
    for &block in blocks {
        let live = keys::block_object(TENANT, block, BlockObject::Meta);
        if let Some(meta) = objects.get(&live) {
            let marked = keys::block_object(TENANT, block, BlockObject::CompactedMeta);
            store.insert(&marked, meta.clone());
            store.remove(&live);
        }
    }
}

fn run_seeds(part: u64, shards: usize, faults: Faults) -> Result {
    let mut acknowledged = 0;
    for_each_seed(seeds_of_part(40, part, TESTS), |seed| {
        let mut world = World::new(CONFIG, seed, shards);
        world.steps = 500;
        let store = world.sim.durable(Sim::MAIN, SimStore::new);
        store.set_faults(faults.clone());
        // A read may come back short though the file goes on: nothing is committed past what it left out.
        let disk = world.sim.durable(Sim::MAIN, SimDisk::new);
        disk.inject(Fault {
            effect: Effect::Short,
            per_million: 50_000,
            times: u64::MAX,
            ..Fault::once(Operation::Read, 0)
        });
        acknowledged += crash_and_verify(&world, seed)?;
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
