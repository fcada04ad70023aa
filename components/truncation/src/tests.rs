use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_block::BlockMeta;
use vivace_config::Config;
use vivace_model::TraceId;
use vivace_redaction::{ByTenant, Redactions, RunningRedaction};
use vivace_shards::BoxError;
use vivace_shards::disk;
use vivace_shards::sim::{self, Sim};
use vivace_shards::time::{sleep, timeout, unix_nanos};
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_storage::{Blocklist, Storage, Update};
use vivace_tenants::{ShardLimits, SharedLimits};

use crate::bucket::KEY;
use crate::limits::{EXPIRY_PERIOD, POLL_PERIOD, UPLOAD_PAUSE};
use crate::{Retention, TruncatedTraces, Upkeep};

const LOG: &str = "/log";
const ONE: TraceId = TraceId([1; 16]);
const TWO: TraceId = TraceId([2; 16]);

struct World {
    store: Rc<SimStore>,
    redactions: Arc<Redactions>,
    blocklist: Arc<Blocklist>,
}

/// Dropping it is a crash, awaiting it a shutdown.
type Running = std::pin::Pin<Box<dyn Future<Output = ()>>>;

impl World {
    /// A single process, or a sampler without a journal.
    async fn start(&self, is_shared: bool) -> Result<(Arc<TruncatedTraces>, Running), BoxError> {
        let traces = TruncatedTraces::new((!is_shared).then(|| LOG.into()));
        let limits = SharedLimits::start(Arc::new(Config::default()), false)?;
        let upkeep = Upkeep {
            traces: Arc::clone(&traces),
            storage: Storage::open(&Default::default())?,
            is_shared,
            redactions: Some(Arc::clone(&self.redactions)),
            retention: Some(Retention {
                blocklist: Arc::clone(&self.blocklist),
                limits: Rc::new(ShardLimits::new(Arc::new(limits))),
            }),
        };
        let running = Box::pin(upkeep.start());
        traces.until_loaded().await;
        Ok((traces, running))
    }

    fn refuse(&self, operation: Operation) {
        (self.store).inject(Fault::new(operation, KEY, Effect::Refused, u64::MAX));
    }
}

fn simulate<F: Future<Output = Result<(), BoxError>> + 'static>(test: fn(World) -> F) {
    let run = Sim::new(1).run(move || async move {
        disk::create_dir_all(Path::new(LOG)).await?;
        let world = World {
            store: sim::durable(SimStore::new).ok_or("not simulated")?,
            redactions: Arc::default(),
            blocklist: Arc::new(Blocklist::new()),
        };
        world.redactions.replace(ByTenant::new());
        world.blocklist.set_complete();
        test(world).await
    });
    run.unwrap();
}

async fn files() -> Result<usize, BoxError> {
    Ok(disk::read_dir(Path::new(LOG)).await?.len())
}

#[test]
fn without_truncated_traces_there_is_one_read_and_no_write() {
    simulate(|world| async move {
        let (traces, running) = world.start(false).await?;
        sleep(POLL_PERIOD * 10).await;
        assert!(!traces.contains("a", ONE));
        running.await;
        assert_eq!(world.store.requests(Operation::Get), 1);
        assert_eq!((world.store.writes(), files().await?), (0, 0));
        Ok(())
    });
}

#[test]
fn a_mark_survives_a_crash_while_the_bucket_is_down_and_then_the_loss_of_the_disk() {
    simulate(|world| async move {
        world.store.set_full(true);
        let (traces, running) = world.start(false).await?;
        traces.add("a", &[ONE], unix_nanos());
        traces.sync().await?;
        drop(running);
        assert!(world.store.objects().is_empty());

        let (traces, _running) = world.start(false).await?;
        assert!(traces.contains("a", ONE));
        assert!(!traces.contains("a", TWO) && !traces.contains("b", ONE));
        world.store.set_full(false);
        sleep(UPLOAD_PAUSE * 2).await;
        assert_eq!(files().await?, 0);
        assert!(world.start(false).await?.0.contains("a", ONE));
        Ok(())
    });
}

