//! Stories that random steps would seldom tell.

use std::time::Duration;

use futures_util::future::{join, join_all};
use vivace_block::keys;
use vivace_shards::time::sleep;
use vivace_storage::sim::{Effect, Fault, Operation};
use vivace_testkit::seeds;

use super::deployment::{Mode, Setup};
use super::oracle;
use super::scan::{Medium, markers_in};
use super::world::{HOUR, MINUTE, SECOND, World, get};
use crate::cluster_clients::FRONTEND;
use crate::common::{Result, hex};
use crate::sampling::books::PLAIN;

/// Tells a story in worlds of these modes, and then holds them against GONE.
fn tell(modes: &[Mode], block_retention: Duration, story: impl Fn(&World) -> Result) -> Result {
    tell_with(seeds(modes.len() as u64), modes, block_retention, story)
}

fn tell_with(
    seeds: impl Iterator<Item = u64>,
    modes: &[Mode],
    block_retention: Duration,
    story: impl Fn(&World) -> Result,
) -> Result {
    for seed in seeds {
        let setup = Setup {
            mode: modes[seed as usize % modes.len()],
            is_sampled: false,
            has_generator: false,
            partitions: 1,
            section: 20 * SECOND,
            blocklist_poll: 20 * SECOND,
            block_retention,
        };
        let world = World::start(seed, setup)?;
        let told = story(&world)
            .and_then(|()| wait_for(&world, "the release", || Ok(world.are_released())))
            .and_then(|()| oracle::settle(&world));
        let violations = world.violations.take();
        assert!(
            told.is_ok() && violations.is_empty(),
            "VIVACE_SIM_SEED={seed}: {told:?} {violations:?}"
        );
    }
    Ok(())
}

fn wait_for(world: &World, what: &str, has_happened: impl Fn() -> Result<bool>) -> Result {
    let began = world.now();
    while !has_happened()? {
        if world.now() - began > 20 * MINUTE {
            return Err(format!("{what} has not happened").into());
        }
        world.base.go_on(10 * SECOND)?;
        world.look(1)?;
    }
    Ok(())
}

/// Returns the folder of the published block that has a span.
fn block_of(world: &World, span: usize) -> Result<Option<String>> {
    let (places, objects) = (oracle::scan(world)?, world.cluster().bucket.objects());
    let mut folders = objects
        .keys()
        .filter_map(|key| key.strip_suffix(keys::META));
    let holders = || {
        places
            .iter()
            .filter(|one| one.medium == Medium::LiveBlock && one.spans.contains(&span))
    };
    Ok(folders
        .find(|folder| holders().any(|one| one.name.contains(folder)))
        .map(str::to_owned))
}

/// Stores traces of one span each, whose numbers are those of their spans. Returns the first, and the folder of its block.
fn store(world: &World, traces: usize) -> Result<(usize, String)> {
    let first = world.send(world.begin(PLAIN, false), false)?;
    for _ in 1..traces {
        world.send(world.begin(PLAIN, false), false)?;
    }
    wait_for(world, "a block", || Ok(block_of(world, first)?.is_some()))?;
    Ok((first, block_of(world, first)?.ok_or("no block")?))
}

#[test]
fn ids_stay_hidden_while_a_block_is_denied_and_the_next_redaction_runs() -> Result {
    tell(
        &[Mode::OneProcess, Mode::OneProcess, Mode::Microservices],
        336 * HOUR,
        |world| {
            let (cluster, (denied, folder), (other, _)) =
                (world.cluster(), store(world, 3)?, store(world, 2)?);
            let object = if cluster.sim.seed() % 2 == 0 {
                keys::DATA
            } else {
                keys::META
            };
            cluster.bucket.inject(Fault::new(
                Operation::Get,
                &(folder + object),
                Effect::Denied,
                u64::MAX,
            ));
            for member in &cluster.members {
                cluster.kill(member);
                cluster.start(member);
            }
            world.redact(&[denied])?;
            world.redact(&[denied + 1, other])?;
            wait_for(world, "the second redaction", || {
                Ok(block_of(world, other)?.is_none())
            })?;
            world.base.go_on(4 * MINUTE)?;
            assert!(!world.are_released());
            assert!(
                world
                    .ledger
                    .borrow()
                    .redactions
                    .iter()
                    .all(|one| one.released.is_none())
            );
            cluster.bucket.heal();
            Ok(())
        },
    )
}

#[test]
fn a_replaced_block_does_not_stand_in_for_its_denied_successor() -> Result {
    tell(&[Mode::OneProcess], 336 * HOUR, |world| {
        let (cluster, (secret, _)) = (world.cluster(), store(world, 2)?);
        store(world, 1)?;
        world.redact(&[secret])?;
        wait_for(world, "the release", || Ok(world.are_released()))?;
        let successor = block_of(world, secret + 1)?.ok_or("no block")?;
        cluster.bucket.inject(Fault::new(
            Operation::Get,
            &successor,
            Effect::Denied,
            u64::MAX,
        ));
        cluster.configure("blocklist_poll: 20s", "blocklist_poll: 300s");
        cluster.kill(&cluster.members[0]);
        cluster.start(&cluster.members[0]);
        world.look(9)?;
        cluster.bucket.heal();
        Ok(())
    })
}

