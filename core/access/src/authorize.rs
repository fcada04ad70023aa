//! Whether access policies allow a request, for which tenants, and which spans it sees.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use vivace_config::tenant::{self, SINGLE_TENANT, TenantError};
use vivace_traceql::{AccessFilter, AllowedAttribute, Selector};

use crate::document::TenantStatus;
use crate::policy::ANY_TENANT;
use crate::{Directory, Problem, Rights, Scope, Time};

/// What a restricted reader sees of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    pub(crate) selectors: Vec<Selector>,
    pub filter: AccessFilter,
    /// `trace_redaction: attributes`.
    pub shows_outline: bool,
    pub allowed_attributes: BTreeSet<AllowedAttribute>,
}

/// The tenants that a request names.
#[derive(Clone, Copy, Debug)]
pub enum Requested<'a> {
    /// Multitenancy is off.
    SingleTenant,
    /// `X-Scope-OrgID`.
    Header(&'a str),
    /// The basic auth user, or the prefix of a bearer token.
    User(&'a str),
    Nothing,
    /// The endpoint has no tenant.
    Irrelevant,
}

#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    pub scope: Scope,
    /// The endpoint applies label policies.
    pub filters: bool,
    /// It is a query with `X-Prom-Label-Policy`, which the caller applies to the result.
    pub has_label_header: bool,
    pub allows_several_tenants: bool,
    pub requested: Requested<'a>,
    pub source: IpAddr,
    pub now: Time,
}

#[derive(Clone, Debug)]
pub struct TenantAccess<'a> {
    pub tenant: Arc<str>,
    /// None: all spans.
    pub view: Option<Arc<View>>,
    /// The first of the policies that allow it.
    pub policy: &'a Rights,
}

fn forbidden(code: &'static str, message: String) -> Problem {
    Problem::new(403, code, message)
}

fn restricted() -> Problem {
    forbidden(
        "restricted_principal",
        "this endpoint is not available with label policies".into(),
    )
}

