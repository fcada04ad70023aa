//! The authority of a shard in a process that authenticates clients.

mod configured;
mod forwarded;
mod grant;
mod identity;
mod presented;
mod usage;
mod watch;

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use http::header::{AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION};
use http::{HeaderMap, HeaderName};
use prometheus::IntCounter;
use vivace_access::{Ask, Limits, Problem, Requested, Scope, Time};
use vivace_config::blocks::gateway::{AuditReads, AuthMode};
use vivace_config::tenant::METADATA_KEY;
use vivace_protocol::access::{Endpoint, Grant, Need, Tenants};
use vivace_shards::http::{Asking, Check, Pass, Rejection};
use vivace_shards::time::unix_nanos;
use vivace_tenants::Authority;

use self::identity::{Identity, Learned, Waited};
pub use self::presented::has_credential;
use self::presented::{Presented, no_credentials};
use self::usage::ShardUsages;
pub use self::usage::Usages;
use self::watch::{Audited, Watched, event};
use crate::Gateway;
use crate::audit::Event;
use crate::limits::{SECOND, TEXT_CHARS};
use crate::store::{Snapshot, not_initialized};

/// The grant of the admin API.
pub struct Administrator {
    /// `<mode>:<name>`.
    pub name: String,
    pub event: Event,
}

/// One for each shard. A request with a known credential is decided without a lock or a wait.
pub struct Authenticator {
    gateway: Arc<Gateway>,
    /// With its generation.
    snapshot: RefCell<(u64, Option<Arc<Snapshot>>)>,
    learned: RefCell<Learned>,
    usages: RefCell<ShardUsages>,
    oidc_header: Option<HeaderName>,
    /// By mode.
    allowed: Vec<IntCounter>,
}

/// A request on its way through the check.
struct Case<'a> {
    endpoint: &'static Endpoint,
    need: Need,
    request: &'a Asking<'a>,
}

impl Authority for Authenticator {
    fn check<'a>(
        &'a self,
        endpoint: &'static Endpoint,
        need: Need,
        request: &'a Asking<'a>,
    ) -> Check<'a> {
        let case = Case {
            endpoint,
            need,
            request,
        };
        let presented = match self.presented(request) {
            Ok(presented) => presented,
            Err(problem) if problem.status == 401 && self.gateway.store.is_known_absent() => {
                return Check::Now(Err(self.refuse(&case, None, None, not_initialized())));
            }
            Err(problem) => return Check::Now(Err(self.refuse(&case, None, None, problem))),
        };
        if let Some(verdict) = self.decide(&case, &presented, &Waited::Nothing) {
            return Check::Now(verdict);
        }
        Check::Later(Box::pin(async move {
            let refuse = |problem| self.refuse(&case, Some(&presented), None, problem);
            let waited = self.wait(&presented).await.map_err(refuse)?;
            // After a wait only the object itself can be missing.
            self.decide(&case, &presented, &waited)
                .unwrap_or_else(|| Err(refuse(not_initialized())))
        }))
    }

    fn grant_of_policy(
        &self,
        policy: &str,
        tenant: Option<&str>,
        source: IpAddr,
        bytes: u64,
    ) -> Result<Rc<Grant>, Rejection> {
        self.configured(policy, tenant, source, bytes).map(Rc::new)
    }

    fn strip(&self, headers: &mut HeaderMap) {
        const OWN: [HeaderName; 2] = [
            HeaderName::from_static(METADATA_KEY),
            HeaderName::from_static(grant::LABEL_HEADER),
        ];
        for name in [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE]
            .iter()
            .chain(&OWN)
            .chain(&self.oidc_header)
        {
            headers.remove(name);
        }
    }
}

impl Authenticator {
    pub fn new(gateway: Arc<Gateway>) -> Self {
        let header = gateway
            .provider
            .as_ref()
            .map(|_| &gateway.config.gateway.oidc.header);
        let allowed = AuthMode::ALL.iter().map(|mode| {
            gateway
                .metrics
                .requests
                .with_label_values(&[mode.as_str(), "allow"])
        });
        Self {
            snapshot: RefCell::default(),
            learned: RefCell::default(),
            usages: RefCell::new(gateway.usages.for_shard()),
            oidc_header: header.and_then(|name| name.parse().ok()),
            allowed: allowed.collect(),
            gateway,
        }
    }

