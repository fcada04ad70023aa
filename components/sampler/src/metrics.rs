//! Metrics of tenants, policies and partitions. They change once a step, never for each span.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::{CounterVec, GaugeVec, IntCounterVec};
use vivace_sampling::rates::Voter;
use vivace_sampling::{Learned, Verdict};
use vivace_shards::metrics::{
    BoundedLabel, OVERFLOW, counter_vec, float_counter_vec, float_gauge_vec,
};

use crate::sampler::Sampler;
use crate::stats::NewTraces;
use crate::step::{KeptTrace, Sampled};
use crate::tenant::Compiled;

const RESULTS: [&str; 2] = ["dropped", "kept"];
const OUTCOMES: [&str; 2] = ["match", "no_match"];
const MODES: [&str; 2] = ["enforce", "shadow"];
/// The `policy` of spans that were forwarded without a policy's vote.
pub(crate) const NO_POLICY: &str = "_none";

struct Tenants {
    head_dropped: IntCounterVec,
    input: IntCounterVec,
    early: IntCounterVec,
    revisions: IntCounterVec,
    inconsistent: IntCounterVec,
    conflicting: IntCounterVec,
    traces: IntCounterVec,
    late: IntCounterVec,
    eligible: CounterVec,
    estimated: CounterVec,
    ratio: GaugeVec,
    kept: IntCounterVec,
    errors: IntCounterVec,
    votes: IntCounterVec,
    factor: GaugeVec,
    keys: GaugeVec,
    refused: IntCounterVec,
}

static TENANTS: LazyLock<Tenants> = LazyLock::new(|| {
    let count = |name, help| counter_vec(name, help, &["tenant"]);
    let sum = |name, help| float_counter_vec(name, help, &["tenant"]);
    Tenants {
        head_dropped: count(
            "at_head_dropped_spans_total",
            "Spans that head sampling dropped.",
        ),
        input: count(
            "at_input_spans_total",
            "Spans that the sampler has decided, kept or not.",
        ),
        early: count(
            "at_early_spans_total",
            "Spans of steps that began before the decision wait was over, because memory was short.",
        ),
        revisions: count(
            "at_revisions_total",
            "Dropped traces that a late span brought back.",
        ),
        inconsistent: count(
            "at_inconsistent_thresholds_total",
            "Traces that came with a threshold above their randomness.",
        ),
        conflicting: count(
            "at_conflicting_randomness_total",
            "Parts of a trace that came with another rv than the parts before.",
        ),
        traces: counter_vec(
            "at_traces_total",
            "Traces by their first decision.",
            &["tenant", "result"],
        ),
        late: counter_vec(
            "at_late_spans_total",
            "Spans that were due after the first decision on their trace.",
            &["tenant", "result"],
        ),
        eligible: sum(
            "at_eligible_spans_total",
            "Spans of traces that had a probability above 0 at their first decision.",
        ),
        estimated: sum(
            "at_estimated_spans_total",
            "The estimate of at_eligible_spans_total from the weights of the kept traces.",
        ),
        ratio: float_gauge_vec(
            "at_weight_sum_ratio",
            "Estimated spans divided by eligible spans, since the start. Far from 1 if trace IDs are not random.",
            &["tenant"],
        ),
        kept: counter_vec(
            "at_kept_spans_total",
            "Spans that were forwarded, without the earlier spans of revised traces.",
            &["tenant", "policy"],
        ),
        errors: counter_vec(
            "at_policy_errors_total",
            "Votes in which a policy abstained because a condition failed.",
            &["tenant", "policy"],
        ),
        votes: counter_vec(
            "at_votes_total",
            "Votes of a policy, before limits.",
            &["tenant", "policy", "outcome", "mode"],
        ),
        factor: float_gauge_vec(
            "at_cap_factor",
            "The factor by which a limit lowered probabilities in the last step.",
            &["tenant", "scope"],
        ),
        keys: float_gauge_vec(
            "at_policy_keys",
            "Fingerprints that a diversity policy remembers, or groups of a volumetric policy.",
            &["tenant", "policy"],
        ),
        refused: counter_vec(
            "at_diversity_refused_total",
            "Traces with a fingerprint below its quota that were not kept because of max_percentage or max_keys.",
            &["tenant", "policy"],
        ),
    }
});

