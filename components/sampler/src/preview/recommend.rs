//! The rules behind recommendations. Each looks at a set and at its preview, and proposes policies or nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use vivace_sampling::operations::quoted;
use vivace_sampling::{Code, Mode, Policy, PolicySet, default_policies};
use vivace_sort::ColdSort;

use super::profile::Root;
use super::report::{PolicyReport, PreviewReport};
use crate::limits::{CONCLUSIVE_TRACES, RECOMMENDED_CONDITIONS};

/// What a first set keeps, and what a set that keeps too much is lowered to.
const TARGET_PERCENTAGE: f64 = 5.0;
/// The lowest floor that is proposed.
const FLOOR_PERCENTAGE: f64 = 1.0;
/// A set keeps too much above this share, at this many traces a second.
const HIGH_SHARE: f64 = 0.2;
const HIGH_RATE: f64 = 1000.0;
/// A trace is slow at this multiple of its service's 99th percentile, and never below a minimum.
const SLOW_FACTOR: f64 = 1.5;
const SLOW_MIN_MILLIS: u64 = 10;
/// The share of traces that are probes, and of operations without a kept trace, above which something is proposed.
const NOTABLE_SHARE: f64 = 0.05;
/// A policy dominates if it alone accounts for this share of the kept bytes, and keeps this share of all traces.
const DOMINANT_BYTES: f64 = 0.5;
const DOMINANT_TRACES: f64 = 0.1;

/// Last segments of the paths of probes, and words that mean a probe only as the whole path.
const PROBE_SEGMENTS: [&str; 9] = [
    "health",
    "healthz",
    "healthy",
    "healthcheck",
    "ready",
    "readyz",
    "readiness",
    "livez",
    "liveness",
];
const PROBE_PATHS: [&str; 4] = ["live", "ping", "metrics", "grpc.health.v1.health/check"];

#[derive(Clone, Debug, PartialEq)]
pub struct Recommendation {
    pub rule: &'static str,
    pub message: String,
    /// Policy documents. One with an `id` changes that policy.
    pub policies: Vec<Value>,
}

type Proposal = Option<(String, Vec<Value>)>;

struct Facts<'f> {
    set: &'f PolicySet,
    report: &'f PreviewReport,
    traces_per_second: f64,
    now: u64,
}

/// `report`: a preview of `set` over so many seconds. `now`: Unix seconds. Each result is valid for the set by itself.
pub fn recommend(
    set: &PolicySet,
    report: &PreviewReport,
    seconds: f64,
    now: u64,
) -> Vec<Recommendation> {
    let facts = Facts {
        set,
        report,
        traces_per_second: report.input.traces.value / seconds.max(1.0),
        now,
    };
    let proposals = match set.policies.is_empty() {
        true if set.enabled => vec![("first_set", facts.first_set())],
        false if set.is_active(now) => vec![
            ("diversity", facts.diversity()),
            ("slow", facts.slow()),
            ("probes", facts.probes()),
            ("limit", facts.limit()),
            ("volume", facts.volume()),
            ("floor", facts.floor()),
            ("errors", facts.errors()),
        ],
        _ => Vec::new(),
    };
    let valid = proposals.into_iter().filter_map(|(rule, proposal)| {
        let (message, policies) = proposal.filter(|(_, policies)| fits(set, policies))?;
        Some(Recommendation {
            rule,
            message,
            policies,
        })
    });
    valid.collect()
}

/// A set may be at its limit of policies or conditions.
fn fits(set: &PolicySet, policies: &[Value]) -> bool {
    let mut set = set.clone();
    for document in policies {
        let Ok(policy) = Policy::from_value(document) else {
            return false;
        };
        set.policies
            .retain(|old| policy.id.is_none() || old.id != policy.id);
        set.policies.push(policy);
    }
    set.check().is_ok()
}

/// Whether some text in a body has one of these words.
fn mentions(value: &Value, words: &[&str]) -> bool {
    match value {
        Value::String(text) => {
            let text = text.to_lowercase();
            words.iter().any(|word| text.contains(word))
        }
        Value::Array(list) => list.iter().any(|one| mentions(one, words)),
        Value::Object(keys) => keys.values().any(|one| mentions(one, words)),
        _ => false,
    }
}

