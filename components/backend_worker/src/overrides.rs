//! What tenants want of their blocks.

use std::time::Duration;

use vivace_block_writer::Options;
use vivace_config::blocks::tenant_limits::RetentionPolicy;
use vivace_traceql::{Body, Element, Expr, SpansetExpr, Static, parse};

use crate::WorkerContext;
use crate::policies::{Policies, Policy};

/// Parts of a trace are looked for in blocks whose ends are so far apart, or twice as far as blocks are merged.
const REACH: Duration = Duration::from_secs(6 * 3600);

/// For how long blocks are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockRetention {
    /// After the end of a block; zero: for ever.
    pub blocks: Duration,
    /// Whether the configuration or the overrides set it. Otherwise only blocks that this release has written expire.
    pub is_configured: bool,
    /// After a block was marked.
    pub marked: Duration,
}

impl WorkerContext {
    pub(crate) fn block_retention(&self, tenant: &str) -> BlockRetention {
        let common = &self.config().backend_worker.compaction;
        let limits = self.limits.of(tenant);
        let compaction = &limits.limits.compaction;
        let own = compaction.block_retention.as_std();
        let has_policies = !compaction.retention_policies.is_empty();
        BlockRetention {
            blocks: match own.is_zero() {
                true => common.block_retention.as_std(),
                false => own,
            },
            is_configured: !own.is_zero() || has_policies || self.has_retention,
            marked: common.compacted_block_retention.as_std(),
        }
    }

    pub(crate) fn policies(&self, tenant: &str) -> Policies {
        let limits = self.limits.of(tenant);
        let compaction = &limits.limits.compaction;
        let list = compaction.retention_policies.iter().map(policy);
        let window = match compaction.compaction_window.as_std() {
            Duration::ZERO => {
                let scheduler = &self.config().backend_scheduler;
                scheduler
                    .provider
                    .compaction
                    .compaction
                    .compaction_window
                    .as_std()
            }
            window => window,
        };
        let reach = REACH.max(window.saturating_mul(2));
        Policies::new(list.collect(), self.block_retention(tenant).blocks, reach)
    }

    pub(crate) fn block_options(&self, tenant: &str) -> Options {
        self.limits.block_options(tenant, self.build)
    }
}

fn policy(policy: &RetentionPolicy) -> Policy {
    Policy {
        query: policy.query.as_str().into(),
        matches_all: matches_all(&policy.query),
        keep: policy.keep.as_std(),
    }
}

/// Whether a query is `{}`, however it is written.
fn matches_all(query: &str) -> bool {
    let Ok(query) = parse(query) else {
        return false;
    };
    let Body::Spans(pipeline) = query.body else {
        return false;
    };
    let is_all = |element: &Element| {
        matches!(
            element,
            Element::Spanset(SpansetExpr::Filter(Expr::Static(Static::Bool(true))))
        )
    };
    pipeline.elements.iter().all(is_all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_without_conditions_matches_all() {
        for all in ["{}", "{ true }", "{} | {  }", "{ 1 = 1 }"] {
            assert!(matches_all(all), "{all}");
        }
        for some in [
            "{ status = error }",
            "{} | count() > 2",
            "{} >> {}",
            "{ false }",
        ] {
            assert!(!matches_all(some), "{some}");
        }
    }
}
