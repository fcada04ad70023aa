//! What a scheduler does for workers and operators, in simulated hours.

use std::cell::RefCell;
use std::future::{Future, pending};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use vivace_backend_scheduler::lease_guard::{LeaseError, LeaseGuard};
use vivace_backend_scheduler::limits::MOST_FAILURES;
use vivace_backend_scheduler::{
    Config, Criteria, JobState, Outcome, Role, Scheduler, SchedulerRefusal, Work,
};
use vivace_shards::mailbox::oneshot;
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::sleep;
use vivace_shards::{BoxError, Class, spawn};
use vivace_tenants::UserOverrides;

use crate::common::worker::{Habits, work};
use crate::common::{self, World, config, meta, now, on_another_host, scheduler};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// Runs a test with a scheduler that has the lease.
pub fn simulate<F: Future<Output = Result<(), BoxError>> + 'static>(
    test: impl Fn(Rc<World>, Scheduler) -> F + 'static,
) {
    simulate_with(config("a"), test);
}

pub fn simulate_with<F: Future<Output = Result<(), BoxError>> + 'static>(
    config: Config,
    test: impl Fn(Rc<World>, Scheduler) -> F + 'static,
) {
    let world = Rc::new(World::default());
    world.poll();
    let sim = Sim::new(1);
    let main = move || {
        let scheduler = scheduler(&world, config.clone());
        let test = test(Rc::clone(&world), scheduler.clone());
        async move {
            spawn(Class::Background, scheduler.clone().run(pending())).detach();
            while scheduler.status().role != Role::Active {
                sleep(Duration::from_millis(10)).await;
            }
            test.await
        }
    };
    assert_eq!(sim.run(main).unwrap(), Ended::Finished);
}

fn ids() -> Criteria {
    Criteria::TraceIds(vec![[1; 16]])
}

#[test]
fn a_commit_of_this_process_starts_a_selection_before_the_cycle_ends() {
    simulate(|world, scheduler| async move {
        sleep(Duration::from_secs(6)).await;
        let block = |n| meta("t", Uuid::from_u128(n), now() - 2 * HOUR, 1 << 20, 0);
        world.blocklist.commit(0, 4, (1..=4).map(block).collect());
        sleep(Duration::from_secs(1)).await;
        let began = now();
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(job.work, Work::Compaction { .. }));
        assert!((now() - began).num_seconds() < 1);
        Ok(())
    });
}

#[test]
fn a_worker_keeps_its_job_until_it_has_told_of_it() {
    simulate(|world, scheduler| async move {
        assert_eq!(scheduler.next("w").await?, None, "there are no blocks");
        for n in 1..9 {
            world.add("t", 2 * HOUR + n * Duration::from_secs(1), false);
        }
        world.poll();
        sleep(MINUTE).await;
        let first = scheduler.next("w").await?.ok_or("a job")?;
        let second = scheduler.next("v").await?.ok_or("a job")?;
        assert_eq!(scheduler.next("w").await?, Some(first.clone()));
        let inputs = |job: &vivace_backend_scheduler::Assigned| match &job.work {
            Work::Compaction { inputs } => inputs.clone(),
            other => panic!("{other:?}"),
        };
        assert_eq!(inputs(&first).len() + inputs(&second).len(), 8);
        assert!(
            inputs(&first)
                .iter()
                .all(|id| !inputs(&second).contains(id))
        );

        let done = || Outcome::Compacted {
            outputs: vec![Uuid::from_u128(99)],
        };
        let wrong = scheduler.update(&first.id, Outcome::Done).await;
        assert!(
            matches!(wrong, Err(SchedulerRefusal::WrongOutcome { .. })),
            "{wrong:?}"
        );
        scheduler.update(&first.id, done()).await?;
        // The answer was lost.
        scheduler.update(&first.id, done()).await?;
        let unknown = scheduler.update("nothing", done()).await;
        assert!(
            matches!(unknown, Err(SchedulerRefusal::UnknownJob { .. })),
            "{unknown:?}"
        );
        // Its blocks are listed still.
        sleep(MINUTE).await;
        assert_eq!(scheduler.next("w").await?, None);
        assert!(scheduler.next("").await.is_err());
        assert!(scheduler.next(&"w".repeat(1000)).await.is_err());
        Ok(())
    });
}

