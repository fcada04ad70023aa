//! Which processors run, and how.

use std::collections::HashSet;

use vivace_config::blocks::generator::{
    DimensionMapping, FilterPolicy, IntrinsicDimensions, MetricsGenerator,
};
use vivace_config::blocks::tenant_limits::{
    GeneratorLimits, ServiceGraphLimits, SpanMetricLimits, SpanNameSanitization,
};

use super::problem::SettingsProblem;
use super::{ms, shape};
use crate::labels::sanitized;
use crate::limits::MAX_DIMENSIONS;
use crate::registry::Shape;
use crate::spans::Filter;

/// How often a span counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Multiplier {
    /// Attribute with the probability that the span was sampled; empty = none.
    pub key: String,
    /// The sampling threshold in `tracestate` goes first.
    pub tracestate: bool,
}

impl Multiplier {
    fn new((own, default): (&str, &str), tracestate: bool) -> Self {
        Self {
            key: or_text(own, default),
            tracestate,
        }
    }
}

/// A label made of several attributes.
#[derive(Clone, Debug, PartialEq)]
pub struct Mapping {
    pub name: String,
    pub attributes: Vec<String>,
    pub join: String,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SpanMetricsSettings {
    pub count: bool,
    pub latency: bool,
    pub size: bool,
    pub histogram: Shape,
    pub intrinsics: IntrinsicDimensions,
    /// Names of spans that differ in an id only become one.
    pub name_patterns: bool,
    pub dimensions: Vec<String>,
    pub mappings: Vec<Mapping>,
    pub filter: Filter,
    pub multiplier: Multiplier,
    pub target_info: bool,
    pub target_info_excluded: Vec<String>,
    pub instance_label: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ServiceGraphSettings {
    pub request: bool,
    pub latency: bool,
    pub connection_info: bool,
    pub histogram: Shape,
    /// For how long the other half of a call is waited for.
    pub wait_ms: i64,
    /// Most calls that wait, on one shard.
    pub max_items: usize,
    pub dimensions: Vec<String>,
    pub prefixes: bool,
    pub messaging_latency: bool,
    pub virtual_node_label: bool,
    pub peer_attributes: Vec<String>,
    pub database_attributes: Vec<String>,
    pub filter: Filter,
    pub multiplier: Multiplier,
}

#[derive(Clone, Debug, PartialEq)]
pub struct HostInfoSettings {
    pub identifiers: Vec<String>,
    pub metric_name: String,
}

#[derive(Default)]
pub(super) struct Chosen {
    pub span_metrics: Option<SpanMetricsSettings>,
    pub service_graphs: Option<ServiceGraphSettings>,
    pub host_info: Option<HostInfoSettings>,
}

const NAMES: [&str; 9] = [
    "span-metrics",
    "span-metrics-count",
    "span-metrics-latency",
    "span-metrics-size",
    "service-graphs",
    "service-graphs-request",
    "service-graphs-latency",
    "service-graphs-connection-info",
    "host-info",
];

/// The tenant's list, unless it is empty.
fn or<T: Clone>(own: &[T], default: &[T]) -> Vec<T> {
    if own.is_empty() { default } else { own }.to_vec()
}

fn or_text(own: &str, default: &str) -> String {
    if own.is_empty() { default } else { own }.to_owned()
}

pub(super) fn resolve(
    config: &MetricsGenerator,
    limits: &GeneratorLimits,
    problems: &mut Vec<SettingsProblem>,
) -> Chosen {
    let listed: HashSet<&str> = limits.processors.iter().map(String::as_str).collect();
    for name in &limits.processors {
        if !NAMES.contains(&name.as_str()) {
            problems.push(SettingsProblem::Processor(name.clone()));
        }
    }
    let on = |names: &[&str]| names.iter().any(|&name| listed.contains(name));
    let mut chosen = Chosen::default();
    if on(&NAMES[..4]) {
        chosen.span_metrics = span_metrics(config, limits, problems).map(|mut own| {
            own.count = on(&["span-metrics", "span-metrics-count"]);
            own.latency = on(&["span-metrics", "span-metrics-latency"]);
            own.size = on(&["span-metrics", "span-metrics-size"]);
            own
        });
    }
    if on(&NAMES[4..8]) {
        chosen.service_graphs = service_graphs(config, limits, problems).map(|mut own| {
            own.request = on(&["service-graphs", "service-graphs-request"]);
            own.latency = on(&["service-graphs", "service-graphs-latency"]);
            own.connection_info = on(&["service-graphs-connection-info"]);
            own
        });
    }
    if on(&["host-info"]) {
        let (own, default) = (&limits.processor.host_info, &config.processor.host_info);
        chosen.host_info = Some(HostInfoSettings {
            identifiers: or(&own.host_identifiers, &default.host_identifiers),
            metric_name: or_text(&own.metric_name, &default.metric_name),
        });
    }
    chosen
}

fn filter(
    processor: &'static str,
    (own, default): (&[FilterPolicy], &[FilterPolicy]),
    problems: &mut Vec<SettingsProblem>,
) -> Option<Filter> {
    let filter =
        Filter::new(or(own, default)).map_err(|why| SettingsProblem::Filter { processor, why });
    filter.map_err(|problem| problems.push(problem)).ok()
}

fn span_metrics(
    config: &MetricsGenerator,
    limits: &GeneratorLimits,
    problems: &mut Vec<SettingsProblem>,
) -> Option<SpanMetricsSettings> {
    let own: &SpanMetricLimits = &limits.processor.span_metrics;
    let default = &config.processor.span_metrics;
    let mut intrinsics = default.intrinsic_dimensions.clone();
    for (name, &on) in &own.intrinsic_dimensions {
        match name.as_str() {
            "service" => intrinsics.service = on,
            "span_name" => intrinsics.span_name = on,
            "span_kind" => intrinsics.span_kind = on,
            "status_code" => intrinsics.status_code = on,
            "status_message" => intrinsics.status_message = on,
            _ => problems.push(SettingsProblem::Intrinsic(name.clone())),
        }
    }
    let mut dimensions = or(&own.dimensions, &default.dimensions);
    let mappings = or(&own.dimension_mappings, &default.dimension_mappings);
    let mut mappings = usable(&mappings, &intrinsics, &dimensions, problems);
    let sources = |mappings: &[Mapping]| mappings.iter().map(|m| m.attributes.len()).sum::<usize>();
    if dimensions.len() + sources(&mappings) > MAX_DIMENSIONS {
        problems.push(SettingsProblem::TooManyDimensions("span_metrics"));
        dimensions.truncate(MAX_DIMENSIONS);
        while dimensions.len() + sources(&mappings) > MAX_DIMENSIONS && mappings.pop().is_some() {}
    }
    Some(SpanMetricsSettings {
        count: true,
        latency: true,
        size: true,
        histogram: shape(limits, &own.histogram_buckets, &default.histogram_buckets),
        intrinsics,
        name_patterns: limits.span_name_sanitization == Some(SpanNameSanitization::Enabled),
        dimensions,
        mappings,
        filter: filter(
            "span_metrics",
            (&own.filter_policies, &default.filter_policies),
            problems,
        )?,
        multiplier: Multiplier::new(
            (&own.span_multiplier_key, &default.span_multiplier_key),
            own.enable_tracestate_span_multiplier
                .unwrap_or(default.enable_tracestate_span_multiplier),
        ),
        target_info: own.enable_target_info.unwrap_or(default.enable_target_info),
        target_info_excluded: or(
            &own.target_info_excluded_dimensions,
            &default.target_info_excluded_dimensions,
        ),
        instance_label: own
            .enable_instance_label
            .unwrap_or(default.enable_instance_label),
    })
}

/// Mappings whose label nothing else has.
fn usable(
    mappings: &[DimensionMapping],
    intrinsics: &IntrinsicDimensions,
    dimensions: &[String],
    problems: &mut Vec<SettingsProblem>,
) -> Vec<Mapping> {
    let in_use = [
        ("service", intrinsics.service),
        ("span_name", intrinsics.span_name),
        ("span_kind", intrinsics.span_kind),
        ("status_code", intrinsics.status_code),
        ("status_message", intrinsics.status_message),
    ];
    let in_use = in_use.iter().filter(|(_, on)| *on);
    let mut names: HashSet<String> = in_use.map(|(name, _)| (*name).to_owned()).collect();
    names.extend(dimensions.iter().map(|name| sanitized(name)));
    let mut usable = Vec::new();
    for mapping in mappings {
        let name = sanitized(&mapping.name);
        if name.is_empty() || !names.insert(name) {
            problems.push(SettingsProblem::Mapping(mapping.name.clone()));
            continue;
        }
        usable.push(Mapping {
            name: mapping.name.clone(),
            attributes: mapping.source_labels.clone(),
            join: mapping.join.clone(),
        });
    }
    usable
}

fn service_graphs(
    config: &MetricsGenerator,
    limits: &GeneratorLimits,
    problems: &mut Vec<SettingsProblem>,
) -> Option<ServiceGraphSettings> {
    let own: &ServiceGraphLimits = &limits.processor.service_graphs;
    let default = &config.processor.service_graphs;
    let mut dimensions = or(&own.dimensions, &default.dimensions);
    if dimensions.len() > MAX_DIMENSIONS {
        problems.push(SettingsProblem::TooManyDimensions("service_graphs"));
        dimensions.truncate(MAX_DIMENSIONS);
    }
    Some(ServiceGraphSettings {
        request: true,
        latency: true,
        connection_info: false,
        histogram: shape(limits, &own.histogram_buckets, &default.histogram_buckets),
        wait_ms: ms(default.wait),
        max_items: default.max_items as usize,
        dimensions,
        prefixes: own
            .enable_client_server_prefix
            .unwrap_or(default.enable_client_server_prefix),
        messaging_latency: own
            .enable_messaging_system_latency_histogram
            .unwrap_or(default.enable_messaging_system_latency_histogram),
        virtual_node_label: own
            .enable_virtual_node_label
            .unwrap_or(default.enable_virtual_node_label),
        peer_attributes: or(&own.peer_attributes, &default.peer_attributes),
        database_attributes: or(
            &own.database_name_attributes,
            &default.database_name_attributes,
        ),
        filter: filter(
            "service_graphs",
            (&own.filter_policies, &default.filter_policies),
            problems,
        )?,
        multiplier: Multiplier::new(
            (&own.span_multiplier_key, &default.span_multiplier_key),
            own.enable_tracestate_span_multiplier
                .unwrap_or(default.enable_tracestate_span_multiplier),
        ),
    })
}
