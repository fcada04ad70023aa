//! A worker in simulated time, with jobs whose outputs an earlier attempt has written.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, pending, ready};
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_model::TraceId;
use vivace_protocol::backend_work::{Assigned, Outcome, Work};
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::{Instant, sleep};

use crate::limits::{PUBLISH_ATTEMPTS, REPORT_ATTEMPTS};
use crate::*;

const SETTLE: Duration = Duration::from_secs(60);

type Later<'a, T> = LocalBoxFuture<'a, Result<T, BoxError>>;

#[derive(Default)]
struct World {
    jobs: Cell<u128>,
    /// Neither reports nor publications succeed.
    fails: bool,
    reports: Cell<u32>,
    added: RefCell<Vec<(Uuid, Instant)>>,
    published: RefCell<Vec<(Uuid, Instant)>>,
}

impl World {
    fn outcome(&self) -> Later<'_, ()> {
        ready(if self.fails {
            Err("away".into())
        } else {
            Ok(())
        })
        .boxed_local()
    }

    fn work_for(self, time: Duration, check: fn(&Self)) {
        let world = Rc::new(self);
        let ended = Sim::new(1).run(move || {
            let world = Rc::clone(&world);
            let deps = Deps {
                jobs: world.clone(),
                bucket: world.clone(),
                tenants: world.clone(),
                search: world.clone(),
                redacted: Rc::new(|_| None),
                traces: world.clone(),
                merge_slots: MergeSlots::new(1, false),
            };
            let config = Config {
                settle: SETTLE,
                finish: Duration::ZERO,
            };
            async move {
                Worker::new(config, deps).run(sleep(time)).await;
                check(&world);
                Ok(())
            }
        });
        assert_eq!(ended.unwrap(), Ended::Finished);
    }
}

#[test]
fn jobs_go_on_while_blocks_wait_to_be_published() {
    let world = World {
        jobs: Cell::new(200),
        ..World::default()
    };
    world.work_for(SETTLE + SETTLE / 2, |world| {
        let (added, published) = (world.added.borrow(), world.published.borrow());
        assert_eq!((world.reports.get(), published.len()), (200, 200));
        for ((block, added), (same, published)) in added.iter().zip(published.iter()) {
            assert_eq!(block, same);
            assert!(*published - *added >= SETTLE);
        }
    });
}

#[test]
fn reports_and_publications_are_not_retried_for_ever() {
    let world = World {
        jobs: Cell::new(2),
        fails: true,
        ..World::default()
    };
    world.work_for(SETTLE * 60, |world| {
        assert_eq!(world.reports.get(), 2 * REPORT_ATTEMPTS);
        assert_eq!(
            world.published.borrow().len(),
            2 * PUBLISH_ATTEMPTS as usize
        );
    });
}

impl Jobs for World {
    fn next(&self) -> Later<'_, Option<Assigned>> {
        async move {
            let Some(left) = self.jobs.get().checked_sub(1) else {
                return pending().await;
            };
            self.jobs.set(left);
            sleep(Duration::from_millis(100)).await;
            let inputs = vec![Uuid::from_u128(left), Uuid::from_u128(!left)];
            Ok(Some(Assigned {
                id: left.to_string(),
                tenant: "t".to_owned(),
                work: Work::Compaction { inputs },
            }))
        }
        .boxed_local()
    }

    fn update<'a>(&'a self, _: &'a str, outcome: Outcome) -> Later<'a, ()> {
        assert!(matches!(outcome, Outcome::Compacted { .. }), "{outcome:?}");
        self.reports.set(self.reports.get() + 1);
        self.outcome()
    }
}

/// Methods that such jobs have no reason to call.
macro_rules! never {
    ($($name:ident $(<$life:lifetime>)? ($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $name $(<$life>)? (& $($life)? self, $(_: $argument),*) -> $result {
            panic!(concat!(stringify!($name), " was called"))
        })*
    };
}

impl Bucket for World {
    fn existing<'a>(&'a self, _: &'a str, block: Uuid) -> Later<'a, Option<BlockMeta>> {
        let json = format!(r#"{{"format":"vParquet5","blockID":"{block}","tenantID":"t"}}"#);
        ready(Ok(BlockMeta::from_json(json.as_bytes()).ok())).boxed_local()
    }

    fn add(&self, meta: BlockMeta) {
        let mut added = self.added.borrow_mut();
        added.push((meta.block_id, Instant::now()));
    }

    fn publish<'a>(&'a self, meta: &'a BlockMeta) -> Later<'a, ()> {
        let mut published = self.published.borrow_mut();
        published.push((meta.block_id, Instant::now()));
        self.outcome()
    }

    never! {
        blocks(&str) -> TenantBlocks;
        settled<'a>(&'a str, Uuid) -> Later<'a, Option<BlockMeta>>;
        is_fresh<'a>(&'a str, Uuid) -> Later<'a, bool>;
        read<'a>(&'a str, Range<u64>) -> Later<'a, Bytes>;
        upload<'a>(&'a str) -> Later<'a, Box<dyn UploadStream>>;
        get<'a>(&'a str) -> Later<'a, Option<(Bytes, String)>>;
        put_if<'a>(&'a str, Bytes, Option<String>) -> Later<'a, bool>;
        remove<'a>(&'a str) -> Later<'a, ()>;
        put<'a>(&'a str, Bytes) -> Later<'a, ()>;
        mark<'a>(&'a str, Uuid) -> Later<'a, ()>;
        delete<'a>(&'a str, Uuid) -> Later<'a, ()>;
        delete_sidecar<'a>(&'a str, Uuid) -> Later<'a, ()>;
        orphans<'a>(&'a str, Duration) -> Later<'a, Vec<Uuid>>;
    }
}

impl Tenants for World {
    never! {
        keep(&str) -> Keep;
        policies(&str) -> Policies;
        options(&str) -> vivace_block_writer::Options;
    }
}

impl Search for World {
    never! {
        among<'a>(&'a str, &'a Arc<BlockMeta>, &'a dyn Fn(&TraceId) -> bool) -> Later<'a, HashSet<TraceId>>;
        matching<'a>(&'a str, &'a Arc<BlockMeta>, &'a str, Option<(i64, i64)>) -> Later<'a, HashSet<TraceId>>;
    }
}

impl Traces for World {
    never! {
        open<'a>(&'a str, &'a Arc<BlockMeta>, Duration) -> Later<'a, Box<dyn WholeTraces>>;
    }
}
