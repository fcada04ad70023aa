//! ACK and ONCE in a cluster, in the simulated world: whoever dies or is away, and whenever, each span is found once.
//!
//! Real are all processes, as `run_shard` runs them for each target: distributors, live stores of two zones, block builders, queriers and a query
//! front end, with their disks, and the HTTP and gRPC between them. Kafka, the ring's store and the bucket are simulated; all processes share
//! them. Folders that a process clears at its start (older copies of a partition) stay on the simulated disks.
//!
//! `VIVACE_SIM_SEEDS` sets how many worlds, `VIVACE_SIM_FIRST` with which one they begin, `VIVACE_SIM_SEED` replays the one that a failure names,
//! and says what happens in it; with `RUST_LOG=info` also what the processes log.

#[path = "common/bucket.rs"]
mod bucket;
#[path = "common/cluster_clients.rs"]
mod cluster_clients;
#[path = "common/cluster_world.rs"]
mod cluster_world;
mod common;
#[path = "common/load.rs"]
mod load;
#[path = "common/world.rs"]
mod world;

use std::time::Duration;

use cluster_world::{Cluster, Member, Size, is_replayed};
use common::{Error, Result};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use vivace_shards::time::Instant;
use vivace_storage::sim::{Effect, Fault, Faults, Operation};

/// Some 30 s of one CPU.
const WORLDS: u64 = 12;
const TROUBLES: u64 = 4;
/// Until all partitions are active. A request that is sent again beside such a change may come into two of them.
const START: Duration = Duration::from_secs(10);
/// Until everything is in blocks that everybody sees, and live stores have let go of it.
const QUIET: Duration = Duration::from_secs(150);

/// What can go wrong, each for a while.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    /// One process ends at some step of its work.
    Crash,
    /// One process is told to end.
    Stop,
    /// One process comes back with an empty disk.
    Disk,
    /// All live stores of a zone are gone.
    Zone,
    /// No broker answers.
    Broker,
    /// Records and commits are written, and nobody hears of it.
    BrokerAnswers,
    /// The bucket refuses everything.
    Bucket,
    /// A fifth of what is asked of the bucket goes wrong, and some lists take long.
    BucketAnswers,
    /// The bucket lists nothing, and does all else.
    BucketLists,
    /// Two processes do not reach each other.
    Cut,
    /// Everything crashes, one after the other.
    CrashAll,
    /// Everything is told to end, one after the other.
    StopAll,
}

const TROUBLE: [Trouble; 12] = [
    Trouble::Crash,
    Trouble::Stop,
    Trouble::Disk,
    Trouble::Zone,
    Trouble::Broker,
    Trouble::BrokerAnswers,
    Trouble::Bucket,
    Trouble::BucketAnswers,
    Trouble::BucketLists,
    Trouble::Cut,
    Trouble::CrashAll,
    Trouble::StopAll,
];

/// Up to so many seconds.
fn some(cluster: &Cluster, seconds: u64) -> Duration {
    Duration::from_millis(cluster.sim.below(seconds * 1000))
}

fn one_of<'a, T>(cluster: &Cluster, all: &'a [T]) -> &'a T {
    &all[cluster.sim.below(all.len() as u64) as usize]
}

/// Ends a member at some step of its work, or soon, and starts it again after a while.
fn crash(cluster: &Cluster, member: &Member) -> Result {
    let step = 1 + cluster.sim.below(60);
    cluster.sim.crash_at_io(member.process, step);
    cluster.go_on(some(cluster, 8))?;
    cluster.kill(member);
    cluster.go_on(some(cluster, 20))?;
    cluster.start(member);
    Ok(())
}

fn stop(cluster: &Cluster, member: &Member) -> Result {
    cluster.ask_to_stop(member);
    cluster.go_on(some(cluster, 3))
}

fn refuse_lists(cluster: &Cluster) {
    cluster.bucket.inject(Fault {
        operation: Operation::List,
        key: String::new(),
        effect: Effect::Refused,
        times: u64::MAX,
    });
}

