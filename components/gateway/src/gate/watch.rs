//! Follows a request to its end, for limits and the audit log.

use std::cell::Cell;
use std::sync::Arc;

use http::header::USER_AGENT;
use serde_json::json;
use vivace_access::{Digest, token};
use vivace_protocol::access::{Endpoint, Grant};
use vivace_shards::http::{Asking, Rejection, Response, Watch};
use vivace_shards::time::Instant;

use super::identity::Identity;
use super::usage::Debt;
use crate::Gateway;
use crate::audit::Event;
use crate::limits::TEXT_CHARS;

/// An event about a request. It has no path, query or credential.
pub fn event(
    action: &str,
    result: &str,
    endpoint: &Endpoint,
    request: &Asking<'_>,
    identity: Option<&Identity<'_>>,
) -> Event {
    let short = |text: &str| text.chars().take(TEXT_CHARS).collect::<String>();
    let agent = request
        .headers
        .get(USER_AGENT)
        .and_then(|agent| agent.to_str().ok());
    let actor = identity.map(|identity| {
        let policies: Vec<&str> = identity
            .policies
            .iter()
            .map(|policy| &*policy.name)
            .collect();
        let mut actor = json!({"type": identity.mode.as_str(), "id": &*identity.name, "policy": policies.join(",")});
        if let Some(client) = &identity.client {
            actor["client_token"] = json!(&*client.name);
        }
        actor
    });
    let event = Event::new(action, result)
        .with("actor", actor)
        .with("source_ip", request.peer.ip().to_canonical().to_string())
        .with(
            "user_agent",
            agent
                .filter(|agent| !agent.contains(token::PREFIX))
                .map(short),
        )
        .with("method", short(request.method.as_str()))
        .with("route", endpoint.path);
    match request.proxy {
        Some(proxy) => event.with("proxy_ip", proxy.to_canonical().to_string()),
        None => event,
    }
}

/// A request that goes into the audit log when it ends.
pub struct Audited {
    gateway: Arc<Gateway>,
    event: Event,
    began: Instant,
    query: Cell<Option<Digest>>,
}

impl Audited {
    pub fn new(gateway: &Arc<Gateway>, event: Event, grant: &Grant, request: &Asking<'_>) -> Self {
        let tenants: Vec<&str> = grant.callers.iter().map(|caller| &*caller.tenant).collect();
        let filters = grant
            .callers
            .iter()
            .filter_map(|caller| caller.policy.restriction());
        let filters: Vec<&str> = filters
            .map(|restriction| restriction.filter.as_str())
            .collect();
        let hash = (!filters.is_empty()).then(|| Digest::of(filters.join("\n")).to_string());
        Self {
            gateway: Arc::clone(gateway),
            event: event.with("tenant", tenants.join("|")).with("lph", hash),
            began: Instant::now(),
            query: Cell::new((!request.query.is_empty()).then(|| Digest::of(request.query))),
        }
    }
}

impl Drop for Audited {
    fn drop(&mut self) {
        let event = std::mem::take(&mut self.event)
            .with("duration_ms", self.began.elapsed().as_millis() as u64);
        self.gateway.audit.record(event.with(
            "query_sha256",
            self.query.get().map(|hash| hash.to_string()),
        ));
    }
}

pub struct Watched {
    /// Of the principal, and of the client that forwards it.
    pub debts: [Option<Debt>; 2],
    pub audited: Option<Audited>,
}

impl Watch for Watched {
    fn message(&self, message: &[u8]) -> Result<(), Rejection> {
        if let Some(audited) = &self.audited {
            audited.query.set(Some(Digest::of(message)));
        }
        Ok(())
    }

    fn answered(&mut self, response: &mut Response, received: u64) {
        for debt in self.debts.iter().flatten() {
            debt.pay(received);
        }
        if let Some(audited) = &mut self.audited {
            audited.event.set("status", response.status().as_u16());
            if let Some(Ok(target)) = response
                .headers()
                .get(crate::AUDIT_TARGET_HEADER)
                .map(|value| value.to_str())
            {
                audited.event.set("target", target);
            }
        }
    }
}
