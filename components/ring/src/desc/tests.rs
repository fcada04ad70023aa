use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use vivace_testkit::hex;

use super::*;

#[test]
fn the_partition_ring_has_tempos_bytes() {
    let partition = Partition {
        tokens: [1, 300].into(),
        state: PartitionState::Active,
        since: 1000,
        ..Partition::default()
    };
    let owner = Owner {
        since: 1000,
        state: OwnerState::Active,
        partition: 0,
    };
    let ring = PartitionRingDesc {
        partitions: [(0, partition)].into(),
        owners: [("live-store-zone-a-0".to_owned(), owner)].into(),
        ..PartitionRingDesc::default()
    };
    let protobuf = "0a0e0800120a0a0301ac02100218e807121c0a136c6976652d73746f72652d7a6f6e652d612d301205100118e807";
    assert_eq!(hex(&ring.to_protobuf()), protobuf);
    let value = ring.to_value().unwrap();
    assert_eq!(hex(&value), format!("2eb4{protobuf}"));
    assert_eq!(PartitionRingDesc::from_value(&value).unwrap(), ring);
}

#[test]
fn an_instance_keeps_what_others_wrote() {
    // Address, heartbeat, state JOINING, two tokens, zone, registered, id, two fields about read-only, and a version.
    let instance = "0a03613a3110051803320207083a016240024a016150035801620408011001";
    let value = format!("0a240a0161121f{instance}");
    let bytes: Vec<u8> = (0..value.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&value[at..at + 2], 16).unwrap())
        .collect();
    let ring = RingDesc::from_protobuf(&bytes).unwrap();
    let instance = &ring.instances["a"];
    assert_eq!((&*instance.address, &*instance.zone), ("a:1", "b"));
    assert_eq!(instance.state, InstanceState::Joining);
    assert_eq!((instance.heartbeat, instance.registered), (5, 2));
    assert_eq!(hex(&ring.to_protobuf()), value);
}

#[test]
fn the_partition_is_the_number_behind_the_last_dash() {
    let of = |id| Instance::new(id, "", "").partition();
    assert_eq!(of("live-store-zone-a-12"), Some(12));
    for without in ["live-store", "live-store-", "7", "a-99999999999"] {
        assert_eq!(of(without), None, "{without}");
    }
}

#[test]
fn names_of_states_are_read_in_both_forms() {
    for text in ["PartitionInactive", "Inactive"] {
        assert_eq!(text.parse(), Ok(PartitionState::Inactive));
    }
    for text in ["Unknown", "", "Partition", "active"] {
        assert!(text.parse::<PartitionState>().is_err(), "{text}");
    }
}

#[test]
fn a_short_value_cannot_take_much_memory() {
    // A length of nearly 4 GiB.
    let value = [0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0];
    let refused = PartitionRingDesc::from_value(&value);
    assert!(
        matches!(refused, Err(Unreadable::TooLong { .. })),
        "{refused:?}"
    );
}

fn partition() -> impl Strategy<Value = Partition> {
    let state = proptest::sample::select(&PartitionState::ALL[..]);
    (
        vec(0..3_u32, 0..2),
        state,
        0..4_i64,
        any::<bool>(),
        0..3_i64,
    )
        .prop_map(
            |(tokens, state, since, is_locked, locked_since)| Partition {
                tokens: tokens.into(),
                state,
                since,
                is_locked,
                locked_since,
            },
        )
}

fn partitions() -> impl Strategy<Value = PartitionRingDesc> {
    const STATES: &[OwnerState] = &[OwnerState::Unknown, OwnerState::Active, OwnerState::Deleted];
    let owner = (0..4_i64, proptest::sample::select(STATES), 0..3_u32).prop_map(
        |(since, state, partition)| Owner {
            since,
            state,
            partition,
        },
    );
    let history = vec((0..30_i64, any::<bool>()), 0..20).prop_map(History::from_iter);
    (
        btree_map(0..3_u32, partition(), 0..4),
        btree_map("[ab]", owner, 0..3),
        btree_map(0..3_u32, history, 0..3),
    )
        .prop_map(|(partitions, owners, history)| PartitionRingDesc {
            partitions,
            owners,
            history,
        })
}

fn instances() -> impl Strategy<Value = RingDesc> {
    let state = proptest::sample::select(&InstanceState::ALL[..]);
    let instance = ("[ab]", "[xy]:1", state, 0..4_i64, 0..3_i64);
    vec(instance, 0..4).prop_map(|all| {
        let instances = all
            .into_iter()
            .map(|(id, address, state, heartbeat, registered)| {
                let mut instance = Instance::new(id.clone(), address, "");
                (instance.heartbeat, instance.registered) = (heartbeat, registered);
                instance.state = state;
                (id, instance)
            });
        RingDesc {
            instances: instances.collect(),
        }
    })
}

fn merged<D: Desc>(values: &[&D]) -> D {
    let mut all = D::default();
    for value in values {
        all.merge(value);
    }
    all
}

/// The order of changes, and how often they come, make no difference; what has changed is told, and only that.
fn merges<D: Desc + std::fmt::Debug>(a: &D, b: &D, c: &D) {
    assert_eq!(merged(&[a, b]), merged(&[b, a]));
    assert_eq!(
        merged(&[&merged(&[a, b]), c]),
        merged(&[a, &merged(&[b, c])])
    );
    let mut both = merged(&[a, b]);
    assert_eq!(both.merge(a), D::default());
    let mut mine = a.clone();
    let changed = mine.merge(b);
    assert_eq!(merged(&[a, &changed]), mine);
    let entries = mine.entries();
    assert_eq!(
        merged(&entries.iter().map(|(_, entry)| entry).collect::<Vec<_>>()),
        mine
    );
    assert_eq!(D::from_value(&mine.to_value().unwrap()).unwrap(), mine);
}

proptest! {
    #[test]
    fn partition_rings_merge(a in partitions(), b in partitions(), c in partitions()) {
        merges(&a, &b, &c);
    }

    #[test]
    fn instances_merge(a in instances(), b in instances(), c in instances()) {
        merges(&a, &b, &c);
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in vec(any::<u8>(), 0..200)) {
        let _ = PartitionRingDesc::from_value(&bytes);
        let _ = RingDesc::from_value(&bytes);
        let _ = PartitionRingDesc::from_protobuf(&bytes);
        let _ = RingDesc::from_protobuf(&bytes);
    }
}

#[test]
fn of_one_second_the_deletion_holds() {
    let at = |state| Partition {
        state,
        since: 5,
        ..Partition::default()
    };
    for state in PartitionState::ALL {
        let joined = at(PartitionState::Deleted).join(&at(state));
        assert_eq!(joined.state, PartitionState::Deleted);
    }
    let newer = Partition {
        since: 6,
        ..at(PartitionState::Pending)
    };
    assert_eq!(
        at(PartitionState::Deleted).join(&newer).state,
        PartitionState::Pending
    );
}
