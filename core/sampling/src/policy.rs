//! One policy, as the API shows it.

use chrono::{DateTime, SecondsFormat};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::document;
use crate::problem::{Code, Problem};

/// A policy at the top level of a set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policy {
    /// Set by the server. Policies of configuration files need none.
    pub id: Option<String>,
    pub name: String,
    /// `type` in documents.
    pub kind: String,
    /// The settings of the type, exactly as they were sent: an object.
    pub body: Value,
    pub mode: Mode,
    pub limit: Limit,
    /// Unix seconds. From then on the policy is treated as `off`.
    pub expires_at: Option<u64>,
    /// An object, as it was sent.
    pub labels: Option<Value>,
    pub version_created_at: Option<String>,
    pub version_created_by: Option<String>,
    pub version_recommendation_id: Option<String>,
}

/// Whether a policy's vote counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    #[default]
    Enforce,
    /// Votes are counted and explained, and decide nothing.
    Shadow,
    Off,
}

impl Mode {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Enforce => "enforce",
            Self::Shadow => "shadow",
            Self::Off => "off",
        }
    }
}

/// The most that a policy keeps, on average. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Limit {
    pub traces_per_second: f64,
    pub spans_per_second: f64,
    pub bytes_per_second: f64,
    /// Of all traces of the tenant.
    pub percentage: f64,
}

impl Limit {
    pub fn is_set(&self) -> bool {
        *self != Self::default()
    }
}

impl Policy {
    /// Reads and checks one policy, with its settings in `body` or under the name of its type. Paths of problems begin at the
    /// policy. What depends on other policies, and warnings, come from `PolicySet::check`.
    pub fn from_value(value: &Value) -> Result<Self, Vec<Problem>> {
        document::read_policy(value)
    }

    /// The API's form. `from_value` reads it back.
    pub fn to_value(&self) -> Value {
        let mut out = Map::new();
        let mut put = |key: &str, value: Option<Value>| {
            out.extend(value.map(|value| (key.to_owned(), value)));
        };
        let text = |text: &Option<String>| text.as_deref().map(Value::from);
        put("id", text(&self.id));
        put("name", Some(self.name.as_str().into()));
        put("type", Some(self.kind.as_str().into()));
        put("body", Some(self.body.clone()));
        put("mode", Some(self.mode.as_str().into()));
        let limit = rates([
            ("traces_per_second", self.limit.traces_per_second),
            ("spans_per_second", self.limit.spans_per_second),
            ("bytes_per_second", self.limit.bytes_per_second),
            ("percentage", self.limit.percentage),
        ]);
        put("limit", limit);
        put("expires_at", self.expires_at.map(|at| rfc3339(at).into()));
        put("labels", self.labels.clone());
        put("version_created_at", text(&self.version_created_at));
        put("version_created_by", text(&self.version_created_by));
        let recommendation = text(&self.version_recommendation_id);
        put("version_recommendation_id", recommendation);
        Value::Object(out)
    }

    /// The mode at a time in Unix seconds: `Off` once the policy has expired.
    pub fn mode_at(&self, now: u64) -> Mode {
        match self.expires_at {
            Some(at) if at <= now => Mode::Off,
            _ => self.mode,
        }
    }

    /// `expires_in_past`, for a policy that is being created or changed. Stored sets may have expired policies, so no other
    /// check looks at the time.
    pub fn check_expiry(&self, now: u64) -> Option<Problem> {
        let at = self.expires_at.filter(|at| *at <= now)?;
        Some(Problem {
            path: "expires_at".to_owned(),
            code: Code::ExpiresInPast,
            message: format!("{} is in the past", rfc3339(at)),
            column: None,
        })
    }
}

fn rfc3339(unix_seconds: u64) -> String {
    let time = i64::try_from(unix_seconds).ok();
    let time = time.and_then(|seconds| DateTime::from_timestamp(seconds, 0));
    let time = time.unwrap_or(DateTime::<chrono::Utc>::MAX_UTC);
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// An object of the rates that are set; None if none is.
pub(crate) fn rates<const N: usize>(rates: [(&str, f64); N]) -> Option<Value> {
    let set = rates.into_iter().filter(|(_, rate)| *rate != 0.0);
    let set: Map<_, _> = set.map(|(key, rate)| (key.into(), number(rate))).collect();
    (!set.is_empty()).then_some(Value::Object(set))
}

/// Whole numbers are written without a fraction. What JSON has no number for becomes text, which the checks refuse.
pub(crate) fn number(value: f64) -> Value {
    if !value.is_finite() {
        Value::from(value.to_string())
    } else if value.fract() == 0.0 && value.abs() < 1e15 {
        Value::from(value as i64)
    } else {
        Value::from(value)
    }
}
