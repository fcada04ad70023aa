use std::sync::LazyLock;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use vivace_testkit::hex;

use super::*;
use crate::desc::Desc as _;
use crate::lifecycle::{self, Rules};
use crate::limits::{PARTITIONS, RETURN_SECONDS, SNAPSHOT_BYTES};
use crate::{PartitionRing, tokens};

const START: i64 = 1_700_000_000;
const RULES: Rules = Rules {
    owners: 1,
    owned_for: Duration::from_secs(10),
    delete_after: Duration::from_secs(20),
};
static TOKENS: LazyLock<Vec<Vec<u32>>> = LazyLock::new(|| tokens::up_to(3).unwrap());

/// Live stores, second by second.
#[derive(Default)]
struct World {
    desc: PartitionRingDesc,
    /// By partition: when its live store starts.
    starts: BTreeMap<u32, i64>,
    /// What Kafka has.
    snapshot: String,
    /// By second: the ring, and the second in which it was last lost.
    rings: Vec<(PartitionRing, usize)>,
    lost: usize,
}

impl World {
    fn of(partitions: u32) -> Self {
        let mut world = Self::default();
        world.starts.extend((0..partitions).map(|id| (id, START)));
        world.go_on(100);
        world
    }

    fn now(&self) -> i64 {
        START + self.rings.len() as i64
    }

    fn go_on(&mut self, seconds: i64) {
        for _ in 0..seconds {
            let (now, desc) = (self.now(), &mut self.desc);
            let was_empty = (self.rings.last()).is_none_or(|(ring, _)| ring.active() == 0);
            for (id, _) in self.starts.iter().filter(|(_, start)| **start <= now) {
                if let Some(snapshot) = RoutingSnapshot::parse(&self.snapshot)
                    && !desc.partitions.contains_key(id)
                {
                    snapshot.restore(desc, now);
                }
                lifecycle::create(desc, *id, &TOKENS[*id as usize], now);
                lifecycle::own(desc, &format!("a-{id}"), *id, now).unwrap();
                if (now + i64::from(*id)) % 5 == 0 {
                    let changes = lifecycle::due(desc, *id, &RULES, now);
                    lifecycle::carry_out(desc, &changes, now);
                }
            }
            let ring = match self.rings.last().map(|(ring, _)| ring) {
                Some(last) if last.desc() == &*desc => last.clone(),
                last => PartitionRing::new(desc.clone(), last),
            };
            // The first partitions take spans at once, so a ring that is lost again before the next snapshot is not covered.
            let is_first = was_empty && ring.active() > 0;
            if !desc.owners.is_empty() && (now % 5 == 0 || is_first) {
                self.snapshot = ring.snapshot(now).to_text();
            }
            self.rings.push((ring, self.lost));
        }
    }

    fn set(&mut self, partition: u32, to: PartitionState) -> bool {
        let now = self.now();
        lifecycle::change(&mut self.desc, partition, to, now) == Ok(true)
    }

    /// All members are down. The live stores return after these times.
    fn lose_ring(&mut self, away: [i64; 4]) {
        let now = self.now();
        (self.desc, self.lost) = (PartitionRingDesc::default(), self.rings.len());
        for (id, start) in &mut self.starts {
            *start = now + away[*id as usize];
        }
    }

    /// Where a writer sends a span at a time, if it has heard of the ring `behind` seconds late. None: it refuses the span.
    fn route(&self, hash: u32, end: i64, now: i64, behind: usize) -> Option<u32> {
        let second = (now - START) as usize;
        let (ring, _) = &self.rings[second.saturating_sub(behind).max(self.rings[second].1)];
        match ring.routes("tenant", 0, now) {
            Some(routes) => Some(routes.partition(hash, end as u64 * 1_000_000_000)),
            None => tokens::partition_of(&ring.tokens("tenant", 0), hash),
        }
    }

