//! What a gate gives to the handler of a request.

use std::sync::Arc;

use crate::internal::Caller;
use crate::otlp::WriteAttributes;

/// Who asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// How that is known: an authentication mode such as `token`, `assertion` behind a gateway, or `none`.
    pub mode: &'static str,
    /// The name of the token, the subject, or the name in the certificate. Never a secret.
    pub name: Arc<str>,
}

/// What one request may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    pub principal: Principal,
    /// The tenants of the request, sorted, each once. As many as [`super::Endpoint::tenants`] says.
    pub callers: Vec<Caller>,
    /// Set on each resource of a write.
    pub write_attributes: Option<WriteAttributes>,
}

impl Grant {
    /// For a request that nobody has authenticated: all spans of the tenants that it names.
    pub fn unauthenticated(tenants: impl IntoIterator<Item = impl Into<Arc<str>>>) -> Self {
        Self {
            principal: Principal {
                mode: "none",
                name: Arc::default(),
            },
            callers: tenants.into_iter().map(Caller::unrestricted).collect(),
            write_attributes: None,
        }
    }

    /// The tenant of an endpoint that takes exactly one. Gates refuse a request with more or fewer.
    pub fn tenant(&self) -> &str {
        self.callers.first().map_or("", |caller| &caller.tenant)
    }

    /// Whether some spans of one of the tenants are hidden.
    pub fn is_restricted(&self) -> bool {
        self.callers.iter().any(|one| one.policy.is_restricted())
    }
}
