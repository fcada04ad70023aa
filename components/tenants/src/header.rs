//! The authority of a server without a gateway: it believes `X-Scope-OrgID` (configuration.md §9).

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;

use http::{HeaderMap, StatusCode};
use vivace_config::Config;
use vivace_config::tenant::{self, METADATA_KEY, SINGLE_TENANT, TenantError};
use vivace_protocol::access::{Endpoint, Grant, Need, Tenants, table};
use vivace_shards::grpc::Code;
use vivace_shards::http::{Asking, Check, Pass, Rejection};

use crate::gate::{Authority, TableGate};

/// Grants of writers that a shard keeps, so that a write allocates nothing here.
const KEPT_WRITERS: usize = 1024;

/// Lets everybody do everything, for the tenants that they name.
pub struct TenantHeader {
    /// None with multi-tenancy.
    single: Option<Rc<Grant>>,
    /// Whether `a|b` is allowed in queries.
    several: bool,
    /// By tenant.
    writers: RefCell<HashMap<Box<[u8]>, Rc<Grant>>>,
}

impl TenantHeader {
    pub fn new(multitenancy: bool, several: bool) -> Self {
        Self {
            single: (!multitenancy).then(|| Rc::new(Grant::unauthenticated([SINGLE_TENANT]))),
            several,
            writers: RefCell::default(),
        }
    }

    pub fn of(config: &Config) -> Self {
        let several = config.query_frontend.multi_tenant_queries_enabled;
        Self::new(config.is_multitenant(), several)
    }

    /// The gate of a listener that has no other authority.
    pub fn gate(self, api_prefix: &str) -> Rc<TableGate> {
        Rc::new(TableGate::new(Rc::new(self), api_prefix))
    }

    fn grant(
        &self,
        endpoint: &Endpoint,
        need: Need,
        headers: &HeaderMap,
    ) -> Result<Rc<Grant>, Rejection> {
        if let Some(single) = &self.single {
            return Ok(Rc::clone(single));
        }
        if need == Need::TracesWrite {
            return self.writer(headers).map_err(|mut refusal| {
                if endpoint.path == table::JAEGER_GRPC && refusal.code == Code::Unavailable {
                    refusal.code = Code::Unknown;
                }
                refusal
            });
        }
        let several = self.several && endpoint.tenants == Tenants::Several;
        let mut refusal = match of_headers(headers, several) {
            Ok(Some(tenants)) => return Ok(Rc::new(Grant::unauthenticated(tenants))),
            Ok(None) => missing(StatusCode::UNAUTHORIZED, Code::Unknown),
            Err(error) => invalid(&error),
        };
        if need == Need::TracesDelete {
            refusal.code = Code::Unauthenticated;
        }
        Err(refusal)
    }

    /// The header may be repeated if it names the same tenant each time.
    fn writer(&self, headers: &HeaderMap) -> Result<Rc<Grant>, Rejection> {
        let mut found: Option<Rc<Grant>> = None;
        for value in headers.get_all(METADATA_KEY) {
            let grant = self.writer_named(value.as_bytes())?;
            if found.is_some_and(|known| known.tenant() != grant.tenant()) {
                return Err(invalid(&TenantError::Multiple));
            }
            found = Some(grant);
        }
        // Tempo answers a missing header as a retryable error, so clients buffer their spans instead of dropping them.
        found.ok_or_else(|| missing(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable))
    }

    fn writer_named(&self, name: &[u8]) -> Result<Rc<Grant>, Rejection> {
        let mut writers = self.writers.borrow_mut();
        if let Some(grant) = writers.get(name) {
            return Ok(Rc::clone(grant));
        }
        let id = tenant::parse_ingest(&String::from_utf8_lossy(name));
        let id = id.map_err(|error| invalid(&error))?;
        if writers.len() == KEPT_WRITERS {
            writers.clear();
        }
        let grant = Rc::new(Grant::unauthenticated([id.as_str()]));
        writers.insert(id.as_bytes().into(), Rc::clone(&grant));
        Ok(grant)
    }
}

impl Authority for TenantHeader {
    fn check<'a>(
        &'a self,
        endpoint: &'static Endpoint,
        need: Need,
        request: &'a Asking<'a>,
    ) -> Check<'a> {
        if endpoint.tenants == Tenants::None {
            return Check::Now(Ok(Pass::default()));
        }
        let grant = self.grant(endpoint, need, request.headers);
        Check::Now(grant.map(|grant| Pass::of(grant)))
    }

    fn grant_of_policy(
        &self,
        _: &str,
        tenant: Option<&str>,
        _: IpAddr,
        _: u64,
    ) -> Result<Rc<Grant>, Rejection> {
        match (&self.single, tenant) {
            (Some(single), _) => Ok(Rc::clone(single)),
            (None, Some(tenant)) => self.writer_named(tenant.as_bytes()),
            (None, None) => Err(invalid(&TenantError::NoOrgId)),
        }
    }
}

fn missing(status: StatusCode, code: Code) -> Rejection {
    let text = TenantError::NoOrgId.to_string();
    Rejection::new(status, code, "unauthorized", text)
}

fn invalid(error: &TenantError) -> Rejection {
    Rejection::invalid("bad_request", error.to_string())
}

/// The tenants that `X-Scope-OrgID` names; None if it is missing or empty. Repeated headers must agree: a proxy that appends its own
/// would otherwise let the client choose.
fn of_headers(headers: &HeaderMap, several: bool) -> Result<Option<Vec<String>>, TenantError> {
    let values = headers.get_all(tenant::METADATA_KEY);
    if values.iter().all(|value| value.is_empty()) {
        return Ok(None);
    }
    let mut tenants = None;
    for value in values {
        let named = tenant::parse_query(value.to_str().unwrap_or("\u{fffd}"), several)?;
        if tenants.as_ref().is_some_and(|known| *known != named) {
            return Err(TenantError::Multiple);
        }
        tenants = Some(named);
    }
    Ok(tenants)
}
