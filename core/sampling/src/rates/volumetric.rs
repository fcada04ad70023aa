//! The sample rates of one `volumetric` policy.
//!
//! A group with the share `s` of the traffic gets the probability `scale / √s`, between a minimum and 1. The scale is fitted to a
//! sample of recent traces, so that what the policy adds to the others meets the target. What was expected to be kept above or
//! below the target is made up for over the next minutes. Only probabilities enter this, never their outcomes.

use foldhash::HashMap;

use crate::rates::limits::{
    DRIFT_FACTOR, DRIFT_KEEPS, HALF_LIFE, MAX_GROUPS, MIN_HISTORY_TRACES, MIN_PROBABILITY_SHARE,
    REFIT_TRACES, SAMPLE_TRACES,
};
use crate::rates::map_bytes;

/// The key of all groups beyond [`MAX_GROUPS`].
const OTHER_GROUPS: u32 = 0;
/// Groups with a lower count are forgotten.
const LEAST_COUNT: f64 = 0.2;
/// The logarithm of the scale is found between this and 0, by so many bisections.
const LOWEST_LOG_SCALE: f32 = -24.0;
const BISECTIONS: usize = 16;

/// A trace, and what the other policies say about it.
#[derive(Clone, Copy)]
pub struct Arrival {
    pub group: u32,
    /// Probabilities in the original traffic: from other policies, and of having come this far.
    pub others: f32,
    pub upstream: f32,
}

impl Arrival {
    /// The chance that a vote keeps the trace and the other policies do not.
    fn added(&self, vote: f32) -> f32 {
        (vote.min(self.upstream) - self.others).max(0.0) / self.upstream
    }

    fn chance(&self) -> f32 {
        (self.others / self.upstream).min(1.0)
    }
}

/// Expected keeps.
#[derive(Clone, Copy, Default)]
struct Keeps {
    target: f64,
    others: f64,
    own: f64,
}

pub struct SampleRates {
    /// Traces, with exponential decay: by group, and all.
    groups: HashMap<u32, f64>,
    traces: f64,
    /// Of the same traces; `own` is not used.
    history: Keeps,
    /// Since the last check for drift.
    lately: Keeps,
    /// Keeps below the target; negative: above it.
    balance: f64,
    sample: Vec<Arrival>,
    random: fastrand::Rng,
    scale: f64,
    /// The target of the last fit, and the traces since.
    fitted: (f64, f64),
    /// Unix seconds.
    decayed: u64,
}

impl Default for SampleRates {
    fn default() -> Self {
        Self {
            groups: HashMap::default(),
            traces: 0.0,
            history: Keeps::default(),
            lately: Keeps::default(),
            balance: 0.0,
            sample: Vec::new(),
            random: fastrand::Rng::with_seed(1),
            scale: 0.0,
            fitted: (0.0, 0.0),
            decayed: 0,
        }
    }
}

impl SampleRates {
    /// Begins a step.
    pub fn advance(&mut self, target: f64, now: u64) {
        if self.fitted.0 > 0.0 && self.fitted.0 != target {
            self.history.target *= target / self.fitted.0;
            (self.balance, self.lately) = (0.0, Keeps::default());
            self.fitted = (target, f64::INFINITY);
        }
        if self.decayed == 0 || now >= self.decayed + HALF_LIFE {
            self.decayed = now;
            self.decay(0.5);
        }
        let Keeps {
            target,
            others,
            own,
        } = self.lately;
        if target.max(own) >= DRIFT_KEEPS {
            self.lately = Keeps::default();
            let is_short = self.balance > 0.0 && (others + own) * DRIFT_FACTOR < target;
            if is_short || own > target * DRIFT_FACTOR {
                self.decay(0.25);
            }
        }
    }

    fn decay(&mut self, factor: f64) {
        if self.traces < MIN_HISTORY_TRACES {
            return;
        }
        self.groups.retain(|_, count| {
            *count *= factor;
            *count >= LEAST_COUNT
        });
        self.groups.shrink_to(2 * self.groups.len());
        self.traces *= factor;
        self.history.target *= factor;
        self.history.others *= factor;
        // A slot of the sample stands for one trace at least.
        self.random.shuffle(&mut self.sample);
        self.sample.truncate(self.traces as usize);
    }

