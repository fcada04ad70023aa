//! Queries over a bucket whose blocks share traces.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vivace_config::Config;
use vivace_config::tenant::SINGLE_TENANT;
use vivace_engine::AnswerOptions;
use vivace_messages::{Inboxes, Message};
use vivace_model::TraceId;
use vivace_protocol::backend_work::Criteria;
use vivace_protocol::internal::{BlockLookup, Caller, SearchQuestion};
use vivace_querier::run_job;
use vivace_querier::{Querier, QuerierCaches};
use vivace_querier_io::ListedBlocks;
use vivace_query_frontend::{QuerySource as _, SearchSpec, TraceSource as _, TraceSourceError};
use vivace_redaction::{ByTenant, Redactions, RunningRedaction};
use vivace_shards::BoxError;
use vivace_shards::sim::{self, Sim};
use vivace_storage::sim::SimStore;
use vivace_storage::{Blocklist, Poller, Storage};
use vivace_tenants::{ShardLimits, SharedLimits};

use crate::{DeferredSources, FrontendDeps, ShardQueries, Workers, connect};

/// Needs whole traces, of which a block may have only a part.
const STRUCTURAL: &str = "{ kind = server } >> { status = error }";

struct World {
    late: DeferredSources,
    queries: ShardQueries,
    redactions: Arc<Redactions>,
}

impl World {
    /// One shard without live data, over some recorded blocks.
    async fn over(blocks: &str) -> Result<Self, BoxError> {
        let store = sim::durable(SimStore::new).ok_or("not simulated")?;
        for key in store.objects().keys() {
            store.remove(key);
        }
        let folder = vivace_test_data::conformance().join(blocks);
        for block in std::fs::read_dir(folder.join(SINGLE_TENANT))? {
            for file in std::fs::read_dir(block?.path())? {
                let path = file?.path();
                let key = path.strip_prefix(&folder)?.to_string_lossy();
                store.insert(&key, std::fs::read(&path)?);
            }
        }
        let config = Arc::new(Config::default());
        let (storage, list) = (
            Storage::open(&config.storage.trace)?,
            Arc::new(Blocklist::new()),
        );
        let poller = Poller::new(
            storage.clone(),
            Arc::clone(&list),
            &config.storage.trace,
            true,
        );
        poller.poll_once().await?;
        let blocks = ListedBlocks::new(storage, None, list, poller, Duration::MAX);
        let querier = Querier::new(Rc::new(blocks), QuerierCaches::new(64 << 20));
        let own = querier.clone();
        let shards = Inboxes::new(1).peers(move |message| match message {
            Message::Query { job, source, reply } => run_job(own.clone(), job, source, reply),
            Message::Snapshot { reply, .. } => drop(reply.send(Ok(Default::default()))),
            _ => unreachable!("the tests send no other message"),
        });
        let (late, redactions) = (DeferredSources::default(), Arc::<Redactions>::default());
        redactions.replace(ByTenant::new());
        let limits = Arc::new(SharedLimits::start(config, false)?);
        let deps = FrontendDeps {
            samplers: None,
            workers: Workers::of_process(shards),
            querier,
            limits: Rc::new(ShardLimits::new(limits)),
            redactions: Arc::clone(&redactions),
            truncated: vivace_truncation::TruncatedTraces::new(None),
            caches: None,
            build: "test".into(),
        };
        let queries = connect(&late, deps);
        Ok(Self {
            late,
            queries,
            redactions,
        })
    }

    fn redact(&self, redaction: RunningRedaction) {
        let all = ByTenant::from([(SINGLE_TENANT.into(), Arc::new(redaction))]);
        self.redactions.replace(all);
    }

    async fn spans(&self, tenant: &str, trace: TraceId) -> Result<usize, TraceSourceError> {
        let (caller, lookup) = (Caller::unrestricted(tenant), BlockLookup::of(trace));
        let found = self.late.find_in_blocks(&caller, &lookup).await?;
        Ok(found.fragments.iter().map(|one| one.rows.len()).sum())
    }
}

