//! Counts the decisions of a preview. The report serializes as the API shows it.

use std::collections::VecDeque;

use serde::Serialize;
use vivace_model::TraceId;
use vivace_sampling::{Learned, Limiter, Mode, Summary};

use super::Trace;
use super::estimate::{PreviewEstimates, Scale, Sum};
use super::profile::Profile;
use super::replay::Decided;
use super::side::Side;
use crate::limits::PREVIEW_EXAMPLES;

/// Totals are estimates for all traffic.
#[derive(Debug, Serialize)]
pub struct PreviewReport {
    pub evaluated_traces: u64,
    pub sample_rate: f64,
    pub input: PreviewEstimates,
    pub kept: PreviewEstimates,
    pub keep_rate: PreviewEstimates,
    /// In the order of the set.
    pub policies: Vec<PolicyReport>,
    pub current: Current,
    pub diff: Diff,
    /// What the intervals don't cover: a path in the set, and a message.
    #[serde(skip)]
    pub caveats: Vec<(String, &'static str)>,
    #[serde(skip)]
    pub(super) profile: Profile,
}

#[derive(Debug, Serialize)]
pub struct Current {
    pub kept: PreviewEstimates,
}

/// Traces that the draft keeps and the current set drops, and the reverse.
#[derive(Debug, Serialize)]
pub struct Diff {
    pub added: Change,
    pub removed: Change,
}

#[derive(Debug, Serialize)]
pub struct Change {
    #[serde(flatten)]
    pub totals: PreviewEstimates,
    pub examples: Vec<String>,
}

/// For a `drop` policy, read "drops" for "keeps".
#[derive(Debug, Default, Serialize)]
pub struct PolicyReport {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub mode: Mode,
    /// `keep` or `drop`.
    pub action: &'static str,
    /// Its vote is above 0.
    pub matched: PreviewEstimates,
    /// What it keeps as the only keeping policy.
    pub alone: PreviewEstimates,
    /// What the set keeps with it, and not without.
    pub unique: PreviewEstimates,
    /// What the set keeps under its name.
    pub won: PreviewEstimates,
    /// It abstains, because a condition has failed.
    pub errors: PreviewEstimates,
    /// Of `unique`.
    pub examples: Vec<String>,
}

/// A sum, with its newest traces.
#[derive(Default)]
struct Class {
    sum: Sum,
    examples: VecDeque<TraceId>,
}

impl Class {
    /// Counts a trace that `with` keeps and `without` does not.
    fn add_gain(&mut self, trace: &Trace, with: &Decided, without: &Decided, unseen: f64) {
        if with.is_kept && !without.is_kept {
            self.sum.add(trace.size);
            self.examples.push_front(trace.arrival.id);
            self.examples.truncate(PREVIEW_EXAMPLES);
        }
        if with.may_vary || without.may_vary {
            let gain = (with.chance - without.chance).max(0.0);
            self.sum.add_noise(trace.size, gain);
        }
        if with.is_novel && !without.is_novel {
            self.sum.add_unseen(trace.size, unseen);
        }
    }

    fn examples(&self) -> Vec<String> {
        self.examples.iter().map(TraceId::to_string).collect()
    }
}

fn add_kept(sum: &mut Sum, trace: &Trace, decided: &Decided, unseen: f64) {
    if decided.is_kept {
        sum.add(trace.size);
    }
    if decided.may_vary {
        sum.add_noise(trace.size, decided.chance);
    }
    if decided.is_novel {
        sum.add_unseen(trace.size, unseen);
    }
}

#[derive(Default)]
struct Voter {
    policy: u16,
    drops: bool,
    is_enforced: bool,
    is_diversity: bool,
    matched: Sum,
    alone: Sum,
    unique: Class,
    won: Sum,
    errors: Sum,
}

#[derive(Default)]
pub struct Counter {
    rate: f64,
    evaluated: u64,
    input: Sum,
    kept: Sum,
    dropped: Sum,
    current: Sum,
    added: Class,
    removed: Class,
    /// As `Rules::voters` of the draft.
    voters: Vec<Voter>,
    policies: Vec<PolicyReport>,
    caveats: Vec<(String, &'static str)>,
    profile: Profile,
}

impl Counter {
    pub fn new(sides: &[Side], rate: f64, profile: Profile) -> Self {
        let Side {
            set, now, rules, ..
        } = &sides[0];
        let policies = set.policies.iter().map(|policy| PolicyReport {
            name: policy.name.clone(),
            kind: policy.kind.clone(),
            mode: if set.enabled {
                policy.mode_at(*now)
            } else {
                Mode::Off
            },
            action: if policy.kind == "drop" {
                "drop"
            } else {
                "keep"
            },
            ..PolicyReport::default()
        });
        let policies: Vec<PolicyReport> = policies.collect();
        let voter = |(policy, drops)| Voter {
            policy,
            drops,
            is_enforced: policies[usize::from(policy)].mode == Mode::Enforce,
            is_diversity: (rules.learned().iter())
                .any(|one| one.policy == policy && matches!(one.settings, Learned::Diversity(_))),
            ..Voter::default()
        };
        Self {
            rate,
            voters: rules.voters().map(voter).collect(),
            caveats: caveats(&sides[0], &sides[sides.len() - 1], rate),
            policies,
            profile,
            ..Self::default()
        }
    }

    /// For each shape of the sample there may be up to `1 / rate` in all traffic. The estimate assumes one.
    fn unseen(&self) -> f64 {
        1.0 - self.rate
    }

