//! Anomaly detection as the API of policies shows it: the switch in `/config`, and open episodes as temporary policies.

use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};
use vivace_sampling::{Code, Mode, Policy, PolicySet};

use crate::refusal::PolicyApiError;

/// Of the ID of a temporary policy, before that of its episode.
pub const TEMPORARY_PREFIX: &str = "anomaly-";

/// The switch as Grafana's client has it.
const INVERSE_KEY: &str = "disable_anomaly_policies";

/// The policies that samplers make of open episodes. They are in no stored set.
pub trait TemporaryPolicies {
    fn list<'a>(
        &'a self,
        tenant: &'a str,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>, PolicyApiError>>;

    fn remove<'a>(
        &'a self,
        tenant: &'a str,
        episode: &'a str,
    ) -> LocalBoxFuture<'a, Result<(), PolicyApiError>>;
}

/// It is an `anomaly` policy, or has one inside.
fn is_anomaly(policy: &Policy) -> bool {
    fn has_one(value: &Value) -> bool {
        match value {
            Value::Object(keys) => {
                keys.get("type").is_some_and(|kind| kind == "anomaly") || keys.values().any(has_one)
            }
            Value::Array(items) => items.iter().any(has_one),
            _ => false,
        }
    }
    policy.kind == "anomaly" || has_one(&policy.body)
}

/// `now` is in Unix seconds.
pub fn detects_anomalies(set: &PolicySet, now: u64) -> bool {
    let mut policies = set.policies.iter();
    policies.any(|policy| policy.mode_at(now) != Mode::Off && is_anomaly(policy))
}

pub(crate) fn switches(set: &PolicySet, now: u64) -> [(String, Value); 2] {
    let is_on = detects_anomalies(set, now);
    [
        ("anomaly".to_owned(), json!({"enabled": is_on})),
        (INVERSE_KEY.to_owned(), (!is_on).into()),
    ]
}

/// Takes the switches out of settings, and returns the policies to replace or add. A client that sends back what it has read
/// changes only one of the two.
pub(crate) fn take_switches(
    settings: &mut Value,
    set: &PolicySet,
    now: u64,
) -> Result<Vec<(Option<usize>, Value)>, PolicyApiError> {
    let (is_on, mut flips) = (detects_anomalies(set, now), false);
    let mut take = |key| settings.as_object_mut().and_then(|keys| keys.remove(key));
    let enabled = take("anomaly").map(|switch| ("anomaly.enabled", switch["enabled"].as_bool()));
    let disabled =
        take(INVERSE_KEY).map(|switch| (INVERSE_KEY, switch.as_bool().map(|is_off| !is_off)));
    for (path, wanted) in enabled.into_iter().chain(disabled) {
        flips |= wanted
            .ok_or_else(|| PolicyApiError::at(path, Code::InvalidValue, "must be true or false"))?
            != is_on;
    }
    if !flips {
        return Ok(Vec::new());
    }
    let keeps = |policy: &Policy| policy.mode_at(now) == Mode::Enforce && policy.kind != "drop";
    if !is_on && !set.policies.iter().any(keeps) {
        let message = "anomaly detection alone would drop all normal traces; add a policy that keeps some of them first";
        return Err(PolicyApiError::at(
            "anomaly.enabled",
            Code::Conflict,
            message,
        ));
    }
    let own = set
        .policies
        .iter()
        .enumerate()
        .filter(|(_, policy)| is_anomaly(policy));
    let switched = own.map(|(index, policy)| {
        let mode = if is_on { Mode::Off } else { Mode::Enforce };
        let expires_at = policy.expires_at.filter(|at| *at > now);
        (
            Some(index),
            Policy {
                mode,
                expires_at,
                ..policy.clone()
            }
            .to_value(),
        )
    });
    let mut changes: Vec<_> = switched.collect();
    if changes.is_empty() {
        changes.push((
            None,
            json!({"name": "anomalies", "type": "anomaly", "body": {}}),
        ));
    }
    Ok(changes)
}
