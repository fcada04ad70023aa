//! A checked document, indexed for requests.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::document::TenantStatus;
use crate::{Digest, Document, Problem, Rights, Time};

#[derive(Debug)]
pub struct Directory {
    policies: HashMap<String, Arc<Rights>>,
    tokens: HashMap<Digest, Holder>,
    pub(crate) tenants: HashMap<String, TenantStatus>,
}

/// What a secret stands for.
#[derive(Clone, Debug)]
pub struct Holder {
    /// Of the token.
    pub name: Arc<str>,
    pub policy: Arc<Rights>,
    pub expiration: Option<Time>,
    is_revoked: bool,
}

impl Holder {
    pub fn check(&self, now: Time) -> Result<(), Problem> {
        let name = &self.name;
        let (code, message) = match self.expiration {
            _ if self.is_revoked => ("token_revoked", format!("token {name} was revoked")),
            Some(end) if end <= now => ("token_expired", format!("token {name} expired at {end}")),
            _ if !self.policy.is_active => (
                "policy_inactive",
                format!("access policy {} is inactive", self.policy.name),
            ),
            _ => return Ok(()),
        };
        Err(Problem::new(401, code, message))
    }
}

impl Directory {
    /// A document may have been edited by hand, so it is checked as a whole.
    pub fn new(document: &Document) -> Result<Self, Problem> {
        let twice =
            |kind: &str, name: &str| Problem::invalid(&format!("{kind} {name}"), "is listed twice");
        let mut policies = HashMap::new();
        for policy in &document.access_policies {
            let name = &policy.name;
            let rights = policy
                .check()
                .map_err(|problem| problem.within(&format!("access policy {name}")))?;
            if policies.insert(name.clone(), Arc::new(rights)).is_some() {
                return Err(twice("access policy", name));
            }
        }
        let mut tenants = HashMap::new();
        for tenant in &document.tenants {
            if tenants.insert(tenant.name.clone(), tenant.status).is_some() {
                return Err(twice("tenant", &tenant.name));
            }
        }
        let (mut tokens, mut names) = (
            HashMap::with_capacity(document.tokens.len()),
            HashSet::new(),
        );
        for token in &document.tokens {
            let Some(policy) = policies.get(&token.access_policy) else {
                let why = format!("access policy {:?} does not exist", token.access_policy);
                return Err(Problem::invalid(&format!("token {}", token.name), why));
            };
            let holder = Holder {
                name: Arc::from(&*token.name),
                policy: Arc::clone(policy),
                expiration: token.expiration,
                is_revoked: token.revoked_at.is_some(),
            };
            let mut is_new = names.insert(&token.name);
            if let Some(previous) = token.previous {
                let expiration = Some(previous.expiration);
                is_new &= tokens
                    .insert(
                        previous.hash,
                        Holder {
                            expiration,
                            ..holder.clone()
                        },
                    )
                    .is_none();
            }
            if !is_new || tokens.insert(token.hash, holder).is_some() {
                return Err(twice("the name or hash of token", &token.name));
            }
        }
        Ok(Self {
            policies,
            tokens,
            tenants,
        })
    }

    /// By the hash of the whole token, so an unknown ID and a wrong secret are the same case.
    pub fn holder(&self, hash: &Digest) -> Option<&Holder> {
        self.tokens.get(hash)
    }

    pub fn policy(&self, name: &str) -> Option<&Arc<Rights>> {
        self.policies.get(name)
    }
}
