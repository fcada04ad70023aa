//! A bucket with workers and operators, beside schedulers: everything that a scheduler needs, simulated.

pub mod store;
pub mod worker;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, ready};
use uuid::Uuid;
use vivace_backend_scheduler::{
    Blocks, BoxError, Config, Criteria, Deps, Hidden, Hiding, Refused, Scheduler, TenantLimits,
    Tenants,
};
use vivace_block::BlockMeta;
use vivace_config::blocks::backend_work::BackendScheduler;
use vivace_shards::time::unix_nanos;

pub use store::SharedStore;
use vivace_testkit::replayed_seed;

pub type Live = Arc<[Arc<BlockMeta>]>;

/// The bucket, as everybody sees it.
#[derive(Default)]
pub struct World {
    pub store: SharedStore,
    pub blocks: RefCell<BTreeMap<String, Vec<Arc<BlockMeta>>>>,
    /// What the last poll has found; none before the first.
    pub listed: RefCell<Option<BTreeMap<String, Live>>>,
    /// Blocks with a trace that has to go.
    pub marked: RefCell<BTreeSet<Uuid>>,
    pub limits: RefCell<HashMap<String, TenantLimits>>,
    /// Who works on a block: process and job.
    pub busy: RefCell<BTreeMap<Uuid, (String, String)>>,
    pub retentions: RefCell<Vec<(String, Duration)>>,
    /// An operator wants the marked traces of this tenant removed.
    pub wish: RefCell<Option<String>>,
    /// Redactions that hide traces, by tenant.
    pub hidden: RefCell<BTreeMap<String, String>>,
    /// How many traces a redaction matches, if that is known.
    pub matching: Cell<Option<usize>>,
    pub is_kafka_down: Cell<bool>,
    next: Cell<u128>,
    /// Time since the world began, where no simulated process tells it.
    pub elapsed: Cell<Duration>,
}

/// 2026-01-01T00:00:00Z, when every simulated world begins.
const BEGINNING: DateTime<Utc> = DateTime::from_timestamp(1_767_225_600, 0).unwrap();

impl World {
    /// Adds a block whose end is so long before the time that `elapsed` says.
    pub fn add(&self, tenant: &str, age: Duration, is_marked: bool) -> Uuid {
        self.next.set(self.next.get() + 1);
        let id = Uuid::from_u128(self.next.get());
        let end = BEGINNING + self.elapsed.get() - age;
        self.put(tenant, meta(tenant, id, end, 1000, 0));
        if is_marked {
            self.marked.borrow_mut().insert(id);
        }
        id
    }

    pub fn put(&self, tenant: &str, meta: BlockMeta) {
        let mut blocks = self.blocks.borrow_mut();
        blocks
            .entry(tenant.to_owned())
            .or_default()
            .push(Arc::new(meta));
    }

    pub fn find(&self, tenant: &str, id: Uuid) -> Option<Arc<BlockMeta>> {
        let blocks = self.blocks.borrow();
        let mut of_tenant = blocks.get(tenant)?.iter();
        of_tenant.find(|meta| meta.block_id == id).cloned()
    }

    pub fn remove(&self, tenant: &str, ids: &[Uuid]) {
        if let Some(blocks) = self.blocks.borrow_mut().get_mut(tenant) {
            blocks.retain(|meta| !ids.contains(&meta.block_id));
        }
        self.marked.borrow_mut().retain(|id| !ids.contains(id));
    }

    /// Shows schedulers what there is now.
    pub fn poll(&self) {
        let blocks = self.blocks.borrow();
        let list = blocks
            .iter()
            .map(|(tenant, blocks)| (tenant.clone(), blocks.clone().into()));
        *self.listed.borrow_mut() = Some(list.collect());
    }
}

/// Tells what happens when one seed is replayed.
pub fn tell(what: impl FnOnce() -> String) {
    if replayed_seed().is_some() {
        let what = what().replace("00000000-0000-0000-0000-0000000000", "");
        eprintln!("{} {what}", now().format("%H:%M:%S"));
    }
}

