//! Queries over all spans of a tenant: live data and blocks as one.

mod derived;
mod gather;
mod masked;
mod masked_search;
mod metrics;
mod overlap;
mod plan;
mod plans;
mod probe;
mod prune;
mod replaced;
mod rollup;
mod rollup_exemplars;
mod room;
mod rows;
mod run;
mod search;
mod sort_keys;
mod span_ids;
mod stored;
mod tags;
mod tags_of_block;
mod times;
mod units;
mod view;
mod walk;

pub(crate) use derived::Derived;
pub use gather::matching_spans;
pub use overlap::Overlap;
pub use plan::QueryPlan;
pub(crate) use plans::Plans;
pub(crate) use room::Gate;
pub use run::run_job;
pub use sort_keys::{block_of_sort_key, with_sort_keys};
pub(crate) use times::has_inverted_times;
pub use view::{ScanUnit, TenantView};
