//! Compactors come and go, in simulated time.

use std::future::pending;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use vivace_backend_scheduler::grpc::SchedulerGrpcClient;
use vivace_backend_scheduler::limits::{COMPACTOR_LEASE, HEARTBEAT};
use vivace_backend_scheduler::{
    Assigned, Criteria, JobState, Outcome, Scheduler, SchedulerRefusal, Work, compactor_name,
};
use vivace_shards::grpc::client::Client as Connection;
use vivace_shards::grpc::{Call, Code, Server, Status};
use vivace_shards::http::client::{Client as HttpClient, Version};
use vivace_shards::http::{Router, ServerOptions, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, shutdown, spawn};

use crate::common::{World, config, scheduler};
use crate::duties::simulate;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

fn compactor() -> String {
    compactor_name("pod", 0)
}

/// A compaction that a new compactor has got.
async fn assigned(world: &World, scheduler: &Scheduler) -> Result<(String, Assigned), BoxError> {
    world.add("t", 2 * HOUR, false);
    world.add("t", 2 * HOUR, false);
    world.poll();
    sleep(MINUTE).await;
    let name = compactor();
    let job = scheduler.next(&name).await?.ok_or("no job")?;
    assert!(matches!(&job.work, Work::Compaction { inputs } if inputs.len() == 2));
    Ok((name, job))
}

/// The next job of a new compactor, and how long it has waited for it.
async fn wait_for_job(scheduler: &Scheduler) -> Result<(Assigned, Duration), BoxError> {
    let (name, started) = (compactor(), Instant::now());
    while started.elapsed() < 10 * MINUTE {
        if let Some(job) = scheduler.next(&name).await? {
            return Ok((job, started.elapsed()));
        }
    }
    Err("no job".into())
}

#[test]
fn retention_looks_and_redaction_are_left_to_workers() {
    simulate(|world, scheduler| async move {
        let block = world.add("t", HOUR, true);
        world.poll();
        sleep(2 * HOUR).await;
        let next = async || -> Result<Assigned, BoxError> {
            assert_eq!(scheduler.next(&compactor()).await?, None);
            Ok(scheduler.next("worker").await?.ok_or("no job")?)
        };
        let retention = next().await?;
        assert_eq!(retention.work, Work::Retention);
        let due = vec![block];
        (scheduler.update(&retention.id, Outcome::Retained { due })).await?;

        let look = next().await?;
        let inputs = vec![block];
        assert_eq!(look.work, Work::Compaction { inputs });
        let why = "no luck".to_owned();
        scheduler.update(&look.id, Outcome::failed(why)).await?;
        sleep(2 * MINUTE).await;
        assert_eq!(next().await?, look);
        let outputs = vec![block];
        (scheduler.update(&look.id, Outcome::Compacted { outputs })).await?;

        let ids = Criteria::TraceIds(vec![[1; 16]]);
        scheduler.redact("t", ids, false).await?;
        assert!(matches!(next().await?.work, Work::Redaction(_)));
        Ok(())
    });
}

#[test]
fn a_job_is_held_by_heartbeats_and_reassigned_without_them() {
    simulate(|world, scheduler| async move {
        let (name, job) = assigned(&world, &scheduler).await?;
        for _ in 0..60 {
            sleep(HEARTBEAT).await;
            scheduler.heartbeat(&name, &job.id)?;
        }
        let (again, waited) = wait_for_job(&scheduler).await?;
        assert_eq!(again, job);
        assert!(
            (COMPACTOR_LEASE..3 * MINUTE).contains(&waited),
            "{waited:?}"
        );
        let late = scheduler.heartbeat(&name, &job.id);
        assert!(
            matches!(late, Err(SchedulerRefusal::UnknownJob { .. })),
            "{late:?}"
        );
        assert!(scheduler.hand_back(&name, &job.id).await.is_err());
        assert_eq!(scheduler.status().jobs[0].state, JobState::Running);
        Ok(())
    });
}

#[test]
fn a_job_that_is_handed_back_has_not_failed_and_no_name_is_kept() {
    simulate(|world, scheduler| async move {
        let (mut name, job) = assigned(&world, &scheduler).await?;
        for _ in 0..50 {
            // Asked for again, as after a lost answer; and an idle one asks in vain.
            assert_eq!(scheduler.next(&name).await?.as_ref(), Some(&job));
            assert_eq!(scheduler.next(&compactor()).await?, None);
            scheduler.hand_back(&name, &job.id).await?;
            name = compactor();
            assert_eq!(scheduler.next(&name).await?.as_ref(), Some(&job));
        }
        let jobs = scheduler.status().jobs;
        assert_eq!((jobs.len(), jobs[0].failures), (1, 0));
        let metrics = vivace_shards::metrics::render();
        assert!(metrics.contains("worker_id=\"compactor\""));
        assert!(!metrics.contains("compactor/"));
        Ok(())
    });
}

#[test]
fn the_next_scheduler_knows_whose_heartbeats_to_expect() {
    let world = Rc::new(World::default());
    world.poll();
    let ended = Sim::new(1).run(move || {
        let world = Rc::clone(&world);
        async move {
            let first = scheduler(&world, config("a"));
            let running = spawn(Class::Background, first.clone().run(pending()));
            let (name, job) = assigned(&world, &first).await?;
            drop(running);
            let second = scheduler(&world, config("b"));
            let _running = spawn(Class::Background, second.clone().run(pending()));
            let started = Instant::now();
            while second.heartbeat(&name, &job.id).is_err() {
                assert!(started.elapsed() < 10 * MINUTE);
                sleep(HEARTBEAT).await;
            }
            let (again, waited) = wait_for_job(&second).await?;
            assert_eq!(again, job);
            assert!(
                (COMPACTOR_LEASE..3 * MINUTE).contains(&waited),
                "{waited:?}"
            );
            Ok(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn a_scheduler_that_knows_no_compactors_is_never_asked_for_a_job() {
    let ended = Sim::new(1).run(|| async {
        let next = async |_: Call| Err(Status::new(Code::DataLoss, "a job was assigned"));
        let older = Server::new().unary("/tempopb.BackendScheduler/Next", next);
        let address: SocketAddr = "10.0.0.1:9095".parse()?;
        let listener = TcpListener::bind(address, ListenOptions::default())?;
        let router = Rc::new(Router::open().mount_grpc(older));
        let server = serve(
            listener,
            router,
            ServerOptions::default(),
            shutdown::signal(),
        );
        spawn(Class::Background, server).detach();
        let connection = Connection::new(HttpClient::connect(address, Version::Http2).await?);
        let client = SchedulerGrpcClient::new(connection, MINUTE);
        assert_eq!(
            client.next("worker").await.unwrap_err().code,
            Code::DataLoss
        );
        let refused = client.next(&compactor()).await.unwrap_err();
        assert!(
            refused.message.contains("upgrade the backend-scheduler"),
            "{refused}"
        );
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}
