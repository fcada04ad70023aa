//! The limits of tenants, for the query frontend.

use std::rc::Rc;

use vivace_query_frontend::{QueryLimits, Tenants};
use vivace_tenants::ShardLimits;

/// The tenants of one process.
pub struct QueryTenants {
    /// Limits.
    pub limits: Rc<ShardLimits>,
    /// Whether a tenant has or had sampling policies.
    pub is_sampled: Box<dyn Fn(&str) -> bool>,
}

impl Tenants for QueryTenants {
    fn max_bytes_per_trace(&self, tenant: &str) -> u64 {
        self.limits.of(tenant).max_bytes_per_trace
    }

    fn query_limits(&self, tenant: &str) -> QueryLimits {
        let limits = self.limits.of(tenant);
        let read = &limits.limits.read;
        QueryLimits {
            max_search_duration: read.max_search_duration.as_std(),
            max_metrics_duration: read.max_metrics_duration.as_std(),
            max_bytes_per_tag_values_query: read.max_bytes_per_tag_values_query,
            max_condition_groups_per_tag_query: read.max_condition_groups_per_tag_query,
            left_pad_trace_ids: read.left_pad_trace_ids,
            unsafe_query_hints: read.unsafe_query_hints,
            is_sampled: (self.is_sampled)(tenant),
            span_pruning: read.span_pruning_enabled,
        }
    }
}
