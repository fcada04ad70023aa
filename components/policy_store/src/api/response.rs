//! The bodies and headers of responses.

use http::{HeaderValue, StatusCode, header};
use serde_json::{Value, json};
use vivace_sampling::{Policy, Problem};
use vivace_shards::http::{Response, response};

use crate::anomaly;
use crate::current::{Current, policy_etag};
use crate::effective::unix_seconds;
use crate::refusal::PolicyApiError;

/// The codes of a write's warnings, for clients that ignore the body.
const WARNINGS: &str = "x-vivace-warnings";

pub struct Reply {
    pub status: StatusCode,
    /// Without quotes.
    etag: String,
    body: Option<Value>,
    warnings: Vec<Problem>,
}

fn policy_value(policy: &Policy) -> Value {
    let mut value = policy.to_value();
    value["etag"] = policy_etag(policy).into();
    value
}

impl Reply {
    /// With the entity tag of the set.
    pub fn of(version: u64, body: Value) -> Self {
        Self {
            status: StatusCode::OK,
            etag: version.to_string(),
            body: Some(body),
            warnings: Vec::new(),
        }
    }

    pub fn no_content(current: &Current) -> Self {
        Self {
            status: StatusCode::NO_CONTENT,
            body: None,
            ..Self::of(current.version, Value::Null)
        }
    }

    pub fn policy(policy: &Policy) -> Self {
        Self {
            etag: policy_etag(policy),
            ..Self::of(0, policy_value(policy))
        }
    }

    pub fn policies(current: &Current, temporary: Vec<Value>) -> Result<Self, PolicyApiError> {
        let policies = current.usable()?.policies.iter();
        Ok(Self::of(
            current.version,
            policies.map(policy_value).chain(temporary).collect(),
        ))
    }

    /// An unusable set is shown as it is stored, with its `errors`.
    pub fn policy_set(current: &Current) -> Self {
        let mut body = match &current.set {
            Ok(set) => set.to_value(),
            Err(unusable) => {
                let mut stored = unusable.document.as_object().cloned().unwrap_or_default();
                stored.insert("errors".to_owned(), json!(unusable.problems));
                stored.into()
            }
        };
        body["version"] = current.version.into();
        body["source"] = json!(current.source);
        Self::of(current.version, body)
    }

    pub fn settings(current: &Current, recommends: bool) -> Result<Self, PolicyApiError> {
        let set = current.usable()?;
        let mut reply = Self::policy_set(current);
        if let Some(Value::Object(body)) = &mut reply.body {
            body.remove("policies");
            body.insert("recommendations".to_owned(), json!({"enabled": recommends}));
            body.extend(anomaly::switches(set, unix_seconds()));
        }
        Ok(reply)
    }

    pub fn with_warnings(self, warnings: Vec<Problem>) -> Self {
        Self { warnings, ..self }
    }
}

impl From<Reply> for Response {
    fn from(reply: Reply) -> Self {
        let mut response = match reply.body {
            Some(mut body) => {
                if !reply.warnings.is_empty() {
                    body["warnings"] = json!(reply.warnings);
                }
                response::private_json(reply.status, &body)
            }
            None => response::empty(reply.status),
        };
        let mut codes: Vec<_> = reply
            .warnings
            .iter()
            .map(|warning| warning.code.as_str())
            .collect();
        codes.sort_unstable();
        codes.dedup();
        for (name, value) in [
            ("etag", format!("\"{}\"", reply.etag)),
            (WARNINGS, codes.join(", ")),
        ] {
            if let Some(value) = HeaderValue::try_from(value)
                .ok()
                .filter(|value| !value.is_empty())
            {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }
}

impl From<PolicyApiError> for Response {
    fn from(refusal: PolicyApiError) -> Self {
        let mut response = response::private_json(refusal.status, &json!(refusal));
        if refusal.status == StatusCode::SERVICE_UNAVAILABLE {
            response
                .headers_mut()
                .insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}
