//! Scores the episodes that a sampler has reported against the injected faults.

use crate::kept::{Kept, Share};
use crate::workload::{Fault, Kind, MINUTE, OPERATIONS, Signal, Truth, Workload};

const DEADLINE: u32 = 5 * MINUTE;
/// A fault still explains an episode that opens this long after its end: spans are late, and detectors take minutes.
const GRACE: u32 = 5 * MINUTE;

#[derive(Clone, Debug)]
pub struct Episode {
    /// None: it names no operation of the workload.
    pub operation: Option<usize>,
    pub signal: Signal,
    /// When a sampler first listed it, in seconds since the start. The time that the episode itself states is not used.
    pub listed: u32,
    pub description: String,
}

#[derive(Clone, Debug)]
pub struct Outcome {
    pub fault: Fault,
    /// Seconds until an episode of the right kind named the operation. An episode of a caller does not count.
    pub delay: Option<u32>,
    /// Episodes of the right kind on the operation while the fault lasted.
    pub episodes: usize,
    /// Of the traces that the fault has changed.
    pub kept: Share,
}

#[derive(Clone, Debug)]
pub struct Detection {
    pub outcomes: Vec<Outcome>,
    /// In the measured hours.
    pub episodes: usize,
    /// Those that no fault explains. Episodes of chronic errors are among them.
    pub false_episodes: Vec<Episode>,
    /// Not false either: latency of an operation that waits for a much slower one in fewer than 1 % of its spans.
    pub in_rare_callers: usize,
    /// The minutes of operations in which a fault would explain an episode.
    pub excused: Share,
}

impl Outcome {
    pub fn is_in_time(&self) -> bool {
        self.delay.is_some_and(|delay| delay <= DEADLINE)
    }
}

fn is_during(fault: &Fault, second: u32) -> bool {
    (fault.seconds.start..fault.seconds.end.saturating_add(GRACE)).contains(&second)
}

fn explains(fault: &Fault, episode: &Episode) -> bool {
    let is_possible = match fault.kind {
        // One more call makes its callers slower, and retries do.
        Kind::NewOperation | Kind::NewEdge | Kind::Errors(_)
            if episode.signal == Signal::Latency =>
        {
            true
        }
        kind => kind.signal() == episode.signal,
    };
    let is_affected = episode
        .operation
        .is_some_and(|at| fault.affected.contains(&at));
    is_possible && is_affected && is_during(fault, episode.listed)
}

fn is_in_rare_caller(workload: &Workload, fault: &Fault, episode: &Episode) -> bool {
    let is_severe = matches!(fault.kind, Kind::Latency(5.0..) | Kind::SlowDependency);
    let is_caller = |at| workload.topology.rare_callers[fault.operation].contains(&at);
    is_severe
        && episode.signal == Signal::Latency
        && is_during(fault, episode.listed)
        && episode.operation.is_some_and(is_caller)
}

fn detects(fault: &Fault, episode: &Episode) -> bool {
    // An edge may be reported for either end.
    let is_named = fault.kind == Kind::NewEdge || episode.operation == Some(fault.operation);
    is_named && episode.signal == fault.kind.signal() && explains(fault, episode)
}

impl Detection {
    /// `episodes`: in the order in which they were listed.
    pub fn new(workload: &Workload, truth: &Truth, kept: &Kept, episodes: &[Episode]) -> Self {
        let (faults, measured) = (&workload.faults, workload.options.measured());
        let outcome = |(fault, changed): (&Fault, &Vec<u32>)| {
            let own = || episodes.iter().filter(|episode| detects(fault, episode));
            Outcome {
                fault: fault.clone(),
                delay: own()
                    .next()
                    .map(|episode| episode.listed - fault.seconds.start),
                episodes: own().count(),
                kept: changed.iter().map(|trace| kept.has(*trace)).collect(),
            }
        };
        let scored = || episodes.iter().filter(|one| measured.contains(&one.listed));
        let is_false = |episode: &&Episode| !faults.iter().any(|fault| explains(fault, episode));
        let (in_rare_callers, false_episodes): (Vec<_>, _) =
            scored().filter(is_false).cloned().partition(|episode| {
                faults
                    .iter()
                    .any(|fault| is_in_rare_caller(workload, fault, episode))
            });
        let excused = measured
            .clone()
            .step_by(MINUTE as usize)
            .flat_map(|second| {
                let mut is_excused = vec![false; workload.topology.operations.len()];
                for fault in faults.iter().filter(|fault| is_during(fault, second)) {
                    fault.affected.iter().for_each(|at| is_excused[*at] = true);
                }
                is_excused.into_iter().take(OPERATIONS)
            });
        Self {
            outcomes: faults.iter().zip(&truth.changed).map(outcome).collect(),
            episodes: scored().count(),
            false_episodes,
            in_rare_callers: in_rare_callers.len(),
            excused: excused.collect(),
        }
    }

    pub fn of(&self, is_wanted: impl Fn(Kind) -> bool) -> impl Iterator<Item = &Outcome> {
        self.outcomes
            .iter()
            .filter(move |one| is_wanted(one.fault.kind))
    }

    pub fn in_time(&self, is_wanted: impl Fn(Kind) -> bool) -> Share {
        self.of(is_wanted).map(Outcome::is_in_time).collect()
    }
}

/// The faults of the first detection target: at least 1.5 times the latency, at 60 calls a minute or more.
pub fn is_latency_target(kind: Kind) -> bool {
    matches!(kind, Kind::Latency(factor) if factor >= 1.5)
}

/// Those of the second: at least one point more errors, at 600 calls a minute or more.
pub fn is_error_target(kind: Kind) -> bool {
    matches!(kind, Kind::Errors(rate) if rate >= 0.011)
}
