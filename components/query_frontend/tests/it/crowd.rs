//! Many queries at once: limits, cancelling, shared responses, and restarts for memory.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use vivace_admission::QueryState;
use vivace_protocol::tempopb::*;
use vivace_query_frontend::QueryConfig;
use vivace_shards::grpc::Code;
use vivace_shards::rand::below;
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{Class, Task, spawn};

use crate::support::*;

/// Starts a search, and returns once it has arrived.
async fn search(world: &Rc<World>, tenant: &'static str, limit: u32) -> Task<Answer> {
    let world = Rc::clone(world);
    let task = spawn(Class::Query, async move {
        world
            .get(tenant, &format!("/api/search?q=%7B%7D&limit={limit}"))
            .await
    });
    sleep(Duration::from_millis(50)).await;
    task
}

fn states(world: &World) -> Vec<QueryState> {
    world
        .scheduler
        .queries()
        .iter()
        .map(|query| query.state)
        .collect()
}

/// A job whose result takes more than all queries may hold together.
fn large(millis: u64, first: u128) -> Step {
    step(
        "large",
        millis,
        1,
        (first..first + 4000)
            .map(|number| trace(number, 1))
            .collect(),
    )
}

#[test]
fn queries_beyond_a_tenants_limit_wait_until_the_queue_is_full() {
    simulate(async || {
        let world = Rc::new(World::start(QueryConfig {
            max_outstanding_per_tenant: 2,
            ..config()
        }));
        world
            .script
            .set_limits("a", |limits| limits.max_concurrent_queries = 1);
        world
            .script
            .set("a", vec![step("x", 2000, 1, Vec::new()); 15]);
        let tasks = [
            search(&world, "a", 1).await,
            search(&world, "a", 2).await,
            search(&world, "a|b", 3).await,
        ];
        assert_eq!(
            states(&world),
            [
                QueryState::Running,
                QueryState::Limited,
                QueryState::Limited
            ]
        );
        // Only the first has taken a view.
        assert_eq!(world.script.0.specs.borrow().len(), 1);
        let refused = search(&world, "a", 4).await.await;
        assert_eq!((refused.status, refused.text()), (429, "job queue full"));
        assert_eq!(search(&world, "b", 1).await.await.status, 200);
        world
            .script
            .set_limits("a", |limits| limits.max_concurrent_queries = 0);
        sleep(Duration::from_millis(1100)).await;
        assert_eq!(states(&world), [QueryState::Running; 3]);
        assert!(
            join_all(tasks)
                .await
                .iter()
                .all(|answer| answer.status == 200)
        );
        assert_eq!(states(&world), []);
    });
}

#[test]
fn equal_requests_share_a_run_that_began_after_they_arrived() {
    simulate(async || {
        let world = Rc::new(World::start(config()));
        world
            .script
            .set("a", vec![step("before", 1000, 1, vec![trace(1, 1)])]);
        let first = search(&world, "a", 5).await;
        world
            .script
            .set("a", vec![step("after", 1000, 1, vec![trace(2, 1)])]);
        let later = join_all((0..10).map(|_| search(&world, "a", 5))).await;
        assert!(search(&world, "b", 5).await.await.numbers().is_empty());
        assert_eq!(first.await.numbers(), [1]);
        assert!(
            join_all(later)
                .await
                .iter()
                .all(|answer| answer.numbers() == [2])
        );
        assert_eq!(world.script.begun(), ["before", "after"]);
    });
}

#[test]
fn equal_requests_take_no_longer_than_alone_whoever_leaves() -> vivace_testkit::Result {
    vivace_testkit::for_each_seed(vivace_testkit::seeds(10), |seed| {
        let ended = Sim::new(seed).run(|| async {
            let world = World::with_slots(config(), 32);
            world
                .script
                .set("a", vec![step("x", 8000, 1, vec![trace(1, 1)])]);
            let clients = (0..24).map(|_| {
                (
                    below(6) * 2000 + below(200),
                    [8400, below(7000)][below(2) as usize],
                )
            });
            join_all(clients.map(async |(arrival, patience)| {
                sleep(Duration::from_millis(arrival)).await;
                let answer = timeout(
                    Duration::from_millis(patience),
                    world.get("a", "/api/search?q=%7B%7D"),
                )
                .await;
                assert_eq!(
                    answer.is_ok_and(|answer| answer.numbers() == [1]),
                    patience > 8000
                );
            }))
            .await;
            sleep(Duration::from_millis(100)).await;
            assert_eq!(states(&world), []);
            assert!(world.script.begun().len() <= 12);
            Ok(())
        });
        assert_eq!(ended?, Ended::Finished);
        Ok(())
    })
}

