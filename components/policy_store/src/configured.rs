//! Sets from files: `adaptive_traces`, then `overrides.defaults.adaptive_traces`, then a tenant's entry in the overrides.
//!
//! Each layer replaces single keys of the one below. `keep`, `policies` and `tail_sampling` count as one key, except that `keep`
//! alone over another `keep` changes only the percentage.

use std::borrow::Cow;

use serde_json::Value;
use vivace_config::blocks::adaptive_traces::SamplingSet;
use vivace_config::types::mark_of;
use vivace_config::yaml::Value::Scalar;
use vivace_config::yaml::{Mark, Node};
use vivace_config::{Config, LimitSource, Problem, Problems, TenantFile, TenantLimits, Warning};
use vivace_sampling::PolicySet;

use crate::effective::PolicySource;

const POLICY_KEYS: [&str; 3] = ["keep", "policies", "tail_sampling"];

/// The set of tenants without a layer of their own.
pub struct Defaults(Value);

impl Defaults {
    pub fn of(config: &Config) -> Self {
        let below = with_defaults(config, config.adaptive_traces.set.document());
        Self(overlay(below, &config.overrides.defaults.adaptive_traces))
    }

    /// The document of a tenant with these limits.
    pub fn document(&self, limits: &TenantLimits) -> (Cow<'_, Value>, PolicySource) {
        let own = &limits.limits.adaptive_traces;
        if limits.source == LimitSource::Defaults || own.is_unset() {
            return (Cow::Borrowed(&self.0), PolicySource::Configuration);
        }
        (
            Cow::Owned(overlay(self.0.clone(), own)),
            PolicySource::Overrides,
        )
    }
}

/// With the gateway on, `at.policy` is stamped only if a set asks for it: the winning policy may have matched a span that the reader
/// must not see.
pub fn with_defaults(config: &Config, mut document: Value) -> Value {
    if config.gateway.enabled
        && let Value::Object(keys) = &mut document
    {
        keys.entry("annotate").or_insert("none".into());
    }
    document
}

fn overlay(mut below: Value, layer: &SamplingSet) -> Value {
    let layer = layer.document();
    let has_keep = below.get("keep").is_some();
    let replaces = |key: &&str| layer.get(key).is_some() && !(has_keep && *key == "keep");
    let mut remove = |section: &str, key: &str| {
        if let Some(Value::Object(section)) = below.pointer_mut(section) {
            section.remove(key);
        }
    };
    if POLICY_KEYS.iter().any(replaces) {
        POLICY_KEYS.iter().for_each(|key| remove("", key));
    }
    // The wait has two names.
    if layer.pointer("/tail_sampling/decision_wait").is_some() {
        remove("", "decision");
    }
    if layer.get("decision").is_some() {
        remove("/tail_sampling", "decision_wait");
    }
    merge(&mut below, layer);
    below
}

/// Objects are merged key by key; anything else is replaced.
pub fn merge(below: &mut Value, layer: Value) {
    match (below, layer) {
        (Value::Object(below), Value::Object(layer)) => {
            for (key, value) in layer {
                merge(below.entry(key).or_insert(Value::Null), value);
            }
        }
        (below, layer) => *below = layer,
    }
}

/// Checks the sets in the configuration file with this name. Returns their warnings.
pub fn check_config(config: &Config, file: &str) -> Result<Vec<Warning>, Problems> {
    let mut findings = Findings::default();
    let root = &config.adaptive_traces.set;
    findings.check("adaptive_traces", root, Value::Null);
    // Else the same problems would be reported twice.
    if findings.problems.is_empty() {
        let layer = &config.overrides.defaults.adaptive_traces;
        findings.check("overrides.defaults.adaptive_traces", layer, root.document());
    }
    findings.finish(file)
}

/// Checks the sets in the overrides file with this name; a `vivace_tenants::ExtraCheck`.
pub fn check_overrides(
    config: &Config,
    overrides: &TenantFile,
    file: &str,
) -> Result<Vec<Warning>, Problems> {
    let Defaults(defaults) = Defaults::of(config);
    let mut findings = Findings::default();
    for (tenant, limits) in &overrides.entries {
        if !limits.adaptive_traces.is_unset() {
            let path = format!("overrides.{tenant}.adaptive_traces");
            findings.check(&path, &limits.adaptive_traces, defaults.clone());
        }
    }
    findings.finish(file)
}

#[derive(Default)]
struct Findings {
    problems: Vec<Problem>,
    warnings: Vec<Warning>,
}

impl Findings {
    fn check(&mut self, prefix: &str, layer: &SamplingSet, below: Value) {
        if layer.is_unset() {
            return;
        }
        let node = layer.node();
        let locate = |found: vivace_sampling::Problem| {
            let column = found.column.map(|column| format!("column {column}: "));
            let mark = mark_of(&node, &found.path);
            Problem {
                mark: if mark.line > 0 {
                    mark
                } else {
                    first_mark(&node).unwrap_or_default()
                },
                path: [prefix, &found.path]
                    .join(".")
                    .trim_end_matches('.')
                    .to_owned(),
                message: format!(
                    "{}{} ({})",
                    column.unwrap_or_default(),
                    found.message,
                    found.code
                ),
            }
        };
        if let Some(Scalar(keep)) = node.get("keep").map(|keep| &keep.value)
            && keep.text.trim().parse::<f64>().is_ok()
        {
            let number = keep.text.trim();
            self.warnings.push(Warning {
                message: format!("{prefix}.keep"),
                explain: format!("{number} has no unit, and is read as {number}%"),
            });
        }
        match PolicySet::from_value(&overlay(below, layer)) {
            Ok(checked) => self
                .warnings
                .extend(
                    checked
                        .warnings
                        .into_iter()
                        .map(locate)
                        .map(|found| Warning {
                            message: match found.mark.line {
                                0 => found.path,
                                line => format!("{} (line {line})", found.path),
                            },
                            explain: found.message,
                        }),
                ),
            Err(problems) => self.problems.extend(problems.into_iter().map(locate)),
        }
    }

    fn finish(mut self, file: &str) -> Result<Vec<Warning>, Problems> {
        if self.problems.is_empty() {
            return Ok(self.warnings);
        }
        self.problems.sort_by_key(|problem| problem.mark);
        Err(Problems {
            source: file.to_owned(),
            list: self.problems,
            mended: String::new(),
        })
    }
}

/// For problems of the whole set, and of inherited keys.
fn first_mark(node: &Node) -> Option<Mark> {
    match node.mark.line {
        0 => node
            .entries()
            .iter()
            .filter_map(|entry| first_mark(&entry.value))
            .min(),
        _ => Some(node.mark),
    }
}