/// Lets something go wrong for a while. Gives back who was concerned.
fn happens(cluster: &Cluster, trouble: Trouble) -> Result<String> {
    let members = &cluster.members;
    match trouble {
        Trouble::Crash => {
            let member = one_of(cluster, members);
            crash(cluster, member)?;
            return Ok(member.name.clone());
        }
        Trouble::Stop => {
            let member = one_of(cluster, members);
            stop(cluster, member)?;
            return Ok(member.name.clone());
        }
        Trouble::Disk => {
            let member = one_of(cluster, members);
            cluster.lose_disk(member);
            cluster.go_on(some(cluster, 20))?;
            cluster.start(member);
            return Ok(member.name.clone());
        }
        Trouble::Zone => {
            let zone = *one_of(cluster, &["zone-a", "zone-b"]);
            let gone = || members.iter().filter(|one| one.name.contains(zone));
            gone().for_each(|one| cluster.kill(one));
            cluster.go_on(some(cluster, 40))?;
            gone().for_each(|one| cluster.start(one));
            return Ok(zone.to_owned());
        }
        Trouble::Broker => {
            let away = some(cluster, 25);
            cluster.topic.away_until(cluster.sim.now() + away);
            cluster.go_on(away)?;
        }
        Trouble::BrokerAnswers => {
            cluster.topic.lose_answers(1 + cluster.sim.below(6) as u32);
            cluster.go_on(some(cluster, 20))?;
            cluster.topic.lose_answers(0);
        }
        Trouble::Bucket => {
            let refused = 1_000_000;
            cluster.bucket.set_faults(Faults {
                refused,
                ..Faults::default()
            });
            cluster.go_on(some(cluster, 90))?;
            cluster.bucket.heal();
        }
        Trouble::BucketAnswers => {
            cluster.bucket.set_faults(Faults::often());
            cluster.bucket.inject(Fault {
                operation: Operation::List,
                key: String::new(),
                effect: Effect::Late(some(cluster, 80)),
                times: 1 + cluster.sim.below(8),
            });
            cluster.go_on(some(cluster, 60))?;
            cluster.bucket.heal();
        }
        Trouble::BucketLists => {
            refuse_lists(cluster);
            cluster.go_on(some(cluster, 200))?;
            cluster.bucket.heal();
        }
        Trouble::Cut => {
            let one = one_of(cluster, members);
            let others = members.iter().filter(|other| other.process != one.process);
            let others: Vec<&Member> = others.collect();
            let other = one_of(cluster, &others);
            cluster.sim.cut(one.process, other.process);
            cluster.go_on(some(cluster, 60))?;
            cluster.sim.heal(one.process, other.process);
            return Ok(format!("{}, {}", one.name, other.name));
        }
        Trouble::CrashAll => members.iter().try_for_each(|one| crash(cluster, one))?,
        Trouble::StopAll => members.iter().try_for_each(|one| stop(cluster, one))?,
    }
    Ok(String::new())
}

/// Trouble after trouble, under load. After each, and in the end, all is there once. Gives back how many spans were acknowledged.
fn world(seed: u64, happened: &mut Vec<String>) -> Result<usize> {
    let size = Size {
        partitions: if seed % 4 == 3 { 2 } else { 1 },
        shards: if seed % 5 == 4 { 2 } else { 1 },
    };
    let cluster = Cluster::new(seed, size);
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    for number in 0..TROUBLES {
        cluster.under_load(|| {
            cluster.go_on(some(&cluster, 4))?;
            if number == 0 {
                // Each member has its turn.
                let member = &cluster.members[seed as usize % cluster.members.len()];
                happened.push(format!("Crash {}", member.name));
                crash(&cluster, member)?;
            } else {
                let trouble = *one_of(&cluster, &TROUBLE);
                happened.push(format!("{trouble:?}"));
                let who = happens(&cluster, trouble)?;
                happened.push(who);
            }
            cluster.go_on(some(&cluster, 10))
        })?;
        cluster.verify()?;
        if is_replayed() {
            let (whole, others) = cluster.answers();
            println!(
                "{:?}: {happened:?}; {whole} whole answers, {others} others",
                cluster.sim.now()
            );
        }
    }
    cluster.go_on(QUIET)?;
    cluster.is_in_blocks()?;
    cluster.verify()?;
    if is_replayed() {
        println!(
            "{:x} after {} polls",
            cluster.sim.digest(),
            cluster.sim.polls()
        );
    }
    Ok(cluster.acknowledged_spans())
}

