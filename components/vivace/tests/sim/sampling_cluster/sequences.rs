//! The sequences that the decision topic, its copy in the bucket and the checkpoints exist for, one by one.

use std::collections::BTreeSet;
use std::time::Duration;

use super::troubles::{change_partitions, skip_cutover};
use super::world::{Layout, SAMPLERS, SCHEDULER, SamplingCluster};
use crate::common::Result;
use crate::sampling::books::{Kind, SAMPLED};
use crate::sampling::sequences::{self, FOR_REDACTIONS};
use crate::sampling::world::{FLOOR, SETTLED, Settings, World};

/// One that has sampled for a while, and is idle.
fn busy_cluster(has_topic_ids: bool) -> Result<SamplingCluster> {
    let cluster = SamplingCluster::start(1, Layout::Exporting, Settings::USUAL)?;
    if !has_topic_ids {
        cluster.spans.hide_topic_id();
        cluster.samplers().for_each(|one| cluster.restart(one));
    }
    cluster.world.load(15)?;
    cluster.world.verify()?;
    cluster.world.go_on(SETTLED)?;
    Ok(cluster)
}

/// Delivers so many megabytes at once, in new traces.
fn burst(world: &World, megabytes: usize) -> Result {
    world.books().padding = 400_000;
    let clients = world.clients.clone();
    world.call(async move {
        for _ in 0..megabytes * 5 / 2 {
            let trace = clients.books.borrow_mut().begin(SAMPLED, |_| true);
            clients.deliver(trace, Kind::Ordinary).await?;
        }
        Ok(())
    })?;
    world.books().padding = 0;
    Ok(())
}

/// A partition gets more than a copy runs ahead of its sampler: while the endpoint is out of reach, and again when a start replays it.
#[test]
fn a_large_backlog_is_sampled() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Exporting, Settings::USUAL)?;
    let (world, sim) = (&cluster.world, &cluster.world.cluster.sim);
    world.books().expect(|all| all.may_repeat = true);
    (cluster.samplers()).for_each(|one| sim.cut(one.process, cluster.endpoint));
    world.load(10)?;
    burst(world, 48)?;
    (cluster.samplers()).for_each(|one| sim.heal(one.process, cluster.endpoint));
    world.verify()?;
    world.books().expect(|all| all.may_repeat = true);
    cluster.without_samplers(|| world.load(5))?;
    world.verify().map(drop)
}

/// The twin decides sooner and reaches no endpoint, so the other sampler has to forward its step.
#[test]
fn the_step_of_a_twin_counts_if_it_is_first() -> Result {
    let cluster = busy_cluster(true)?;
    let (world, processes) = (&cluster.world, &cluster.world.cluster);
    (processes.twin).configure(|config| config.replace("wait: 2s", "wait: 500ms"));
    processes.sim.cut(processes.twin.process, cluster.endpoint);
    processes.start(&processes.twin);
    world.go_on(SETTLED)?;
    world.books().expect(|all| all.may_repeat = true);
    world.load(15)?;
    processes.kill(&processes.twin);
    world.verify()?;

    // The number is the first field, behind the magic number, the version and its tag.
    let steps = cluster.decisions.records(0);
    let number =
        |step: &vivace_kafka::KafkaRecord| prost::encoding::decode_varint(&mut &step.value[7..]);
    let numbers: BTreeSet<u64> = steps.iter().flat_map(number).collect();
    assert!(numbers.len() < steps.len(), "no step was written twice");
    Ok(())
}

/// No span is exported a second time. A sampler that has only restored its position saves it too.
#[test]
fn without_the_decision_topic_samplers_go_on_from_the_bucket() -> Result {
    for is_restarted in [false, true] {
        let cluster = busy_cluster(true)?;
        let world = &cluster.world;
        if is_restarted {
            cluster.without_samplers(|| Ok(()))?;
        }
        world.go_on(Duration::from_secs(65))?;
        cluster.without_samplers(|| {
            cluster.decisions.delete();
            world.load(5)
        })?;
        world.load(5)?;
        world.verify()?;
    }
    Ok(())
}

