//! What the configuration and a tenant's overrides ask for, checked and put together.

mod problem;
mod processors;

use std::sync::Arc;

use vivace_config::blocks::generator::MetricsGenerator;
use vivace_config::blocks::tenant_limits::{GeneratorLimits, SpanNameSanitization};
use vivace_config::types::Duration;

pub use self::problem::{FilterProblem, SettingsProblem};
pub use self::processors::{
    HostInfoSettings, Multiplier, ServiceGraphSettings, SpanMetricsSettings,
};
use crate::labels::Label;
use crate::limits::{MAX_SKEW_MS, MAX_SLACK_MS};
use crate::registry::{NativeShape, RegistrySettings, Shape};
use crate::totals::TotalsSettings;

/// Everything that the generator of one tenant has to know. Equal settings make equal series, so a generator has to be
/// replaced only when they differ.
#[derive(Clone, Debug, PartialEq)]
pub struct GeneratorSettings {
    /// Spans that ended further than this from their arrival don't count.
    pub slack_ms: i64,
    /// Pause between two samples.
    pub collection_interval_ms: i64,
    /// Series are kept, and no samples sent.
    pub disable_collection: bool,
    /// Label of the trace id of exemplars.
    pub trace_id_label: Arc<str>,
    pub registry: RegistrySettings,
    pub totals: TotalsSettings,
    /// None: the processor is off, as are the others.
    pub span_metrics: Option<SpanMetricsSettings>,
    pub service_graphs: Option<ServiceGraphSettings>,
    pub host_info: Option<HostInfoSettings>,
}

impl GeneratorSettings {
    /// For how long a span can matter to later ones: a copy of it may be the newest side of a call.
    pub fn window_ms(&self) -> i64 {
        let calls = self.service_graphs.as_ref();
        let wait_ms = calls.map_or(0, |own| own.wait_ms);
        // A consumer is resolved a wait after it arrived, by the slowest shard, with producers from a wait before.
        let messages_ms = calls.map_or(0, |own| own.wait_ms.saturating_add(MAX_SKEW_MS));
        self.slack_ms.max(messages_ms).saturating_add(wait_ms)
    }

    /// Nothing is left of a tenant that sent no spans for so long.
    pub fn idle_ms(&self) -> i64 {
        self.totals.stale_ms.max(self.window_ms())
    }

    /// Whether shards count the same with both, but for the number of series that have room.
    pub(crate) fn counts_like(&self, other: &Self) -> bool {
        let registry = RegistrySettings {
            max_entries: other.registry.max_entries,
            ..self.registry.clone()
        };
        registry == other.registry
            && self.slack_ms == other.slack_ms
            && self.span_metrics == other.span_metrics
            && self.service_graphs == other.service_graphs
            && self.host_info == other.host_info
    }
}

/// Milliseconds.
fn ms(duration: Duration) -> i64 {
    duration.as_nanos() / 1_000_000
}

/// The tenant's own value, unless it is zero.
fn or_ms(own: Duration, default: Duration) -> i64 {
    ms(if own.is_zero() { default } else { own })
}

/// The settings of a tenant, and what could not be used: a bad part costs that part only. `instance` names this process
/// in the label `__metrics_gen_instance`.
pub fn resolve(
    config: &MetricsGenerator,
    limits: &GeneratorLimits,
    tenant: &str,
    instance: &str,
) -> (GeneratorSettings, Vec<SettingsProblem>) {
    let registry = &config.registry;
    let mut external_labels: Vec<Label> = registry
        .external_labels
        .iter()
        .map(|(name, value)| (Arc::from(&**name), Arc::from(&**value)))
        .collect();
    external_labels.push((Arc::from("__metrics_gen_instance"), Arc::from(instance)));
    if !registry.inject_tenant_id_as.is_empty() {
        let name = Arc::from(&*registry.inject_tenant_id_as);
        external_labels.push((name, Arc::from(tenant)));
    }
    external_labels.retain(|(_, value)| !value.is_empty());

    let stale_ms = ms(registry.stale_duration);
    let totals = TotalsSettings {
        limiter: config.limiter_type,
        max_active_series: limits.max_active_series,
        max_active_entities: limits.max_active_entities,
        max_values: usize::try_from(limits.max_cardinality_per_label).unwrap_or(usize::MAX),
        stale_ms,
        sanitization: limits.span_name_sanitization.unwrap_or_default(),
    };
    let trace_id_label = match &*limits.trace_id_label_name {
        "" => "traceID",
        own => own,
    };
    let mut problems = Vec::new();
    let chosen = processors::resolve(config, limits, &mut problems);
    let settings = GeneratorSettings {
        slack_ms: or_ms(
            limits.ingestion_time_range_slack,
            config.metrics_ingestion_time_range_slack,
        )
        .clamp(0, MAX_SLACK_MS),
        collection_interval_ms: or_ms(limits.collection_interval, registry.collection_interval),
        disable_collection: limits.disable_collection,
        trace_id_label: Arc::from(trace_id_label),
        registry: RegistrySettings {
            external_labels,
            max_label_name_length: registry.max_label_name_length as usize,
            max_label_value_length: registry.max_label_value_length as usize,
            max_values: totals.max_values,
            max_entries: usize::try_from(totals.most_entries()).unwrap_or(usize::MAX),
            stale_ms,
            compare_patterns: totals.sanitization == SpanNameSanitization::DryRun,
        },
        totals,
        span_metrics: chosen.span_metrics,
        service_graphs: chosen.service_graphs,
        host_info: chosen.host_info,
    };
    (settings, problems)
}

/// The histograms of a tenant, with its own borders unless it has none.
fn shape(limits: &GeneratorLimits, own: &[f64], default: &[f64]) -> Shape {
    let borders = if own.is_empty() { default } else { own };
    let kind = limits.generate_native_histograms;
    let factor = limits.native_histogram_bucket_factor;
    let native = NativeShape::new(
        factor.filter(|&factor| factor > 1.0).unwrap_or(1.1),
        match limits.native_histogram_max_bucket_number {
            None | Some(0) => 100,
            Some(own) => own as usize,
        },
        match limits.native_histogram_min_reset_duration {
            None | Some(Duration::ZERO) => 15 * 60_000,
            Some(own) => ms(own),
        },
    );
    Shape::new(borders, kind, native)
}
