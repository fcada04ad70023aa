//! Writes without a credential, under the access policy that their receiver names.

use std::net::{IpAddr, SocketAddr};
use std::slice;
use std::sync::Arc;

use http::{HeaderMap, Method};
use vivace_access::{Ask, Problem, Requested, Scope, Time};
use vivace_config::blocks::gateway::AuthMode;
use vivace_protocol::access::{ENDPOINTS, Grant, Need, table};
use vivace_shards::http::{Asking, Rejection};
use vivace_shards::time::unix_nanos;

use super::identity::Identity;
use super::{Authenticator, Case, grant};
use crate::store::not_initialized;

impl Authenticator {
    /// It is counted, limited and audited as an anonymous OTLP request would be.
    pub(super) fn configured(
        &self,
        policy: &str,
        tenant: Option<&str>,
        source: IpAddr,
        bytes: u64,
    ) -> Result<Grant, Rejection> {
        let request = Asking {
            method: &Method::POST,
            headers: &HeaderMap::new(),
            query: "",
            peer: SocketAddr::new(source, 0),
            proxy: None,
            certificate_names: &[],
            content_length: Some(bytes),
        };
        let endpoint = ENDPOINTS.iter().find(|one| one.path == table::OTLP_HTTP);
        let case = Case {
            endpoint: endpoint.expect("the table has OTLP/HTTP"),
            need: Need::TracesWrite,
            request: &request,
        };
        let refuse = |identity, problem| self.refuse(&case, None, identity, problem);
        let (gateway, nanos) = (&self.gateway, unix_nanos());
        let (mut own, generation) = (self.snapshot.borrow_mut(), gateway.store.generation());
        if own.0 != generation {
            *own = (generation, gateway.store.current());
        }
        let snapshot = own
            .1
            .as_deref()
            .ok_or_else(|| refuse(None, not_initialized()))?;
        let Some(rights) = snapshot.directory.policy(policy) else {
            let text = format!("the receiver's access policy {policy:?} does not exist");
            return Err(refuse(None, Problem::unavailable(text)));
        };
        let identity = Identity {
            mode: AuthMode::Anonymous,
            name: Arc::clone(&rights.name),
            policies: slice::from_ref(rights).into(),
            expires: None,
            client: None,
        };
        let ask = Ask {
            scope: Scope::Write,
            filters: false,
            has_label_header: false,
            allows_several_tenants: false,
            requested: match gateway.config.is_multitenant() {
                true => tenant.map_or(Requested::Nothing, Requested::Header),
                false => Requested::SingleTenant,
            },
            source,
            now: Time::from_nanos(nanos),
        };
        let admit = || {
            let grant = grant::grant(snapshot, &identity, &ask, &request)?;
            let limits = self.limits(&identity, Scope::Write);
            let mut usages = self.usages.borrow_mut();
            let debt = usages.with(&gateway.usages, identity.mode, policy, ask.now, |usage| {
                usage.admit_write(limits)
            })?;
            debt.inspect(|debt| debt.pay(bytes));
            self.allowed[identity.mode as usize].inc();
            Ok(grant)
        };
        admit().map_err(|problem| self.refuse(&case, None, Some(&identity), problem))
    }
}