#[test]
fn a_compaction_that_always_fails_is_left_alone_and_others_go_on() {
    simulate(|world, scheduler| async move {
        let bad: Vec<Uuid> = (0..2).map(|_| world.add("t", 5 * HOUR, false)).collect();
        world.poll();
        sleep(MINUTE).await;
        let mut tries = 0;
        let dead = loop {
            if let Some(job) = scheduler.next("w").await? {
                let Work::Compaction { inputs } = &job.work else {
                    scheduler.update(&job.id, Outcome::Done).await?;
                    continue;
                };
                assert_eq!(*inputs, bad);
                tries += 1;
                let why = "no luck".to_owned();
                scheduler.update(&job.id, Outcome::failed(why)).await?;
            }
            let status = scheduler.status();
            let dead = status
                .jobs
                .into_iter()
                .find(|job| job.state == JobState::Dead);
            if let Some(dead) = dead {
                break dead;
            }
        };
        assert_eq!((tries, dead.failures), (MOST_FAILURES, MOST_FAILURES));
        assert_eq!(dead.why, "no luck");
        let good: Vec<Uuid> = (0..2).map(|_| world.add("t", 5 * HOUR, false)).collect();
        world.poll();
        sleep(MINUTE).await;
        let job = scheduler.next("w").await?.ok_or("others go on")?;
        assert_eq!(job.work, Work::Compaction { inputs: good });
        assert!(scheduler.release(&dead.id).await?);
        assert!(!scheduler.release(&dead.id).await?);
        let again = scheduler.next("v").await?.ok_or("it was released")?;
        assert_eq!(again.id, dead.id);
        Ok(())
    });
}

#[test]
fn an_unreadable_input_holds_back_only_one_other_block() {
    simulate(|world, scheduler| async move {
        let blocks: Vec<Uuid> = (0..4).map(|_| world.add("t", 5 * HOUR, false)).collect();
        let bad = blocks[2];
        world.poll();
        let mut merged = Vec::new();
        for _ in 0..60 {
            sleep(MINUTE).await;
            let Some(job) = scheduler.next("w").await? else {
                continue;
            };
            let outcome = match &job.work {
                Work::Compaction { inputs } if inputs.contains(&bad) => Outcome::Failed {
                    why: "the footer is truncated".to_owned(),
                    kind: vivace_protocol::backend_work::FailureKind::UnreadableInput(bad),
                },
                Work::Compaction { inputs } => {
                    merged.extend(inputs.iter().copied());
                    let outputs = vec![Uuid::from_u128(99)];
                    Outcome::Compacted { outputs }
                }
                _ => Outcome::Done,
            };
            scheduler.update(&job.id, outcome).await?;
        }
        assert_eq!(merged.len(), 2);
        Ok(())
    });
}

#[test]
fn retention_has_its_hour() {
    simulate(|world, scheduler| async move {
        for tenant in ["t", "u", "off"] {
            world.add(tenant, HOUR, false);
        }
        let disabled: UserOverrides =
            Arc::new(|limits| limits.compaction.compaction_disabled = true);
        let changes = vec![("off".to_owned(), Some(disabled))];
        world.limits().change_user_overrides(changes);
        world.poll();
        let habits = Habits {
            failures: 0,
            longest: MINUTE,
        };
        let worker = work(
            Rc::clone(&world),
            scheduler.clone(),
            "a".into(),
            "w".into(),
            habits,
        );
        let worker = spawn(Class::Background, worker);
        sleep(59 * MINUTE).await;
        assert!(world.retentions.borrow().is_empty());
        sleep(5 * HOUR).await;
        let count = |tenant: &str| {
            let runs = world.retentions.borrow();
            runs.iter().filter(|(of, _)| of == tenant).count()
        };
        assert_eq!((count("t"), count("u"), count("off")), (5, 5, 0));
        drop(worker);
        // Also while traces are removed.
        scheduler.redact("t", ids(), false).await?;
        sleep(2 * HOUR).await;
        let mut kinds = Vec::new();
        for worker in ["1", "2", "3"] {
            let job = scheduler.next(worker).await?;
            kinds.extend(job.map(|job| (job.tenant, matches!(job.work, Work::Retention))));
        }
        kinds.sort();
        assert_eq!(
            kinds,
            [
                ("t".to_owned(), false),
                ("t".to_owned(), true),
                ("u".to_owned(), true)
            ]
        );
        Ok(())
    });
}

