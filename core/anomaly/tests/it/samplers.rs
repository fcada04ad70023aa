//! Several samplers, and restarts.

use vivace_anomaly::Kind;

use crate::support::*;

const SLOW: Flow<'_> = Flow {
    millis: 30.0,
    ..PAY
};

fn restart(world: &mut World, number: usize, saved: &[u8]) {
    world.processes[number] = Process::new(64 << 20);
    world.processes[number].detector.restore(saved).unwrap();
}

#[test]
fn twelve_samplers_with_five_calls_each_find_what_one_finds() {
    let [alone, spread] = [1, 12].map(|processes| {
        let mut world = World::warm(processes, &[PAY]);
        world.run(8, &[SLOW]);
        world
    });
    let ([one], [other]) = (&alone.episodes()[..], &spread.episodes()[..]) else {
        panic!()
    };
    assert_eq!(
        (one.id, one.opened, one.observed),
        (other.id, other.opened, other.observed)
    );
    assert!((25..100).contains(&other.traces), "{other:?}");
    for process in &spread.processes {
        assert_eq!(process.detector.episodes(), spread.episodes());
    }
}

#[test]
fn a_restored_sampler_needs_no_warm_up_and_continues_an_episode() {
    let mut world = World::warm(1, &[PAY, LIST]);
    let saved = world.processes[0].detector.save();
    restart(&mut world, 0, &saved);
    assert_eq!(world.processes[0].detector.save(), saved);
    world.run(5, &[SLOW, LIST]);
    assert_eq!(world.open(), [(Kind::Latency, "pay".into())]);

    let (before, saved) = (world.episodes(), world.processes[0].detector.save());
    restart(&mut world, 0, &saved);
    assert_eq!(world.episodes(), before);
    world.selected.clear();
    world.run(10, &[SLOW, LIST]);
    let [episode] = &world.episodes()[..] else {
        panic!()
    };
    assert_eq!((episode.id, episode.last_fired), (before[0].id, world.now));
    assert!(!world.selected.is_empty());
}

#[test]
fn a_sampler_that_was_away_adopts_the_episode_and_its_end() {
    let mut world = World::warm(2, &[PAY]);
    let saved = world.processes[0].detector.save();
    world.run(3, &[SLOW]);
    restart(&mut world, 1, &saved);
    world.run(7, &[SLOW]);
    let ids = |world: &World| -> Vec<Vec<_>> {
        let of = |process: &Process| {
            process
                .detector
                .episodes()
                .iter()
                .map(|one| (one.id, one.is_closed))
                .collect()
        };
        world.processes.iter().map(of).collect()
    };
    let id = world.episodes()[0].id;
    assert_eq!(ids(&world), [[(id, false)]; 2]);
    world.processes[1]
        .detector
        .close(id, world.now + 1)
        .unwrap();
    world.run(30, &[SLOW]);
    assert_eq!(ids(&world), [[(id, true)]; 2]);
}