    fn key(&self, group: u32) -> u32 {
        match self.groups.len() < MAX_GROUPS || self.groups.contains_key(&group) {
            true => group,
            false => OTHER_GROUPS,
        }
    }

    /// Learns from a trace at its first vote.
    pub fn count(&mut self, target: f64, mut trace: Arrival) {
        trace.group = self.key(trace.group);
        *self.groups.entry(trace.group).or_default() += 1.0;
        self.traces += 1.0;
        self.fitted.1 += 1.0;
        if self.sample.len() < SAMPLE_TRACES {
            self.sample.push(trace);
        } else if let Some(slot) = self
            .sample
            .get_mut(self.random.usize(..self.traces as usize))
        {
            *slot = trace;
        }
        let allowed = (target / f64::from(trace.upstream)).min(1.0);
        self.history.target += allowed;
        self.lately.target += allowed;
        self.history.others += f64::from(trace.chance());
        self.lately.others += f64::from(trace.chance());
    }

    /// Between `count` and `vote` for the traces of a step.
    pub fn fit(&mut self, target: f64) {
        if self.sample.is_empty() || self.fitted.1 < (self.traces / 16.0).min(REFIT_TRACES) {
            return;
        }
        self.fitted = (target, 0.0);
        let allowed = self.history.target;
        self.balance = self.balance.clamp(-allowed, allowed / 2.0);
        let wanted = (allowed - self.history.others + 2.0 * self.balance) / self.traces;
        let wanted = (wanted * self.sample.len() as f64) as f32;
        let weigh = |trace: &Arrival| (self.weight(trace.group) as f32, *trace);
        let weighted: Vec<(f32, Arrival)> = self.sample.iter().map(weigh).collect();
        let least = (target * MIN_PROBABILITY_SHARE) as f32;
        let (mut low, mut high) = (LOWEST_LOG_SCALE, 0.0_f32);
        for _ in 0..BISECTIONS {
            let middle = low.midpoint(high);
            let scale = middle.exp();
            let added = |(weight, trace): &(f32, Arrival)| trace.added((scale * weight).max(least));
            // Not for `<=`: if all traces can be kept, the highest scale is right.
            match weighted.iter().map(added).sum::<f32>() > wanted {
                true => high = middle,
                false => low = middle,
            }
        }
        self.scale = high.exp().into();
    }

    fn weight(&self, group: u32) -> f64 {
        let count = self.groups.get(&group).copied().unwrap_or(LEAST_COUNT);
        (self.traces / count).sqrt()
    }

    /// The probability of a group. None: the lowest.
    pub fn vote(&self, target: f64, group: Option<u32>) -> f32 {
        let least = target * MIN_PROBABILITY_SHARE;
        (match group {
            _ if target >= 1.0 => 1.0,
            None => least,
            Some(_) if self.sample.is_empty() => target,
            Some(group) => (self.scale * self.weight(self.key(group))).clamp(least, 1.0),
        }) as f32
    }

    /// Accounts for the first vote on a trace.
    pub fn spend(&mut self, target: f64, trace: Arrival, vote: f32) {
        let allowed = (target / f64::from(trace.upstream)).min(1.0);
        self.lately.own += f64::from(trace.added(vote));
        self.balance += allowed - f64::from(trace.chance() + trace.added(vote));
    }

    /// Accounts for a later vote that has raised the chance of a trace by so much.
    pub fn spend_late(&mut self, chance: f64) {
        self.history.others += chance;
        self.lately.others += chance;
        self.balance -= chance;
    }

    /// The other policies keep so much that lower probabilities have not made up for it.
    pub fn is_overdrawn(&self) -> bool {
        self.balance < -self.history.target / 2.0
    }

    pub fn groups(&self) -> usize {
        self.groups.len()
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>() + map_bytes(&self.groups) + self.sample.capacity() * size_of::<Arrival>()
    }
}
