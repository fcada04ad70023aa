//! The settings of a set, and the collector's block.

use std::time::Duration;

use super::policy::{self, ReadPolicy};
use super::reader::Node;
use crate::limits::{MAX_LATE_RETENTION, MAX_NAME_CHARS, MAX_POLICIES, MAX_WAIT, MIN_WAIT};
use crate::problem::Code;
use crate::set::{ANNOTATE, Budget, INVERTED, PolicySet, RANDOMNESS};

const COLLECTOR_WAIT: Duration = Duration::from_secs(30);

const COLLECTOR_KEYS: &[&str] = &[
    "block_on_overflow",
    "decision_cache",
    "decision_wait",
    "decision_wait_after_root_received",
    "drop_pending_traces_on_shutdown",
    "expected_new_traces_per_sec",
    "maximum_trace_size_bytes",
    "num_shards",
    "num_traces",
    "policies",
    "sample_on_first_match",
    "sampling_strategy",
    "tail_storage",
];

/// The set without its policies, and those.
pub(super) fn read<'d>(root: &Node<'d>) -> (PolicySet, Vec<ReadPolicy<'d>>) {
    root.object(PolicySet::KEYS);
    let only = |section: &str, key: &str| {
        let section = root.get(section);
        section.object(&[key]);
        section.get(key)
    };
    let default = PolicySet::default();
    let mut wait = only("decision", "wait").duration(MIN_WAIT..=MAX_WAIT);
    let mut policies = root.get("policies").list(MAX_POLICIES);
    let block = root.get("tail_sampling");
    if block.is_set() && block.object(COLLECTOR_KEYS).is_some() {
        wait = Some(collector_wait(&block.get("decision_wait"), wait));
        check_ignored(&block);
        policies.extend(
            block
                .get("policies")
                .filled_list(MAX_POLICIES - policies.len()),
        );
    }
    let budget = root.get("budget");
    budget.object(&["kept_spans_per_second", "kept_bytes_per_second"]);
    let head = Some(only("head", "percentage")).filter(Node::is_set);
    let retention = only("late", "retention").duration(Duration::ZERO..=MAX_LATE_RETENTION);
    let salt = root.get("hash_salt").text(MAX_NAME_CHARS);
    let set = PolicySet {
        version: root.get("version").count().unwrap_or(default.version),
        enabled: root.get("enabled").boolean().unwrap_or(default.enabled),
        wait: wait.unwrap_or(default.wait),
        budget: Budget {
            kept_spans_per_second: budget.get("kept_spans_per_second").rate(),
            kept_bytes_per_second: budget.get("kept_bytes_per_second").rate(),
        },
        head_percentage: head.and_then(|head| head.positive(100.0)).unwrap_or(100.0),
        late_retention: retention.unwrap_or(default.late_retention),
        randomness: root.get("randomness").word(RANDOMNESS).unwrap_or_default(),
        annotate: root.get("annotate").word(ANNOTATE).unwrap_or_default(),
        keep_on_read: root.get("keep_on_read").boolean().unwrap_or_default(),
        hash_salt: salt.filter(|salt| !salt.is_empty()),
        inverted: root.get("inverted").word(INVERTED),
        policies: Vec::new(),
    };
    (set, policies.iter().filter_map(policy::read).collect())
}

fn collector_wait(node: &Node<'_>, of_set: Option<Duration>) -> Duration {
    let own = node.duration(MIN_WAIT..=MAX_WAIT);
    if own.is_some() && of_set.is_some() && own != of_set {
        node.error(
            Code::Conflict,
            "differs from decision.wait; remove one of them",
        );
    }
    own.or(of_set).unwrap_or(COLLECTOR_WAIT)
}

/// Keys of memory and caches are ignored silently, those that would change decisions with a warning.
fn check_ignored(block: &Node<'_>) {
    for key in ["num_traces", "expected_new_traces_per_sec", "num_shards"] {
        block.get(key).count();
    }
    for key in [
        "block_on_overflow",
        "drop_pending_traces_on_shutdown",
        "sample_on_first_match",
    ] {
        block.get(key).boolean();
    }
    let cache = block.get("decision_cache");
    cache.object(&["sampled_cache_size", "non_sampled_cache_size"]);

    let after_root = block.get("decision_wait_after_root_received");
    if after_root.duration(Duration::ZERO..=Duration::MAX) > Some(Duration::ZERO) {
        after_root.warn(
            Code::NoEffect,
            "has no effect: every trace waits for decision_wait",
        );
    }
    let size = block.get("maximum_trace_size_bytes");
    if size.count() > Some(0) {
        let message = "has no effect: the override max_bytes_per_trace limits the size of traces";
        size.warn(Code::NoEffect, message);
    }
    let strategy = block.get("sampling_strategy");
    if strategy.word(&[("trace-complete", false), ("span-ingest", true)]) == Some(true) {
        strategy.warn(
            Code::NoEffect,
            "has no effect: policies always see the whole trace",
        );
    }
}