#[test]
fn traces_are_removed_from_all_blocks_of_a_tenant() {
    simulate(|world, scheduler| async move {
        let none = scheduler.redact("t", ids(), false).await;
        assert!(
            matches!(
                none,
                Err(SchedulerRefusal::NoBlocks {
                    in_window: false,
                    ..
                })
            ),
            "{none:?}"
        );
        for n in 0..3 {
            world.add("t", 3 * HOUR, n == 1);
        }
        world.add("u", 3 * HOUR, false);
        world.poll();
        let now = common::now().timestamp_nanos_opt().unwrap();
        let query = |text: &str, age: i64| Criteria::Query {
            text: text.to_owned(),
            window: Some((
                now - (age + 1) * 3_600_000_000_000,
                now - age * 3_600_000_000_000,
            )),
        };
        let text = r#"{ span.user = "a" }"#;
        let early = scheduler.redact("t", query(text, 10), false).await;
        assert!(
            matches!(
                early,
                Err(SchedulerRefusal::NoBlocks {
                    in_window: true,
                    ..
                })
            ),
            "{early:?}"
        );
        let wrong = scheduler.redact("t", query("{}", 3), false).await;
        assert!(
            matches!(wrong, Err(SchedulerRefusal::Invalid(_))),
            "{wrong:?}"
        );

        let habits = Habits {
            failures: 50,
            longest: MINUTE,
        };
        let dry = scheduler.redact("t", query(text, 3), true).await?;
        assert_eq!(dry.jobs, 3);
        let second = scheduler.redact("t", ids(), false).await;
        assert!(
            matches!(second, Err(SchedulerRefusal::UnderRedaction { .. })),
            "{second:?}"
        );
        let worker = work(
            Rc::clone(&world),
            scheduler.clone(),
            "a".into(),
            "w".into(),
            habits,
        );
        let _worker = spawn(Class::Background, worker);
        let lists = Rc::clone(&world);
        let polls = async move {
            loop {
                sleep(MINUTE).await;
                lists.poll();
            }
        };
        let _polls = spawn(Class::Background, polls);
        // Failed ones are done again.
        while scheduler.redact("t", ids(), false).await.is_err() {
            sleep(MINUTE).await;
        }
        assert_eq!(
            world.marked.borrow().len(),
            1,
            "the first one has only counted"
        );
        sleep(2 * HOUR).await;
        assert!(world.marked.borrow().is_empty());
        assert!(
            scheduler.redact("t", ids(), true).await.is_ok(),
            "the second has ended, too"
        );
        Ok(())
    });
}

#[test]
fn a_redaction_of_many_blocks_leaves_the_lease_small() {
    simulate(|world, scheduler| async move {
        for _ in 0..5_000 {
            world.add("t", 5 * HOUR, false);
        }
        for _ in 0..2 {
            world.add("u", 5 * HOUR, false);
        }
        world.poll();
        sleep(MINUTE).await;
        // Somebody gets a job while it begins.
        let other = scheduler.clone();
        let other = spawn(Class::Background, async move { other.next("w").await });
        let submitted = scheduler.redact("t", ids(), false).await?;
        assert!(submitted.jobs >= 4_900, "{submitted:?}");
        assert!(other.await?.is_some());
        let job = scheduler.next("v").await?.ok_or("a job")?;
        let found = Outcome::Redacted { traces_found: 0 };
        if matches!(job.work, Work::Redaction(_)) {
            scheduler.update(&job.id, found).await?;
        }
        sleep(10 * MINUTE).await;
        let status = scheduler.status();
        assert!(
            status.counts[&JobState::Pending] >= 4_900,
            "{:?}",
            status.counts
        );
        let (lease, work) = ("vivace_scheduler_lease.json", "work.json");
        let (lease, work) = (world.store.largest(lease), world.store.largest(work));
        println!("lease {lease} bytes, work.json {work}");
        assert!(lease < 10_000 && work > 1_000_000, "{lease} {work}");
        Ok(())
    });
}

