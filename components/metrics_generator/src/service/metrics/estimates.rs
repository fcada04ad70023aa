//! What tenants would have without limits.

use prometheus::IntGaugeVec;
use vivace_shards::metrics::gauge_vec;

use super::{PREFIX, state_of_tenants};
use crate::totals::DemandEstimates;

pub struct EstimateMetrics {
    series: IntGaugeVec,
    entities: IntGaugeVec,
    values: IntGaugeVec,
    by_pattern: IntGaugeVec,
}

impl EstimateMetrics {
    pub fn new() -> Self {
        Self {
            series: state_of_tenants(
                "registry_active_series_demand_estimate",
                "Estimated active series without limits.",
            ),
            entities: state_of_tenants(
                "registry_entity_demand_estimate",
                "Estimated active label sets without limits.",
            ),
            values: gauge_vec(
                &format!("{PREFIX}registry_label_cardinality_demand_estimate"),
                "Estimated distinct values of a label without its cardinality limit, where one is set.",
                &["tenant", "label_name"],
            ),
            by_pattern: state_of_tenants(
                "registry_post_sanitization_demand_estimate",
                "Estimated active series without limits, after span name sanitization.",
            ),
        }
    }

    /// `before`: what was told the last time.
    pub fn tell(&self, tenant: &str, before: &DemandEstimates, now: &DemandEstimates) {
        let own = [tenant];
        let value = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        let series = self.series.with_label_values(&own);
        series.set(value(now.series));
        let entities = self.entities.with_label_values(&own);
        entities.set(value(now.entities));
        match now.series_by_pattern {
            Some(series) => {
                let gauge = self.by_pattern.with_label_values(&own);
                gauge.set(value(series));
            }
            // It may not be there.
            None => _ = self.by_pattern.remove_label_values(&own),
        }
        for (label, &values) in &now.values {
            let gauge = self.values.with_label_values(&[tenant, label]);
            gauge.set(value(values));
        }
        let gone = before
            .values
            .keys()
            .filter(|label| !now.values.contains_key(*label));
        for label in gone {
            let _ = self.values.remove_label_values(&[tenant, label]);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn what_is_not_estimated_any_more_is_not_told() {
        if vivace_testkit::child::ran_in_own_process() {
            return;
        }
        let told = || -> Vec<String> {
            let all = vivace_shards::metrics::render();
            let own = all
                .lines()
                .filter(|line| line.contains("_demand_estimate{"));
            let own = own.filter_map(|line| line.strip_prefix("tempo_metrics_generator_registry_"));
            own.map(str::to_owned).collect()
        };
        let high = DemandEstimates {
            series: 7,
            entities: 5,
            series_by_pattern: Some(3),
            values: [(Arc::from("zone"), 2)].into(),
        };
        let metrics = EstimateMetrics::new();
        metrics.tell("a", &DemandEstimates::default(), &high);
        assert_eq!(
            told(),
            [
                r#"active_series_demand_estimate{tenant="a"} 7"#,
                r#"entity_demand_estimate{tenant="a"} 5"#,
                r#"label_cardinality_demand_estimate{label_name="zone",tenant="a"} 2"#,
                r#"post_sanitization_demand_estimate{tenant="a"} 3"#,
            ]
        );
        metrics.tell("a", &high, &DemandEstimates::default());
        assert_eq!(
            told(),
            [
                r#"active_series_demand_estimate{tenant="a"} 0"#,
                r#"entity_demand_estimate{tenant="a"} 0"#,
            ]
        );
    }
}
