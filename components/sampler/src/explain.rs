//! What is known of the decision on one trace.

use chrono::{DateTime, SecondsFormat};
use serde_json::{Value, json};
use vivace_model::TraceId;
use vivace_sampling::{Explanation, Threshold};

use crate::pins::PIN_POLICY;
use crate::tenant::{Compiled, Phase, Tenant, Trace};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceOutcome {
    Undecided,
    Keep,
    Drop,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ExplainedDecision {
    pub outcome: TraceOutcome,
    /// Unix seconds. None: not yet, or a drop from before the sampler's start.
    pub decided: Option<u32>,
    /// Of the policy set that has kept the trace, or whose votes these are.
    pub version: Option<u64>,
    /// The policy that has kept it.
    pub policy: Option<String>,
    pub threshold: Option<Threshold>,
    /// After limits.
    pub probability: Option<f64>,
    /// Of the policies in force, with all spans so far. None: the trace is not recent.
    pub votes: Option<Explanation>,
    /// Why anomaly detection has selected it.
    pub anomaly: Option<String>,
}

impl ExplainedDecision {
    /// Of a trace that the sampler has not read yet.
    pub const UNDECIDED: Self = Self {
        outcome: TraceOutcome::Undecided,
        decided: None,
        version: None,
        policy: None,
        threshold: None,
        probability: None,
        votes: None,
        anomaly: None,
    };

    /// The response of the decisions API. What is not known is left out.
    pub fn to_json(&self, id: TraceId) -> Value {
        let decided = self
            .decided
            .and_then(|at| DateTime::from_timestamp(at.into(), 0));
        let votes = self.votes.as_ref();
        let mut json = json!({
            "trace_id": format!("{:032x}", u128::from_be_bytes(id.0)),
            "decision": match self.outcome {
                TraceOutcome::Undecided => "undecided",
                TraceOutcome::Keep => "keep",
                TraceOutcome::Drop => "drop",
            },
            "decided_at": decided.map(|at| at.to_rfc3339_opts(SecondsFormat::Secs, true)),
            "policy_set_version": self.version,
            "policy": self.policy,
            "pinned": (self.policy.as_deref() == Some(PIN_POLICY)).then_some(true),
            "threshold": self.threshold.map(|threshold| threshold.to_string()),
            "probability": self.probability,
            "probability_before_limits": votes.map(|own| own.probability),
            "randomness": votes.map(|own| &own.randomness),
            "randomness_source": votes.map(|own| own.randomness_source),
            "spans": votes.map(|own| own.spans),
            "duration_ms": votes.map(|own| own.duration_ms),
            "votes": votes.map(|own| &own.votes),
            "anomaly": self.anomaly,
        });
        if let Some(fields) = json.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        json
    }
}

fn votes(Compiled { rules, .. }: &Compiled, id: TraceId, trace: &Trace) -> Explanation {
    let Some(outline) = &trace.outline else {
        return rules.explain(id, &trace.summary);
    };
    let mut explanation = rules.explain_with(id, &trace.summary, &outline.votes());
    for vote in &mut explanation.votes {
        let position = rules
            .learned()
            .iter()
            .position(|own| *own.name == vote.name);
        vote.reason = position.map(|position| outline.reason(position));
    }
    explanation
}

impl Tenant {
    pub fn explain(&self, id: TraceId, floor: u64) -> Option<ExplainedDecision> {
        let trace = self
            .traces
            .get(id)
            .filter(|trace| trace.offset >= floor && trace.phase != Phase::Outdated);
        let current = trace.zip(self.compiled.as_ref());
        let known = ExplainedDecision {
            version: current.map(|(_, compiled)| compiled.version),
            votes: current.map(|(trace, compiled)| votes(compiled, id, trace)),
            anomaly: (self.compiled.as_ref())
                .and_then(|own| own.learned.anomalies.as_ref()?.reason(id)),
            ..ExplainedDecision::UNDECIDED
        };
        if let Some(kept) = self.keeps.get(id) {
            let reason = self.keeps.reason(kept);
            return Some(ExplainedDecision {
                outcome: TraceOutcome::Keep,
                decided: Some(kept.decided),
                version: reason.map(|reason| reason.version),
                policy: reason
                    .map(|reason| reason.policy.clone())
                    .filter(|name| !name.is_empty()),
                threshold: Some(kept.threshold),
                probability: Some(kept.threshold.probability()),
                ..known
            });
        }
        let trace = trace?;
        if trace.phase == Phase::Undecided {
            return Some(known);
        }
        let voted = Some(trace.voted).filter(|at| *at > 0);
        let threshold = Threshold::from_probability(trace.probability.into());
        Some(ExplainedDecision {
            outcome: TraceOutcome::Drop,
            decided: voted,
            threshold,
            probability: voted.map(|_| threshold.map_or(0.0, Threshold::probability)),
            ..known
        })
    }
}