#[test]
fn a_redaction_waits_for_a_scheduler_that_has_just_started() {
    for counts in [false, true] {
        let world = Rc::new(World::default());
        world.add("t", 5 * HOUR, false);
        world.poll();
        let main = move || {
            let scheduler = scheduler(&world, config("a"));
            async move {
                spawn(Class::Background, scheduler.clone().run(pending())).detach();
                assert_ne!(scheduler.status().role, Role::Active);
                let submitted = match counts {
                    true => scheduler.count_and_redact("t", ids(), false).await?,
                    false => scheduler.redact("t", ids(), false).await?,
                };
                assert_eq!(submitted.jobs, 1);
                Ok(())
            }
        };
        assert_eq!(Sim::new(1).run(main).unwrap(), Ended::Finished);
    }
}

#[test]
fn another_instance_stands_by() {
    let sim = Sim::new(1);
    let second = sim.add_process("b", 1);
    let world = Rc::new(World::default());
    world.poll();
    let start = |process, name: &'static str| {
        let world = Rc::clone(&world);
        let told = Rc::new(RefCell::new(None));
        let tell = Rc::clone(&told);
        let (stop, stopped) = oneshot::<()>();
        let stopped = RefCell::new(Some(stopped));
        sim.start(process, move || {
            let scheduler = scheduler(&world, config(name));
            *tell.borrow_mut() = Some(scheduler.clone());
            let stopped = stopped.borrow_mut().take();
            async move {
                let stopped = stopped.ok_or("started once")?;
                let stop = async move {
                    let _ = stopped.await;
                };
                scheduler.run(stop).await;
                Ok(())
            }
        });
        (told, stop)
    };
    let role = |of: &Rc<RefCell<Option<Scheduler>>>| {
        let scheduler = of.borrow().clone();
        scheduler.map(|scheduler| scheduler.status().role)
    };
    let (a, stop) = start(Sim::MAIN, "a");
    sim.run_for(MINUTE).unwrap();
    let (b, _stop_b) = start(second, "b");
    sim.run_for(10 * MINUTE).unwrap();
    assert_eq!(role(&a), Some(Role::Active));
    let holder = "a holds the lease".to_owned();
    assert_eq!(role(&b), Some(Role::StandingBy { holder }));
    // It gives the lease up, and the other one takes it with its next look.
    stop.send(()).unwrap();
    assert_eq!(sim.run_until_ended(Sim::MAIN).unwrap(), Ended::Finished);
    sim.run_for(MINUTE / 3).unwrap();
    assert_eq!(role(&b), Some(Role::Active));
    // A crash: the lease has to run out.
    let (a, _stop) = start(Sim::MAIN, "a");
    sim.run_for(MINUTE / 3).unwrap();
    sim.crash(second);
    sim.run_for(MINUTE / 3).unwrap();
    assert_ne!(role(&a), Some(Role::Active));
    sim.run_for(2 * MINUTE).unwrap();
    assert_eq!(role(&a), Some(Role::Active));
}

#[test]
fn a_block_that_retention_names_is_in_no_other_job() {
    simulate(|world, scheduler| async move {
        let block = world.add("t", 2 * HOUR, false);
        world.poll();
        sleep(61 * MINUTE).await;
        let retention = scheduler.next("w").await?.ok_or("a job")?;
        assert_eq!(retention.work, Work::Retention);
        let due = vec![block];
        let told = Outcome::Retained { due };
        scheduler.update(&retention.id, told).await?;
        let look = scheduler.next("w").await?.ok_or("a job")?;
        let inputs = vec![block];
        assert_eq!(look.work, Work::Compaction { inputs });
        let redaction = scheduler.redact("t", ids(), false).await?;
        assert_eq!(redaction.jobs, 0, "somebody else has the block");
        // It stays as it is, and is free at once.
        let outputs = vec![block];
        let told = Outcome::Compacted { outputs };
        scheduler.update(&look.id, told).await?;
        // Less than `rescan_delay`.
        sleep(MINUTE / 4).await;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        match job.work {
            Work::Redaction(redaction) => assert_eq!(redaction.block, block),
            other => return Err(format!("{other:?}").into()),
        }
        Ok(())
    });
}