#[test]
fn a_block_expires_while_it_is_rewritten() -> Result {
    tell(&[Mode::OneProcess, Mode::Replicas], 5 * MINUTE, |world| {
        let ((secret, folder), bucket) = (store(world, 2)?, &world.cluster().bucket);
        // The rewrite stalls until its input has been marked, or also deleted. A single worker runs retention afterwards.
        let delay = Effect::Late(*world.base.one_of(&[6 * MINUTE, 10 * MINUTE]));
        bucket.inject(Fault::new(
            Operation::Put,
            [keys::DATA, keys::FRESH_META][world.below(2)],
            delay,
            1,
        ));
        world.redact(&[secret])?;
        wait_for(world, "the deletion", || {
            Ok(!bucket.objects().keys().any(|key| key.starts_with(&folder)))
        })
    })
}

#[test]
fn a_worker_that_outlives_its_merge_does_not_undo_a_redaction() -> Result {
    // These worlds have two shards, and so two workers.
    let seeds = seeds(2).map(|seed| if seed % 5 == 4 { seed } else { seed * 5 + 4 });
    tell_with(seeds, &[Mode::OneProcess], 336 * HOUR, |world| {
        let (cluster, bucket) = (world.cluster(), &world.cluster().bucket);
        let ((secret, _), (_, other)) = (store(world, 2)?, store(world, 1)?);
        // The merge stalls before or during the write of its meta, and its second attempt cannot read an input.
        let stalled = [keys::DATA, keys::FRESH_META][cluster.sim.seed() as usize % 2];
        bucket.inject(Fault::new(
            Operation::Put,
            stalled,
            Effect::Late(12 * MINUTE),
            1,
        ));
        cluster.configure("  provider: {redaction", "  work: {dead_job_timeout: 1m}\n  provider: {compaction: {min_input_blocks: 2, max_input_blocks: 2}, redaction");
        cluster.kill(&cluster.members[0]);
        cluster.start(&cluster.members[0]);
        // A late write takes effect at a random time. If the meta arrives early, the merge needs no second attempt.
        let is_merged = || {
            stalled == keys::FRESH_META
                && !bucket.objects().contains_key(&(other.clone() + keys::META))
        };
        let wait_for_job = |text: &str| {
            wait_for(world, text, || {
                let page = get(FRONTEND, PLAIN, "/status/backendscheduler".to_owned());
                let (.., page) = world.base.call(async move { Ok(page.await) })?;
                Ok(String::from_utf8_lossy(&page).contains(text) || is_merged())
            })
        };
        wait_for_job("no update from the worker")?;
        bucket.inject(Fault::new(
            Operation::Get,
            &(other.clone() + keys::DATA),
            Effect::Denied,
            1,
        ));
        wait_for_job(other.split('/').nth(1).ok_or("no block ID")?)?;
        world.redact(&[secret])?;
        world.base.go_on(12 * MINUTE)?;
        world.look(3)
    })
}

#[test]
fn a_redaction_is_released_while_later_ones_run() -> Result {
    tell(&[Mode::OneProcess, Mode::Replicas], 336 * HOUR, |world| {
        store(world, 8)?;
        for trace in 0..7 {
            world.redact(&[trace])?;
            world.look(1)?;
            assert!(!world.are_released());
            if trace >= 2 && world.ledger.borrow().redactions[0].released.is_some() {
                return Ok(());
            }
        }
        Err("the first redaction waits for the others".into())
    })
}

#[test]
fn a_builder_that_was_paused_during_a_whole_redaction_reveals_nothing() -> Result {
    tell(&[Mode::Replicas], 336 * HOUR, |world| {
        let cluster = world.cluster();
        store(world, 1)?;
        let builder = crate::replicas::builder(cluster).ok_or("nobody builds blocks")?;
        let (secret, port) = (
            world.begin(PLAIN, false),
            world.ports(|one| one.query)[builder],
        );
        let span = world.send(secret, false)?;
        let kept = world.send(world.begin(PLAIN, false), false)?;
        world.base.go_on(SECOND)?;
        let process = cluster.members[builder].process;
        cluster.sim.set_paused(process, true);
        world.away.set(Some(builder));
        world.redact(&[secret])?;
        wait_for(world, "the release", || Ok(world.are_released()))?;

        // These wait in its sockets when it goes on.
        let id = hex(&world.ledger.borrow().traces[secret].id);
        let paths = [
            format!("/api/v2/traces/{id}"),
            format!("/api/v2/traces/{id}/summary"),
            "/api/search?q=%7B%7D%7Cselect(span.marker)".to_owned(),
            "/api/v2/search/tag/span.marker/values".to_owned(),
        ];
        let client = cluster.sim.add_process("waiting", 1);
        let is_over = cluster.client(client, move || {
            let paths = paths.clone();
            async move {
                for _ in 0..20 {
                    let answers = join_all(paths.clone().map(|path| get(port, PLAIN, path)));
                    for (question, status, body) in join(answers, sleep(SECOND)).await.0 {
                        assert!(
                            status != 500 && !markers_in(&body).any(|found| found == span),
                            "{question}: {status} {body:?}"
                        );
                    }
                }
                Ok(())
            }
        });
        world.base.go_on(SECOND)?;
        cluster.sim.set_paused(process, false);
        world.away.set(None);
        cluster.wait_for(client, &is_over)?;
        let places = oracle::scan(world)?.into_iter();
        let copies = places.filter(|one| {
            one.medium == Medium::LiveBlock
                && one.name.contains(keys::DATA)
                && one.spans.contains(&kept)
        });
        assert_eq!(copies.count(), 1);
        Ok(())
    })
}
