//! Why a trace is kept or dropped.

use serde::Serialize;
use vivace_model::TraceId;
use vivace_sort::ColdSort;

use crate::coin::Source;
use crate::policy::Mode;
use crate::rules::{Rule, Rules};
use crate::summary::Summary;

/// What each policy says about a trace, before limits.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Explanation {
    /// 14 hex digits. The trace is kept if this is at least its threshold.
    pub randomness: String,
    /// `rv`, `trace_id`, `salted_hash` or `hash`.
    pub randomness_source: &'static str,
    pub spans: u32,
    pub duration_ms: f64,
    /// Of being kept, before limits.
    pub probability: f64,
    /// The policies that are not off, in the order of the set.
    pub votes: Vec<PolicyVote>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyVote {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub mode: Mode,
    /// `keep` or `drop`: what the vote is a probability of.
    pub action: &'static str,
    /// From 0 to 1; 0 with an error.
    pub vote: f64,
    /// Why the policy abstains.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<&'static str>,
    /// Why a learned policy votes so. For the owner of its state to set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
}

const ERROR: &str = "a condition failed on a span: division by zero, or an operator that does not apply to arrays; or the trace is too large for a structural or aggregate query";

impl Rules {
    /// Counts nothing and changes nothing.
    pub fn explain(&self, id: TraceId, trace: &Summary) -> Explanation {
        self.explain_with(id, trace, &[])
    }

    /// The same with the votes of [`Rules::learned`], in their order. One that is missing or NaN counts as its default.
    pub fn explain_with(&self, id: TraceId, trace: &Summary, learned: &[f32]) -> Explanation {
        let vote = |rule: &Rule| {
            let most = rule.learned.map_or(1.0, |at| match learned.get(at) {
                Some(vote) if !vote.is_nan() => f64::from(*vote),
                _ => self.learned[at].settings.default_vote(),
            });
            rule.logic.vote(trace, |_| {}).map(|vote| vote.min(most))
        };
        let highest = |drops: bool| {
            let rules = self.enforced().filter(|rule| rule.logic.drops == drops);
            rules.filter_map(vote).fold(0.0, f64::max)
        };
        let keep = if self.keeps_rest { 1.0 } else { highest(false) };
        let mut rules: Vec<&Rule> = self.rules.iter().collect();
        rules.cold_sort_by_key(|rule| rule.policy);
        let votes = rules.into_iter().map(|rule| PolicyVote {
            name: rule.name.to_string(),
            kind: rule.kind.clone(),
            mode: rule.mode,
            action: if rule.logic.drops { "drop" } else { "keep" },
            vote: vote(rule).unwrap_or(0.0),
            error: vote(rule).is_none().then_some(ERROR),
            reason: None,
        });
        Explanation {
            randomness: format!("{:014x}", self.coin.randomness(id, trace.upstream)),
            randomness_source: match self.coin.source(trace.upstream) {
                Source::Explicit(_) => "rv",
                Source::TraceId => "trace_id",
                Source::SaltedHash => "salted_hash",
                Source::Hash => "hash",
            },
            spans: trace.spans,
            duration_ms: trace.duration_nanos() as f64 / 1e6,
            probability: keep * (1.0 - highest(true)),
            votes: votes.collect(),
        }
    }
}