#[test]
fn an_idle_scheduler_seldom_writes_but_keeps_its_lease() {
    simulate(|world, active| async move {
        let before = world.store.writes();
        sleep(12 * HOUR + 10 * MINUTE).await;
        assert!(world.store.writes() - before <= 25);
        let command = LeaseGuard::acquire(world.state_store(), "a command".to_owned()).await;
        assert!(matches!(command, Err(LeaseError::Held { .. })));
        sleep(2 * HOUR).await;
        let second = scheduler(&world, on_another_host("b"));
        let _second = spawn(Class::Background, second.clone().run(pending()));
        for _ in 0..3 * 60 * 6 {
            sleep(MINUTE / 6).await;
            assert_eq!(active.status().role, Role::Active);
            assert_ne!(second.status().role, Role::Active);
        }
        Ok(())
    });
}

#[test]
fn the_lease_of_an_idle_scheduler_that_crashed_is_free_after_a_minute() {
    let ended = Sim::new(1).run(|| async {
        let world = Rc::new(World::default());
        world.poll();
        for name in ["a", "b", "c"] {
            let next = scheduler(&world, on_another_host(name));
            let running = spawn(Class::Background, next.clone().run(pending()));
            sleep(MINUTE + MINUTE / 3).await;
            assert_eq!(next.status().role, Role::Active);
            sleep(5 * MINUTE).await;
            drop(running);
        }
        LeaseGuard::acquire(world.state_store(), "a command".to_owned())
            .await?
            .release()
            .await?;
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn writes_of_the_lease_are_paced_where_the_store_needs_that() {
    simulate(|world, scheduler| async move {
        world.store.set_write_interval(Duration::from_secs(1));
        for _ in 0..1_000 {
            world.add("t", 5 * HOUR, false);
        }
        world.poll();
        sleep(MINUTE).await;
        let habits = Habits {
            failures: 0,
            longest: Duration::from_millis(10),
        };
        let before = world.store.writes();
        let worker = |n: u32| {
            let (world, scheduler) = (Rc::clone(&world), scheduler.clone());
            spawn(
                Class::Background,
                work(world, scheduler, "a".into(), n.to_string(), habits),
            )
        };
        let _workers: Vec<_> = (0..4).map(worker).collect();
        sleep(MINUTE).await;
        assert!(world.store.writes() - before <= 62);
        assert!(scheduler.status().counts[&JobState::Done] >= 100);
        Ok(())
    });
}

#[test]
fn retention_runs_on_a_full_store() {
    simulate(|world, first| async move {
        world.add("t", 5 * HOUR, false);
        world.poll();
        world.store.set_full(true);
        // One that has the lease, and one that can't get it.
        let second = scheduler(&world, on_another_host("b"));
        let _second = spawn(Class::Background, second.clone().run(pending()));
        sleep(MINUTE / 2).await;
        for scheduler in [&first, &second] {
            for _ in 0..2 {
                let job = scheduler.next("w").await?.ok_or("a job")?;
                assert_eq!((job.tenant.as_str(), job.work), ("t", Work::Retention));
                scheduler.update(&job.id, Outcome::Done).await?;
                assert!(!matches!(scheduler.next("w").await, Ok(Some(_))));
                sleep(5 * MINUTE).await;
            }
        }
        Ok(())
    });
}

#[test]
fn a_redaction_waits_until_new_blocks_are_published() {
    simulate(|world, scheduler| async move {
        let inputs = [(); 2].map(|()| world.add("t", 5 * HOUR, true));
        world.poll();
        sleep(MINUTE).await;
        let compaction = scheduler.next("w").await?.ok_or("a job")?;
        let merged = Uuid::from_u128(99);
        let outputs = vec![merged];
        scheduler
            .update(&compaction.id, Outcome::Compacted { outputs })
            .await?;
        scheduler.redact("t", ids(), false).await?;
        let is_hidden = || world.hidden.borrow().contains_key("t");
        sleep(HOUR).await;
        assert!(is_hidden(), "the merged block is not published");
        world.remove("t", &inputs);
        world.put("t", common::meta("t", merged, common::now(), 1, 1));
        world.poll();
        sleep(5 * MINUTE).await;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(&job.work, Work::Redaction(one) if one.block == merged));
        scheduler
            .update(&job.id, Outcome::Redacted { traces_found: 1 })
            .await?;
        sleep(HOUR).await;
        assert!(is_hidden(), "the rewritten block is not published");
        world.remove("t", &[merged]);
        world.poll();
        sleep(4 * MINUTE).await;
        assert!(is_hidden(), "others may not have polled yet");
        sleep(2 * MINUTE).await;
        assert!(!is_hidden());
        Ok(())
    });
}

#[test]
fn a_redaction_that_matches_nothing_starts_nothing() {
    simulate(|world, scheduler| async move {
        let query = || Criteria::Query {
            text: r#"{ span.user = "19" }"#.to_owned(),
            window: None,
        };
        world.matching.set(Some(0));
        for _ in ["without blocks", "with a block"] {
            for (criteria, dry_run) in [(query(), true), (query(), false), (ids(), true)] {
                let none = scheduler.count_and_redact("t", criteria, dry_run).await?;
                assert_eq!((&*none.batch, none.jobs, none.traces), ("", 0, Some(0)));
            }
            world.add("t", 3 * HOUR, true);
            world.poll();
        }
        world.matching.set(Some(5));
        let live = scheduler.count_and_redact("new", query(), true).await?;
        assert_eq!((live.jobs, live.traces), (0, Some(5)));
        let some = scheduler.count_and_redact("t", query(), false).await?;
        assert_eq!((some.jobs, some.traces), (2, Some(5)));
        world.matching.set(Some(0));
        let second = scheduler.count_and_redact("t", query(), true).await;
        assert!(matches!(
            second,
            Err(SchedulerRefusal::UnderRedaction { .. })
        ));
        Ok(())
    });
}

#[test]
fn a_counted_redaction_cancels_a_dry_run_and_covers_its_blocks() {
    simulate(|world, scheduler| async move {
        let mut blocks = [3, 5, 7].map(|hours| world.add("t", hours * HOUR, true));
        world.poll();
        world.matching.set(Some(5));
        let none = || Outcome::Redacted { traces_found: 0 };
        scheduler.count_and_redact("t", ids(), true).await?;
        let finished = scheduler.next("w").await?.ok_or("a job")?;
        scheduler.update(&finished.id, none()).await?;
        let running = scheduler.next("w").await?.ok_or("a job")?;

        let uncounted = scheduler.redact("t", ids(), false).await;
        assert!(matches!(
            uncounted,
            Err(SchedulerRefusal::UnderRedaction { .. })
        ));
        let applied = scheduler.count_and_redact("t", ids(), false).await?;
        assert_eq!(applied.jobs, 3);
        let late = scheduler.update(&running.id, none()).await;
        assert!(matches!(late, Err(SchedulerRefusal::UnknownJob { .. })));

        let mut redacted = Vec::new();
        for _ in blocks {
            let job = scheduler.next("w").await?.ok_or("a job")?;
            match &job.work {
                Work::Redaction(one) if !one.dry_run => redacted.push(one.block),
                other => panic!("{other:?}"),
            }
            scheduler.update(&job.id, none()).await?;
        }
        blocks.sort();
        redacted.sort();
        assert_eq!(redacted, blocks);
        Ok(())
    });
}

#[test]
fn a_redaction_stays_open_until_kafka_is_back() {
    simulate(|world, scheduler| async move {
        let block = world.add("t", 3 * HOUR, true);
        world.poll();
        world.is_kafka_down.set(true);
        scheduler.redact("t", ids(), false).await?;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(&job.work, Work::Redaction(one) if one.block == block));
        let none = || Outcome::Redacted { traces_found: 0 };
        scheduler.update(&job.id, none()).await?;
        let is_hidden = || world.hidden.borrow().contains_key("t");
        sleep(HOUR / 2).await;
        assert!(is_hidden());
        let late = world.add("t", HOUR, true);
        world.poll();
        world.is_kafka_down.set(false);
        sleep(MINUTE).await;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(&job.work, Work::Redaction(one) if one.block == late));
        scheduler.update(&job.id, none()).await?;
        sleep(10 * MINUTE).await;
        assert!(!is_hidden());
        Ok(())
    });
}

