//! What an authenticated request may do.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use vivace_access::{Ask, Credential, Problem, Requested, Scope, TenantAccess, Time, View, token};
use vivace_config::blocks::gateway::AuthMode;
use vivace_config::tenant::{METADATA_KEY, TenantError};
use vivace_protocol::access::{Endpoint, Grant, Principal, Tenants};
use vivace_protocol::internal::{Caller, Policy, RedactionMode, Restriction};
use vivace_shards::http::Asking;
use vivace_traceql::LabelRules;

use super::identity::Identity;
use super::presented::{Presented, single};
use super::{Authenticator, forwarded};
use crate::store::Snapshot;

pub const LABEL_HEADER: &str = "x-prom-label-policy";

impl Authenticator {
    /// The tenants that a request names. The header goes before the user.
    pub(super) fn requested<'a>(
        &self,
        endpoint: &Endpoint,
        presented: &'a Presented<'_>,
        request: &Asking<'a>,
    ) -> Result<Requested<'a>, Problem> {
        if endpoint.tenants == Tenants::None {
            return Ok(Requested::Irrelevant);
        } else if !self.gateway.config.is_multitenant() {
            return Ok(Requested::SingleTenant);
        }
        let conflict = || Problem::new(400, "bad_tenant", TenantError::Multiple.to_string());
        let header = single(request, METADATA_KEY, conflict)?
            .map(|value| value.to_str().unwrap_or("\u{fffd}"));
        let user = presented.credential.as_ref().and_then(Credential::user);
        // It would be quoted in errors and logs, and become the name of a folder.
        if header
            .or(user)
            .is_some_and(|name| name.len() >= token::BYTES && name.contains(token::PREFIX))
        {
            return Err(Problem::new(
                400,
                "bad_tenant",
                "a token was sent in place of the tenant",
            ));
        }
        Ok(header
            .map(Requested::Header)
            .or(user.map(Requested::User))
            .unwrap_or(Requested::Nothing))
    }
}

pub fn grant(
    snapshot: &Snapshot,
    identity: &Identity<'_>,
    ask: &Ask<'_>,
    request: &Asking<'_>,
) -> Result<Grant, Problem> {
    let mut grant = match &identity.client {
        Some(client) => forwarded::grant(snapshot, identity, client, ask)?,
        None => of_policies(snapshot, identity, ask)?,
    };
    if ask.scope != Scope::Write && request.headers.contains_key(LABEL_HEADER) {
        narrow(&mut grant, ask, request)?;
    }
    Ok(grant)
}

/// What the policies of one credential allow.
pub fn of_policies(
    snapshot: &Snapshot,
    identity: &Identity<'_>,
    ask: &Ask<'_>,
) -> Result<Grant, Problem> {
    let mode = identity.mode.as_str();
    if ask.scope == Scope::Admin && is_without_credentials(identity) {
        return Err(Problem::new(
            403,
            "missing_scope",
            format!("the mode {mode} never grants the scope admin"),
        ));
    }
    let tenants = snapshot.directory.authorize(&identity.policies, ask)?;
    let written = tenants.first().filter(|_| ask.scope == Scope::Write);
    let write_attributes =
        written.and_then(|access| snapshot.write_attributes.get(&*access.policy.name));
    let caller = |access: TenantAccess<'_>| Caller {
        tenant: access.tenant,
        policy: access
            .view
            .map_or(Policy::Unrestricted, |view| restricted(&view)),
    };
    Ok(Grant {
        principal: Principal {
            mode,
            name: Arc::clone(&identity.name),
        },
        write_attributes: write_attributes.cloned(),
        callers: tenants.into_iter().map(caller).collect(),
    })
}

fn is_without_credentials(identity: &Identity<'_>) -> bool {
    matches!(identity.mode, AuthMode::Trust | AuthMode::Anonymous)
}

fn restricted(view: &View) -> Policy {
    Policy::Restricted(Arc::new(Restriction {
        filter: view.filter.clone(),
        mode: if view.shows_outline {
            RedactionMode::Attributes
        } else {
            RedactionMode::Spans
        },
        allowed_attributes: view.allowed_attributes.iter().cloned().collect(),
    }))
}

/// Grafana sends a team's rules beside a broad credential. They only ever take away.
fn narrow(grant: &mut Grant, ask: &Ask<'_>, request: &Asking<'_>) -> Result<(), Problem> {
    let bad = |error| {
        Problem::new(
            400,
            "bad_label_policy",
            format!("X-Prom-Label-Policy: {error}"),
        )
    };
    let values = request.headers.get_all(LABEL_HEADER);
    let rules = LabelRules::parse(values.iter().map(|value| value.as_bytes())).map_err(bad)?;
    if !ask.filters {
        return Err(Problem::new(
            403,
            "restricted_principal",
            "this endpoint is not available with X-Prom-Label-Policy",
        ));
    }
    for Caller { tenant, policy } in &mut grant.callers {
        let missing = || {
            Problem::new(
                403,
                "tenant_forbidden",
                format!("X-Prom-Label-Policy has no rule for tenant {tenant}"),
            )
        };
        *policy = policy
            .narrowed(rules.of(tenant).ok_or_else(missing)?)
            .map_err(bad)?;
    }
    Ok(())
}

/// The body of `/whoami`.
pub fn describe(identity: &Identity<'_>, request: &Asking<'_>, now: Time) -> Value {
    let (mut scopes, mut tenants) = reach(identity, request, now);
    let mut body = json!({
        "mode": identity.mode.as_str(),
        "name": &*identity.name,
        "access_policies": identity.policies.iter().map(|policy| &*policy.name).collect::<Vec<_>>(),
    });
    let mut expires = identity.expires;
    if let Some(client) = &identity.client {
        let (its_scopes, its_tenants) = reach(client, request, now);
        let covers = |all: &BTreeSet<&str>, name: &str| all.contains(name) || all.contains("*");
        let named = tenants.union(&its_tenants).copied();
        tenants = named
            .filter(|name| covers(&tenants, name) && covers(&its_tenants, name))
            .collect();
        scopes = &scopes & &its_scopes;
        expires = expires.into_iter().chain(client.expires).min();
        body["client_token"] = json!(&*client.name);
    }
    body["scopes"] = json!(scopes);
    body["tenants"] = json!(tenants);
    body["expiration"] = json!(expires);
    body
}

/// The scopes and tenants of the policies that apply.
fn reach<'a>(
    identity: &'a Identity<'_>,
    request: &Asking<'_>,
    now: Time,
) -> (BTreeSet<Scope>, BTreeSet<&'a str>) {
    let policies = identity.policies.iter();
    let usable = policies.filter(|policy| policy.applies(request.peer.ip(), now));
    let scopes = usable.clone().flat_map(|policy| &policy.scopes).copied();
    let scopes = scopes.filter(|scope| *scope != Scope::Admin || !is_without_credentials(identity));
    let tenants = usable.flat_map(|policy| policy.tenants());
    (scopes.collect(), tenants.map(|tenant| &**tenant).collect())
}
