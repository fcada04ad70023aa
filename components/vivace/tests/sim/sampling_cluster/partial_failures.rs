//! ACK and AVAILABLE with sampling, while one or two faults hit single samplers and sampler gateways, and after their repair.
//!
//! A complete search lacks no kept span that is older than the decision wait and the tolerated lag. Each span has only one sampler, so
//! a sampler's fault may make searches partial. A sampler gateway's fault may not.

use std::time::Duration;

use vivace_kafka::sim::Route;
use vivace_testkit::{for_each_seed, seeds};

use super::world::{Layout, SAMPLERS, SamplingCluster};
use crate::cluster_world::Member;
use crate::common::Result;
use crate::sampling::world::{Settings, World};

const SECOND: Duration = Duration::from_secs(1);
const WAIT_SECONDS: u32 = 10;
/// The decision wait, the lag that a sampler tolerates, and one step.
const SAMPLING_DELAY: Duration = Duration::from_secs(WAIT_SECONDS as u64 + 10 + 1);
/// A deposed leader is noticed within this time.
const LEADER_CHANGE: Duration = Duration::from_secs(15);
const RECOVERY: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Dead,
    /// Its host freezes, and its connections stay open.
    Silent,
    NoKafka,
    /// Only small requests reach Kafka.
    BlackHoleToKafka,
    NoBucket,
    /// The query frontend does not hear it.
    OneWayCut,
    ClockAhead,
    /// It reaches only the former leader of the adaptive topic, which still answers.
    IsolatedSite,
}

const FAULTS: [Fault; 8] = [
    Fault::IsolatedSite,
    Fault::Dead,
    Fault::ClockAhead,
    Fault::Silent,
    Fault::NoKafka,
    Fault::BlackHoleToKafka,
    Fault::NoBucket,
    Fault::OneWayCut,
];

/// Causes the fault, or repairs it.
fn set(cluster: &SamplingCluster, member: &Member, fault: Fault, is_on: bool) -> Result {
    let (world, processes) = (&cluster.world, &cluster.world.cluster);
    let sim = &processes.sim;
    world.tell((&member.name, fault, is_on));
    let set_route = |route| {
        cluster.set_kafka_route(member, if is_on { route } else { Route::ToAll });
    };
    let frontend = processes.named("query-frontend").next();
    let frontend = frontend.ok_or("no query frontend")?.process;
    match fault {
        Fault::Dead if is_on => processes.kill(member),
        Fault::Dead => processes.start(member),
        Fault::Silent => sim.set_paused(member.process, is_on),
        Fault::NoKafka => set_route(Route::CutUntil(sim.now() + 3600 * SECOND)),
        Fault::BlackHoleToKafka => set_route(Route::SmallRequestsOnly),
        Fault::NoBucket => member.bucket.set_cut(is_on),
        Fault::OneWayCut if is_on => sim.cut_one_way(member.process, frontend),
        Fault::OneWayCut => sim.heal(member.process, frontend),
        Fault::ClockAhead => {
            let seconds = *world.one_of(&[20, 40, 180]);
            sim.set_clock_skew(member.process, if is_on { seconds } else { 0 });
        }
        Fault::IsolatedSite => {
            set_route(Route::ToOldLeader);
            match is_on {
                true => cluster.spans.depose_leader(),
                false => cluster.spans.rejoin_leader(),
            }
        }
    }
    Ok(())
}

/// Searches about once a second. Returns the reason of the last search that failed or was partial.
fn search_for(world: &World, time: Duration, delay: Duration) -> Result<Option<String>> {
    let (end, mut last) = (world.cluster.sim.now() + time, None);
    while world.cluster.sim.now() < end {
        world.go_on_for_some(1)?;
        let clients = world.clients.clone();
        let result = world.call(async move { clients.search(delay).await })?;
        // Spans can arrive between a search and the count that it is compared with.
        last = (result.err().filter(|why| !why.contains("are counted"))).or(last);
    }
    Ok(last)
}

fn run(seed: u64) -> Result {
    // The default: a clock that jumps ahead shortens the time of recent spans by the jump.
    let settings = Settings {
        recent: 300,
        wait: WAIT_SECONDS,
        ..Settings::USUAL
    };
    let cluster = SamplingCluster::start(seed, Layout::Storing, settings)?;
    let world = &cluster.world;
    cluster.spans.replicate();
    // Followers that have never answered are tried once a minute.
    world.go_on(65 * SECOND)?;
    let samplers = Vec::from_iter(cluster.samplers());
    let gateways = Vec::from_iter(world.cluster.named("gateway"));
    let mut faults = vec![(
        *world.one_of([&samplers, &samplers, &gateways][seed as usize % 3]),
        FAULTS[seed as usize % FAULTS.len()],
    )];
    let second = (
        *world.one_of(world.one_of(&[&samplers, &gateways])),
        *world.one_of(&FAULTS[1..]),
    );
    if world.is_heads() && (second.0.name != faults[0].0.name || second.1 == Fault::ClockAhead) {
        faults.push(second);
    }
    let unnoticed = LEADER_CHANGE * u32::from(faults[0].1 == Fault::IsolatedSite);
    world.books().lookup_delay = unnoticed;
    world.books().expect(|all| {
        all.is_decided_late = true;
        all.may_repeat = true;
    });
    let delay = SAMPLING_DELAY + unnoticed;
    let must_be_complete = |when: &str| match search_for(world, 10 * SECOND, delay)? {
        Some(why) => Err(format!("{when}: {why}").into()),
        None => Result::Ok(()),
    };
    let outcome = world.under_load(|| {
        world.go_on_for_some(5)?;
        for (member, fault) in &faults {
            set(&cluster, member, *fault, true)?;
            search_for(world, world.some(70), delay)?;
        }
        if let [(member, _)] = faults[..]
            && !member.name.starts_with(SAMPLERS)
        {
            search_for(world, RECOVERY, delay)?;
            must_be_complete("30 s after the fault")?;
        }
        if world.is_heads() {
            faults.reverse();
        }
        for (member, fault) in &faults {
            search_for(world, world.some(10), delay)?;
            set(&cluster, member, *fault, false)?;
        }
        search_for(world, RECOVERY, delay)?;
        must_be_complete("30 s after the repair")
    });
    let faults = Vec::from_iter(faults.iter().map(|(member, fault)| (&member.name, fault)));
    (outcome.and_then(|()| world.verify().map(drop)))
        .map_err(|error| format!("{faults:?}: {error}").into())
}

#[test]
fn no_complete_search_lacks_a_kept_span() -> Result {
    for_each_seed(seeds(2), run)
}
