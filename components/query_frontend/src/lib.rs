//! The query API of the single process; see README.md.

mod accept;
mod answer;
mod answers;
mod api;
mod by_id;
mod compare;
mod config;
mod convert;
mod coverage;
mod diff;
mod error;
mod execute;
mod jobs;
mod legacy;
pub mod limits;
mod mask;
mod metrics;
mod pages;
mod params;
mod partial;
mod query;
mod routes;
mod run;
mod source;
mod stream;
mod trace_filter;

pub use api::{Deps, Queries};
pub use config::{MetricsConfig, QueryConfig, SearchConfig};
pub use coverage::{Coverage, Extent, LivePlan, Need};
pub use error::QueryError;
pub use jobs::{Job, Jobs, QuerySource, Remembered, SearchSpec, Start};
pub use metrics::Objective;
pub use params::{BadParameter, Mode, TraceByIdParams, TraceFilter, parse_trace_by_id};
pub use partial::{LivePolicy, SharedGaps};
pub use routes::{Frontend, routes};
pub use source::{QueryLimits, Recent, SourceError, Tenants, TraceSource};
