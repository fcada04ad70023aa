//! A worker in simulated time, with jobs whose outputs an earlier attempt has written.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, join, pending, ready};
use uuid::Uuid;
use vivace_block::keys::{BlockObject, block_object};
use vivace_block_writer::compactor::output_id;
use vivace_protocol::backend_work::{Assigned, Outcome, Work};
use vivace_shards::BoxError;
use vivace_shards::sim::{self, Ended, Sim};
use vivace_shards::time::sleep;
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};

use crate::error::Error;
use crate::limits::{PUBLISH_ATTEMPTS, REPORT_ATTEMPTS};
use crate::retain::now;
use crate::testing::context_and_querier;
use crate::worker::{Config, Worker};
use crate::{JobSource, WorkerContext};

const SETTLE: Duration = Duration::from_secs(60);

struct Scheduler {
    store: Rc<SimStore>,
    context: WorkerContext,
    waiting: RefCell<std::ops::Range<u128>>,
    /// Neither reports nor publications succeed.
    fails: bool,
    /// The output and the time of each report. A worker reports as soon as it has added the output to its blocklist.
    reports: RefCell<Vec<(Uuid, DateTime<Utc>)>>,
}

impl JobSource for Scheduler {
    fn next(&self) -> LocalBoxFuture<'_, Result<Option<Assigned>, BoxError>> {
        async move {
            let number = self.waiting.borrow_mut().next();
            let Some(number) = number else {
                return pending().await;
            };
            sleep(Duration::from_millis(100)).await;
            let inputs = vec![Uuid::from_u128(number), Uuid::from_u128(!number)];
            let block = output_id("t", &inputs, "");
            let json = format!(r#"{{"format":"vParquet5","blockID":"{block}","tenantID":"t"}}"#);
            let key = block_object("t", block, BlockObject::FreshMeta);
            self.store.insert(&key, json);
            if self.fails {
                // A publication copies the fresh meta.
                self.store.inject(Fault {
                    operation: Operation::Copy,
                    key,
                    effect: Effect::Refused,
                    times: PUBLISH_ATTEMPTS.into(),
                });
            }
            Ok(Some(Assigned {
                id: number.to_string(),
                tenant: "t".to_owned(),
                work: Work::Compaction { inputs },
            }))
        }
        .boxed_local()
    }

    fn confirm<'a>(&'a self, _: &'a str) -> LocalBoxFuture<'a, Result<bool, BoxError>> {
        unreachable!("the metas are written")
    }

    fn is_own<'a>(&'a self, _: &'a str) -> LocalBoxFuture<'a, bool> {
        Box::pin(async { true })
    }

    fn update<'a>(
        &'a self,
        _: &'a str,
        outcome: Outcome,
    ) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        let Outcome::Compacted { outputs } = outcome else {
            panic!("{outcome:?}");
        };
        let listed = self.context.blocklist.snapshot("t");
        assert!(listed.live.iter().any(|meta| meta.block_id == outputs[0]));
        self.reports.borrow_mut().push((outputs[0], now()));
        let told = if self.fails {
            Err("away".into())
        } else {
            Ok(())
        };
        ready(told).boxed_local()
    }
}

/// Runs a worker for some time, with so many jobs.
async fn work_for(time: Duration, jobs: u128, fails: bool) -> Result<Rc<Scheduler>, BoxError> {
    let (context, querier) = context_and_querier("")?;
    let scheduler = Rc::new(Scheduler {
        store: sim::durable(SimStore::new).ok_or("not simulated")?,
        context: context.clone(),
        waiting: RefCell::new(0..jobs),
        fails,
        reports: RefCell::default(),
    });
    let config = Config {
        settle: SETTLE,
        finish: Duration::ZERO,
    };
    let worker = Worker::new(config, context, querier, None);
    worker.run(scheduler.clone(), sleep(time)).await;
    Ok(scheduler)
}

#[test]
fn jobs_go_on_while_blocks_wait_to_be_published() {
    let ended = Sim::new(1).run(|| async {
        let scheduler = work_for(SETTLE + SETTLE / 2, 200, false).await?;
        let (storage, reports) = (&scheduler.context.storage, scheduler.reports.take());
        assert_eq!((reports.len(), storage.list("t/").await?.len()), (200, 200));
        let mut times = Vec::new();
        for (block, added) in reports {
            let meta = storage
                .head(&block_object("t", block, BlockObject::Meta))
                .await?;
            let published = meta.ok_or("not published")?.last_modified;
            assert!(published >= added + SETTLE);
            times.push(published);
        }
        assert!(times.is_sorted());
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn reports_and_publications_are_not_retried_for_ever() {
    let ended = Sim::new(1).run(|| async {
        let scheduler = work_for(SETTLE * 60, 2, true).await?;
        let reports = scheduler.reports.take();
        assert_eq!(reports.len(), 2 * REPORT_ATTEMPTS as usize);
        let WorkerContext {
            storage, blocklist, ..
        } = &scheduler.context;
        let listed = blocklist.snapshot("t");
        assert_eq!(listed.live.len(), 2);
        for meta in &listed.live {
            // One more attempt would have published it. One less would have left a fault for this call.
            assert!(storage.find_meta("t", meta.block_id).await?.is_none());
            storage.publish_merged(meta).await?;
        }
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn a_merge_waits_for_an_input_that_is_about_to_be_published() {
    let ended = Sim::new(1).run(|| async {
        let (context, querier) = context_and_querier("")?;
        let store = sim::durable(SimStore::new).ok_or("not simulated")?;
        let (block, absent) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let json = format!(r#"{{"format":"vParquet5","blockID":"{block}","tenantID":"t"}}"#);
        store.insert(&block_object("t", block, BlockObject::FreshMeta), json);
        let config = Config {
            settle: Duration::ZERO,
            finish: Duration::ZERO,
        };
        let worker = Worker::new(config, context.clone(), querier, None);
        let publish = async {
            sleep(Duration::from_secs(1)).await;
            context.storage.publish("t", block).await
        };
        let (merged, published) = join(worker.compact("t", &[block, absent]), publish).await;
        published?;
        let has_found_the_first =
            matches!(merged, Err(Error::NotThere { block }) if block == absent);
        assert!(has_found_the_first, "{merged:?}");
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}
