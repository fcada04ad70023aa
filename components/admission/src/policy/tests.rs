//! Seeded crowds against the policy, with jobs that take whole milliseconds.

use vivace_shards::sim::Sim;
use vivace_testkit::{for_each_seed, seeds};

use super::*;

const CAPACITY: Capacity = Capacity {
    min_slots: 4,
    max_slots: 4,
    query_slots: 4,
    result_bytes: 1 << 20,
};

#[derive(Clone, Debug, Default)]
struct Spec {
    /// Separated by `|`. The tenant `limited` may run two queries at once.
    tenants: &'static str,
    origin: Origin,
    source: DataSource,
    /// Its jobs get no response from the bucket, and time out after `job_millis`.
    is_stuck: bool,
    arrival: u64,
    jobs: usize,
    job_millis: u64,
    /// What each job adds to the results.
    job_bytes: u64,
    /// After its first job it is refused memory.
    needs_all_memory: bool,
    leaves_at: Option<u64>,
}

#[derive(Default)]
struct Run {
    id: Option<QueryId>,
    has_begun: bool,
    done: usize,
    job_ends: Vec<u64>,
    ended: Option<u64>,
    restarts: usize,
    has_failed: bool,
}

fn spec(tenants: &'static str, arrival: u64, jobs: usize, job_millis: u64) -> Spec {
    Spec {
        tenants,
        arrival,
        jobs,
        job_millis,
        ..Spec::default()
    }
}

fn limits(tenants: &str) -> Vec<TenantLimit> {
    let limit = |name: &str| TenantLimit {
        tenant: name.into(),
        max_concurrent_queries: if name == "limited" { 2 } else { 0 },
    };
    tenants.split('|').map(limit).collect()
}

/// Does what a query does when it is woken.
fn step(policy: &mut Policy, spec: &Spec, run: &mut Run, now: u64, failed: &mut Vec<QueryId>) {
    let id = *run.id.get_or_insert_with(|| {
        let id = policy
            .enter(spec.origin, spec.source, &limits(spec.tenants), usize::MAX)
            .unwrap();
        policy.ask_to_begin(id);
        id
    });
    if spec.is_stuck && run.job_ends.contains(&now) {
        let behind =
            policy.queued_behind_failure(id, Duration::from_millis(now - spec.job_millis / 2));
        policy.notified.extend(&behind);
        failed.extend(behind);
        failed.push(id);
    }
    for _ in run
        .job_ends
        .extract_if(.., |end| *end <= now && !spec.is_stuck)
    {
        if spec.source == DataSource::Blocks {
            policy.block_job_succeeded(id, Duration::from_millis(now));
        }
        run.done += 1;
        policy.end_job(id, Duration::from_millis(spec.job_millis));
        policy.claim(id, run.done as u64 * spec.job_bytes);
        if spec.needs_all_memory {
            policy.claim_exclusive(id);
        }
    }
    if policy.is_preempted(id) {
        run.job_ends
            .drain(..)
            .for_each(|_| policy.end_job(id, Duration::ZERO));
        (run.has_begun, run.done, run.restarts) = (false, 0, run.restarts + 1);
        policy.ask_to_begin(id);
    }
    if run.done == spec.jobs || spec.leaves_at == Some(now) || failed.contains(&id) {
        policy.leave(id);
        *run = Run {
            ended: Some(now),
            restarts: run.restarts,
            has_failed: failed.contains(&id),
            ..Run::default()
        };
        return;
    }
    run.has_begun = run.has_begun || policy.try_begin(id);
    if run.has_begun {
        let started = policy.start_jobs(id, spec.jobs - run.done - run.job_ends.len());
        run.job_ends.extend(vec![now + spec.job_millis; started]);
    }
}