#[test]
fn cancelling_a_query_stops_its_jobs_and_spares_equal_ones() {
    simulate(async || {
        let world = Rc::new(World::start(config()));
        world
            .script
            .set("a", vec![step("x", 1000, 1, vec![trace(1, 1)])]);
        let (first, second) = (search(&world, "a", 5).await, search(&world, "a", 5).await);
        assert_eq!(
            states(&world),
            [QueryState::Running, QueryState::WaitingForEqualQuery]
        );
        let id = world.scheduler.queries()[0].id;
        assert_eq!(&*world.scheduler.cancel(id).unwrap().text, "{}");
        let first = first.await;
        assert_eq!(
            (first.status, first.text()),
            (499, "the query was canceled by an operator")
        );
        assert_eq!(second.await.numbers(), [1]);
        assert_eq!(
            world.script.log(),
            ["begin x", "drop x", "begin x", "end x"]
        );
        assert!(world.scheduler.cancel(id).is_none());
    });
}

#[test]
fn a_lack_of_memory_in_a_crowd_is_waited_out_but_not_for_ever() {
    simulate(async || {
        let world = Rc::new(World::start_with(config(), Duration::from_secs(50)));
        for (busy, status) in [(12, 200), (u32::MAX, 429)] {
            world.script.set(
                "a",
                vec![Step {
                    busy,
                    ..step("x", 100, 1, Vec::new())
                }],
            );
            let tasks = join_all((1..5).map(|limit| search(&world, "a", limit))).await;
            assert_eq!(
                Vec::from_iter(join_all(tasks).await.iter().map(|answer| answer.status)),
                [status; 4]
            );
        }
    });
}

#[test]
fn a_restarted_search_keeps_the_traces_that_it_has_streamed() {
    simulate(async || {
        let world = Rc::new(World::with_slots(config(), 8));
        world
            .script
            .set("a", vec![large(1, 1), step("slow", 3000, 1, Vec::new())]);
        world.script.set(
            "b",
            vec![step("first", 1, 1, vec![trace(7, 9)]), large(1000, 100)],
        );
        let older = search(&world, "a", 9000).await;
        let request = SearchRequest {
            query: "{}".into(),
            limit: 3000,
            ..SearchRequest::default()
        };
        let meanwhile = async {
            sleep(Duration::from_secs(2)).await;
            assert_eq!(
                states(&world),
                [QueryState::Running, QueryState::WaitingForMemory]
            );
            world.script.set("b", vec![large(1, 100)]);
        };
        let messages: Vec<(u64, SearchResponse)> =
            join(world.stream("b", "Search", &request), meanwhile)
                .await
                .0
                .unwrap();
        let traces = Vec::from_iter(
            messages
                .iter()
                .map(|(_, message)| (message.traces.len(), &*message.traces[0].trace_id)),
        );
        assert_eq!(traces, [(1, "7"), (3000, "7")]);
        assert_eq!(older.await.status, 200);
    });
}

#[test]
fn a_tenant_can_have_a_limit_of_series() {
    simulate(async || {
        let world = World::start(config());
        world
            .script
            .set_limits("a", |limits| limits.max_response_series = 2);
        for (tenant, series) in [("a", 2), ("b", 3), ("a|b", 2)] {
            let spans = ["x", "y", "z"]
                .map(|service| (150 * SECOND, service))
                .into();
            world.script.set(
                tenant,
                vec![Step {
                    spans,
                    ..Step::default()
                }],
            );
            let target =
                "/api/metrics/query?q=%7B%7D%7Crate()+by+(resource.service.name)&start=100&end=200";
            let answer = world.get(tenant, target).await.json();
            assert_eq!(
                (
                    answer["series"].as_array().unwrap().len(),
                    answer["status"] == "PARTIAL"
                ),
                (series, series == 2)
            );
        }
    });
}

#[test]
fn the_deny_list_holds_for_streams_and_for_jaegers_bodies() {
    simulate(async || {
        let (world, query) = (
            World::start(config()),
            "{ .denied = 1 } | rate()".to_owned(),
        );
        let search = SearchRequest {
            query: query.clone(),
            ..SearchRequest::default()
        };
        let values = SearchTagValuesRequest {
            tag_name: ".denied".into(),
            ..SearchTagValuesRequest::default()
        };
        let range = QueryRangeRequest {
            query,
            ..QueryRangeRequest::default()
        };
        for outcome in [
            world.stream::<_, ()>("a", "Search", &search).await,
            world.stream("a", "SearchTagValuesV2", &values).await,
            world.stream("a", "MetricsQueryRange", &range).await,
        ] {
            let status = outcome.unwrap_err();
            assert!(
                status.code == Code::InvalidArgument && status.message.contains("destabilizes"),
                "{status:?}"
            );
        }
        let answer = world
            .post(
                "a",
                "/jaeger/api/v3/traces",
                r#"{"query":{"serviceName":"denied"}}"#,
            )
            .await;
        assert!(
            answer.status == 400 && answer.text().contains("destabilizes"),
            "{}",
            answer.text()
        );
    });
}