impl Directory {
    /// Each policy counts only for its own scopes and realms. The result is empty where no tenant is concerned.
    pub fn authorize<'a>(
        &self,
        policies: &'a [Arc<Rights>],
        ask: &Ask<'_>,
    ) -> Result<Vec<TenantAccess<'a>>, Problem> {
        let scope = ask.scope;
        let with_scope = policies
            .iter()
            .map(|policy| &**policy)
            .filter(|policy| policy.scopes.contains(&scope));
        if with_scope.clone().next().is_none() {
            return Err(forbidden(
                "missing_scope",
                format!("this request needs the scope {scope}"),
            ));
        }
        let usable = with_scope.filter(|policy| policy.applies(ask.source, ask.now));
        if usable.clone().next().is_none() {
            let message = format!(
                "the conditions of the access policy do not allow requests from {} at {}",
                ask.source, ask.now
            );
            return Err(forbidden("conditions_not_met", message));
        }
        if scope.is_global() {
            return match usable.clone().all(|policy| policy.has_selectors) {
                true => Err(restricted()),
                false => Ok(Vec::new()),
            };
        }
        let lacks_header = scope == Scope::Read
            && !ask.has_label_header
            && !matches!(ask.requested, Requested::Irrelevant);
        let usable = usable.filter(|policy| !(lacks_header && policy.needs_label_header));
        if usable.clone().next().is_none() {
            return Err(forbidden(
                "conditions_not_met",
                "the access policy allows queries only with X-Prom-Label-Policy; in Grafana, check the user's team rules and turn streaming off".into(),
            ));
        }
        let named = match ask.requested {
            Requested::Irrelevant => return Ok(Vec::new()),
            Requested::SingleTenant => return Ok(vec![self.access(usable, SINGLE_TENANT, ask)?]),
            Requested::Header(names) => Some(names),
            // Grafana Cloud's clients send an instance ID as user. It is a tenant only if the policy may mean it so.
            Requested::User(id)
                if is_number(id)
                    && only_tenant(usable.clone()).is_some_and(|name| !is_number(name)) =>
            {
                None
            }
            Requested::User(names) => Some(names),
            Requested::Nothing => None,
        };
        let Some(names) = named else {
            let message = "the access policy has several tenants: name one in X-Scope-OrgID or as the basic auth user";
            let name = only_tenant(usable.clone())
                .ok_or_else(|| Problem::new(400, "tenant_required", message))?;
            return Ok(vec![self.access(usable, name, ask)?]);
        };
        let bad = |error: TenantError| Problem::new(400, "bad_tenant", error.to_string());
        let names = tenant::parse_query(names, true).map_err(bad)?;
        let all = names
            .iter()
            .map(|name| self.access(usable.clone(), name, ask));
        let all: Vec<_> = all.collect::<Result<_, _>>()?;
        match all.len() > 1 && !ask.allows_several_tenants {
            true => Err(bad(TenantError::Multiple)),
            false => Ok(all),
        }
    }

    fn access<'a>(
        &self,
        policies: impl Iterator<Item = &'a Rights>,
        name: &str,
        ask: &Ask<'_>,
    ) -> Result<TenantAccess<'a>, Problem> {
        let realms = policies.flat_map(|policy| {
            let any = policy
                .realms
                .get_key_value(ANY_TENANT)
                .filter(|_| !tenant::is_reserved(name));
            let realms = policy.realms.get_key_value(name).into_iter().chain(any);
            realms.map(move |(tenant, view)| (policy, tenant, view))
        });
        let (mut first, mut views, mut sees_all) = (None, Vec::new(), ask.scope == Scope::Write);
        for (policy, tenant, view) in realms {
            first = first.or(Some((policy, tenant)));
            match view {
                Some(view) if !sees_all => views.push(view),
                _ => sees_all = true,
            }
        }
        let Some((policy, tenant)) = first else {
            return Err(forbidden(
                "tenant_forbidden",
                format!(
                    "the access policy does not allow {} in tenant {name}",
                    ask.scope
                ),
            ));
        };
        match self.tenants.get(name) {
            Some(TenantStatus::Inactive) => {
                return Err(forbidden(
                    "tenant_inactive",
                    format!("tenant {name} is inactive"),
                ));
            }
            Some(TenantStatus::ReadOnly) if ask.scope == Scope::Write => {
                return Err(forbidden(
                    "tenant_read_only",
                    format!("tenant {name} is read-only"),
                ));
            }
            _ => {}
        }
        let view = match views[..] {
            _ if sees_all => None,
            _ if !ask.filters => return Err(restricted()),
            [only] => Some(Arc::clone(only)),
            _ => Some(Arc::new(union(&views)?)),
        };
        let tenant = if **tenant == *name {
            Arc::clone(tenant)
        } else {
            name.into()
        };
        Ok(TenantAccess {
            tenant,
            view,
            policy,
        })
    }
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn only_tenant<'a>(policies: impl Iterator<Item = &'a Rights>) -> Option<&'a str> {
    let mut tenants = policies.flat_map(Rights::tenants);
    let first = tenants.next()?;
    (**first != *ANY_TENANT && tenants.all(|other| other == first)).then_some(first)
}

/// The spans of any view. Of hidden spans it shows only what all views show: a mode must not extend to another policy's traces.
fn union(views: &[&Arc<View>]) -> Result<View, Problem> {
    let selectors: Vec<_> = views
        .iter()
        .flat_map(|view| view.selectors.clone())
        .collect();
    let filter = AccessFilter::any_of(&selectors);
    let allowed = views.iter().map(|view| view.allowed_attributes.clone());
    Ok(View {
        filter: filter.map_err(|error| {
            forbidden(
                error.code,
                format!("failed to combine the label policies: {error}"),
            )
        })?,
        selectors,
        shows_outline: views.iter().all(|view| view.shows_outline),
        allowed_attributes: allowed.reduce(|all, one| &all & &one).unwrap_or_default(),
    })
}