async fn search(
    late: &DeferredSources,
    tenant: &str,
    query: &str,
) -> Result<BTreeSet<TraceId>, TraceSourceError> {
    let spec = SearchSpec {
        question: SearchQuestion {
            query: query.into(),
            window: 0..=u64::MAX,
            options: AnswerOptions::default(),
        },
        remembered: Default::default(),
    };
    let jobs = late
        .search(&Caller::unrestricted(tenant), Rc::new(spec))
        .await?;
    let (mut stage, mut all) = (jobs.stage, BTreeSet::new());
    loop {
        let found = try_join_all(stage.jobs.iter().map(|job| (job.run)())).await?;
        let traces = found.into_iter().filter_map(|(traces, _)| traces).flatten();
        all.extend(traces.map(|trace| trace.trace_id));
        match stage.next {
            Some(next) => stage = next.stage.await?,
            None => return Ok(all),
        }
    }
}

fn simulate<F: Future<Output = Result<(), BoxError>> + 'static>(test: fn() -> F) {
    Sim::new(1).run(test).unwrap();
}

#[test]
fn traces_that_are_spread_over_blocks_are_evaluated_whole() {
    simulate(|| async {
        let whole = World::over("blocks/vParquet5").await?;
        let expected = search(&whole.late, SINGLE_TENANT, STRUCTURAL).await?;
        assert!(expected.len() > 10);
        let cut = World::over("blocks/cut").await?;
        assert_eq!(
            search(&cut.late, SINGLE_TENANT, STRUCTURAL).await?,
            expected
        );
        Ok(())
    });
}

#[test]
fn a_caller_reads_its_own_tenant_only() {
    simulate(|| async {
        let world = World::over("blocks/cut").await?;
        let found = search(&world.late, SINGLE_TENANT, STRUCTURAL).await?;
        let trace = *found.first().ok_or("no trace")?;
        assert!(world.spans(SINGLE_TENANT, trace).await? > 1);
        assert_eq!(world.spans("other", trace).await?, 0);
        assert!(search(&world.late, "other", "{}").await?.is_empty());
        Ok(())
    });
}

#[test]
fn redacted_traces_are_in_no_search_and_no_lookup() {
    simulate(|| async {
        let world = World::over("blocks/cut").await?;
        let all = search(&world.late, SINGLE_TENANT, "{}").await?;
        let failed = search(&world.late, SINGLE_TENANT, "{ status = error }").await?;
        let criteria = Criteria::Query {
            text: "{ status = error }".into(),
            window: None,
        };
        let traces = world.queries.to_redact(SINGLE_TENANT, &criteria).await?;
        assert_eq!(traces.iter().copied().collect::<BTreeSet<_>>(), failed);
        let count = async |criteria| {
            world
                .queries
                .count_to_redact(SINGLE_TENANT, &criteria)
                .await
        };
        assert_eq!(count(criteria).await?, failed.len());
        let ids = all.iter().chain(&failed).map(|id| id.0);
        let ids = Criteria::TraceIds(ids.chain([[0xee; 16]]).collect());
        assert_eq!(count(ids).await?, all.len());
        world.redact(RunningRedaction {
            traces: traces.into(),
            ..RunningRedaction::default()
        });
        assert_eq!(
            search(&world.late, SINGLE_TENANT, "{}").await?,
            &all - &failed
        );
        assert!(
            search(&world.late, SINGLE_TENANT, STRUCTURAL)
                .await?
                .is_empty()
        );
        let trace = *failed.first().ok_or("no trace")?;
        assert_eq!(world.spans(SINGLE_TENANT, trace).await?, 0);
        Ok(())
    });
}

#[test]
fn queries_before_the_start_can_be_retried() {
    simulate(|| async {
        let error = search(&DeferredSources::default(), SINGLE_TENANT, "{}")
            .await
            .unwrap_err();
        assert_eq!(error.status(), 503);
        Ok(())
    });
}