    /// None: it can't be told without a wait.
    fn decide(
        &self,
        case: &Case<'_>,
        presented: &Presented<'_>,
        waited: &Waited,
    ) -> Option<Result<Pass, Rejection>> {
        let (store, settings) = (&self.gateway.store, &self.gateway.config.gateway);
        let (mut own, generation) = (self.snapshot.borrow_mut(), store.generation());
        if own.0 != generation {
            *own = (generation, store.current());
        }
        let (snapshot, nanos) = (own.1.as_deref()?, unix_nanos());
        let (now, is_stale) = (
            Time::from_nanos(nanos),
            store.age(nanos) > settings.auth.stale_ttl.as_std(),
        );
        let stale = || {
            Problem::unavailable(
                "the store of tokens has been unavailable for longer than gateway.auth.stale_ttl; retry later",
            )
        };
        let (identity, mut verdict) =
            self.identify(snapshot, presented, case.request, waited, now)?;
        if is_stale && case.need != Need::TracesWrite {
            verdict = verdict.and_then(|()| Err(stale()));
        }
        let passed = verdict.and_then(|()| {
            self.admit(
                case,
                presented,
                snapshot,
                identity.as_ref().ok_or_else(no_credentials)?,
                now,
            )
        });
        Some(passed.map_err(|problem| {
            let problem = match (problem.status, problem.code) {
                // The policy may have changed since.
                (403, _) | (_, "policy_inactive") if is_stale => stale(),
                // A credential may help.
                (403, _) if presented.mode == AuthMode::Anonymous => no_credentials(),
                _ => problem,
            };
            self.refuse(case, Some(presented), identity.as_ref(), problem)
        }))
    }

