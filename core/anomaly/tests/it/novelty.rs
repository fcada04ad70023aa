//! New operations, edges and exception types.

use vivace_anomaly::Kind;

use crate::support::*;

const CALLED: Flow<'_> = Flow {
    caller: Some("checkout"),
    errors: 0.2,
    ..PAY
};
const OTHER: Flow<'_> = Flow {
    caller: Some("home"),
    ..LIST
};

#[test]
fn each_kind_fires_once_with_its_traces() {
    let refund = Flow {
        name: "refund",
        per_minute: 6,
        ..CALLED
    };
    for (new, kind, what) in [
        // Its edge and its exception are new too, and are not news.
        (refund, Kind::NewOperation, "refund"),
        (
            Flow {
                caller: Some("home"),
                per_minute: 6,
                ..CALLED
            },
            Kind::NewEdge,
            "pay front: home",
        ),
        (
            Flow {
                exception: "Timeout",
                per_minute: 4,
                errors: 1.0,
                ..CALLED
            },
            Kind::NewException,
            "pay Timeout",
        ),
    ] {
        let mut world = World::warm(2, &[CALLED, OTHER]);
        world.run(5, &[CALLED, OTHER, new]);
        assert_eq!(world.open(), [(kind, what.to_owned())]);
        world.run(30, &[CALLED, OTHER, new]);
        let [episode] = &world.episodes()[..] else {
            panic!("{:?}", world.episodes())
        };
        assert!(
            episode.ended.is_some() && episode.traces >= 25,
            "{episode:?}"
        );
    }
}

#[test]
fn what_is_rare_is_kept_at_first_sight_and_opens_no_episode() {
    let mut world = World::warm(1, &[PAY]);
    let rare = Flow {
        name: "export",
        per_minute: 1,
        ..PAY
    };
    for _ in 0..12 {
        world.run(1, &[PAY, rare]);
        world.run(4, &[PAY]);
    }
    assert_eq!(world.episodes(), []);
    assert!(world.selected.values().any(|(name, ..)| name == "export"));
}

#[test]
fn a_new_service_is_not_an_episode_for_each_operation() {
    let mut world = World::warm(1, &[PAY]);
    let names: Vec<String> = (0..30).map(|number| format!("op-{number}")).collect();
    let flows: Vec<_> = names
        .iter()
        .map(|name| Flow {
            service: "new",
            name,
            per_minute: 12,
            ..PAY
        })
        .collect();
    world.run(20, &flows);
    assert_eq!(world.episodes().len(), 3);
}
