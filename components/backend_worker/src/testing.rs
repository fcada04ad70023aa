//! Support for tests on the simulated store.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_config::{Invocation, Source, load};
use vivace_querier::{Querier, QuerierCaches};
use vivace_querier_io::ListedBlocks;
use vivace_shards::BoxError;
use vivace_storage::{Blocklist, Poller, Storage};
use vivace_tenants::{ShardLimits, SharedLimits};

use crate::{MergeSlots, WorkerContext};

/// What a worker needs, with an empty blocklist and these default overrides for compaction.
pub fn context_and_querier(compaction: &str) -> Result<(WorkerContext, Querier), BoxError> {
    let text = format!(
        "storage: {{trace: {{backend: local, local: {{path: blocks}}, wal: {{path: wal}}}}}}\noverrides: {{defaults: {{compaction: {{{compaction}}}}}}}"
    );
    let source = Source {
        name: "test",
        text: &text,
    };
    let config = Arc::new(load(&Invocation::default(), Some(source), &|_| None)?.config);
    let (storage, blocklist) = (
        Storage::open(&config.storage.trace)?,
        Arc::new(Blocklist::new()),
    );
    let poller = Poller::new(
        storage.clone(),
        Arc::clone(&blocklist),
        &config.storage.trace,
        true,
    );
    let blocks = ListedBlocks::new(
        storage.clone(),
        None,
        Arc::clone(&blocklist),
        poller,
        Duration::MAX,
    );
    let context = WorkerContext {
        limits: Rc::new(ShardLimits::new(Arc::new(SharedLimits::start(
            config, false,
        )?))),
        storage,
        blocklist,
        redactions: Arc::default(),
        split_windows: Default::default(),
        merge_slots: MergeSlots::new(1, false),
        has_retention: false,
        build: "test",
    };
    let querier = Querier::new(Rc::new(blocks), QuerierCaches::new(64 << 20));
    Ok((context, querier))
}
