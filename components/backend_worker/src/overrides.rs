//! What tenants want of their blocks.

use std::time::Duration;

use vivace_backend_worker::{Keep, Policies, Policy, Tenants};
use vivace_block_writer::Options;
use vivace_config::blocks::tenant_limits::RetentionPolicy;
use vivace_traceql::{Body, Element, Expr, SpansetExpr, Static, parse};

use crate::Context;

/// Parts of a trace are looked for in blocks whose ends are so far apart, or twice as far as blocks are merged.
const REACH: Duration = Duration::from_secs(6 * 3600);

pub struct Overrides {
    pub context: Context,
}

impl Tenants for Overrides {
    fn keep(&self, tenant: &str) -> Keep {
        let common = &self.context.config().backend_worker.compaction;
        let limits = self.context.limits.of(tenant);
        let compaction = &limits.limits.compaction;
        let own = compaction.block_retention.as_std();
        let has_policies = !compaction.retention_policies.is_empty();
        Keep {
            blocks: match own.is_zero() {
                true => common.block_retention.as_std(),
                false => own,
            },
            is_configured: !own.is_zero() || has_policies || self.context.has_retention,
            marked: common.compacted_block_retention.as_std(),
        }
    }

    fn policies(&self, tenant: &str) -> Policies {
        let limits = self.context.limits.of(tenant);
        let compaction = &limits.limits.compaction;
        let list = compaction.retention_policies.iter().map(policy);
        let window = match compaction.compaction_window.as_std() {
            Duration::ZERO => {
                let scheduler = &self.context.config().backend_scheduler;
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
        Policies::new(list.collect(), self.keep(tenant).blocks, reach)
    }

    fn options(&self, tenant: &str) -> Options {
        self.context
            .limits
            .block_options(tenant, self.context.build)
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