/// The label of a tenant.
fn tenant_label(tenant: &str) -> &str {
    static LABEL: BoundedLabel = BoundedLabel::new();
    // Removing a series fails if it does not exist.
    LABEL.admit(tenant, |old| {
        let all = &*TENANTS;
        for counter in [
            &all.head_dropped,
            &all.input,
            &all.early,
            &all.revisions,
            &all.inconsistent,
            &all.conflicting,
        ] {
            let _ = counter.remove_label_values(&[old]);
        }
        for result in RESULTS {
            let _ = all.traces.remove_label_values(&[old, result]);
            let _ = all.late.remove_label_values(&[old, result]);
        }
        let _ = all.eligible.remove_label_values(&[old]);
        let _ = all.estimated.remove_label_values(&[old]);
        let _ = all.ratio.remove_label_values(&[old]);
    })
}

/// The labels of a tenant's policy or limit.
fn policy_labels<'n>(tenant: &'n str, policy: &'n str) -> [&'n str; 2] {
    static LABEL: BoundedLabel = BoundedLabel::new();
    // No tenant has a slash.
    let key = format!("{tenant}/{policy}");
    let admitted = LABEL.admit(&key, |old| {
        let (all, (tenant, policy)) = (&*TENANTS, old.split_once('/').unwrap_or_default());
        let _ = all.kept.remove_label_values(&[tenant, policy]);
        let _ = all.errors.remove_label_values(&[tenant, policy]);
        let _ = all.factor.remove_label_values(&[tenant, policy]);
        let _ = all.keys.remove_label_values(&[tenant, policy]);
        let _ = all.refused.remove_label_values(&[tenant, policy]);
        for (outcome, mode) in OUTCOMES
            .into_iter()
            .flat_map(|outcome| MODES.map(|mode| (outcome, mode)))
        {
            let _ = all
                .votes
                .remove_label_values(&[tenant, policy, outcome, mode]);
        }
    });
    if admitted == key {
        [tenant, policy]
    } else {
        [OVERFLOW; 2]
    }
}

/// Counts spans that head sampling has dropped.
pub fn head_dropped(tenant: &str, spans: u64) {
    TENANTS
        .head_dropped
        .with_label_values(&[tenant_label(tenant)])
        .inc_by(spans);
}

/// What a step has done for one tenant. Pairs are in the order of [`RESULTS`].
#[derive(Default)]
pub(crate) struct Tally {
    pub input: u64,
    pub is_early: bool,
    pub new: NewTraces,
    traces: [u64; 2],
    late: [u64; 2],
    revisions: u64,
    eligible: f64,
    estimated: f64,
    /// By position in [`Sampled::policies`].
    kept: Vec<u64>,
}

impl Tally {
    /// The first vote on a trace.
    pub fn decided(&mut self, spans: u64, verdict: &Verdict) {
        self.traces[usize::from(verdict.kept)] += 1;
        self.new.decided += 1;
        if verdict.chance > 0.0 {
            self.eligible += spans as f64;
            self.estimated += if verdict.kept {
                spans as f64 / verdict.chance
            } else {
                0.0
            };
        }
    }

    /// The due spans of a trace.
    pub fn add(&mut self, spans: u64, is_late: bool, keep: Option<&KeptTrace>) {
        self.late[usize::from(keep.is_some())] += if is_late { spans } else { 0 };
        if let Some(keep) = keep {
            let at = keep.policy as usize;
            self.kept.resize(self.kept.len().max(at + 1), 0);
            self.kept[at] += spans;
            self.revisions += u64::from(keep.is_revised);
        }
    }
}

