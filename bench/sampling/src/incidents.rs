//! Trials of half an hour with `keep: 5%`: first ranges without a fault are compared, then faults are planted.

use std::fmt;
use std::ops::Range;

use fastrand::Rng;
use serde_json::json;
use vivace_anomaly::{Incident, Incidents};
use vivace_causes::{Summary, rank};
use vivace_model::SpanBatch;

use crate::cluster::Cluster;
use crate::summaries::{sample, summarize};
use crate::workload::{
    Generator, Kind, Log, MINUTE, NANOS, Options, START, Truth, Workload, service_name,
};
use crate::{Result, checked};

const KINDS: [Kind; 4] = [
    Kind::Latency(2.0),
    Kind::Errors(0.2),
    Kind::Latency(5.0),
    Kind::SlowDependency,
];
/// Faults begin within two minutes from then on, after the warm-up of anomaly detection.
const HEALTHY: u32 = 18 * MINUTE;
const END: u32 = HEALTHY + 12 * MINUTE;
/// Topologies that are tried for one trial.
const TOPOLOGIES: u64 = 1000;
const COMPARISONS: [&str; 5] = [
    "the same traffic",
    "a tenth of the volume",
    "another mix of requests",
    "both sides sampled",
    "a sampled baseline, and traces that still arrive",
];

#[derive(Clone, Debug, clap::Parser)]
#[command(about = "Scores incidents and ranked causes on a synthetic workload")]
pub struct TrialArguments {
    /// Decides the topologies, the faults and the traffic
    #[arg(long, default_value_t = 1)]
    pub seed: u32,
    /// Trials with one fault, at least two calls below the root
    #[arg(long, default_value_t = 20)]
    pub single: u16,
    /// Trials with two unrelated faults at once
    #[arg(long, default_value_t = 8)]
    pub double: u16,
    /// Traces a second
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(10..=10_000))]
    pub rate: u32,
    /// Standard deviation of the slow random wander of each service's latency
    #[arg(long, default_value_t = 0.04)]
    pub wander: f64,
}

pub struct Trial {
    /// Each with its service.
    faults: Vec<(String, Kind)>,
    pub episodes: usize,
    incidents: Vec<Incident>,
    /// The cause that each of `COMPARISONS` has found, although there is none.
    pub false_causes: Vec<Option<String>>,
}

pub struct Trials(pub Vec<Trial>);

impl Trial {
    /// There is one incident for each fault, whose label is the faulty service.
    pub fn is_right(&self) -> bool {
        let is_named = |service: &String| self.incidents.iter().any(|one| one.service == *service);
        self.incidents.len() == self.faults.len()
            && self.faults.iter().all(|(service, _)| is_named(service))
    }
}

fn workload(arguments: &TrialArguments, number: u16, faults: usize) -> Result<Workload> {
    let first = (u64::from(arguments.seed) << 16 | u64::from(number)) * TOPOLOGIES;
    for seed in first..first + TOPOLOGIES {
        let mut workload = Workload::new(&Options {
            seed,
            rate: arguments.rate,
            warm_up: 0,
            hours: 1,
            faults: 0.0,
            wander: arguments.wander,
            huge_every: 10_000,
            partitions: 2,
            by_service: false,
        });
        let rng = &mut Rng::with_seed(seed.rotate_left(32));
        let plant = |nth: usize| {
            let kind = KINDS[(usize::from(number) + nth) % KINDS.len()];
            let start = HEALTHY + rng.u32(..2 * MINUTE);
            workload.plant(kind, if nth == 0 { 2 } else { 1 }, start..END, rng)
        };
        if (0..faults).all(plant) {
            return Ok(workload);
        }
    }
    Err("no call graph has a deep operation with enough calls; raise --rate".into())
}

fn recent(log: &Log<'_>) -> Vec<SpanBatch> {
    let records = log.partitions.iter().flat_map(|one| one.records());
    records.map(|(_, record)| record.batch.clone()).collect()
}

/// Of the traces that start in some minutes and are wanted, as a query at `second` sees them.
fn range(
    (batches, truth, second): (&[SpanBatch], &Truth, u32),
    minutes: Range<u32>,
    is_wanted: impl Fn(u32) -> bool,
) -> Summary {
    let settled = (START + u64::from(second) - 10) * NANOS;
    summarize(batches, settled, |_, number| {
        minutes.contains(&(truth.traces[number as usize].second / MINUTE)) && is_wanted(number)
    })
}

