//! A tenant's set as the API shows and edits it, whether it is active or not.

use http::StatusCode;
use serde_json::Value;
use vivace_sampling::{Policy, PolicySet, Problem};

use crate::configured::Defaults;
use crate::effective::{self, PolicySource};
use crate::limits::EXPIRED_FOR;
use crate::object::Object;
use crate::policies::PolicyStore;
use crate::refusal::PolicyApiError;

pub struct Current {
    pub version: u64,
    pub source: PolicySource,
    pub set: Result<PolicySet, Unusable>,
}

/// A stored set that is damaged, or from a newer release.
pub struct Unusable {
    pub document: Value,
    pub problems: Vec<Problem>,
}

impl Current {
    pub fn of(policies: &PolicyStore, object: &Object, tenant: &str, now: u64) -> Self {
        match object.set(tenant) {
            (version, Some(document)) => Self::new(document, version, PolicySource::Stored, now),
            (version, None) => Self::configured(policies, tenant, version, now),
        }
    }

    /// The set that applies without a stored one.
    pub fn configured(policies: &PolicyStore, tenant: &str, version: u64, now: u64) -> Self {
        let (defaults, resolver) = (Defaults::of(policies.config()), policies.0.limits.current());
        let (document, source) = defaults.document(resolver.limits(tenant));
        Self::new(&document, version, source, now)
    }

    /// Policies that expired long ago are left out, so the next write deletes them.
    fn new(document: &Value, version: u64, source: PolicySource, now: u64) -> Self {
        let is_listed = |policy: &Policy| {
            policy
                .expires_at
                .is_none_or(|at| now.saturating_sub(at) < EXPIRED_FOR.as_secs())
        };
        let set = match effective::parse(document, version) {
            Ok(mut set) => {
                set.policies.retain(is_listed);
                Ok(set)
            }
            Err(problems) => Err(Unusable {
                document: document.clone(),
                problems,
            }),
        };
        Self {
            version,
            source,
            set,
        }
    }

    pub fn usable(&self) -> Result<&PolicySet, PolicyApiError> {
        self.set.as_ref().map_err(|unusable| PolicyApiError {
            details: unusable.problems.clone(),
            ..PolicyApiError::new(
                StatusCode::CONFLICT,
                "unusable_set",
                "this release cannot use the stored policy set, so all spans are kept; replace, roll back or delete it at /policy-set",
            )
        })
    }

    /// A policy and its index.
    pub fn policy(&self, id: &str) -> Result<(usize, &Policy), PolicyApiError> {
        let mut policies = self.usable()?.policies.iter().enumerate();
        let found = policies.find(|(_, policy)| policy.id.as_deref() == Some(id));
        found.ok_or_else(|| PolicyApiError::not_found("there is no policy with this ID"))
    }
}

/// A policy's entity tag, without quotes. Changes of other policies leave it as it is.
pub fn policy_etag(policy: &Policy) -> String {
    format!("{:016x}", effective::hash(&policy.to_value()))
}
