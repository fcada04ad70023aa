//! A client with a token that forwards its user's JWT gets what both allow.

use std::sync::Arc;

use vivace_access::{Ask, Problem, Requested};
use vivace_protocol::access::Grant;
use vivace_protocol::internal::{Policy, RedactionMode, Restriction};

use super::grant::of_policies;
use super::identity::Identity;
use crate::store::Snapshot;

/// The user is its principal.
pub fn grant(
    snapshot: &Snapshot,
    user: &Identity<'_>,
    client: &Identity<'_>,
    ask: &Ask<'_>,
) -> Result<Grant, Problem> {
    let of = |who: &Identity<'_>, ask: &Ask<'_>| {
        of_policies(snapshot, who, ask)
            .map_err(|problem| problem.within(&format!("{} {}", who.mode.as_str(), who.name)))
    };
    // Both are asked about the same tenants. If the request names none, the one with a single tenant chooses.
    let following = |first: &Grant, second: &Identity<'_>| {
        let names: Vec<&str> = first.callers.iter().map(|one| &*one.tenant).collect();
        let names = names.join("|");
        let requested = match ask.requested {
            Requested::Nothing | Requested::User(_) => Requested::Header(&names),
            named => named,
        };
        of(second, &Ask { requested, ..*ask })
    };
    let (of_client, mut grant) = match of(client, ask) {
        Err(problem) if problem.code == "tenant_required" => {
            let of_user = of(user, ask)?;
            (following(&of_user, client)?, of_user)
        }
        of_client => {
            let of_client = of_client?;
            let of_user = following(&of_client, user)?;
            (of_client, of_user)
        }
    };
    for (caller, other) in grant.callers.iter_mut().zip(&of_client.callers) {
        caller.policy = intersection(&caller.policy, &other.policy)?;
    }
    grant.write_attributes = match (grant.write_attributes, of_client.write_attributes) {
        (Some(one), Some(other)) if one != other => {
            return Err(Problem::new(
                403,
                "ambiguous_credentials",
                "the access policies of the token and of the JWT have different write_attributes",
            ));
        }
        (one, other) => one.or(other),
    };
    Ok(grant)
}

/// The spans that both see, and of hidden spans what both show.
fn intersection(one: &Policy, other: &Policy) -> Result<Policy, Problem> {
    let (one, other) = match (one, other) {
        (Policy::Restricted(one), Policy::Restricted(other)) if one != other => (one, other),
        (Policy::Unrestricted, only) | (only, _) => return Ok(only.clone()),
    };
    let filter = one.filter.and(&other.filter).map_err(|error| {
        let message = format!("failed to combine the label policies: {error}");
        Problem::new(403, error.code, message)
    })?;
    let mut allowed_attributes = one.allowed_attributes.clone();
    allowed_attributes.retain(|name| other.allowed_attributes.contains(name));
    Ok(Policy::Restricted(Arc::new(Restriction {
        filter,
        mode: match one.mode {
            RedactionMode::Attributes => other.mode,
            RedactionMode::Spans => RedactionMode::Spans,
        },
        allowed_attributes,
    })))
}
