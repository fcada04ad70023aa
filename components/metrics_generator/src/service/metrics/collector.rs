//! What became of spans, and which series there are.

use std::collections::BTreeMap;
use std::sync::Arc;

use prometheus::{IntCounterVec, IntGaugeVec};
use vivace_shards::metrics::{counter_vec, gauge_vec};

use super::estimates::EstimateMetrics;
use super::{PREFIX, of_tenants, state_of_tenants};
use crate::counts::SpanCounts;
use crate::settings::GeneratorSettings;
use crate::totals::SeriesStats;

/// Of the collector.
pub struct CollectorMetrics {
    spans: IntCounterVec,
    discarded: IntCounterVec,
    copies: IntCounterVec,
    sanitized: IntCounterVec,
    processors: IntGaugeVec,
    update_failed: IntCounterVec,
    collections: IntCounterVec,
    failed: IntCounterVec,
    edges: IntCounterVec,
    dropped_spans: IntCounterVec,
    expired_edges: IntCounterVec,
    dropped_edges: IntCounterVec,
    side_overflow: IntCounterVec,
    message_overflow: IntCounterVec,
    active_series: IntGaugeVec,
    active_entities: IntGaugeVec,
    max_series: IntGaugeVec,
    max_entities: IntGaugeVec,
    series: [IntCounterVec; 3],
    entities: [IntCounterVec; 2],
    limited_values: IntCounterVec,
    cut_labels: IntCounterVec,
    pub estimates: EstimateMetrics,
}

impl CollectorMetrics {
    pub fn new() -> Self {
        let named = |name: &str, help: &str, labels: &[&str]| {
            counter_vec(&format!("{PREFIX}{name}"), help, labels)
        };
        let graphs = "processor_service_graphs_";
        let graph = |name: &str, help: &str| of_tenants(&format!("{graphs}{name}"), help);
        Self {
            spans: of_tenants("spans_received_total", "Spans received."),
            discarded: named(
                "spans_discarded_total",
                "Spans discarded.",
                &["tenant", "reason", "processor"],
            ),
            copies: counter_vec(
                "vivace_metrics_generator_copies_total",
                "Duplicate spans, which are counted only once.",
                &["tenant"],
            ),
            sanitized: of_tenants(
                "registry_spans_sanitized_total",
                "Spans that were counted under the pattern of their name.",
            ),
            processors: gauge_vec(
                &format!("{PREFIX}active_processors"),
                "1 for each active processor.",
                &["tenant", "processor"],
            ),
            update_failed: of_tenants(
                "active_processors_update_failed_total",
                "Failed processor updates due to invalid settings.",
            ),
            collections: of_tenants("registry_collections_total", "Metric collections."),
            failed: named(
                "registry_collections_failed_total",
                "Collections whose samples could not be stored. They are retried with the next collection.",
                &["tenant", "error_type"],
            ),
            edges: graph("edges", "Service graph edges seen."),
            dropped_spans: graph(
                "dropped_spans",
                "Spans dropped because the store of unpaired edges was full.",
            ),
            expired_edges: named(
                &format!("{graphs}expired_edges"),
                "Edges that expired before their matching span arrived.",
                &["tenant", "unmatched_span_kind"],
            ),
            dropped_edges: graph(
                "dropped_edges_total",
                "Edges dropped because a filter policy excluded one side.",
            ),
            side_overflow: graph(
                "dropped_span_side_cache_overflow_total",
                "Filtered spans that did not fit the cache of dropped sides.",
            ),
            message_overflow: counter_vec(
                "vivace_metrics_generator_message_cache_overflow_total",
                "Producer spans, consumer spans and links that did not fit the cache. Edges by link or to further consumers may be missing.",
                &["tenant"],
            ),
            active_series: state_of_tenants("registry_active_series", "Series."),
            active_entities: state_of_tenants("registry_active_entities", "Active label sets."),
            max_series: state_of_tenants(
                "registry_max_active_series",
                "Limit of active series; 0 = no limit.",
            ),
            max_entities: state_of_tenants(
                "registry_max_active_entities",
                "Limit of active label sets; 0 = no limit.",
            ),
            series: [
                of_tenants("registry_series_added_total", "Series created."),
                of_tenants("registry_series_removed_total", "Series removed."),
                of_tenants(
                    "registry_series_limited_total",
                    "Times a series was not created because of a limit.",
                ),
            ],
            entities: [
                of_tenants("registry_entities_added_total", "Label sets created."),
                of_tenants("registry_entities_removed_total", "Label sets removed."),
            ],
            limited_values: named(
                "registry_label_values_limited_total",
                "Times a label value was replaced because the label reached its cardinality limit.",
                &["tenant", "label_name"],
            ),
            cut_labels: counter_vec(
                "vivace_metrics_generator_cut_labels_total",
                "New labels whose name or value was truncated to the length limit.",
                &["tenant", "label_name"],
            ),
            estimates: EstimateMetrics::new(),
        }
    }