    /// The partitions that take spans now, if those ended so many seconds ago.
    fn taking(&self, age: i64) -> Vec<u32> {
        let now = self.now() - 1;
        let taking = hashes().filter_map(|hash| self.route(hash, now - age, now, 0));
        taking.collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn is_steady(&self) -> bool {
        let (ring, _) = self.rings.last().unwrap();
        ring.routes("tenant", 0, self.now()).is_none()
    }
}

fn hashes() -> impl Iterator<Item = u32> {
    (1..=64_u32).map(|number| number.wrapping_mul(0x9e37_79b9))
}

#[derive(Clone, Debug)]
enum Step {
    Add(u32),
    Set(u32, PartitionState),
    LoseRing([i64; 4]),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (0..4_u32).prop_map(Step::Add),
        (0..4_u32).prop_map(|id| Step::Set(id, PartitionState::Inactive)),
        (0..4_u32).prop_map(|id| Step::Set(id, PartitionState::Active)),
        [1..60_i64, 1..60_i64, 1..60_i64, 1..60_i64].prop_map(Step::LoseRing),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// Writers hear of changes up to 5 s late, and clients' clocks are up to 4 s ahead.
    #[test]
    fn a_duplicate_reaches_the_partition_of_its_original(
        steps in vec((step(), 1..90_i64), 1..8),
        spans in vec((any::<u32>(), 0..700_i64, -4..590_i64, 0..=300_i64, 0..=5_usize, 0..=5_usize), 1000),
    ) {
        let mut world = World::of(2);
        for (step, seconds) in steps {
            let now = world.now();
            match step {
                Step::Add(id) => { world.starts.entry(id).or_insert(now); }
                Step::Set(id, to) => { world.set(id, to); }
                Step::LoseRing(away) => world.lose_ring(away),
            }
            world.go_on(seconds);
        }
        let changing = world.now() - START;
        world.go_on(1000);
        for (hash, sent, age, later, first_behind, second_behind) in spans {
            let sent = START + sent % changing;
            // Most spans are sent at once.
            let end = sent - if hash % 4 == 0 { age } else { age % 15 };
            let original = world.route(hash, end, sent, first_behind);
            let duplicate = world.route(hash, end, sent + later, second_behind);
            if original.is_some() && duplicate.is_some() {
                prop_assert_eq!(original, duplicate, "ended {}, sent {} and {} later", end, sent, later);
            }
        }
        prop_assert!(world.is_steady());
        prop_assert_eq!(world.taking(5000), Vec::from_iter(active(&world.desc)));
    }

