//! Access policies: as they are written, and checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use vivace_config::tenant;
use vivace_traceql::{AccessFilter, AllowedAttribute, Selector, SelectorError};

use crate::limits::{LIST_ITEMS, SELECTORS};
use crate::{Networks, Problem, Time, View};

/// Of the names of built-in access policies.
pub(crate) const RESERVED_PREFIX: &str = "__";
/// The access policy of the tokens that `vivace gateway init` creates.
pub const ADMIN_POLICY: &str = "__admin__";
pub(crate) const ANY_TENANT: &str = "*";

/// No scope implies another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    #[serde(rename = "traces:read")]
    Read,
    #[serde(rename = "traces:write")]
    Write,
    #[serde(rename = "traces:delete")]
    Delete,
    #[serde(rename = "adaptive-traces:read")]
    SamplingRead,
    #[serde(rename = "adaptive-traces:admin")]
    SamplingAdmin,
    #[serde(rename = "overrides:read")]
    OverridesRead,
    #[serde(rename = "overrides:write")]
    OverridesWrite,
    #[serde(rename = "operator")]
    Operator,
    #[serde(rename = "admin")]
    Admin,
}

impl Scope {
    /// Whether it concerns the installation, not a tenant.
    pub fn is_global(self) -> bool {
        matches!(self, Self::Operator | Self::Admin)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(out)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    #[default]
    Active,
    Inactive,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Redaction {
    #[default]
    Spans,
    Attributes,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Unknown fields are errors everywhere: a misspelled restriction must not grant everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessPolicy {
    pub name: String,
    pub(crate) display_name: String,
    status: Status,
    scopes: Vec<Scope>,
    realms: Vec<Realm>,
    #[serde(skip_serializing_if = "is_default")]
    pub write_attributes: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    limits: Limits,
    #[serde(skip_serializing_if = "is_default")]
    conditions: Conditions,
    pub(crate) created_at: Time,
    pub(crate) updated_at: Time,
    pub(crate) version: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Realm {
    tenant: String,
    /// Clients of Grafana Enterprise Traces send it. A store serves one cluster.
    #[serde(skip_serializing_if = "is_default")]
    cluster: String,
    #[serde(skip_serializing_if = "is_default")]
    label_policies: Option<Vec<LabelPolicy>>,
    #[serde(skip_serializing_if = "is_default")]
    trace_redaction: Redaction,
    #[serde(skip_serializing_if = "is_default")]
    allowed_attributes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LabelPolicy {
    selector: String,
}

/// Of one principal in one process. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    pub read_requests_per_second: u64,
    pub concurrent_reads: u64,
    pub write_requests_per_second: u64,
    pub write_bytes_per_second: u64,
}

impl Limits {
    /// The stricter of each.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let lower = |one: u64, other: u64| {
            if one == 0 || other == 0 {
                one.max(other)
            } else {
                one.min(other)
            }
        };
        Self {
            read_requests_per_second: lower(
                self.read_requests_per_second,
                other.read_requests_per_second,
            ),
            concurrent_reads: lower(self.concurrent_reads, other.concurrent_reads),
            write_requests_per_second: lower(
                self.write_requests_per_second,
                other.write_requests_per_second,
            ),
            write_bytes_per_second: lower(
                self.write_bytes_per_second,
                other.write_bytes_per_second,
            ),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Conditions {
    #[serde(skip_serializing_if = "is_default")]
    source_cidrs: Option<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    not_before: Option<Time>,
    #[serde(skip_serializing_if = "is_default")]
    not_after: Option<Time>,
    #[serde(skip_serializing_if = "is_default")]
    require_label_policy_header: bool,
}

/// A checked access policy.
#[derive(Clone, Debug)]
pub struct Rights {
    pub name: Arc<str>,
    pub is_active: bool,
    pub scopes: BTreeSet<Scope>,
    pub limits: Limits,
    pub(crate) has_selectors: bool,
    /// It allows queries only with `X-Prom-Label-Policy`.
    pub(crate) needs_label_header: bool,
    /// By tenant or `*`. None: all spans.
    pub(crate) realms: BTreeMap<Arc<str>, Option<Arc<View>>>,
    networks: Option<Networks>,
    not_before: Option<Time>,
    not_after: Option<Time>,
}

impl Rights {
    /// The tenants of its realms, `*` included.
    pub fn tenants(&self) -> impl Iterator<Item = &Arc<str>> {
        self.realms.keys()
    }

    /// Whether its conditions hold.
    pub fn applies(&self, source: IpAddr, now: Time) -> bool {
        self.is_active
            && self
                .networks
                .as_ref()
                .is_none_or(|networks| networks.contains(source))
            && self.not_before.is_none_or(|start| start <= now)
            && self.not_after.is_none_or(|end| now <= end)
    }
}

impl AccessPolicy {
    pub(crate) fn admin() -> Self {
        Self {
            name: ADMIN_POLICY.to_owned(),
            display_name: "Administrators".to_owned(),
            scopes: vec![Scope::Admin],
            ..Self::default()
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.status == Status::Active
    }

    pub(crate) fn check(&self) -> Result<Rights, Problem> {
        if self.scopes.is_empty() {
            return Err(Problem::invalid("scopes", "must have at least one scope"));
        }
        if !self.scopes.iter().all(|scope| scope.is_global()) {
            count("realms", self.realms.len(), LIST_ITEMS)?;
        }
        let mut realms = BTreeMap::new();
        for (index, realm) in self.realms.iter().enumerate() {
            let place = format!("realms[{index}]");
            let view = realm.check().map_err(|problem| problem.within(&place))?;
            if realms
                .insert(Arc::from(&*realm.tenant), view.map(Arc::new))
                .is_some()
            {
                return Err(Problem::invalid(
                    &place,
                    "its tenant has another realm; use one, with all selectors",
                ));
            }
        }
        let has_selectors = realms.values().any(Option::is_some);
        if has_selectors && matches!(realms.get(ANY_TENANT), Some(None)) {
            return Err(Problem::invalid(
                "realms",
                "label_policies have no effect beside a realm * without any",
            ));
        }
        let Conditions {
            source_cidrs,
            not_before,
            not_after,
            require_label_policy_header,
        } = &self.conditions;
        if *require_label_policy_header && !self.scopes.contains(&Scope::Read) {
            return Err(Problem::invalid(
                "conditions.require_label_policy_header",
                "needs the scope traces:read",
            ));
        }
        let networks = source_cidrs.as_deref().map(|texts| {
            count("conditions.source_cidrs", texts.len(), LIST_ITEMS)?;
            Networks::parse(texts).map_err(|why| Problem::invalid("conditions.source_cidrs", why))
        });
        Ok(Rights {
            name: Arc::from(&*self.name),
            is_active: self.is_active(),
            scopes: self.scopes.iter().copied().collect(),
            limits: self.limits,
            has_selectors,
            needs_label_header: *require_label_policy_header,
            realms,
            networks: networks.transpose()?,
            not_before: *not_before,
            not_after: *not_after,
        })
    }
}

impl Realm {
    fn check(&self) -> Result<Option<View>, Problem> {
        check_tenant("tenant", &self.tenant)?;
        let shows_outline = self.trace_redaction == Redaction::Attributes;
        if !self.allowed_attributes.is_empty() {
            count(
                "allowed_attributes",
                self.allowed_attributes.len(),
                LIST_ITEMS,
            )?;
            if !shows_outline {
                return Err(Problem::invalid(
                    "allowed_attributes",
                    "needs trace_redaction: attributes",
                ));
            }
        }
        let Some(policies) = &self.label_policies else {
            return match shows_outline {
                true => Err(Problem::invalid("trace_redaction", "needs label_policies")),
                false => Ok(None),
            };
        };
        count("label_policies", policies.len(), SELECTORS)?;
        let selector = |(index, policy): (usize, &LabelPolicy)| {
            Selector::parse(&policy.selector)
                .map_err(|error| Problem::from(error).within(&format!("label_policies[{index}]")))
        };
        let selectors: Vec<_> = policies
            .iter()
            .enumerate()
            .map(selector)
            .collect::<Result<_, _>>()?;
        let allowed = self
            .allowed_attributes
            .iter()
            .map(|text| AllowedAttribute::parse(text));
        let allowed = allowed.collect::<Result<_, _>>();
        Ok(Some(View {
            filter: AccessFilter::any_of(&selectors)?,
            selectors,
            shows_outline,
            allowed_attributes: allowed
                .map_err(|error| Problem::from(error).within("allowed_attributes"))?,
        }))
    }
}

impl From<SelectorError> for Problem {
    fn from(error: SelectorError) -> Self {
        Self::new(422, error.code, error.to_string())
    }
}

/// An empty list is an error, since it could be meant as "all" or as "none".
fn count(field: &str, items: usize, most: usize) -> Result<(), Problem> {
    match (1..=most).contains(&items) {
        true => Ok(()),
        false => Err(Problem::invalid(
            field,
            format!("must have 1 to {most} items, not {items}"),
        )),
    }
}

pub(crate) fn check_tenant(field: &str, name: &str) -> Result<(), Problem> {
    match tenant::validate(name) {
        Err(_) if name.is_empty() => Err(Problem::invalid(field, "must be set")),
        Err(error) => Err(Problem::invalid(field, error)),
        Ok(()) if tenant::is_reserved(name) => Err(Problem::invalid(field, "is reserved")),
        Ok(()) => Ok(()),
    }
}
