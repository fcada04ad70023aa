//! AVAILABLE: from 30 s after any one fault, a ready process that reaches its peers answers completely, if a healthy peer could.
//!
//! Each fault here hits one process, or only some of its routes, and sends no reset. Kafka has three brokers.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use vivace_kafka::Kafka;
use vivace_kafka::sim::Route;
use vivace_shards::metrics;
use vivace_shards::time::Instant;
use vivace_testkit::seeds;

use crate::cluster_clients::FRONTEND;
use crate::cluster_crashes::log_if_replayed;
use crate::cluster_world::{Cluster, Member, Size};
use crate::common::{Result, list};
use crate::replicas::probe;

const SECOND: Duration = Duration::from_secs(1);
const RECOVERY: Duration = Duration::from_secs(30);
const OBSERVED: Duration = Duration::from_secs(45);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The old leader still answers everybody.
    DeposedLeader,
    NoBucket(&'static str),
    NoKafka(&'static str),
    /// Its host dies, and its connections stay open.
    Silent(&'static str),
    /// The query frontend does not hear it.
    OneWayCut(&'static str),
    ClockAhead(&'static str),
}

const FAULTS: [Fault; 10] = [
    Fault::DeposedLeader,
    Fault::NoBucket("querier"),
    Fault::Silent("querier"),
    Fault::ClockAhead("live-store"),
    Fault::OneWayCut("querier"),
    Fault::NoKafka("live-store"),
    Fault::NoBucket("live-store"),
    Fault::Silent("live-store"),
    Fault::OneWayCut("live-store"),
    Fault::NoKafka("querier"),
];

fn started(seed: u64) -> Result<Cluster> {
    log_if_replayed();
    let size = Size {
        partitions: 1 + (seed % 2) as u32,
        shards: [1, 1, 2][seed as usize % 3],
    };
    let cluster = Cluster::new(seed, size);
    cluster.topic.replicate();
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(20 * SECOND)?;
    cluster.under_load(|| cluster.go_on(10 * SECOND))?;
    Ok(cluster)
}

fn any<'c>(cluster: &'c Cluster, target: &'static str) -> &'c Member {
    let all = Vec::from_iter(cluster.named(target));
    all[cluster.sim.below(all.len() as u64) as usize]
}

/// Returns the repair.
fn cause(cluster: &Cluster, fault: Fault) -> Box<dyn FnOnce() + '_> {
    let sim = &cluster.sim;
    match fault {
        Fault::DeposedLeader => {
            cluster.topic.depose_leader();
            Box::new(|| cluster.topic.rejoin_leader())
        }
        Fault::NoBucket(target) => {
            let bucket = &any(cluster, target).bucket;
            bucket.set_cut(true);
            Box::new(|| bucket.set_cut(false))
        }
        Fault::NoKafka(target) => {
            let topic = &any(cluster, target).topic;
            topic.set_route(Route::CutUntil(for_an_hour(cluster)));
            Box::new(|| topic.set_route(Route::ToAll))
        }
        Fault::Silent(target) => {
            let process = any(cluster, target).process;
            sim.set_paused(process, true);
            Box::new(move || sim.set_paused(process, false))
        }
        Fault::OneWayCut(target) => {
            let (from, to) = (any(cluster, target), any(cluster, "query-frontend"));
            sim.cut_one_way(from.process, to.process);
            Box::new(|| sim.heal(from.process, to.process))
        }
        Fault::ClockAhead(target) => {
            let process = any(cluster, target).process;
            sim.set_clock_skew(process, 180);
            Box::new(move || sim.set_clock_skew(process, 0))
        }
    }
}

fn for_an_hour(cluster: &Cluster) -> Instant {
    cluster.sim.now() + 3600 * SECOND
}

fn stays_available(seed: u64, fault: Fault) -> Result {
    let cluster = started(seed)?;
    let repair = cause(&cluster, fault);
    match fault {
        // Until the change is noticed, a complete answer may lack the spans of the last 15 s.
        Fault::DeposedLeader => cluster.under_writes(|| cluster.go_on(15 * SECOND))?,
        // Hedged requests cover these from the first second on.
        Fault::NoBucket("querier") | Fault::Silent("querier") | Fault::OneWayCut("querier") => {}
        _ => cluster.under_load(|| cluster.go_on(RECOVERY))?,
    }
    let (whole_before, refused_before) = cluster.answers();
    cluster.under_load(|| cluster.go_on(OBSERVED))?;
    let (whole, refused) = cluster.answers();
    if refused > refused_before || whole < whole_before + 8 {
        let (whole, refused, why) = (
            whole - whole_before,
            refused - refused_before,
            cluster.last_refusal(),
        );
        return Err(format!("{whole} answers were complete, and {refused} were not: {why}").into());
    }
    repair();
    cluster.verify()
}

#[test]
fn no_query_fails_that_a_healthy_peer_could_answer() -> Result {
    for seed in seeds(FAULTS.len() as u64) {
        let fault = FAULTS[(seed + seed / 30) as usize % FAULTS.len()];
        let outcome = stays_available(seed, fault);
        outcome.map_err(|error| format!("VIVACE_SIM_SEED={seed}: {fault:?}: {error}"))?;
    }
    Ok(())
}

/// The query frontend and the live stores share a site with the leader, and writers go on elsewhere.
#[test]
fn an_isolated_site_says_that_its_answers_are_partial() -> Result {
    let cluster = started(2)?;
    let site = || {
        cluster
            .named("query-frontend")
            .chain(cluster.named("live-store"))
    };
    site().for_each(|one| one.topic.set_route(Route::ToOldLeader));
    // While the log grows, the followers need not be reachable.
    let (_, refused) = cluster.answers();
    cluster.under_load(|| cluster.go_on(OBSERVED))?;
    assert_eq!(cluster.answers().1, refused, "{}", cluster.last_refusal());

    cluster.topic.depose_leader();
    cluster.under_writes(|| cluster.go_on(15 * SECOND))?;
    let (whole, _) = cluster.answers();
    cluster.under_load(|| cluster.go_on(20 * SECOND))?;
    assert_eq!(cluster.answers().0, whole);
    let why = cluster.last_refusal();
    assert!(
        why.contains("PARTIAL") && why.contains("brokers [1, 2]"),
        "{why}"
    );

    site().for_each(|one| one.topic.set_route(Route::ToAll));
    cluster.verify()
}

#[test]
fn followers_that_were_never_reachable_make_no_answer_partial() -> Result {
    let cluster = Cluster::new(
        1,
        Size {
            partitions: 1,
            shards: 1,
        },
    );
    cluster.topic.replicate();
    for member in &cluster.members {
        member.topic.set_route(Route::ToOldLeader);
        cluster.start(member);
    }
    cluster.go_on(20 * SECOND)?;
    cluster.under_writes(|| cluster.go_on(5 * SECOND))?;
    cluster.go_on(RECOVERY)?;
    assert!(cluster.search()?);
    Ok(())
}

/// To the query frontend, this looks as if it had lost gossip or the key-value store.
#[test]
fn live_stores_are_asked_although_no_heartbeat_arrives() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let cluster = started(0)?;
    assert!(metrics::render().contains("\nvivace_ring_stale 0"));
    for live_store in cluster.named("live-store") {
        cluster.kill(live_store);
        let usual = "heartbeat_period: 2s, heartbeat_timeout: 10s";
        let rare = "heartbeat_period: 10m, heartbeat_timeout: 1h";
        live_store.configure(|config| config.replace(usual, rare));
        cluster.start(live_store);
    }
    cluster.go_on(RECOVERY)?;
    let (_, refused) = cluster.answers();
    cluster.under_load(|| cluster.go_on(OBSERVED))?;
    assert_eq!(cluster.answers().1, refused, "{}", cluster.last_refusal());
    assert!(metrics::render().contains("\nvivace_ring_stale 1"));
    Ok(())
}

/// The query frontend's ring never gets this partition.
#[test]
fn spans_in_a_partition_that_was_just_added_to_the_topic_make_results_partial() -> Result {
    let cluster = started(0)?;
    let frontend = any(&cluster, "query-frontend");
    cluster.kill(frontend);
    frontend.configure(|config| config.replace("blocklist_poll: 5s", "blocklist_poll: 5m"));
    cluster.start(frontend);
    cluster.go_on(RECOVERY)?;
    assert!(cluster.search()?);
    cluster.topic.add_partitions(1);
    cluster.go_on(20 * SECOND)?;
    let record = cluster.topic.records(0).remove(0).value;
    let topic = cluster.topic.clone();
    let is_over = cluster.client(cluster.reader, move || {
        let (kafka, records) = (Kafka::simulated(topic.clone()), vec![record.clone()]);
        async move { Ok(kafka.produce(1, "single-tenant", records).await.map(drop)?) }
    });
    cluster.wait_for(cluster.reader, &is_over)?;
    let (_, body) = get(&cluster, "/api/search?q=%7B%7D&limit=1000")?;
    assert!(body.contains("not in the partition ring"), "{body}");
    Ok(())
}

/// The status and body of the query frontend's response, which must come within a second.
fn get(cluster: &Cluster, path: &str) -> Result<(u16, String)> {
    let response: Rc<RefCell<(u16, String)>> = Rc::default();
    let (path, kept) = (path.to_owned(), Rc::clone(&response));
    let is_over = cluster.client(cluster.reader, move || {
        let (path, kept) = (path.clone(), Rc::clone(&kept));
        async move {
            kept.replace(probe::get(FRONTEND, &path).await);
            Ok(())
        }
    });
    cluster.wait_for(cluster.reader, &is_over)?;
    Ok(response.take())
}

#[test]
fn without_the_bucket_live_data_is_served_for_the_ttl_of_stale_redactions() -> Result {
    const SEARCH: &str = "/api/search?q=%7B%7D&limit=1000";
    let cluster = started(0)?;
    let frontend = any(&cluster, "query-frontend");
    cluster.kill(frontend);
    let keys = "query_end_cutoff: 0s, stale_redactions_ttl: 1m";
    frontend.configure(|config| config.replace("query_end_cutoff: 0s", keys));
    cluster.start(frontend);
    cluster.go_on(RECOVERY)?;
    let traces = |body: &str| -> Result<Vec<String>> {
        let json: serde_json::Value = serde_json::from_str(body)?;
        let ids = list(&json["traces"]).iter().map(|one| &one["traceID"]);
        Ok(ids.filter_map(|id| Some(id.as_str()?.to_owned())).collect())
    };
    let in_blocks = traces(&get(&cluster, SEARCH)?.1)?;
    assert!(!in_blocks.is_empty());

    (cluster.members.iter()).for_each(|one| one.bucket.set_cut(true));
    cluster.under_writes(|| cluster.go_on(20 * SECOND))?;
    let live = traces(&get(&cluster, SEARCH)?.1)?;
    let new = live.iter().find(|id| !in_blocks.contains(id));
    let new = new.ok_or("no trace from the outage was found")?;
    assert!(in_blocks.iter().any(|id| !live.contains(id)));
    for path in [
        SEARCH,
        "/api/search?q=%7Bspan:queueTime%3E1s%7D",
        "/api/metrics/query?q=%7B%7D%7Crate()",
        "/api/v2/search/tags",
        "/api/v2/search/tag/resource.service.name/values",
        &format!("/api/v2/traces/{new}"),
        &format!("/api/v2/traces/{new}/summary"),
    ] {
        let (status, body) = get(&cluster, path)?;
        let is_marked = body.contains("any block") && body.contains("were last loaded");
        assert!(status == 200 && is_marked, "{path}: {status} {body}");
    }
    assert_eq!(get(&cluster, &format!("/api/traces/{new}"))?.0, 200);
    for path in [
        "/api/traces/1",
        "/api/v2/traces/1",
        "/api/v2/traces/1/summary",
    ] {
        assert_eq!(get(&cluster, path)?.0, 503, "{path}");
    }

    cluster.go_on(60 * SECOND)?;
    for path in [SEARCH, &format!("/api/v2/traces/{new}?mode=blocks")] {
        let (status, body) = get(&cluster, path)?;
        let names_the_setting = body.contains("stale_redactions_ttl");
        assert!(status == 503 && names_the_setting, "{status} {body}");
    }
    (cluster.members.iter()).for_each(|one| one.bucket.set_cut(false));
    cluster.verify()
}