/// Runs all queries to their end, and checks the bounds on the way. A query acts only on its own events and when it is notified.
fn simulate(specs: &[Spec]) -> Vec<Run> {
    let (mut policy, mut now) = (Policy::new(CAPACITY, 0), 0);
    let mut runs = Vec::from_iter(specs.iter().map(|_| Run::default()));
    let mut failed = Vec::new();
    let next_event = |(spec, run): (&Spec, &Run)| match run.id {
        None => run.ended.is_none().then_some(spec.arrival),
        Some(_) => run.job_ends.iter().copied().chain(spec.leaves_at).min(),
    };
    while runs.iter().any(|run| run.ended.is_none()) {
        let notified = std::mem::take(&mut policy.notified);
        if notified.is_empty() {
            policy.assert_invariants();
            check_bounds(specs, &runs);
            now = specs
                .iter()
                .zip(&runs)
                .filter_map(next_event)
                .min()
                .expect("WAIT: queries wait, and no job runs");
            assert!(now < 10_000_000, "WAIT: queries restart for ever");
        }
        for (spec, run) in specs.iter().zip(&mut runs) {
            if next_event((spec, run)) == Some(now)
                || run.id.is_some_and(|id| notified.contains(&id))
            {
                step(&mut policy, spec, run, now, &mut failed);
            }
        }
    }
    assert_eq!(
        (
            policy.used_slots,
            policy.queries.len(),
            policy.tenants.len(),
            policy.claims.is_tight
        ),
        ([0, 0], 0, 0, false)
    );
    runs
}

fn check_bounds(specs: &[Spec], runs: &[Run]) {
    let of_clients = || {
        specs
            .iter()
            .zip(runs)
            .filter(|(spec, _)| spec.origin == Origin::Client)
    };
    let held = Vec::from_iter(of_clients().map(|(spec, run)| run.done as u64 * spec.job_bytes));
    let allowed = held
        .iter()
        .fold(CAPACITY.result_bytes, |most, one| most.max(*one))
        + CAPACITY.result_bytes / 3
        + CAPACITY.result_bytes / 32;
    assert!(held.iter().sum::<u64>() <= allowed, "BOUND: {held:?}");
    for source in DataSource::ALL {
        let own = of_clients().filter(|(spec, _)| spec.source == source);
        assert!(
            own.map(|(_, run)| run.job_ends.len()).sum::<usize>() <= 2 * CAPACITY.max_slots + LANES
        );
    }
    assert!(
        of_clients()
            .filter(|(spec, run)| run.has_begun && spec.tenants.contains("limited"))
            .count()
            <= 2
    );
}

fn ends(specs: &[Spec]) -> Vec<u64> {
    simulate(specs)
        .iter()
        .map(|run| run.ended.unwrap())
        .collect()
}

#[test]
fn every_query_of_a_crowd_ends_within_the_bounds() -> vivace_testkit::Result {
    for_each_seed(seeds(40), |seed| {
        let sim = Sim::new(seed);
        let pick = |count: u64| sim.below(count) as usize;
        let mut specs = vec![Spec {
            job_bytes: 1 << 18,
            ..spec("a", 0, 10, 50)
        }];
        specs.extend((0..60).map(|_| {
            let (origin, arrival) = (
                [Origin::Peer, Origin::Maintenance].get(pick(12)).copied(),
                1 + sim.below(1000),
            );
            let common = spec(
                ["a", "a", "b", "limited", "a|limited"][pick(5)],
                arrival,
                1,
                1 + sim.below(200),
            );
            let common = Spec {
                needs_all_memory: pick(20) == 0,
                source: DataSource::ALL[pick(3) / 2],
                leaves_at: (pick(8) == 0).then(|| arrival + sim.below(2000)),
                ..common
            };
            match origin {
                Some(origin) => Spec { origin, ..common },
                None => Spec {
                    jobs: 1 + pick(20),
                    job_bytes: 1 << pick(19),
                    ..common
                },
            }
        }));
        specs.push(spec("quiet", sim.below(3000), 3, 2));
        let runs = simulate(&specs);
        assert_eq!(runs[0].restarts, 0, "the oldest always goes on");
        // At worst it waits for the end of one job.
        let waited = runs[61].ended.unwrap() - specs[61].arrival;
        assert!(waited <= 210, "FAIR: {waited} ms");
        Ok(())
    })
}

