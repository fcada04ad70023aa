//! The suite on the simulated store, and crashes and faults of it.

mod documents;
mod objects;
mod polling;
mod publishing;
mod sharing;

use std::rc::Rc;
use std::sync::Arc;

use vivace_block::keys::{self, BlockObject};
use vivace_config::blocks::storage::TraceStorage;
use vivace_shards::sim::Sim;
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_storage::{Blocklist, Poller, Storage};

use crate::support::{Result, block_id, meta};

fn store(sim: &Sim) -> Rc<SimStore> {
    sim.durable(Sim::MAIN, SimStore::new)
}

fn open() -> Storage {
    // Whatever is configured, here it is a simulated one.
    Storage::open(&TraceStorage::default()).unwrap()
}

fn poller(list: &Arc<Blocklist>, change: impl Fn(&mut TraceStorage)) -> Poller {
    let mut config = TraceStorage::default();
    change(&mut config);
    Poller::new(open(), Arc::clone(list), &config, true)
}

fn put(store: &SimStore, tenant: &str, n: usize) {
    let key = keys::block_object(tenant, block_id(n, 10), BlockObject::Meta);
    store.insert(&key, meta(tenant, n, 10).to_json());
}

fn once(operation: Operation, key: &str, effect: Effect) -> Fault {
    Fault::new(operation, key, effect, 1)
}

/// Runs a test that has the store at hand.
fn with_store(seed: u64, test: impl AsyncFn(&SimStore) -> Result + Copy + 'static) -> Result {
    let sim = Sim::new(seed).poll_budget(100_000_000);
    let store = store(&sim);
    sim.run(move || {
        let store = Rc::clone(&store);
        async move { test(&store).await }
    })?;
    Ok(())
}
