//! Tenants at run time: who a request names, and each tenant's limits and block layout; see README.md.

mod columns;
mod header;
mod limits;

pub use header::of_headers;
pub use limits::{ExtraCheck, LimitsError, ShardLimits, SharedLimits, check};
