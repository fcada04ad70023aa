//! Who reads spans.

use std::sync::Arc;

use thiserror::Error;
use vivace_traceql::{AccessFilter, AllowedAttribute, SelectorError};

/// The tenant that a read is for, and what the reader may see of it. Every read path takes one.
///
/// There is no `Default`: code that reads without a client's request says so with [`Caller::unrestricted`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub tenant: Arc<str>,
    pub policy: Policy,
}

/// What a caller may see. Cloning is cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Policy {
    /// All spans of the tenant.
    Unrestricted,
    /// Only spans that pass a filter. Others don't exist for this reader.
    Restricted(Arc<Restriction>),
}

/// Label-based access to one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restriction {
    pub filter: AccessFilter,
    pub mode: RedactionMode,
    /// What hidden spans keep in the mode `Attributes`.
    pub allowed_attributes: Vec<AllowedAttribute>,
}

/// What trace by ID and diff show of the hidden spans of a trace that has a visible one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RedactionMode {
    /// Nothing.
    #[default]
    Spans,
    /// IDs, name, kind, times, status code and the allowed attributes.
    Attributes,
}

/// A restricted caller has reached code that hands out spans as they are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this operation is not available to a reader with label policies")]
pub struct Unmasked;

impl Policy {
    /// Only the spans that pass a filter, in the mode `Spans`.
    pub fn only(filter: AccessFilter) -> Self {
        Self::Restricted(Arc::new(Restriction {
            filter,
            mode: RedactionMode::Spans,
            allowed_attributes: Vec::new(),
        }))
    }

    /// What this policy and a filter both let through.
    pub fn narrowed(&self, filter: &AccessFilter) -> Result<Self, SelectorError> {
        Ok(match self {
            Self::Unrestricted => Self::only(filter.clone()),
            Self::Restricted(own) => Self::Restricted(Arc::new(Restriction {
                filter: own.filter.and(filter)?,
                ..Restriction::clone(own)
            })),
        })
    }

    pub fn restriction(&self) -> Option<&Restriction> {
        match self {
            Self::Unrestricted => None,
            Self::Restricted(restriction) => Some(restriction),
        }
    }

    pub fn is_restricted(&self) -> bool {
        self.restriction().is_some()
    }
}

impl Caller {
    /// A caller who may see all spans of a tenant.
    pub fn unrestricted(tenant: impl Into<Arc<str>>) -> Self {
        Self {
            tenant: tenant.into(),
            policy: Policy::Unrestricted,
        }
    }

    /// The tenant, for code that hands out spans or IDs as they are stored. Such code refuses a restricted caller.
    pub fn whole_tenant(&self) -> Result<&Arc<str>, Unmasked> {
        match self.policy {
            Policy::Unrestricted => Ok(&self.tenant),
            Policy::Restricted(_) => Err(Unmasked),
        }
    }

    /// The caller without its policy. Whoever reads with it applies the [`Mask`](super::Mask) to everything that it gets.
    #[must_use]
    pub fn before_mask(&self) -> Self {
        Self::unrestricted(Arc::clone(&self.tenant))
    }
}