pub fn now() -> DateTime<Utc> {
    DateTime::from_timestamp_nanos(unix_nanos() as i64)
}

pub fn meta(tenant: &str, id: Uuid, end: DateTime<Utc>, size: u64, level: u32) -> BlockMeta {
    let json = format!(r#"{{"format":"vParquet5","blockID":"{id}","tenantID":"{tenant}"}}"#);
    let mut meta = BlockMeta::from_json(json.as_bytes()).unwrap();
    (meta.start_time, meta.end_time) = (end - Duration::from_secs(60), end);
    (meta.size, meta.total_objects, meta.compaction_level) = (size, size, level);
    meta
}

/// The world, as a part of the scheduler.
pub struct View(pub Rc<World>);

impl Blocks for View {
    fn tenants(&self) -> Option<Vec<String>> {
        let listed = self.0.listed.borrow();
        Some(listed.as_ref()?.keys().cloned().collect())
    }

    fn live(&self, tenant: &str) -> Live {
        let listed = self.0.listed.borrow();
        let live = listed.as_ref().and_then(|listed| listed.get(tenant));
        live.cloned().unwrap_or_default()
    }
}

impl Tenants for View {
    fn limits(&self, tenant: &str) -> TenantLimits {
        let limits = self.0.limits.borrow();
        limits.get(tenant).copied().unwrap_or_default()
    }
}

impl Hidden for View {
    fn count<'a>(&'a self, _: &'a str, _: &'a Criteria) -> LocalBoxFuture<'a, Option<usize>> {
        ready(self.0.matching.get()).boxed_local()
    }

    fn cover_log<'a>(&'a self, _: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        ready(match self.0.is_kafka_down.get() {
            true => Err("no broker answers".into()),
            false => Ok(()),
        })
        .boxed_local()
    }

    fn hide<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
        _: &'a Criteria,
    ) -> LocalBoxFuture<'a, Result<Hiding, Refused>> {
        let mut hidden = self.0.hidden.borrow_mut();
        hidden.insert(tenant.to_owned(), batch.to_owned());
        let hiding = Hiding {
            matched: self.0.matching.get(),
            is_live: false,
            awaits_log: self.0.is_kafka_down.get(),
        };
        ready(Ok(hiding)).boxed_local()
    }

    fn is_in_blocks(&self, _: &str) -> bool {
        true
    }

    fn keep<'a>(&'a self, batches: &'a [String]) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        let mut hidden = self.0.hidden.borrow_mut();
        hidden.retain(|_, batch| batches.contains(batch));
        ready(Ok(())).boxed_local()
    }
}

/// Settings under which things happen within minutes.
pub fn settings() -> BackendScheduler {
    let seconds = |n: i64| vivace_config::types::Duration::from_nanos(n * 1_000_000_000);
    let mut settings = BackendScheduler {
        local_work_path: "/work".to_owned(),
        ..BackendScheduler::default()
    };
    settings.provider.compaction.max_input_blocks = Some(4);
    settings.provider.redaction.poll_interval = seconds(10);
    settings.provider.redaction.rescan_delay = seconds(120);
    settings.work.dead_job_timeout = seconds(1200);
    settings.work.prune_age = seconds(600);
    settings
}

pub fn config(instance: &str) -> Config {
    Config {
        instance: instance.to_owned(),
        patience: Duration::ZERO,
        list_age: Duration::from_secs(300),
        settings: settings(),
    }
}

pub fn scheduler(world: &Rc<World>, config: Config) -> Scheduler {
    let view = || Rc::new(View(Rc::clone(world)));
    let deps = Deps {
        blocks: view(),
        tenants: view(),
        store: Rc::new(world.store.clone()),
        hidden: view(),
    };
    Scheduler::new(config, deps)
}
