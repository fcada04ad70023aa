//! When retention runs, and retention by size in a cluster.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use vivace_backend_scheduler::{Outcome, Role, Work};
use vivace_block::keys::{BlockObject, block_object};
use vivace_config::types::Size;
use vivace_shards::sim::{Ended, Sim};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{Class, spawn};
use vivace_tenants::UserOverrides;

use crate::common::{World, config, meta, now, on_another_host, scheduler};
use crate::duties::simulate;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// The minutes at which retention is assigned in ten runs of 25 minutes. Each run's worker has a new name.
fn retention_minutes(jobs_end: bool) -> Vec<u64> {
    let world = std::rc::Rc::new(World::default());
    world.add("t", HOUR, false);
    world.poll();
    let shared = world.clone();
    let ended = Sim::new(1).run(move || {
        let world = shared.clone();
        async move {
            let began = Instant::now();
            for run in 0..10 {
                let scheduler = scheduler(&world, config("a"));
                let running = spawn(Class::Background, scheduler.clone().run(sleep(25 * MINUTE)));
                sleep(MINUTE).await;
                while let Ok(job) = scheduler.next(&format!("worker-{run}")).await {
                    let Some(job) = job else { continue };
                    assert_eq!(job.work, Work::Retention);
                    (world.retentions.borrow_mut()).push((job.tenant, began.elapsed()));
                    if !jobs_end {
                        break;
                    }
                    scheduler.update(&job.id, Outcome::Done).await?;
                }
                running.await;
            }
            Ok(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
    let runs = world.retentions.borrow();
    runs.iter().map(|(_, at)| at.as_secs() / 60).collect()
}

#[test]
fn restarts_do_not_postpone_retention() {
    for jobs_end in [true, false] {
        let minutes = retention_minutes(jobs_end);
        assert_eq!(minutes.first(), Some(&60), "{minutes:?}");
        assert!(minutes.len() >= 4, "{minutes:?}");
        assert!(minutes.is_sorted_by(|a, b| b - a <= 61), "{minutes:?}");
    }
}

#[test]
fn a_scheduler_that_has_crashed_gets_its_lease_back_at_once() {
    let world = std::rc::Rc::new(World::default());
    world.poll();
    let ended = Sim::new(1).run(move || {
        let world = world.clone();
        async move {
            for run in ["a", "b", "c"] {
                let scheduler = scheduler(&world, config(run));
                // Dropping the task gives no lease up.
                let _running = spawn(Class::Background, scheduler.clone().run(pending()));
                sleep(MINUTE / 60).await;
                assert_eq!(scheduler.status().role, Role::Active);
            }
            Ok(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

/// Stores a block with 600 bytes of data and a sidecar of 400.
fn store(world: &World, tenant: &str, number: u128, age: Duration) {
    let meta = meta(tenant, Uuid::from_u128(number), now() - age, 600, 1);
    let key = |object| block_object(tenant, meta.block_id, object);
    world.store.insert(&key(BlockObject::Data), vec![0; 600]);
    (world.store).insert(&key(BlockObject::Sidecar(0)), vec![0; 400]);
    world.store.insert(&key(BlockObject::Meta), "");
    world.put(tenant, meta);
}

/// The numbers of a tenant's blocks that have this object.
fn blocks_with(world: &World, tenant: &str, object: BlockObject) -> Vec<u128> {
    let objects = world.store.objects();
    let key = |number| block_object(tenant, Uuid::from_u128(number), object);
    (0..10)
        .filter(|number| objects.contains_key(&key(*number)))
        .collect()
}

pub fn limit(world: &World, tenant: &str, bytes: u64, is_disabled: bool) {
    let overrides: UserOverrides = Arc::new(move |limits| {
        limits.compaction.retention_size = Some(Size(bytes));
        limits.compaction.compaction_disabled = is_disabled;
    });
    let changes = vec![(tenant.to_owned(), Some(overrides))];
    world.limits().change_user_overrides(changes);
}

#[test]
fn the_oldest_blocks_are_marked_without_a_worker_and_deleted_when_readers_know() {
    simulate(|world, _| async move {
        // The Parquet files alone are within the limit.
        limit(&world, "limited", 3500, false);
        limit(&world, "disabled", 3500, true);
        for tenant in ["limited", "free", "disabled"] {
            for hours in 1..=5 {
                store(&world, tenant, hours.into(), hours * HOUR);
            }
        }
        world.poll();
        sleep(MINUTE).await;
        let live = |tenant| blocks_with(&world, tenant, BlockObject::Meta);
        assert_eq!(live("limited"), [1, 2, 3]);
        // Two polls of the blocklist take 10 minutes.
        sleep(8 * MINUTE).await;
        assert_eq!(blocks_with(&world, "limited", BlockObject::Data).len(), 5);
        sleep(3 * MINUTE).await;
        assert_eq!(blocks_with(&world, "limited", BlockObject::Data), [1, 2, 3]);
        assert_eq!((live("free").len(), live("disabled").len()), (5, 5));
        Ok(())
    });
}

#[test]
fn a_limit_applies_while_the_scheduler_gives_way_to_that_of_tempo() {
    simulate(|world, scheduler| async move {
        limit(&world, "t", 2500, false);
        for minute in 0..5 {
            world.store.insert("work.json", r#"{"shards": []}"#);
            if minute == 4 {
                (1..=5).for_each(|hours| store(&world, "t", hours.into(), hours * HOUR));
                world.poll();
            }
            sleep(MINUTE).await;
        }
        assert_ne!(scheduler.status().role, Role::Active);
        assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1, 2]);
        Ok(())
    });
}

#[test]
fn a_block_with_a_span_from_a_clock_that_is_ahead_is_as_old_as_its_objects() {
    simulate(|world, _| async move {
        limit(&world, "t", 2500, false);
        store(&world, "t", 0, Duration::ZERO);
        let mut ahead = meta("t", Uuid::from_u128(0), now(), 600, 1);
        ahead.end_time += 24 * HOUR;
        world.put("t", ahead);
        for number in 1..=2 {
            sleep(HOUR).await;
            store(&world, "t", number, Duration::ZERO);
            world.poll();
        }
        sleep(MINUTE).await;
        assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1, 2]);
        Ok(())
    });
}

#[test]
fn overrides_that_are_wrong_for_a_moment_delete_nothing() {
    simulate(|world, _| async move {
        let set_right_overrides = || {
            limit(&world, "exempt", 0, false);
            limit(&world, "disabled", 1500, true);
        };
        set_right_overrides();
        for tenant in ["exempt", "disabled"] {
            for hours in 1..=3 {
                store(&world, tenant, hours.into(), hours * HOUR);
            }
        }
        world.poll();
        for (minutes, live_blocks) in [(4, 3), (4, 3), (6, 1)] {
            sleep(MINUTE).await;
            limit(&world, "exempt", 1500, false);
            limit(&world, "disabled", 1500, false);
            sleep(minutes * MINUTE).await;
            for tenant in ["exempt", "disabled"] {
                let live = blocks_with(&world, tenant, BlockObject::Meta);
                assert_eq!(live.len(), live_blocks, "{tenant}");
            }
            set_right_overrides();
        }
        Ok(())
    });
}

#[test]
fn a_takeover_does_not_cut_the_delay_of_a_lowered_limit_short() {
    let world = std::rc::Rc::new(World::default());
    let ended = Sim::new(1).run(move || {
        let world = world.clone();
        async move {
            for hours in 1..=3 {
                store(&world, "t", hours.into(), hours * HOUR);
            }
            world.poll();
            let first = scheduler(&world, config("a")).run(sleep(2 * MINUTE));
            let _first = spawn(Class::Background, first);
            sleep(MINUTE / 2).await;
            let second = scheduler(&world, on_another_host("b"));
            let _second = spawn(Class::Background, second.clone().run(pending()));
            sleep(MINUTE).await;
            limit(&world, "t", 1500, false);
            sleep(4 * MINUTE).await;
            assert_eq!(second.status().role, Role::Active);
            assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1, 2, 3]);
            sleep(2 * MINUTE).await;
            assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1]);
            Ok(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}

#[test]
fn a_block_that_is_being_merged_stays_and_no_newer_one_goes_in_its_place() {
    simulate(|world, scheduler| async move {
        for (number, hours) in [(1, 1), (2, 2), (3, 5), (4, 5)] {
            store(&world, "t", number, hours * HOUR);
        }
        world.poll();
        sleep(MINUTE).await;
        let merge = scheduler.next("w").await?.ok_or("a job")?;
        limit(&world, "t", 2500, false);
        sleep(6 * MINUTE).await;
        assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1, 2, 3, 4]);
        scheduler
            .update(&merge.id, Outcome::failed("why".into()))
            .await?;
        sleep(MINUTE / 6).await;
        assert_eq!(blocks_with(&world, "t", BlockObject::Meta), [1, 2]);
        assert!(scheduler.status().jobs.is_empty(), "the merge is retried");
        Ok(())
    });
}

#[test]
fn no_merge_makes_a_block_that_is_a_large_part_of_the_limit() {
    simulate(|world, scheduler| async move {
        limit(&world, "t", 25 * 1300, false);
        for number in 0..4 {
            store(&world, "t", number, 5 * HOUR);
        }
        world.poll();
        sleep(MINUTE).await;
        let merge = scheduler.next("w").await?.ok_or("a job")?;
        assert!(matches!(merge.work, Work::Compaction { inputs } if inputs.len() == 2));
        Ok(())
    });
}

#[test]
fn the_limit_applies_while_the_store_is_too_full_for_a_lease() {
    let world = std::rc::Rc::new(World::default());
    let ended = Sim::new(1).run(move || {
        let world = world.clone();
        async move {
            let scheduler = scheduler(&world, config("a"));
            for hours in 1..=3 {
                store(&world, "t", hours.into(), hours * HOUR);
            }
            world.poll();
            world.store.set_full(true);
            limit(&world, "t", 2000, false);
            scheduler.run(sleep(2 * MINUTE)).await;
            assert_eq!(blocks_with(&world, "t", BlockObject::Data), [1, 2]);
            Ok(())
        }
    });
    assert_eq!(ended.unwrap(), Ended::Finished);
}
