//! What a preview asks: the vote of each policy, and rules with some policies more or less.

use std::cell::Cell;

use super::{Rule, Rules};
use crate::observe::Observer;
use crate::policy::Mode;
use crate::summary::Summary;

impl Rules {
    /// The policies that are not off: their position in the set, and whether they drop.
    pub fn voters(&self) -> impl Iterator<Item = (u16, bool)> {
        (self.rules.iter()).map(|rule| (rule.policy, rule.logic.drops))
    }

    /// Their votes before limits, in the same order; None for one that abstains. `learned`: by position in [`Rules::learned`].
    pub fn votes(
        &self,
        trace: &Summary,
        learned: impl Fn(usize) -> f64,
    ) -> impl Iterator<Item = Option<f64>> {
        self.rules.iter().map(move |rule| {
            let most = rule.learned.map_or(1.0, &learned);
            rule.logic.vote(trace, |_| {}).map(|vote| vote.min(most))
        })
    }

    /// One policy by itself, enforced, without the budget. One that keeps still yields to the `drop` policies.
    pub fn alone(&self, policy: u16) -> Self {
        let drops = self.voters().any(|voter| voter == (policy, true));
        let is_drop = |rule: &Rule| rule.logic.drops && rule.mode == Mode::Enforce;
        let mut rules = self.variant(|rule| rule.policy == policy || (!drops && is_drop(rule)));
        rules.keeps_rest = drops;
        rules.budget.rates.clear();
        rules
    }

    /// Without an enforced policy, or with one in shadow mode enforced. Without its only keeping policy a set keeps nothing here.
    pub fn toggled(&self, policy: u16) -> Self {
        self.variant(|rule| (rule.mode == Mode::Enforce) != (rule.policy == policy))
    }

    /// It can only decide, on the summaries of these rules, and with their positions of learned policies.
    fn variant(&self, is_enforced: impl Fn(&Rule) -> bool) -> Self {
        let enforced = |rule: &Rule| Rule {
            mode: Mode::Enforce,
            ..rule.clone()
        };
        let rules = self.rules.iter().filter(|rule| is_enforced(rule));
        let rules: Vec<Rule> = rules.map(enforced).collect();
        Self {
            observer: Observer::default(),
            coin: self.coin,
            keeps_rest: self.keeps_rest && rules.iter().all(|rule| rule.logic.drops),
            rules,
            learned: self.learned.clone(),
            gates: self.gates.clone(),
            budget: self.budget.clone(),
            names: self.names.clone(),
            measures: Vec::new(),
            inconsistent_thresholds: Cell::new(0),
            conflicting_randomness: Cell::new(0),
        }
    }
}
