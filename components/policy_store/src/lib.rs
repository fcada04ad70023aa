//! The policy store: each tenant's sampling policies, from the bucket, the overrides or the configuration, and their HTTP API.
//! See README.md.
//!
//! ```text
//! check_config, SharedLimits::start_with(…, check_overrides) ─▶ Policies::new ─▶ run (one shard), routes (each shard of a frontend)
//! ```

mod anomaly;
mod api;
mod configured;
mod current;
mod draft;
mod edit;
mod effective;
mod history;
mod limits;
mod metrics;
mod object;
mod policies;
mod poll;
mod recommendations;
mod refusal;
mod snapshot;
mod write;

pub use anomaly::{TEMPORARY_PREFIX, TemporaryPolicies, detects_anomalies};
pub use api::request::body as request_body;
pub use api::{PREFIX, routes};
pub use configured::{check_config, check_overrides};
pub use draft::Draft;
pub use edit::timestamp;
pub use effective::{Effective, PolicySource};
pub use object::PolicyStoreError;
pub use policies::PolicyStore;
pub use recommendations::{Advice, Advisor, Proposal, recommendation_routes};
pub use refusal::PolicyApiError;