    pub fn counted(&self, tenant: &str, counts: &SpanCounts) {
        let own = [tenant];
        self.spans.with_label_values(&own).inc_by(counts.received);
        self.copies.with_label_values(&own).inc_by(counts.copies);
        self.sanitized
            .with_label_values(&own)
            .inc_by(counts.renamed);
        for (processor, reason, spans) in counts.discarded() {
            if spans > 0 {
                let labels = [tenant, reason, processor];
                self.discarded.with_label_values(&labels).inc_by(spans);
            }
        }
        let graphs = &counts.service_graphs;
        self.edges.with_label_values(&own).inc_by(graphs.edges);
        self.dropped_spans
            .with_label_values(&own)
            .inc_by(graphs.dropped_spans);
        self.dropped_edges
            .with_label_values(&own)
            .inc_by(graphs.dropped_edges);
        self.side_overflow
            .with_label_values(&own)
            .inc_by(graphs.filtered_overflow);
        self.message_overflow
            .with_label_values(&own)
            .inc_by(graphs.message_overflow);
        for (kind, edges) in [
            ("SPAN_KIND_CLIENT", graphs.expired_clients),
            ("SPAN_KIND_SERVER", graphs.expired_servers),
            ("SPAN_KIND_PRODUCER", graphs.expired_producers),
            ("SPAN_KIND_CONSUMER", graphs.expired_consumers),
        ] {
            if edges > 0 {
                let labels = [tenant, kind];
                self.expired_edges.with_label_values(&labels).inc_by(edges);
            }
        }
    }

    /// `before`: what was told the last time.
    pub fn registry(
        &self,
        tenant: &str,
        settings: &GeneratorSettings,
        before: &SeriesStats,
        now: &SeriesStats,
    ) {
        let own = [tenant];
        let set = |gauge: &IntGaugeVec, value: u64| {
            let value = i64::try_from(value).unwrap_or(i64::MAX);
            gauge.with_label_values(&own).set(value);
        };
        let add = |counter: &IntCounterVec, before: u64, now: u64| {
            let more = now.saturating_sub(before);
            counter.with_label_values(&own).inc_by(more);
        };
        set(&self.active_series, now.active_series);
        set(&self.active_entities, now.active_entities);
        set(&self.max_series, settings.totals.max_active_series);
        set(&self.max_entities, settings.totals.max_active_entities);
        let limited = |stats: &SeriesStats| stats.limited.values().sum();
        add(&self.series[0], before.series_added, now.series_added);
        add(&self.series[1], before.series_removed, now.series_removed);
        add(&self.series[2], limited(before), limited(now));
        add(&self.entities[0], before.entities_added, now.entities_added);
        add(
            &self.entities[1],
            before.entities_removed,
            now.entities_removed,
        );
        for (counter, before, now) in [
            (
                &self.limited_values,
                &before.limited_values,
                &now.limited_values,
            ),
            (&self.cut_labels, &before.cut_labels, &now.cut_labels),
        ] {
            for (label, times) in more(before, now) {
                counter.with_label_values(&[tenant, label]).inc_by(times);
            }
        }
    }

    pub fn collected(&self, tenant: &str, is_durable: bool) {
        self.collections.with_label_values(&[tenant]).inc();
        if !is_durable {
            self.failed.with_label_values(&[tenant, "other"]).inc();
        }
    }

    pub fn configured(&self, tenant: &str, settings: Option<&GeneratorSettings>, problems: usize) {
        let on = |on: fn(&GeneratorSettings) -> bool| i64::from(settings.is_some_and(on));
        for (processor, on) in [
            ("span-metrics", on(|own| own.span_metrics.is_some())),
            ("service-graphs", on(|own| own.service_graphs.is_some())),
            ("host-info", on(|own| own.host_info.is_some())),
        ] {
            self.processors
                .with_label_values(&[tenant, processor])
                .set(on);
        }
        let failed = self.update_failed.with_label_values(&[tenant]);
        failed.inc_by(problems as u64);
    }
}

/// What grew, by how much.
fn more<'a>(
    before: &'a BTreeMap<Arc<str>, u64>,
    now: &'a BTreeMap<Arc<str>, u64>,
) -> impl Iterator<Item = (&'a str, u64)> {
    let grown = now.iter().map(|(name, now)| {
        let before = before.get(name).copied().unwrap_or(0);
        (&**name, now.saturating_sub(before))
    });
    grown.filter(|(_, times)| *times > 0)
}
