//! Workers: they take time, fail, and die with their process.

use std::rc::Rc;
use std::time::Duration;

use uuid::Uuid;
use vivace_backend_scheduler::{Assigned, Outcome, Scheduler, Work};
use vivace_shards::{rand, time};

use super::{World, meta, tell};

/// How a worker behaves.
#[derive(Clone, Copy)]
pub struct Habits {
    /// Jobs of a hundred that fail, before or after they were done.
    pub failures: u64,
    /// Longest job.
    pub longest: Duration,
}

/// Asks for jobs and does them, for ever. `place` tells the blocks of this process from those of others.
pub async fn work(
    world: Rc<World>,
    scheduler: Scheduler,
    place: String,
    name: String,
    habits: Habits,
) {
    loop {
        match scheduler.next(&name).await {
            Ok(Some(job)) => {
                let outcome = perform(&world, &place, &job, habits).await;
                // As long as it is not known to be told.
                while let Err(error) = scheduler.update(&job.id, outcome.clone()).await {
                    if !error.is_retryable() {
                        break;
                    }
                    time::sleep(Duration::from_secs(1)).await;
                }
            }
            Ok(None) => {}
            Err(_) => time::sleep(Duration::from_secs(15)).await,
        }
    }
}

async fn perform(world: &World, place: &str, job: &Assigned, habits: Habits) -> Outcome {
    let blocks = match &job.work {
        Work::Compaction { inputs } => inputs.clone(),
        Work::Retention => Vec::new(),
        Work::Redaction(redaction) => vec![redaction.block],
    };
    for block in &blocks {
        let mine = (place.to_owned(), job.id.clone());
        let before = world.busy.borrow_mut().insert(*block, mine);
        if let Some((_, other)) = before {
            assert_eq!(other, job.id, "block {block} is in two jobs that run");
        }
    }
    let most = u64::try_from(habits.longest.as_millis()).unwrap();
    time::sleep(Duration::from_millis(rand::below(most))).await;
    let fails = rand::below(100) < habits.failures;
    let outcome = if fails && rand::below(2) == 0 {
        failed()
    } else {
        let outcome = done(world, job);
        if fails { failed() } else { outcome }
    };
    tell(|| format!("{place}: {job:?}: {outcome:?}"));
    let mut busy = world.busy.borrow_mut();
    for block in &blocks {
        if busy.get(block).is_some_and(|(_, of)| *of == job.id) {
            busy.remove(block);
        }
    }
    outcome
}

fn failed() -> Outcome {
    Outcome::failed("bad luck".to_owned())
}

fn done(world: &World, job: &Assigned) -> Outcome {
    let tenant = &job.tenant;
    match &job.work {
        Work::Compaction { inputs } => compact(world, tenant, inputs),
        Work::Retention => {
            let since = Duration::from_nanos(time::unix_nanos());
            let run = (tenant.clone(), since);
            world.retentions.borrow_mut().push(run);
            Outcome::Done
        }
        Work::Redaction(redaction) => {
            let block = redaction.block;
            let is_marked = world.marked.borrow().contains(&block);
            if is_marked
                && !redaction.dry_run
                && let Some(meta) = world.find(tenant, block)
            {
                let mut meta = (*meta).clone();
                meta.block_id = Uuid::from_u128(!block.as_u128());
                world.remove(tenant, &[block]);
                world.put(tenant, meta);
            }
            Outcome::Redacted {
                traces_found: u64::from(is_marked),
            }
        }
    }
}

/// The output's id follows from the inputs, so that a job may be done again.
fn compact(world: &World, tenant: &str, inputs: &[Uuid]) -> Outcome {
    let mix = |hash: u128, id: &Uuid| {
        (hash ^ id.as_u128()).wrapping_mul(0x2545_f491_4f6c_dd1d_9e37_79b9_7f4a_7c15)
    };
    let output = Uuid::from_u128(inputs.iter().fold(1, mix) >> 1);
    let outputs = vec![output];
    if world.find(tenant, output).is_some() {
        return Outcome::Compacted { outputs };
    }
    let metas: Vec<_> = inputs
        .iter()
        .filter_map(|id| world.find(tenant, *id))
        .collect();
    if metas.len() < inputs.len() {
        return Outcome::failed("an input is gone".to_owned());
    }
    let end = metas.iter().map(|meta| meta.end_time).max().unwrap();
    let size = metas.iter().map(|meta| meta.size).sum();
    let level = metas
        .iter()
        .map(|meta| meta.compaction_level)
        .max()
        .unwrap();
    let is_marked = inputs.iter().any(|id| world.marked.borrow().contains(id));
    world.put(tenant, meta(tenant, output, end, size, level + 1));
    if is_marked {
        world.marked.borrow_mut().insert(output);
    }
    world.remove(tenant, inputs);
    Outcome::Compacted { outputs }
}