#[test]
fn a_full_disk_fails_the_request_and_its_retry_writes_the_mark() {
    simulate(|world| async move {
        world.store.set_full(true);
        let (traces, running) = world.start(false).await?;
        let disk = disk::sim::current().ok_or("not simulated")?;
        disk.set_capacity(Some(0));
        traces.add("a", &[ONE], unix_nanos());
        let error = traces.sync().await.unwrap_err();
        assert!(error.contains("/log/truncated-traces"), "{error}");
        disk.set_capacity(None);
        traces.add("a", &[ONE], unix_nanos());
        traces.sync().await?;
        drop(running);
        assert!(world.start(false).await?.0.contains("a", ONE));
        Ok(())
    });
}

#[test]
fn nothing_is_loaded_until_the_bucket_was_read() {
    simulate(|world| async move {
        world.refuse(Operation::Get);
        assert!(timeout(POLL_PERIOD, world.start(false)).await.is_err());
        Ok(())
    });
}

#[test]
fn samplers_keep_each_others_marks_and_upload_at_a_shutdown() {
    simulate(|world| async move {
        let (first, running) = world.start(true).await?;
        let (second, _running) = world.start(true).await?;
        first.add("a", &[ONE], unix_nanos());
        second.add("b", &[ONE], unix_nanos());
        sleep(UPLOAD_PAUSE / 2).await;
        first.add("a", &[TWO], unix_nanos());
        running.await;
        sleep(POLL_PERIOD * 2).await;
        assert!(second.contains("a", ONE) && second.contains("a", TWO));
        assert!(second.contains("b", ONE) && !second.contains("b", TWO));
        Ok(())
    });
}

#[test]
fn a_redaction_removes_the_marks_of_its_traces_only() {
    simulate(|world| async move {
        let (traces, _running) = world.start(false).await?;
        traces.add("a", &[ONE, TWO], unix_nanos());
        traces.add("b", &[ONE], unix_nanos());
        sleep(UPLOAD_PAUSE * 2).await;
        let redaction = Arc::new(RunningRedaction {
            traces: [ONE].into_iter().collect(),
            ..RunningRedaction::default()
        });
        (world.redactions).replace(ByTenant::from([("a".to_owned(), redaction)]));
        // However short it is.
        world.redactions.replace(ByTenant::new());
        assert!(traces.has_pending_removal("a"));
        sleep(UPLOAD_PAUSE).await;
        assert!(!traces.has_pending_removal("a"));
        for traces in [traces, world.start(false).await?.0] {
            assert!(!traces.contains("a", ONE));
            assert!(traces.contains("a", TWO) && traces.contains("b", ONE));
        }
        Ok(())
    });
}

#[test]
fn a_mark_expires_after_its_retention_and_the_last_block_that_may_have_its_trace() {
    const DAY: u64 = 86_400_000_000_000;
    simulate(|world| async move {
        let (old, recent) = (unix_nanos() - 15 * DAY, unix_nanos() - 13 * DAY);
        let json = br#"{"format":"vParquet5","blockID":"00000000-0000-0000-0000-000000000001","tenantID":"a"}"#;
        let mut meta = BlockMeta::from_json(json)?;
        // Its spans start a little after the discard, by the clock of their host.
        meta.start_time = (std::time::UNIX_EPOCH + Duration::from_nanos(old + DAY / 100)).into();
        meta.end_time = meta.start_time;
        let removal = Update {
            removed: vec![meta.block_id],
            ..Update::default()
        };
        world.blocklist.add(meta);
        let (traces, _running) = world.start(false).await?;
        traces.add("a", &[ONE], old);
        traces.add("a", &[TWO], recent);
        sleep(EXPIRY_PERIOD * 4).await;
        assert!(traces.contains("a", ONE));
        world.blocklist.update("a", removal);
        sleep(EXPIRY_PERIOD * 2).await;
        assert!(!traces.contains("a", ONE) && traces.contains("a", TWO));
        Ok(())
    });
}

#[test]
fn a_corrupt_object_is_replaced_with_the_copy_in_memory() {
    simulate(|world| async move {
        let (traces, _running) = world.start(true).await?;
        traces.add("a", &[ONE], unix_nanos());
        sleep(UPLOAD_PAUSE).await;
        world.store.insert(KEY, "nonsense");
        sleep(POLL_PERIOD * 2).await;
        traces.add("a", &[TWO], unix_nanos());
        sleep(UPLOAD_PAUSE).await;
        let (other, _running) = world.start(true).await?;
        assert!(other.contains("a", ONE) && other.contains("a", TWO));
        Ok(())
    });
}
