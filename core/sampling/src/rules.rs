//! A policy set, compiled.

mod variant;

use std::cell::Cell;
use std::sync::Arc;

use vivace_sort::ColdSort;

use crate::coin::{Coin, Upstream};
use crate::document;
use crate::learned::{Learned, LearnedPolicy};
use crate::observe::Observer;
use crate::policy::Mode;
use crate::problem::Problem;
use crate::program::{Branch, Gate, Logic, Rate, Tree, Unit};
use crate::set::PolicySet;
use crate::summary::Summary;

/// The policies of a set that are not off at some time, ready to run. One for each shard and tenant.
///
/// `observe` and `merge` make summaries, `decide` and `explain` vote on them. Rules of a set that is not active, or has no policy
/// left that keeps, keep whatever no policy drops.
pub struct Rules {
    pub(crate) observer: Observer,
    pub(crate) coin: Coin,
    /// By name, so that the order of a set changes nothing.
    pub(crate) rules: Vec<Rule>,
    pub(crate) learned: Vec<LearnedPolicy>,
    /// No enforced policy keeps.
    pub(crate) keeps_rest: bool,
    pub(crate) gates: Vec<Gate>,
    pub(crate) budget: Gate,
    /// In the order of the set, with those that are off.
    names: Vec<Arc<str>>,
    /// The conditions of enforced policies on duration and size.
    measures: Vec<Tree>,
    pub(crate) inconsistent_thresholds: Cell<u64>,
    conflicting_randomness: Cell<u64>,
}

#[derive(Clone)]
pub(crate) struct Rule {
    /// Its position in the set.
    pub policy: u16,
    pub name: Arc<str>,
    pub kind: String,
    pub mode: Mode,
    pub logic: Logic,
    /// Its position in `Rules::learned`.
    pub learned: Option<usize>,
    pub matched: Cell<u64>,
    pub unmatched: Cell<u64>,
    pub errors: Cell<u64>,
}

/// What has happened since the last `take_counts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub policies: Vec<PolicyCounts>,
    /// Candidates that came with a `th` above their randomness.
    pub inconsistent_thresholds: u64,
    /// Merges of parts with different `rv`.
    pub conflicting_randomness: u64,
}

/// The votes of one policy in `decide`, before limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyCounts {
    pub name: Arc<str>,
    pub mode: Mode,
    /// Votes above 0: to keep, or of a `drop` policy to drop.
    pub matched: u64,
    pub unmatched: u64,
    /// Abstentions because a condition failed.
    pub errors: u64,
}

impl Rules {
    /// `now` is in Unix seconds. Fails only for a set that `PolicySet::check` refuses.
    pub fn compile(set: &PolicySet, now: u64) -> Result<Self, Vec<Problem>> {
        let program = document::program(set)?;
        let names = set.policies.iter().map(|policy| policy.name.as_str());
        let names: Vec<Arc<str>> = names.map(Arc::from).collect();
        let policies = (0..).zip(&set.policies).zip(program.policies);
        let rules = policies.map(|((number, policy), logic)| Rule {
            policy: number,
            name: names[usize::from(number)].clone(),
            kind: policy.kind.clone(),
            mode: policy.mode_at(now),
            logic,
            learned: None,
            matched: Cell::new(0),
            unmatched: Cell::new(0),
            errors: Cell::new(0),
        });
        let is_on = |rule: &Rule| set.enabled && rule.mode != Mode::Off;
        let mut rules: Vec<Rule> = rules.filter(is_on).collect();
        rules.cold_sort_by(|a, b| a.name.cmp(&b.name));
        let learned = learned_policies(&mut rules);

        let (mut used, mut measures) = (0u128, Vec::new());
        for rule in &rules {
            for branch in &rule.logic.branches {
                branch.when.leaves(&mut |leaf| match leaf {
                    Tree::Filter { bit, .. } | Tree::Query { bit } => used |= 1 << bit,
                    Tree::Duration(_) | Tree::Spans(_) if rule.mode == Mode::Enforce => {
                        measures.push(leaf.clone());
                    }
                    _ => {}
                });
            }
        }
        let mut budget = Gate {
            name: "_budget".to_owned(),
            rates: Vec::new(),
        };
        if set.is_active(now) {
            budget.rates = Rate::those_set(&[
                (Unit::Spans, set.budget.kept_spans_per_second),
                (Unit::Bytes, set.budget.kept_bytes_per_second),
            ]);
        }
        let has_bytes = |gate: &Gate| gate.rates.iter().any(|rate| rate.unit == Unit::Bytes);
        let limits_bytes = program.gates.iter().chain([&budget]).any(has_bytes);
        let filters = program.filters.into_iter();
        let filters = filters.filter(|filter| used >> filter.bit & 1 != 0);
        let keeps = |rule: &Rule| rule.mode == Mode::Enforce && !rule.logic.drops;
        Ok(Self {
            observer: Observer::new(filters, limits_bytes).map_err(|problem| vec![problem])?,
            coin: Coin::new(set.randomness, program.salt.as_deref()),
            keeps_rest: !rules.iter().any(keeps),
            rules,
            learned,
            gates: program.gates,
            budget,
            names,
            measures,
            inconsistent_thresholds: Cell::new(0),
            conflicting_randomness: Cell::new(0),
        })
    }