fn false_cause(baseline: &Summary, observed: &Summary) -> Option<String> {
    let cause = rank(baseline, observed).causes.into_iter().next()?;
    Some(cause.findings.first()?.message.clone())
}

fn trial(workload: &Workload) -> Result<Trial> {
    let set = checked(&json!({"keep": "5%"}))?;
    let mut cluster = Cluster::new(set, 1, workload.options.partitions);
    let (mut generator, mut log) = (Generator::new(workload, 1.0), Log::new(workload, ""));
    let (mut incidents, mut baseline) = (Incidents::default(), Summary::default());
    let mut false_causes = Vec::new();
    for second in 1..=END {
        log.append(second, &generator.next_second())?;
        cluster.turn(second, &log.partitions)?;
        cluster.steps.clear();
        if !second.is_multiple_of(MINUTE) {
            continue;
        }
        let (now, episodes) = (START + u64::from(second), cluster.episodes());
        if let Some(request) = incidents.sample_request(&episodes, now) {
            let (summary, paths) = sample(&log.partitions, &request);
            incidents.add_sample(&request, &summary, paths);
        }
        incidents.update(&episodes, now);

        let truth = &generator.truth;
        if second == 12 * MINUTE {
            baseline = range((&recent(&log)[..], truth, second), 6..11, |_| true);
        } else if second == HEALTHY {
            let batches = recent(&log);
            let live = (&batches[..], truth, second);
            let kept = (&cluster.forwarded[..], truth, second);
            // Four of five requests to half of the root operations are missing.
            let is_in_mix = |number: u32| {
                let shape = truth.traces[number as usize].shape.unwrap_or(0);
                let root = workload.topology.shapes[usize::from(shape)].operation;
                root.is_multiple_of(2) || number.is_multiple_of(5)
            };
            let kept_baseline = range(kept, 1..11, |_| true);
            let tenth = range(live, 12..17, |number| number.is_multiple_of(10));
            false_causes = vec![
                false_cause(&baseline, &range(live, 12..17, |_| true)),
                false_cause(&baseline, &tenth),
                false_cause(&baseline, &range(live, 12..17, is_in_mix)),
                false_cause(&kept_baseline, &range(kept, 11..17, |_| true)),
                false_cause(&kept_baseline, &range(live, 15..18, |_| true)),
            ];
        }
    }
    let faults = workload.faults.iter().map(|fault| {
        let service = workload.topology.operations[fault.operation].service;
        (service_name(service), fault.kind)
    });
    Ok(Trial {
        faults: faults.collect(),
        episodes: cluster.episodes().len(),
        incidents: incidents.list(),
        false_causes,
    })
}

pub fn run_trials(arguments: &TrialArguments) -> Result<Trials> {
    let one = |number: u16| {
        let faults = if number < arguments.single { 1 } else { 2 };
        trial(&workload(arguments, number, faults)?)
    };
    let numbers = 0..arguments.single.saturating_add(arguments.double);
    Ok(Trials(numbers.map(one).collect::<Result<_>>()?))
}

impl fmt::Display for Trials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| trial | right | episodes |\n|---|---|---|")?;
        for (faults, title) in [(1, "one deep fault"), (2, "two unrelated faults")] {
            let trials = self.0.iter().filter(|one| one.faults.len() == faults);
            let right = trials.clone().filter(|one| one.is_right()).count();
            let episodes: usize = trials.clone().map(|one| one.episodes).sum();
            writeln!(f, "| {title} | {right}/{} | {episodes} |", trials.count())?;
        }
        writeln!(f, "\n| ranges without a fault | no cause |\n|---|---|")?;
        for (at, title) in COMPARISONS.iter().enumerate() {
            let quiet = self.0.iter().filter(|one| one.false_causes[at].is_none());
            writeln!(f, "| {title} | {}/{} |", quiet.count(), self.0.len())?;
        }
        for (number, trial) in self.0.iter().enumerate() {
            if !trial.is_right() {
                writeln!(f, "\ntrial {number}: faults {:?}", trial.faults)?;
                for one in &trial.incidents {
                    let (minute, episodes) = ((one.opened - START) / 60, one.episodes.len());
                    let (service, message) = (&one.service, &one.message);
                    writeln!(
                        f,
                        "  minute {minute}, {episodes} episodes, {service}: {message}"
                    )?;
                }
            }
            for (title, cause) in COMPARISONS.iter().zip(&trial.false_causes) {
                if let Some(cause) = cause {
                    writeln!(f, "\ntrial {number}, {title}: {cause}")?;
                }
            }
        }
        Ok(())
    }
}