    pub(super) fn count_sets(&mut self, trace: &Trace, draft: &Decided, current: &Decided) {
        let unseen = self.unseen();
        self.evaluated += 1;
        self.input.add(trace.size);
        let dropped = Decided {
            is_kept: !draft.is_kept,
            is_novel: false,
            ..*draft
        };
        add_kept(&mut self.kept, trace, draft, unseen);
        add_kept(&mut self.dropped, trace, &dropped, unseen);
        add_kept(&mut self.current, trace, current, unseen);
        self.added.add_gain(trace, draft, current, unseen);
        self.removed.add_gain(trace, current, draft, unseen);
    }

    pub(super) fn count_votes(
        &mut self,
        trace: &Trace,
        summary: &Summary,
        draft: &Decided,
        votes: impl Iterator<Item = Option<f64>>,
    ) {
        let (unseen, mut is_unwanted) = (self.unseen(), false);
        for (voter, vote) in self.voters.iter_mut().zip(votes) {
            match vote {
                None => voter.errors.add(trace.size),
                Some(0.0) => {}
                Some(_) if voter.is_diversity => {
                    voter.matched.add(trace.size.map(|size| size * self.rate));
                    voter.matched.add_unseen(trace.size, unseen);
                    voter.won.add_unseen(trace.size, unseen);
                }
                Some(_) => {
                    voter.matched.add(trace.size);
                    is_unwanted |= voter.drops && voter.is_enforced;
                }
            }
            if draft.policy != voter.policy || voter.drops {
                continue;
            }
            if voter.is_diversity {
                // The coin would add traces that it wins only in the sample, where more traces are the first of their shape.
                let share = draft.chance.min(self.rate);
                voter.won.add(trace.size.map(|size| size * share));
                voter.won.add_noise(trace.size, share);
            } else {
                add_kept(&mut voter.won, trace, draft, 0.0);
            }
        }
        if !is_unwanted {
            let duration = summary.duration_nanos();
            (self.profile).count(trace.root, duration, trace.has_error, draft.is_kept);
        }
    }

    pub(super) fn count_policy(
        &mut self,
        voter: usize,
        trace: &Trace,
        draft: &Decided,
        alone: &Decided,
        toggled: &Decided,
    ) {
        let unseen = self.unseen();
        let voter = &mut self.voters[voter];
        let (with, without) = match voter.is_enforced {
            true => (draft, toggled),
            false => (toggled, draft),
        };
        if !voter.drops {
            add_kept(&mut voter.alone, trace, alone, unseen);
            return voter.unique.add_gain(trace, with, without, unseen);
        }
        if !alone.is_kept {
            voter.alone.add(trace.size);
        }
        voter.unique.add_gain(trace, without, with, unseen);
        // A verdict names a `drop` policy only if that drops for certain.
        let has_won = draft.policy == voter.policy || (voter.is_enforced && toggled.is_kept);
        if has_won && !draft.is_kept {
            voter.won.add(trace.size);
        }
    }

    /// `traffic`: see `Preview::note_traffic`.
    pub fn finish(mut self, (spans, squares): (f64, f64)) -> PreviewReport {
        let typical = squares / spans.max(1.0);
        let scale = Scale {
            rate: self.rate,
            typical: [1.0, typical, typical * self.input.bytes_per_span()],
            input: self.input,
        };
        for voter in &self.voters {
            let report = &mut self.policies[usize::from(voter.policy)];
            *report = PolicyReport {
                action: if voter.drops { "drop" } else { "keep" },
                matched: scale.totals(&voter.matched),
                alone: scale.totals(&voter.alone),
                unique: scale.totals(&voter.unique.sum),
                won: scale.totals(&voter.won),
                errors: scale.totals(&voter.errors),
                examples: voter.unique.examples(),
                ..std::mem::take(report)
            };
        }
        let change = |class: &Class| Change {
            totals: scale.totals(&class.sum),
            examples: class.examples(),
        };
        PreviewReport {
            evaluated_traces: self.evaluated,
            sample_rate: self.rate,
            input: scale.totals(&self.input),
            kept: scale.totals(&self.kept),
            keep_rate: scale.shares(&self.kept, &self.dropped),
            policies: self.policies,
            current: Current {
                kept: scale.totals(&self.current),
            },
            diff: Diff {
                added: change(&self.added),
                removed: change(&self.removed),
            },
            caveats: self.caveats,
            profile: self.profile,
        }
    }
}

fn caveats(draft: &Side, current: &Side, rate: f64) -> Vec<(String, &'static str)> {
    let mut all = Vec::new();
    for learned in draft.rules.learned() {
        let message = match learned.settings {
            Learned::Diversity(_) if rate < 1.0 => {
                "the preview knows no shapes at its start, which raises the count, and its sample lacks rare shapes, which lowers it"
            }
            Learned::Diversity(_) => {
                "the preview knows no shapes at its start, so over a whole window diversity keeps fewer traces a second"
            }
            Learned::Volumetric(_) => {
                "the preview learns rates from its own traffic, so a sampler keeps about as many traces, but not the same ones"
            }
        };
        all.push((format!("policies[{}]", learned.policy), message));
    }
    if rate < 1.0 && Limiter::new(&draft.rules, 1.0).factors().next().is_some() {
        let message =
            "a sample has rate limits in longer steps, so a sampler may keep less of short bursts";
        all.push(("policies".to_owned(), message));
    }
    let wanted = draft.rules.anomaly_sensitivity();
    if wanted.is_some() && wanted != current.rules.anomaly_sensitivity() {
        let message = "anomaly policies match what the running detection has selected: at the current sensitivity, and nothing if there is none";
        all.push(("policies".to_owned(), message));
    }
    if current.set.enabled && draft.set.head_percentage > current.set.head_percentage {
        let message = "traces that head sampling drops now are not in the preview";
        all.push(("head.percentage".to_owned(), message));
    }
    all
}