    #[test]
    fn snapshots_are_read_or_refused(text in "vivace-ring-v1( -?[0-9]{1,20}:([0-9]{0,4}[-,]?){0,4}){0,4}") {
        if let Some(snapshot) = RoutingSnapshot::parse(&text) {
            snapshot.restore(&mut PartitionRingDesc::default(), snapshot.taken.clamp(0, START));
            prop_assert_eq!(RoutingSnapshot::parse(&snapshot.to_text()), Some(snapshot));
        }
    }
}

#[test]
fn the_first_partitions_become_active_together_and_take_all_spans() {
    let mut world = World::default();
    world.starts.extend([(0, START), (1, START + 8)]);
    world.go_on(11);
    assert_eq!(world.taking(5000), [0, 1]);
    assert!(world.is_steady() && world.desc.history.is_empty());
}

#[test]
fn a_new_partition_takes_spans_that_end_later() {
    let mut world = World::of(2);
    world.starts.insert(2, world.now());
    world.go_on(15);
    assert_eq!(active(&world.desc).len(), 3);
    assert_eq!(world.taking(0), [0, 1]);
    world.go_on(10);
    assert_eq!(world.taking(0), [0, 1, 2]);
    assert_eq!(world.taking(20), [0, 1]);
    world.go_on(ROUTING_WINDOW_SECONDS);
    assert!(world.is_steady());
}

#[test]
fn an_inactive_partition_takes_earlier_spans_only_while_they_are_read() {
    let deactivated = || {
        let mut world = World::of(2);
        assert!(world.set(1, PartitionState::Inactive));
        world.go_on(11);
        assert_eq!((world.taking(0), world.taking(20)), (vec![0], vec![0, 1]));
        world
    };
    let mut world = deactivated();
    let (before, now) = (world.desc.clone(), world.now());
    assert!(!lifecycle::stop_routing(&mut world.desc, 0, now));
    assert!(lifecycle::stop_routing(&mut world.desc, 1, now));
    assert!(!lifecycle::stop_routing(&mut world.desc, 1, now));
    world.desc.merge(&before);
    world.go_on(1);
    assert_eq!(world.taking(30), [0]);

    let mut world = deactivated();
    world.starts.remove(&1);
    lifecycle::disown(&mut world.desc, "a-1", now);
    world.go_on(1);
    assert_eq!(world.taking(30), [0]);
    world.go_on(30);
    assert_eq!(world.desc.partitions[&1].state, PartitionState::Deleted);
    assert_eq!(world.taking(60), [0]);
}

#[test]
fn a_partition_that_never_returns_takes_no_new_spans() {
    let mut world = World::of(3);
    world.lose_ring([10, 10, i64::from(i32::MAX), 0]);
    world.go_on(30);
    assert_eq!(world.taking(0), [0, 1]);
    assert_eq!(world.taking(30), [0, 1, 2]);
    let (ring, _) = world.rings.last().unwrap();
    assert!(ring.awaits(2, world.now()) && !ring.awaits(1, world.now()));
    assert!(!ring.awaits(2, world.now() + RETURN_SECONDS));
    world.go_on(ROUTING_WINDOW_SECONDS);
    assert!(world.is_steady());
}

#[test]
fn nothing_changes_if_all_live_stores_return_in_time_or_much_later() {
    for away in [[10, 13, 16, 0], [1000, 1000, 1000, 0]] {
        let mut world = World::of(3);
        world.lose_ring(away);
        world.go_on(away[0] + 20);
        assert!(world.is_steady());
        assert_eq!(world.taking(0), [0, 1, 2]);
    }
}

#[test]
fn a_change_from_a_wrong_clock_takes_effect_at_once() {
    let mut world = World::of(2);
    let tomorrow = world.now() + 86_400;
    lifecycle::change(&mut world.desc, 1, PartitionState::Inactive, tomorrow).unwrap();
    world.go_on(1);
    assert_eq!(world.taking(0), [0]);
}

#[test]
fn a_tenant_keeps_its_shard_for_earlier_spans() {
    let mut world = World::of(4);
    let (before, _) = world.rings.last().unwrap().clone();
    let tokens = before.tokens("tenant", 2);
    assert!(world.set(tokens[0].1, PartitionState::Inactive));
    world.go_on(1);
    let (after, _) = world.rings.last().unwrap();
    let routes = after.routes("tenant", 2, world.now()).unwrap();
    for hash in hashes() {
        let now = tokens::partition_of(&after.tokens("tenant", 2), hash);
        assert_eq!(Some(routes.partition(hash, u64::MAX)), now);
        let earlier = tokens::partition_of(&tokens, hash);
        assert_eq!(Some(routes.partition(hash, 0)), earlier);
    }
}

#[test]
fn stored_formats() {
    let text = "vivace-ring-v1 1700000000:0-1 1700000060:0-2,4";
    let snapshot = RoutingSnapshot::parse(text).unwrap();
    assert_eq!(snapshot.earlier, [(START, BTreeSet::from([0, 1]))]);
    assert_eq!(snapshot.active, BTreeSet::from([0, 1, 2, 4]));
    assert_eq!(snapshot.to_text(), text);
    for other in [
        "",
        "vivace-ring-v1",
        "vivace-ring-v2 1:0",
        "vivace-ring-v1 1:0-4096",
    ] {
        assert_eq!(RoutingSnapshot::parse(other), None, "{other}");
    }

    let mut desc = PartitionRingDesc::default();
    desc.history.entry(2).or_default().push(1000, true);
    assert_eq!(hex(&desc.to_protobuf()), "a206090802120508e8071001");
}

#[test]
fn a_long_snapshot_keeps_its_newest_sets() {
    let every_other = |first: i64| (first as u32..100).step_by(2).collect::<BTreeSet<_>>();
    let snapshot = RoutingSnapshot {
        earlier: (0..30).map(|at| (START + at, every_other(at))).collect(),
        taken: START + 30,
        active: (0..PARTITIONS).collect(),
    };
    assert!(snapshot.to_text().len() <= SNAPSHOT_BYTES);
    let read = RoutingSnapshot::parse(&snapshot.to_text()).unwrap();
    assert!(!read.earlier.is_empty() && snapshot.earlier.ends_with(&read.earlier));
    assert_eq!(read.active, snapshot.active);
}