#[test]
fn a_stuck_bucket_fails_a_crowd_at_once_and_delays_no_query_of_live_data() -> vivace_testkit::Result
{
    const TIMEOUT: u64 = 30_000;
    for_each_seed(seeds(40), |seed| {
        let sim = Sim::new(seed);
        let mut specs = Vec::from_iter((0..60).map(|_| {
            let arrival = sim.below(1000);
            Spec {
                is_stuck: true,
                leaves_at: (sim.below(4) == 0).then(|| arrival + sim.below(2000)),
                ..spec("a", arrival, 1 + sim.below(20) as usize, TIMEOUT)
            }
        }));
        for _ in 0..20 {
            specs.push(Spec {
                source: DataSource::LiveData,
                ..spec("a", sim.below(TIMEOUT), 3, 2)
            });
            specs.push(spec("healthy", sim.below(TIMEOUT), 3, 2));
        }
        for (spec, run) in specs.iter().zip(simulate(&specs)) {
            let bound = if spec.is_stuck { TIMEOUT + 3000 } else { 20 };
            assert!(run.ended.unwrap() - spec.arrival <= bound, "{spec:?}");
            assert!(spec.is_stuck || !run.has_failed, "{spec:?}");
        }
        Ok(())
    })
}

#[test]
fn one_stuck_job_fails_no_other_query() {
    let mut specs = vec![Spec {
        is_stuck: true,
        ..spec("a", 0, 1, 3000)
    }];
    specs.extend(vec![spec("a", 1, 10, 100); 50]);
    assert_eq!(
        simulate(&specs).iter().filter(|run| run.has_failed).count(),
        1
    );
}

#[test]
fn a_tenants_queries_end_one_after_the_other_and_cheap_ones_pass() {
    let mut specs = vec![spec("a", 0, 30, 20); 100];
    specs.push(spec("a", 1000, 3, 2));
    let ends = ends(&specs);
    assert!(ends[49] * 10 < ends[99] * 6, "{ends:?}");
    assert!(ends[100] < 1050, "{ends:?}");
}

#[test]
fn tenants_share_by_work_and_not_by_queries() {
    for crowd in ["a", "a|c"] {
        let mut specs = vec![spec("b", 0, 2000, 10)];
        specs.extend(vec![spec(crowd, 0, 10, 100); 100]);
        // Its 20 s of work, with about half of the slots.
        assert!(
            (6_000..11_000).contains(&ends(&specs)[0]),
            "{:?}",
            ends(&specs)
        );
    }
}

#[test]
fn a_query_of_minutes_does_not_block_those_of_seconds() {
    let ends = ends(&[spec("a", 0, 2000, 500), spec("a", 30_000, 30, 100)]);
    assert!(ends[1] < 32_000 && ends[0] < 255_000, "{ends:?}");
}

#[test]
fn large_results_take_turns_between_tenants() {
    let large = |tenant, arrival| Spec {
        job_bytes: 1 << 18,
        ..spec(tenant, arrival, 8, 100)
    };
    let mut specs = vec![large("a", 0); 10];
    specs.push(large("b", 10));
    let ends = ends(&specs);
    assert!(ends[..10].is_sorted() && ends[10] < ends[2], "{ends:?}");
}

#[test]
fn a_stalled_client_holds_neither_slots_nor_memory() {
    let mut policy = Policy::new(CAPACITY, 0);
    let [stalled, other] = [(); 2].map(|()| {
        let id = policy
            .enter(Origin::Client, DataSource::Blocks, &limits("a"), 9)
            .unwrap();
        policy.ask_to_begin(id);
        assert!(policy.try_begin(id));
        policy.claim(id, CAPACITY.result_bytes);
        id
    });
    policy.ask_to_begin(other);
    policy.wait_for_client(stalled);
    assert_eq!(
        (policy.used_slots, policy.state(other)),
        ([0, 0], QueryState::WaitingForMemory)
    );
    policy.set_stalled(stalled);
    assert!(policy.is_preempted(stalled) && policy.try_begin(other));
}

#[test]
fn slots_follow_the_utilization() {
    let mut policy = Policy::new(
        Capacity {
            max_slots: 64,
            ..CAPACITY
        },
        0,
    );
    for _ in 0..100 {
        let id = policy
            .enter(Origin::Peer, DataSource::Blocks, &limits("a"), 9)
            .unwrap();
        policy.ask_to_begin(id);
    }
    (0..5).for_each(|_| policy.adapt(0.05));
    assert_eq!(policy.used_slots, [64, 0]);
    (0..30).for_each(|_| policy.adapt(1.0));
    (0..70).for_each(|id| policy.leave(id));
    assert_eq!(policy.used_slots, [4, 0]);
}