#[test]
fn a_repeated_redaction_examines_only_new_blocks_and_waits_after_its_rewrite() {
    simulate(|world, scheduler| async move {
        world.add("t", 3 * HOUR, false);
        world.poll();
        world.is_stored_again.set(true);
        let batch = scheduler.redact("t", ids(), false).await?.batch;
        let waiting_for = || {
            let shown = scheduler.status().redactions;
            assert!(shown.iter().all(|one| one.batch == batch), "{shown:?}");
            shown.into_iter().next().map(|one| one.waiting_for)
        };
        assert_eq!(
            waiting_for().as_deref(),
            Some("workers: 1 of its jobs are open")
        );
        let job = scheduler.next("w").await?.ok_or("a job")?;
        (scheduler.update(&job.id, Outcome::Redacted { traces_found: 0 })).await?;
        sleep(MINUTE).await;
        let late = world.add("t", 9 * HOUR, true);
        world.poll();
        sleep(20 * MINUTE).await;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(&job.work, Work::Redaction(one) if one.block == late));
        (scheduler.update(&job.id, Outcome::Redacted { traces_found: 1 })).await?;
        world.remove("t", &[late]);
        world.poll();
        sleep(4 * MINUTE).await;
        assert_eq!(
            waiting_for().as_deref(),
            Some("all processes to poll the blocklist")
        );
        sleep(2 * MINUTE).await;
        assert_eq!(waiting_for(), None);
        assert!(world.hidden.borrow().is_empty());
        Ok(())
    });
}