/// `sampled`: None if the tenant has no policies.
pub(crate) fn report(name: &str, tally: &Tally, sampled: Option<(&Sampled, &Compiled)>) {
    let (all, tenant) = (&*TENANTS, [tenant_label(name)]);
    let kept = |policy, spans| {
        all.kept
            .with_label_values(&policy_labels(name, policy))
            .inc_by(spans)
    };
    all.input.with_label_values(&tenant).inc_by(tally.input);
    let Some((sampled, compiled)) = sampled else {
        return kept(NO_POLICY, tally.input);
    };
    for (policy, spans) in sampled.policies.iter().zip(&tally.kept) {
        kept(if policy.is_empty() { NO_POLICY } else { policy }, *spans);
    }
    let counts = compiled.rules.take_counts();
    for (counter, count) in [
        (&all.early, if tally.is_early { tally.input } else { 0 }),
        (&all.revisions, tally.revisions),
        (&all.inconsistent, counts.inconsistent_thresholds),
        (&all.conflicting, counts.conflicting_randomness),
    ] {
        counter.with_label_values(&tenant).inc_by(count);
    }
    for (at, result) in RESULTS.into_iter().enumerate() {
        all.traces
            .with_label_values(&[tenant[0], result])
            .inc_by(tally.traces[at]);
        all.late
            .with_label_values(&[tenant[0], result])
            .inc_by(tally.late[at]);
    }
    let (eligible, estimated) = (
        all.eligible.with_label_values(&tenant),
        all.estimated.with_label_values(&tenant),
    );
    eligible.inc_by(tally.eligible);
    estimated.inc_by(tally.estimated);
    if eligible.get() > 0.0 {
        all.ratio
            .with_label_values(&tenant)
            .set(estimated.get() / eligible.get());
    }
    for policy in &counts.policies {
        let [tenant, label] = policy_labels(name, &policy.name);
        let mode = MODES[usize::from(policy.mode == vivace_sampling::Mode::Shadow)];
        for (outcome, count) in OUTCOMES.into_iter().zip([policy.matched, policy.unmatched]) {
            all.votes
                .with_label_values(&[tenant, label, outcome, mode])
                .inc_by(count);
        }
        all.errors
            .with_label_values(&[tenant, label])
            .inc_by(policy.errors);
    }
    let usage = compiled.learned.voter.iter().flat_map(Voter::usage);
    for (policy, usage) in compiled.rules.learned().iter().zip(usage) {
        let labels = policy_labels(name, &policy.name);
        all.keys.with_label_values(&labels).set(usage.keys as f64);
        if matches!(policy.settings, Learned::Diversity(_)) {
            all.refused.with_label_values(&labels).inc_by(usage.refused);
        }
    }
    for (scope, factor) in compiled.limiter.factors() {
        all.factor
            .with_label_values(&policy_labels(name, scope))
            .set(factor);
    }
}

pub(crate) struct Gauges {
    pub state_bytes: u64,
    pub undecided: u64,
    pub keeps: u64,
    pub recent_bytes: u64,
    pub recent: Duration,
    pub retention: Duration,
}

/// The gauges of a partition, for as long as this process samples it.
pub struct PartitionMetrics {
    partition: [String; 1],
    state: [GaugeVec; 6],
    lag: GaugeVec,
}

impl PartitionMetrics {
    pub fn new(partition: u32) -> Self {
        let gauge = |name, help| float_gauge_vec(name, help, &["partition"]);
        Self {
            partition: [partition.to_string()],
            state: [
                gauge(
                    "at_state_bytes",
                    "Memory of trace summaries, the decision index and the index of recent spans.",
                ),
                gauge(
                    "at_undecided_traces",
                    "Traces that wait for their first decision.",
                ),
                gauge("at_index_entries", "Kept traces in the decision index."),
                gauge(
                    "at_recent_bytes",
                    "Size of the recent and the undecided spans.",
                ),
                gauge(
                    "at_recent_seconds",
                    "Age of the oldest span that can be found by ID or brought back.",
                ),
                gauge(
                    "at_decision_retention_seconds",
                    "Age of the oldest keep in the decision index.",
                ),
            ],
            lag: gauge(
                "at_partition_lag_seconds",
                "How far the sampler is behind the adaptive log. It grows while decisions can't be written or forwarded.",
            ),
        }
    }

    pub fn show(&self, sampler: &Sampler) {
        let own = sampler.gauges();
        let counts =
            [own.state_bytes, own.undecided, own.keeps, own.recent_bytes].map(|count| count as f64);
        let ages = [own.recent, own.retention].map(|age| age.as_secs_f64());
        for (gauge, value) in self.state.iter().zip(counts.into_iter().chain(ages)) {
            gauge.with_label_values(&self.partition).set(value);
        }
    }

    pub fn show_lag(&self, lag: Duration) {
        self.lag
            .with_label_values(&self.partition)
            .set(lag.as_secs_f64());
    }
}

impl Drop for PartitionMetrics {
    fn drop(&mut self) {
        for gauge in self.state.iter().chain([&self.lag]) {
            // Fails if it was never shown.
            let _ = gauge.remove_label_values(&self.partition);
        }
    }
}
