//! From a fault to the traces that are kept of it.

use vivace_anomaly::Kind;

use crate::support::*;

const SLOW: Flow<'_> = Flow {
    millis: 30.0,
    ..PAY
};

#[test]
fn a_latency_shift_keeps_slow_traces_and_is_resolved() {
    let mut world = World::warm(1, &[PAY, LIST]);
    let began = world.now;
    world.run(5, &[SLOW, LIST]);
    assert_eq!(world.open(), [(Kind::Latency, "pay".into())]);
    world.run(5, &[SLOW, LIST]);
    world.run(5, &[PAY, LIST]);
    let [episode] = &world.episodes()[..] else {
        panic!("{:?}", world.episodes())
    };
    assert_eq!(
        (episode.started, episode.last_fired, episode.ended),
        (began, began + 600, Some(began + 900))
    );
    assert!(
        (episode.baseline - 0.02).abs() < 0.001 && (episode.observed - 0.03).abs() < 0.002,
        "{episode:?}"
    );
    assert!(episode.query().starts_with(
        r#"{ resource.service.name = "shop" && kind = server && name = "pay" && duration >= "#
    ));
    assert!(
        episode
            .message()
            .starts_with("p50 latency of shop: pay rose from 20ms to ")
    );

    assert_eq!(
        (episode.examples.len(), episode.traces as usize),
        (20, world.selected.len())
    );
    assert!((25..60).contains(&episode.traces), "{episode:?}");
    assert!(
        world
            .selected
            .values()
            .all(|(name, millis, _)| name == "pay" && *millis > 25.0)
    );
    let reason = |id| world.processes[0].observer.reason(id).unwrap();
    assert_eq!(
        reason(episode.examples[0]),
        "suspected latency anomaly of shop: pay"
    );
    let of_episode = format!("latency episode {:016x} of shop: pay", episode.id);
    assert!(world.selected.keys().any(|id| reason(*id) == of_episode));
}

#[test]
fn a_fault_of_five_minutes_leaves_twenty_failed_traces() {
    let busy = Flow {
        per_minute: 600,
        errors: 0.001,
        ..PAY
    };
    let mut world = World::warm(1, &[busy]);
    world.run(
        5,
        &[Flow {
            errors: 0.012,
            ..busy
        }],
    );
    assert_eq!(world.open(), [(Kind::ErrorRate, "pay".into())]);
    assert!(world.episodes()[0].traces >= 20, "{:?}", world.episodes());
    assert!(world.selected.values().all(|(.., is_error)| *is_error));
}

#[test]
fn a_burst_of_three_minutes_keeps_traces_without_an_episode() {
    let mut world = World::warm(
        1,
        &[Flow {
            errors: 0.005,
            ..PAY
        }],
    );
    world.run(
        3,
        &[Flow {
            millis: 200.0,
            errors: 0.5,
            ..PAY
        }],
    );
    world.run(20, &[PAY]);
    assert_eq!(world.episodes(), []);
    assert!(world.selected.len() >= 10);
}

#[test]
fn the_first_outlier_of_a_minute_and_worse_ones_are_kept() {
    let mut world = World::warm(1, &[PAY]);
    for millis in [60.0, 900.0, 1000.0, 5000.0] {
        let span = Span {
            millis,
            ..world.span(PAY)
        };
        world.send(&[span]);
    }
    let mut kept: Vec<f64> = world.selected.values().map(|one| one.1).collect();
    kept.sort_by(f64::total_cmp);
    assert_eq!(kept, [900.0, 5000.0]);
    let id = *world.selected.keys().next().unwrap();
    assert_eq!(
        world.processes[0].observer.reason(id).unwrap(),
        "latency outlier of shop: pay"
    );
}

#[test]
fn many_episodes_stay_within_the_budget() {
    let names: Vec<String> = (0..150).map(|number| format!("op-{number}")).collect();
    let flows = |millis| -> Vec<_> {
        names
            .iter()
            .map(|name| Flow {
                name,
                millis,
                per_minute: 24,
                ..PAY
            })
            .collect()
    };
    let mut world = World::warm(1, &flows(20.0));
    world.run(8, &flows(500.0));
    assert_eq!(world.open().len(), 100);
    assert!(world.episodes().iter().all(|episode| episode.traces >= 25));
    world.selected.clear();
    world.run(10, &flows(500.0));
    assert!(
        world.selected.len() <= 150 * 24 * 10 / 100,
        "{}",
        world.selected.len()
    );
}

#[test]
fn a_huge_trace_is_not_the_baseline() {
    let mut world = World::warm(1, &[PAY]);
    for _ in 0..10 {
        let first = world.span(PAY);
        let spans: Vec<_> = (1..2000)
            .map(|id| Span {
                id,
                millis: 45.0,
                ..first
            })
            .collect();
        world.send(&spans);
        world.run(1, &[PAY]);
    }
    assert_eq!(world.episodes(), []);
}

#[test]
fn a_closed_episode_keeps_nothing_and_does_not_return() {
    let mut world = World::warm(1, &[PAY]);
    world.run(5, &[SLOW]);
    let (detector, id) = (world.processes[0].detector.clone(), world.episodes()[0].id);
    assert_eq!(detector.close(id + 1, world.now), None);
    let closed = detector.close(id, world.now).unwrap();
    assert_eq!((closed.is_closed, closed.ended), (true, Some(world.now)));
    world.selected.clear();
    world.run(40, &[SLOW]);
    assert_eq!(detector.close(id, world.now).as_ref(), Some(&closed));
    assert_eq!((world.episodes(), world.selected.len()), (vec![closed], 0));
}

#[test]
fn an_episode_ends_when_its_calls_do() {
    let mut world = World::warm(1, &[PAY, LIST]);
    world.run(5, &[SLOW, LIST]);
    world.run(7, &[LIST]);
    assert_eq!((world.open(), world.episodes().len()), (vec![], 1));
    world.run(10, &[PAY, LIST]);
    assert_eq!(world.episodes().len(), 1);
}

#[test]
fn a_baseline_of_hours_ago_opens_no_episode() {
    let mut world = World::warm(1, &[PAY]);
    world.now += 8 * 3600;
    world.run(30, &[SLOW]);
    assert_eq!(world.episodes(), []);
}

#[test]
fn redacted_traces_leave_the_examples() {
    let mut world = World::warm(1, &[PAY]);
    world.run(5, &[SLOW]);
    let (detector, gone) = (
        &world.processes[0].detector,
        world.episodes()[0].examples[3],
    );
    assert!(
        detector.remove_examples(|id| *id == gone) && !detector.remove_examples(|id| *id == gone)
    );
    assert!(!detector.save().windows(16).any(|bytes| bytes == gone.0));
}