#[test]
fn a_redaction_follows_a_block_through_merges_that_begin_after_it() {
    simulate(|world, scheduler| async move {
        world.add("t", 9 * HOUR, false);
        world.poll();
        world.is_kafka_down.set(true);
        scheduler.redact("t", ids(), false).await?;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        scheduler
            .update(&job.id, Outcome::Redacted { traces_found: 0 })
            .await?;
        let late = [1, 2].map(|minutes| world.add("t", 2 * HOUR + minutes * MINUTE, true));
        world.poll();
        sleep(20 * MINUTE).await;
        let merge = scheduler.next("w").await?.ok_or("a merge")?;
        world.is_kafka_down.set(false);
        sleep(10 * MINUTE).await;
        assert!(
            scheduler.status().redactions[0]
                .waiting_for
                .contains(&merge.id)
        );
        world.remove("t", &late);
        let output = world.add("t", 2 * HOUR + MINUTE, true);
        world.poll();
        scheduler
            .update(
                &merge.id,
                Outcome::Compacted {
                    outputs: vec![output],
                },
            )
            .await?;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(&job.work, Work::Redaction(one) if one.block == output));
        Ok(())
    });
}

#[test]
fn the_next_redaction_takes_over_a_job_that_keeps_failing() {
    simulate(|world, scheduler| async move {
        world.add("t", 9 * HOUR, true);
        world.poll();
        let first = scheduler.redact("t", ids(), false).await?;
        let job = scheduler.next("w").await?.ok_or("a job")?;
        scheduler
            .update(&job.id, Outcome::failed("archived".to_owned()))
            .await?;
        sleep(MINUTE).await;
        let shown = || scheduler.status().redactions.remove(0);
        assert!(shown().waiting_for.contains("archived"));

        // One that starts nothing gives the job back.
        world.matching.set(Some(0));
        let query = Criteria::Query {
            text: r#"{ span.user = "x" }"#.to_owned(),
            window: None,
        };
        scheduler.count_and_redact("t", query, false).await?;
        assert_eq!(shown().batch, first.batch);

        let second = scheduler
            .redact("t", Criteria::TraceIds(vec![[2; 16]]), false)
            .await?;
        assert_eq!(shown().batch, second.batch);
        assert_eq!(scheduler.next("w").await?.ok_or("a job")?.id, job.id);
        scheduler
            .update(&job.id, Outcome::Redacted { traces_found: 0 })
            .await?;
        sleep(10 * MINUTE).await;
        assert!(scheduler.status().redactions.is_empty());
        Ok(())
    });
}

#[test]
fn all_tenants_that_are_due_get_their_retention_between_two_merges() {
    simulate(|world, scheduler| async move {
        for (tenant, minutes) in ["a", "b", "c"]
            .into_iter()
            .flat_map(|tenant| [(tenant, 1), (tenant, 2)])
        {
            world.add(tenant, 2 * HOUR + minutes * MINUTE, false);
        }
        world.poll();
        sleep(2 * HOUR).await;
        let mut are_retentions = Vec::new();
        for worker in ["1", "2", "3", "4"] {
            are_retentions
                .push(scheduler.next(worker).await?.ok_or("a job")?.work == Work::Retention);
        }
        assert_eq!(are_retentions, [true, true, true, false]);
        Ok(())
    });
}
