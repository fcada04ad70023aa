//! Authenticates and authorizes requests, and serves the admin API. See README.md.

mod api;
mod audit;
pub mod command;
mod gate;
mod gateway;
mod limits;
mod metrics;
mod oidc;
mod store;

pub use api::routes;
pub use gate::{Authenticator, has_credential};
pub use gateway::Gateway;

/// A response says in this header what its request has changed, for the audit log.
pub const AUDIT_TARGET_HEADER: &str = "x-vivace-audit-target";