#[test]
fn an_adaptive_topic_that_has_grown_back_is_read_again() -> Result {
    for (has_topic_ids, is_recreated) in [(true, false), (false, true), (true, true)] {
        let cluster = busy_cluster(has_topic_ids)?;
        let length = |partition| cluster.spans.records(partition).len();
        let before = [length(0), length(1)];
        cluster.without_samplers(|| {
            cluster.expect_second_decisions();
            if is_recreated {
                (0..2).try_for_each(|partition| cluster.excuse(partition, |_| true))?;
                cluster.spans.replace();
            } else {
                (0..2).try_for_each(|partition| cluster.truncate_spans(partition, 8))?;
            }
            while length(0) <= before[0] || length(1) <= before[1] {
                cluster.world.load(5)?;
            }
            Ok(())
        })?;
        cluster.world.verify()?;
    }
    Ok(())
}

/// The local copy has an offset as high as Kafka's end, but other records.
#[test]
fn a_lookup_right_after_a_truncation_is_whole_or_refused() -> Result {
    let cluster = busy_cluster(true)?;
    let world = &cluster.world;
    cluster.expect_second_decisions();
    for _ in 0..3 {
        (0..2).try_for_each(|partition| cluster.truncate_spans(partition, 3))?;
        let clients = world.clients.clone();
        world.call(async move {
            let trace = clients.books.borrow_mut().begin(SAMPLED, |_| true);
            clients.deliver(trace, Kind::Error).await?;
            clients.find(trace).await
        })?;
        world.go_on(SETTLED)?;
    }
    world.verify().map(drop)
}

/// Undecided records fill the disk before any is due. Then the sampler starts on a disk that is too small for its recent records.
#[test]
fn a_sampler_with_a_full_disk_goes_on() -> Result {
    let settings = Settings {
        wait: 20,
        ..Settings::USUAL
    };
    for is_restarted in [false, true] {
        let cluster = SamplingCluster::start(1, Layout::Exporting, settings)?;
        let world = &cluster.world;
        let limit = || {
            for sampler in cluster.samplers() {
                world.disk(sampler).set_capacity(Some(9 << 19));
            }
        };
        if !is_restarted {
            limit();
        }
        world.books().expect(|all| all.is_cut = true);
        burst(world, 16)?;
        world.verify()?;
        if is_restarted {
            world.go_on(SETTLED)?;
            cluster
                .samplers()
                .for_each(|one| world.cluster.ask_to_stop(one));
            limit();
            world.books().expect(|all| all.is_cut = true);
            world.load(10)?;
            world.verify()?;
        }
    }
    Ok(())
}

#[test]
fn a_late_error_brings_its_trace_back_after_a_long_outage() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Exporting, Settings::USUAL)?;
    cluster.world.books().expect(|all| all.may_repeat = true);
    sequences::late_error_before_a_long_outage(&cluster.world, SAMPLERS)
}

#[test]
fn a_keep_outlives_recent_spans_and_a_restart() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Exporting, Settings::USUAL)?;
    sequences::late_span_after_a_restart(&cluster.world, SAMPLERS)
}

#[test]
fn pins_survive_crashes() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Storing, Settings::USUAL)?;
    sequences::pinned_traces_are_whole(&cluster.world, SAMPLERS)
}

#[test]
fn nothing_brings_redacted_traces_back() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Redacting, FOR_REDACTIONS)?;
    sequences::redacted_traces_stay_away(&cluster.world, SAMPLERS, SCHEDULER)
}