    /// Whether every trace has a chance, so that the weights of the kept ones estimate all traffic.
    pub fn may_keep_any_trace(&self) -> bool {
        let mut enforced = self.rules.iter().filter(|rule| rule.mode == Mode::Enforce);
        let is_floor = |branch: &Branch| {
            let is_selective = matches!(branch.learned, Some(Learned::Diversity(_)));
            branch.when == Tree::Constant(true) && branch.probability > 0.0 && !is_selective
        };
        !enforced.clone().any(|rule| rule.logic.drops)
            && (self.keeps_rest || enforced.any(|rule| rule.logic.branches.iter().any(is_floor)))
    }

    /// With `randomness: auto`, the hash of the salt, for [`Stamper::copy`](crate::Stamper::copy).
    pub fn salt(&self) -> Option<u64> {
        self.coin.salt()
    }

    /// Adds a part of a trace to its summary. True if an enforced policy now votes differently, or the randomness has changed.
    pub fn merge(&self, into: &mut Summary, part: &Summary) -> bool {
        let old = *into;
        *into = old.merged(part);
        let new = &*into;
        if let (Some(ours), Some(theirs)) = (old.upstream.rv(), part.upstream.rv()) {
            add(&self.conflicting_randomness, ours != theirs);
        }
        if self.coin.source(old.upstream) != self.coin.source(new.upstream) {
            return true;
        }
        let differs = |tree: &Tree| tree.of(&old) != tree.of(new);
        if old.bits == new.bits && !self.measures.iter().any(differs) {
            return false;
        }
        let mut branches = self.enforced().flat_map(|rule| &rule.logic.branches);
        branches.any(|branch| differs(&branch.when))
    }

    /// The same for a trace that is decided. A late `th:0` does not change its randomness: two coins would keep late spans twice as often.
    pub fn merge_late(&self, into: &mut Summary, part: &Summary) -> bool {
        let upstream = Some(part.upstream).filter(|own| own.has_coin());
        let upstream = upstream.unwrap_or(Upstream::NONE);
        self.merge(into, &Summary { upstream, ..*part })
    }

    /// The name of `Verdict::policy`, which is a position in `PolicySet::policies`. None for `NO_POLICY`.
    pub fn policy_name(&self, policy: u16) -> Option<&str> {
        self.names.get(usize::from(policy)).map(|name| &**name)
    }

    /// Returns the counts for metrics, and resets them.
    pub fn take_counts(&self) -> Counts {
        let of_rule = |rule: &Rule| PolicyCounts {
            name: rule.name.clone(),
            mode: rule.mode,
            matched: rule.matched.take(),
            unmatched: rule.unmatched.take(),
            errors: rule.errors.take(),
        };
        Counts {
            policies: self.rules.iter().map(of_rule).collect(),
            inconsistent_thresholds: self.inconsistent_thresholds.take(),
            conflicting_randomness: self.conflicting_randomness.take(),
        }
    }

    pub(crate) fn enforced(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| rule.mode == Mode::Enforce)
    }
}

/// Numbers them. A `volumetric` for all traces comes last, so that it counts what one for some of them keeps.
fn learned_policies(rules: &mut [Rule]) -> Vec<LearnedPolicy> {
    let mut found = Vec::new();
    for rule in rules {
        if let Some(branch) = rule.logic.branches.first()
            && let Some(settings) = branch.learned.clone()
        {
            let is_volumetric = matches!(settings, Learned::Volumetric(_));
            let order = (is_volumetric, branch.when == Tree::Constant(true));
            found.push((order, settings, rule));
        }
    }
    found.cold_sort_by_key(|(order, ..)| *order);
    let numbered = found.into_iter().enumerate();
    let policies = numbered.map(|(position, (_, settings, rule))| {
        rule.learned = Some(position);
        LearnedPolicy {
            name: rule.name.clone(),
            policy: rule.policy,
            mode: rule.mode,
            settings,
        }
    });
    policies.collect()
}

#[inline]
pub(crate) fn add(count: &Cell<u64>, happened: bool) {
    count.set(count.get() + u64::from(happened));
}