fn percent(share: f64) -> String {
    format!("{:.1}%", 100.0 * share)
}

/// Upwards, to two significant digits, so that a threshold does not change with each analysis.
fn round_up(number: u64) -> u64 {
    let unit = 10_u64.pow(number.max(10).ilog10() - 1);
    number.div_ceil(unit) * unit
}

fn is_probe(text: &str) -> bool {
    let path = text.rsplit(' ').next().unwrap_or_default();
    let path = path.trim_matches('/').to_lowercase();
    let last = path.rsplit('/').next().unwrap_or_default();
    text.contains('/') && (PROBE_SEGMENTS.contains(&last) || PROBE_PATHS.contains(&&*path))
}

/// The field and the value that mark a root as a probe.
fn probe_of(root: &Root) -> Option<(String, &str)> {
    if is_probe(&root.name) {
        return Some(("name".to_owned(), &root.name));
    }
    let (key, path) = root.path.as_ref().filter(|(_, path)| is_probe(path))?;
    Some((format!("span.{key}"), path))
}

/// A change of a policy, without the fields that stay as they are.
fn update(policy: &Policy) -> Value {
    json!({"id": policy.id, "name": policy.name, "type": policy.kind, "body": policy.body})
}

impl Facts<'_> {
    fn is_conclusive(&self) -> bool {
        self.report.evaluated_traces >= CONCLUSIVE_TRACES
    }

    fn warns(&self, code: Code) -> bool {
        let warnings = self.set.check().unwrap_or_default();
        warnings.iter().any(|warning| warning.code == code)
    }

    /// Shadow policies count: somebody is trying one already.
    fn has_policy_on(&self, words: &[&str]) -> bool {
        self.set.policies.iter().any(|policy| {
            let is_about = words.contains(&&*policy.kind) || mentions(&policy.body, words);
            is_about && policy.kind != "drop" && policy.mode_at(self.now) != Mode::Off
        })
    }

    /// Under a name that is free.
    fn new_policy(&self, mut policy: Value) -> Value {
        let base = policy["name"].as_str().unwrap_or_default().to_owned();
        let mut number = 1;
        while (self.set.policies.iter()).any(|old| policy["name"] == *old.name) {
            number += 1;
            policy["name"] = format!("{base}-{number}").into();
        }
        policy
    }

    fn default_policy(&self, kind: &str) -> Option<Value> {
        let mut defaults = default_policies(TARGET_PERCENTAGE).into_iter();
        Some(self.new_policy(defaults.find(|policy| policy["type"] == kind)?))
    }

    fn enforced(&self) -> impl Iterator<Item = (&Policy, &PolicyReport)> {
        let all = self.set.policies.iter().zip(&self.report.policies);
        all.filter(|(_, report)| report.mode == Mode::Enforce && report.action == "keep")
    }

    fn first_set(&self) -> Proposal {
        let mut policies = default_policies(TARGET_PERCENTAGE);
        let mut message = format!(
            "Turn sampling on, and keep about {TARGET_PERCENTAGE}% of traces: errors, anomalies, every shape of trace, and a weighted sample of the rest. All other traces will be dropped."
        );
        if self.is_conclusive() {
            let errors = self.report.profile.errors as f64 / self.report.evaluated_traces as f64;
            message += &format!(
                " Recent traffic is {:.1} traces a second, {} of them with errors.",
                self.traces_per_second,
                percent(errors)
            );
        }
        for (text, more) in [self.slow_policy(), self.probes()].into_iter().flatten() {
            message += &format!(" {text}");
            policies.extend(more);
        }
        Some((message, policies))
    }

    fn errors(&self) -> Proposal {
        let (errors, kept) = (self.report.profile.errors, self.report.profile.kept_errors);
        if self.has_policy_on(&["error"]) || self.warns(Code::KeepsEverything) {
            return None;
        }
        let message = match errors {
            0 => "Keep traces with errors, up to a limit: no policy looks for them.".to_owned(),
            _ if kept == errors => return None,
            _ => format!(
                "Keep traces with errors, up to a limit: {} of them are dropped now.",
                percent(1.0 - kept as f64 / errors as f64)
            ),
        };
        Some((message, vec![self.default_policy("status_code")?]))
    }

    fn floor(&self) -> Proposal {
        let body = json!({"sampling_percentage": FLOOR_PERCENTAGE});
        let policy = json!({"name": "floor", "type": "probabilistic", "body": body});
        let message = format!(
            "Keep {FLOOR_PERCENTAGE}% of all traces as a baseline: traces that no policy matches are missing from TraceQL metrics now."
        );
        self.warns(Code::NoFloor)
            .then(|| (message, vec![self.new_policy(policy)]))
    }

    fn slow(&self) -> Proposal {
        let has_one = self.has_policy_on(&["latency", "duration", "end_time"]);
        self.slow_policy()
            .filter(|_| !has_one && !self.warns(Code::KeepsEverything))
    }

    fn slow_policy(&self) -> Proposal {
        let mut services: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let roots = self.report.profile.roots.iter();
        for root in roots.filter(|root| probe_of(root).is_none() && !root.service.is_empty()) {
            let durations = services.entry(&root.service).or_default();
            durations.extend(&root.durations);
        }
        let mut services = Vec::from_iter(services);
        services.retain(|(_, durations)| durations.len() as u64 >= CONCLUSIVE_TRACES);
        services.cold_sort_by_key(|(_, durations)| std::cmp::Reverse(durations.len()));
        services.truncate(RECOMMENDED_CONDITIONS);
        let thresholds = services.into_iter().map(|(service, mut durations)| {
            let rank = (durations.len() * 99).div_ceil(100) - 1;
            let millis = *durations.select_nth_unstable(rank).1 as f64 * SLOW_FACTOR / 1e6;
            (service, round_up(millis.ceil() as u64).max(SLOW_MIN_MILLIS))
        });
        let mut thresholds: Vec<(&str, u64)> = thresholds.collect();
        let (busiest, millis) = *thresholds.first()?;
        let message = format!(
            "Keep traces that take over {SLOW_FACTOR} times the 99th percentile of their root service, such as {millis} ms for {busiest}."
        );
        thresholds.cold_sort();
        let filter = |(service, millis): (&str, u64)| {
            let service = quoted(service);
            format!("{{ trace:rootService = {service} && trace:duration > {millis}ms }}")
        };
        let filters: Vec<String> = thresholds.into_iter().map(filter).collect();
        let policy = json!({
            "name": "slow",
            "type": "traceql_condition",
            "body": {"query": filters.join(" || ")},
            "limit": {"percentage": FLOOR_PERCENTAGE},
        });
        Some((message, vec![self.new_policy(policy)]))
    }

    fn probes(&self) -> Proposal {
        let mut probes: BTreeMap<(String, &str), u64> = BTreeMap::new();
        for root in &self.report.profile.roots {
            if let Some(probe) = probe_of(root) {
                *probes.entry(probe).or_default() += root.durations.len() as u64 - root.errors;
            }
        }
        let mut probes = Vec::from_iter(probes.into_iter().filter(|(_, count)| *count > 0));
        probes.cold_sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        probes.truncate(RECOMMENDED_CONDITIONS);
        let count: u64 = probes.iter().map(|(_, count)| count).sum();
        let share = count as f64 / self.report.evaluated_traces.max(1) as f64;
        if !self.is_conclusive() || share <= NOTABLE_SHARE {
            return None;
        }
        let message = format!(
            "Drop health checks and scrapes that succeed, such as {}: they are {} of all traces. TraceQL metrics will not count them.",
            probes.first()?.0.1,
            percent(share)
        );
        let test =
            |((field, value), _): &((String, &str), u64)| format!("{field} = {}", quoted(value));
        let tests = Vec::from_iter(probes.iter().map(test).collect::<BTreeSet<_>>());
        let query = format!("{{ nestedSetParent < 0 && ({}) }}", tests.join(" || "));
        let failed = json!({"type": "status_code", "body": {"status_codes": ["ERROR"]}});
        let children = json!([
            {"type": "traceql_condition", "body": {"query": query}},
            {"type": "not", "body": {"not_sub_policy": failed}},
        ]);
        let policy =
            json!({"name": "probes", "type": "drop", "body": {"drop_sub_policy": children}});
        Some((message, vec![self.new_policy(policy)]))
    }

    fn diversity(&self) -> Proposal {
        let roots = self.report.profile.roots.iter();
        let roots: Vec<&Root> = roots.filter(|root| !root.durations.is_empty()).collect();
        // In a sample, an operation can lack kept traces only because they were not drawn.
        let needed = (1.0 / self.report.sample_rate).round() as usize;
        let is_missed = |root: &&&Root| root.kept == 0 && root.durations.len() >= needed;
        let missed = roots.iter().filter(is_missed).count();
        if !self.is_conclusive()
            || self.has_policy_on(&["diversity"])
            || missed as f64 <= NOTABLE_SHARE * roots.len() as f64
        {
            return None;
        }
        let message = format!(
            "Keep a trace of every shape: {missed} of {} root operations have no kept trace in recent traffic.",
            roots.len()
        );
        Some((message, vec![self.default_policy("diversity")?]))
    }

    fn volume(&self) -> Proposal {
        let PreviewReport { input, kept, .. } = self.report;
        let share = kept.traces.value / input.traces.value.max(1.0);
        if !self.is_conclusive() || share <= HIGH_SHARE || self.traces_per_second <= HIGH_RATE {
            return None;
        }
        let percentage = |policy: &Policy| {
            let value = &policy.body["sampling_percentage"];
            value.as_f64().or_else(|| value.as_str()?.parse().ok())
        };
        let floors = self.enforced();
        let floors = floors.filter_map(|(policy, own)| Some((policy, own, percentage(policy)?)));
        let (policy, own, old) = floors.max_by(|a, b| a.2.total_cmp(&b.2))?;
        let others = 100.0 * (share - own.unique.traces.value / input.traces.value);
        let new = match &*policy.kind {
            "volumetric" => TARGET_PERCENTAGE,
            _ => (100.0 * (TARGET_PERCENTAGE - others) / (100.0 - others).max(1.0)).round(),
        };
        let new = new.max(FLOOR_PERCENTAGE);
        let message = format!(
            "Lower {:?} from {old}% to {new}%: the set keeps {} of {:.0} traces a second.",
            policy.name,
            percent(share),
            self.traces_per_second
        );
        let mut document = update(policy);
        document["body"]["sampling_percentage"] = new.into();
        (old > TARGET_PERCENTAGE).then(|| (message, vec![document]))
    }

    fn limit(&self) -> Proposal {
        // These state their volume, or bound it themselves.
        const BOUNDED: [&str; 8] = [
            "always_sample",
            "probabilistic",
            "volumetric",
            "rate_limiting",
            "bytes_limiting",
            "composite",
            "diversity",
            "anomaly",
        ];
        let PreviewReport { input, kept, .. } = self.report;
        let bytes = |own: &PolicyReport| own.unique.bytes.value / kept.bytes.value.max(1.0);
        let traces = |own: &PolicyReport| own.alone.traces.value / input.traces.value.max(1.0);
        let (policy, own) = self.enforced().find(|(policy, own)| {
            let is_bounded = policy.limit.is_set()
                || BOUNDED.contains(&&*policy.kind)
                || mentions(&policy.body, &BOUNDED);
            !is_bounded && bytes(own) > DOMINANT_BYTES && traces(own) > DOMINANT_TRACES
        })?;
        let message = format!(
            "Limit {:?} to {TARGET_PERCENTAGE}% of all traces: it keeps {} of them, and alone accounts for {} of the kept bytes. Weights keep its counts unbiased.",
            policy.name,
            percent(traces(own)),
            percent(bytes(own))
        );
        let mut document = update(policy);
        document["limit"] = json!({"percentage": TARGET_PERCENTAGE});
        self.is_conclusive().then(|| (message, vec![document]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_told_from_routes_of_the_business() {
        let probes = [
            "GET /healthz",
            "/actuator/health/",
            "GET /-/ready",
            "/metrics",
        ];
        assert!(probes.into_iter().all(is_probe));
        assert!(is_probe("grpc.health.v1.Health/Check"));
        let others = [
            "ready",
            "GET /shows/live",
            "/api/metrics",
            "/health/plans",
            "",
        ];
        assert!(!others.into_iter().any(is_probe));
    }
}
