//! Policies whose votes depend on earlier traffic. Their state is not in this crate: a [`Learner`] supplies the votes.

use std::sync::Arc;
use std::time::Duration;

use crate::policy::Mode;
use crate::rules::Rules;
use crate::summary::Summary;

/// How large a deviation `anomaly` reacts to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sensitivity {
    Low,
    #[default]
    Medium,
    High,
}

/// What `diversity` tells traces apart by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    /// The root span.
    Entry,
    /// The set of root, server and consumer spans.
    Type,
    /// The set of edges between all spans.
    #[default]
    Shape,
}

/// The settings of a `diversity` policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Diversity {
    pub level: Level,
    pub window: Duration,
    pub per_key: u8,
    pub max_keys: usize,
    /// The largest fraction of its traces that it keeps, on average.
    pub max_fraction: f64,
    /// Keys of span or resource attributes that are part of a fingerprint.
    pub attributes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Learned {
    Diversity(Diversity),
    /// The fraction of its traces that all policies together should keep.
    Volumetric(f64),
}

impl Learned {
    /// The vote when nothing has been learned.
    pub fn default_vote(&self) -> f64 {
        match self {
            Self::Diversity(_) => 0.0,
            Self::Volumetric(fraction) => *fraction,
        }
    }
}

/// A policy that is, or has a child that is, `diversity` or `volumetric`.
#[derive(Clone, Debug, PartialEq)]
pub struct LearnedPolicy {
    pub name: Arc<str>,
    /// Its position in the set.
    pub policy: u16,
    pub mode: Mode,
    pub settings: Learned,
}

/// A candidate that meets the other conditions of a learned policy, and that no policy drops for certain.
#[derive(Clone, Copy, Debug)]
pub struct Ballot {
    /// Its position among the candidates.
    pub candidate: usize,
    /// The highest probability that the policies asked so far give it, after their limits.
    pub others: f64,
    /// The probability with which it has passed samplers before this one.
    pub upstream: f64,
    /// For the learner to set. Preset to [`Learned::default_vote`].
    pub vote: f64,
}

/// Supplies the votes of learned policies. It must not look at the randomness of a trace, nor at whether one was kept.
pub trait Learner {
    /// Called once a step for each of [`Rules::learned`], with its position there, after all other policies have voted.
    fn vote(&mut self, position: usize, ballots: &mut [Ballot]);
}

/// Leaves the default votes.
pub(crate) struct Unlearned;

impl Learner for Unlearned {
    fn vote(&mut self, _: usize, _: &mut [Ballot]) {}
}

impl Rules {
    /// In the order in which they vote: `diversity` first, so that `volumetric` knows what is left of its percentage.
    pub fn learned(&self) -> &[LearnedPolicy] {
        &self.learned
    }

    /// None: no policy asks for anomalies.
    pub fn anomaly_sensitivity(&self) -> Option<Sensitivity> {
        self.observer.anomaly.map(|(_, sensitivity)| sensitivity)
    }

    /// Makes `anomaly` policies match a trace. For a summary from [`Rules::observe`], before it is merged.
    pub fn mark_anomalous(&self, part: &mut Summary) {
        if let Some((bit, _)) = self.observer.anomaly {
            part.set(bit);
        }
    }
}