/// It is raised, and later lowered. Of twelve traces some move to the new partition, some between the old ones, and some stay.
#[test]
fn traces_stay_whole_when_the_number_of_partitions_changes() -> Result {
    let settings = Settings {
        recent: 200,
        ..Settings::USUAL
    };
    let cluster = SamplingCluster::start(1, Layout::Storing, settings)?;
    let world = &cluster.world;
    let begin = |kind| {
        (0..12)
            .map(|_| world.begin(kind))
            .collect::<Result<Vec<_>>>()
    };
    let deliver =
        |traces: &[usize], kind| traces.iter().try_for_each(|at| world.deliver(*at, kind));
    for is_restarted in [false, true] {
        let (kept, pinned) = (begin(Kind::Error)?, begin(Kind::Ordinary)?);
        pinned.iter().try_for_each(|trace| world.pin(*trace, 200))?;
        let dropped = begin(Kind::Ordinary)?;
        change_partitions(&cluster, true)?;
        assert!(skip_cutover(&cluster)?);
        dropped.iter().try_for_each(|trace| world.find(*trace))?;
        deliver(&dropped, Kind::Error)?;
        world.verify()?;
        if is_restarted {
            // Only the decision logs know the keeps.
            cluster.without_samplers(|| world.go_on(Duration::from_secs(200)))?;
        }
        let first = world.books().spans.len();
        deliver(&kept, Kind::Ordinary)?;
        deliver(&pinned, Kind::Ordinary)?;
        let stored = world.verify()?;
        assert!((first..first + kept.len()).all(|span| stored[&span].weight == 1.0));
    }
    Ok(())
}

/// A sampler is down, and then cannot forward.
#[test]
fn searches_are_partial_while_kept_traces_are_overdue() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Storing, Settings::USUAL)?;
    let (world, sim) = (&cluster.world, &cluster.world.cluster.sim);
    let is_whole_after = |seconds| {
        (0..6).try_for_each(|_| world.begin(Kind::Error).map(drop))?;
        world.go_on(Duration::from_secs(seconds))?;
        let clients = world.clients.clone();
        world.call(async move { clients.search_once().await })
    };
    world.verify()?;
    assert!(is_whole_after(30)?);
    cluster.without_samplers(|| {
        assert!(!is_whole_after(3)?);
        Ok(())
    })?;
    world.verify()?;
    (cluster.decisions).away_until(sim.now() + Duration::from_secs(40));
    assert!(!is_whole_after(15)?);
    world.verify().map(drop)
}

/// The query frontend has the lower number already, and the sampler of the former partition has been down for over ten minutes.
#[test]
fn a_former_partition_without_a_sampler_is_missed_while_it_has_spans() -> Result {
    let cluster = SamplingCluster::start(1, Layout::Storing, Settings::USUAL)?;
    let (world, processes) = (&cluster.world, &cluster.world.cluster);
    for frontend in processes.named("query-frontend") {
        let lowered = "partitions: 1, replicas: 1";
        frontend.configure(|config| config.replace("partitions: 2, replicas: 2", lowered));
        cluster.restart(frontend);
    }
    let sampler = cluster.samplers().last().ok_or("there is no sampler")?;
    for traces in [12, 0] {
        world.go_on(SETTLED)?;
        processes.kill(sampler);
        (0..traces).try_for_each(|_| world.begin(Kind::Error).map(drop))?;
        world.go_on(Duration::from_secs(610))?;
        let clients = world.clients.clone();
        let is_whole = world.call(async move { clients.search_once().await })?;
        assert_eq!(is_whole, traces == 0);
        processes.start(sampler);
        world.verify()?;
    }
    Ok(())
}

/// The frontend that is asked hears of them last.
#[test]
fn spans_are_found_right_after_the_first_policies() -> Result {
    let settings = Settings {
        is_configured: false,
        ..Settings::USUAL
    };
    let cluster = SamplingCluster::start(1, Layout::Storing, settings)?;
    let world = &cluster.world;
    for frontend in world.cluster.named("query-frontend").take(1) {
        frontend.configure(|config| config.replace("poll_interval: 2s", "poll_interval: 40s"));
        cluster.restart(frontend);
    }
    world.go_on(SETTLED)?;
    world.change_policies(FLOOR)?;
    for _ in 0..10 {
        world.go_on(Duration::from_secs(1))?;
        world.find(world.begin(Kind::Ordinary)?)?;
    }
    world.go_on(Duration::from_secs(40))?;
    world.verify().map(drop)
}