    fn admit(
        &self,
        case: &Case<'_>,
        presented: &Presented<'_>,
        snapshot: &Snapshot,
        identity: &Identity<'_>,
        now: Time,
    ) -> Result<Pass, Problem> {
        let (
            Case {
                endpoint,
                need,
                request,
            },
            gateway,
        ) = (case, &self.gateway);
        let (config, allowed) = (&gateway.config, &self.allowed[identity.mode as usize]);
        let scope = match need {
            Need::Open | Need::Identity => {
                allowed.inc();
                return Ok(Pass::of(Rc::new(grant::describe(identity, request, now))));
            }
            Need::Peer => {
                return Err(Problem::new(
                    403,
                    "peer_only",
                    "only components of a cluster may call this method",
                ));
            }
            Need::TracesRead => Scope::Read,
            Need::TracesWrite => Scope::Write,
            Need::TracesDelete => Scope::Delete,
            Need::SamplingRead => Scope::SamplingRead,
            Need::SamplingAdmin => Scope::SamplingAdmin,
            Need::OverridesRead => Scope::OverridesRead,
            Need::OverridesWrite => Scope::OverridesWrite,
            Need::Operator => Scope::Operator,
            Need::Admin => Scope::Admin,
        };
        let ask = Ask {
            scope,
            filters: endpoint.filters,
            has_label_header: scope == Scope::Read
                && request.headers.contains_key(grant::LABEL_HEADER),
            allows_several_tenants: endpoint.tenants == Tenants::Several
                && config.query_frontend.multi_tenant_queries_enabled,
            requested: self.requested(endpoint, presented, request)?,
            source: request.peer.ip(),
            now,
        };
        let grant = grant::grant(snapshot, identity, &ask, request)?;
        let charge = |principal: &Identity<'_>| {
            let mut usages = self.usages.borrow_mut();
            usages.with(
                &gateway.usages,
                principal.mode,
                &principal.name,
                now,
                |usage| {
                    if usage.is_first_today(now) {
                        let action = "principal.first_use";
                        gateway.audit.record(event(
                            action,
                            "allow",
                            endpoint,
                            request,
                            Some(principal),
                        ));
                    }
                    match scope {
                        Scope::Read => usage.admit_read(self.limits(principal, scope)),
                        Scope::Write => usage.admit_write(self.limits(principal, scope)),
                        _ => Ok(None),
                    }
                },
            )
        };
        // The user first: one who is over a limit must not use up that of a token that others share.
        let debts = [
            charge(identity)?,
            identity.client.as_deref().map_or(Ok(None), charge)?,
        ];
        let event = |action| event(action, "allow", endpoint, request, Some(identity));
        allowed.inc();
        let is_audited = match (scope, config.gateway.audit.reads) {
            (Scope::Admin, _) => {
                let name = format!("{}:{}", identity.mode.as_str(), identity.name);
                return Ok(Pass::of(Rc::new(Administrator {
                    name,
                    event: event("admin"),
                })));
            }
            (Scope::Write, _) | (Scope::Read, AuditReads::None) => false,
            (Scope::Read, reads) => reads == AuditReads::All || grant.is_restricted(),
            // Redactions, sampling policies, rings and downscale hooks. Reflection is a POST that changes nothing.
            _ => !request.method.is_safe() && !endpoint.path.starts_with("/grpc."),
        };
        let audited = (is_audited && gateway.audit.is_enabled())
            .then(|| Audited::new(gateway, event(need.name()), &grant, request));
        let mut pass = Pass::of(Rc::new(grant));
        if debts.iter().any(Option::is_some) || audited.is_some() {
            pass.watch = Some(Box::new(Watched { debts, audited }));
        }
        Ok(pass)
    }

    /// The strictest of the configuration and the policies that have the scope.
    fn limits(&self, identity: &Identity<'_>, scope: Scope) -> Limits {
        let own = &self.gateway.config.gateway.limits;
        let own = Limits {
            read_requests_per_second: own.read_requests_per_second.into(),
            concurrent_reads: own.concurrent_reads.into(),
            write_requests_per_second: own.write_requests_per_second.into(),
            write_bytes_per_second: own.write_bytes_per_second.0,
        };
        let policies = identity
            .policies
            .iter()
            .filter(|policy| policy.scopes.contains(&scope));
        policies.fold(own, |limits, policy| limits.and(policy.limits))
    }

    /// Counts and audits a refusal.
    fn refuse(
        &self,
        case: &Case<'_>,
        presented: Option<&Presented<'_>>,
        identity: Option<&Identity<'_>>,
        problem: Problem,
    ) -> Rejection {
        let (
            Case {
                endpoint,
                need,
                request,
            },
            Problem {
                status,
                code,
                message,
            },
        ) = (case, problem);
        let (metrics, result) = (
            &self.gateway.metrics,
            if status == 503 { "error" } else { "deny" },
        );
        let mode = presented.map_or("none", |presented| presented.mode.as_str());
        metrics.requests.with_label_values(&[mode, result]).inc();
        metrics.denied.with_label_values(&[code]).inc();
        let key = (
            request.peer.ip(),
            code,
            identity.map(|identity| Arc::clone(&identity.name)),
        );
        self.gateway.audit.record_denial(key, || {
            // What an unknown client sends as its tenant may be a password.
            let requested = presented
                .filter(|_| identity.is_some())
                .map(|presented| self.requested(endpoint, presented, request));
            let tenant = match requested {
                Some(Ok(Requested::Header(name) | Requested::User(name)))
                    if name.len() <= TEXT_CHARS =>
                {
                    Some(name)
                }
                _ => None,
            };
            let event = event(need.name(), result, endpoint, request, identity);
            event
                .with("reason", code)
                .with("status", status)
                .with("tenant", tenant)
        });
        match status {
            400 => Rejection::invalid(code, message),
            401 => Rejection::unauthenticated(code, message),
            403 => Rejection::forbidden(code, message),
            429 => Rejection::limited(code, message, SECOND),
            _ => Rejection::unavailable(code, message),
        }
    }
}
