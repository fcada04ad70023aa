//! The policies of one tenant, with the settings that they share.

use std::time::Duration;

use serde_json::{Value, json};

use crate::document;
use crate::policy::{Mode, Policy, number, rates};
use crate::problem::Problem;

/// A tenant's policy set. The default has no policies and is not active.
#[derive(Clone, Debug, PartialEq)]
pub struct PolicySet {
    /// Set by the server; 0 for a set that was never stored.
    pub version: u64,
    /// False: everything passes, and the policies stay.
    pub enabled: bool,
    /// `decision.wait`: from the first span of a trace to its decision.
    pub wait: Duration,
    pub budget: Budget,
    /// `head.percentage`: 100 is no head sampling.
    pub head_percentage: f64,
    /// `late.retention`: how long a keep is remembered.
    pub late_retention: Duration,
    pub randomness: Randomness,
    pub annotate: Annotate,
    /// A lookup by ID pins a dropped or undecided trace.
    pub keep_on_read: bool,
    /// None: that of the `probabilistic` policies, else the collector's default.
    pub hash_salt: Option<String>,
    pub inverted: Option<Inverted>,
    pub policies: Vec<Policy>,
}

/// The most that all policies keep together, on average. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Budget {
    pub kept_spans_per_second: f64,
    pub kept_bytes_per_second: f64,
}

/// Where the randomness of a trace comes from, unless it has `rv` or was sampled before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Randomness {
    /// The collector's hash of salt and id.
    #[default]
    Auto,
    /// The last 7 bytes of the id.
    TraceId,
    /// A hash that spreads ids of any kind. It is written as `rv`.
    Hash,
}

/// Which kept spans get the attribute `at.policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Annotate {
    #[default]
    Root,
    All,
    None,
}

/// What `invert_match` means in a policy at the top level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inverted {
    /// A trace with a matching value is dropped, as in collectors before 0.144.
    Veto,
    /// A trace without a matching value is kept.
    Vote,
}

/// A valid set, and what its author should know.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    pub set: PolicySet,
    pub warnings: Vec<Problem>,
}

impl Default for PolicySet {
    fn default() -> Self {
        Self {
            version: 0,
            enabled: true,
            wait: Duration::from_secs(10),
            budget: Budget::default(),
            head_percentage: 100.0,
            late_retention: Duration::from_secs(2 * 60 * 60),
            randomness: Randomness::default(),
            annotate: Annotate::default(),
            keep_on_read: false,
            hash_salt: None,
            inverted: None,
            policies: Vec::new(),
        }
    }
}

impl PolicySet {
    /// The keys at the top level of a document.
    pub const KEYS: &[&str] = &[
        "version",
        "enabled",
        "decision",
        "budget",
        "head",
        "late",
        "randomness",
        "annotate",
        "keep_on_read",
        "hash_salt",
        "inverted",
        "keep",
        "policies",
        "tail_sampling",
    ];

    /// Reads and checks a document: an object with `KEYS`. `tail_sampling` is the collector's block; its policies and its wait
    /// become those of the set. `keep` adds [`crate::default_policies`], except those whose names are taken. Numbers and booleans may be written as text, and null is the same as a missing key.
    pub fn from_value(value: &Value) -> Result<Checked, Vec<Problem>> {
        document::read_set(value)
    }

    /// The API's form. `from_value` reads it back as an equal set.
    pub fn to_value(&self) -> Value {
        let mut out = json!({
            "version": self.version,
            "enabled": self.enabled,
            "decision": {"wait": duration(self.wait)},
            "head": {"percentage": number(self.head_percentage)},
            "late": {"retention": duration(self.late_retention)},
            "randomness": word(RANDOMNESS, self.randomness),
            "annotate": word(ANNOTATE, self.annotate),
            "policies": self.policies.iter().map(Policy::to_value).collect::<Value>(),
        });
        let budget = rates([
            ("kept_spans_per_second", self.budget.kept_spans_per_second),
            ("kept_bytes_per_second", self.budget.kept_bytes_per_second),
        ]);
        let optional = [
            ("budget", budget),
            ("keep_on_read", self.keep_on_read.then_some(true.into())),
            ("hash_salt", self.hash_salt.as_deref().map(Value::from)),
            ("inverted", self.inverted.map(|one| word(INVERTED, one))),
        ];
        for (key, value) in optional {
            if let Some(value) = value {
                out[key] = value;
            }
        }
        out
    }

    /// Checks a set that was edited in code, and returns its warnings. Give new policies their ids first: `invert_match` needs
    /// `inverted` only in policies without one, which come from files.
    pub fn check(&self) -> Result<Vec<Problem>, Vec<Problem>> {
        Self::from_value(&self.to_value()).map(|checked| checked.warnings)
    }

    /// Whether the tenant's spans are sampled at a time in Unix seconds. If only `drop` policies are left, the set stays active
    /// and keeps whatever they don't drop.
    pub fn is_active(&self, now: u64) -> bool {
        let is_enforced = |policy: &Policy| policy.mode_at(now) == Mode::Enforce;
        self.enabled && (self.head_percentage < 100.0 || self.policies.iter().any(is_enforced))
    }

    /// The first time after `now` at which a policy expires: `Rules` must be compiled again then.
    pub fn next_expiry(&self, now: u64) -> Option<u64> {
        let live = self.policies.iter();
        let live = live.filter(|policy| policy.mode_at(now) != Mode::Off);
        live.filter_map(|policy| policy.expires_at).min()
    }
}

pub(crate) const RANDOMNESS: &[(&str, Randomness)] = &[
    ("auto", Randomness::Auto),
    ("trace_id", Randomness::TraceId),
    ("hash", Randomness::Hash),
];
pub(crate) const ANNOTATE: &[(&str, Annotate)] = &[
    ("root", Annotate::Root),
    ("all", Annotate::All),
    ("none", Annotate::None),
];
pub(crate) const INVERTED: &[(&str, Inverted)] =
    &[("veto", Inverted::Veto), ("vote", Inverted::Vote)];

fn word<T: PartialEq>(words: &[(&str, T)], value: T) -> Value {
    let found = words.iter().find(|(_, of)| *of == value);
    found.map(|(word, _)| *word).into()
}

/// As Go prints it.
pub(crate) fn duration(value: Duration) -> String {
    vivace_traceql::text::go_duration(i64::try_from(value.as_nanos()).unwrap_or(i64::MAX))
}