/// The simulated time, in seconds.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, to: &mut Writer<'_>) -> std::fmt::Result {
        write!(to, "{:.3}", Instant::now().as_nanos() as f64 / 1e9)
    }
}

#[test]
fn whoever_fails_each_span_is_found_once() -> Result {
    if is_replayed() {
        let format = tracing_subscriber::fmt().with_timer(SimulatedTime);
        format.with_env_filter(EnvFilter::from_default_env()).init();
    }
    let number = |name: &str| -> Option<u64> { std::env::var(name).ok()?.parse().ok() };
    let (first, worlds) = match number("VIVACE_SIM_SEED") {
        Some(seed) => (seed, 1),
        None => (
            number("VIVACE_SIM_FIRST").unwrap_or(0),
            number("VIVACE_SIM_SEEDS").unwrap_or(WORLDS),
        ),
    };
    let (mut acknowledged, mut failures) = (0, Vec::new());
    for seed in first..first + worlds {
        let mut happened = Vec::new();
        match world(seed, &mut happened) {
            Ok(spans) => acknowledged += spans,
            Err(error) => {
                let failure = format!("VIVACE_SIM_SEED={seed}: {happened:?}: {error}");
                println!("{failure}");
                failures.push(failure);
            }
        }
    }
    if !failures.is_empty() {
        return Err(Error::from(failures.join("\n")));
    }
    assert!(acknowledged > 0, "nothing was ever acknowledged");
    Ok(())
}

/// A span is in a block, and its copy is not, as no blocks are made for longer than live stores keep what is in blocks. Then these start anew.
#[test]
fn live_stores_that_start_know_copies_of_what_is_in_blocks() -> Result {
    for end in [Cluster::kill, Cluster::lose_disk] {
        let size = Size {
            partitions: 1,
            shards: 1,
        };
        let cluster = Cluster::new(2, size);
        let named = |name| {
            cluster
                .members
                .iter()
                .filter(move |one| one.name.starts_with(name))
        };
        cluster.members.iter().for_each(|one| cluster.start(one));
        cluster.go_on(START)?;
        cluster.under_load(|| cluster.go_on(START))?;
        cluster.go_on(START)?;
        named("block-builder").for_each(|one| cluster.kill(one));
        cluster.repeat_a_request();
        cluster.under_load(|| cluster.go_on(START))?;
        cluster.go_on(QUIET)?;
        for one in named("live-store") {
            end(&cluster, one);
            cluster.start(one);
        }
        cluster.verify()?;
    }
    Ok(())
}

/// Live stores let go of what is in blocks. Whoever has not heard of these blocks for so long says so.
#[test]
fn lists_that_are_too_old_answer_no_lookup() -> Result {
    let size = Size {
        partitions: 1,
        shards: 1,
    };
    let cluster = Cluster::new(1, size);
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    cluster.under_load(|| {
        cluster.go_on(START)?;
        refuse_lists(&cluster);
        cluster.go_on(QUIET)?;
        cluster.bucket.heal();
        Ok(())
    })?;
    let (whole, others) = cluster.answers();
    assert!(
        whole > 0 && others > 0,
        "{whole} whole answers, {others} others"
    );
    cluster.verify()
}
