//! What a document must satisfy to be written, beyond the types of its fields.

use vivace_config::Config;
use vivace_config::blocks::generator::MetricsGenerator;
use vivace_config::blocks::tenant_limits::{CostLimits, GeneratorLimits, Limits};
use vivace_config::types::{Duration, hours};
use vivace_config::yaml::shorten;
use vivace_metrics_generator::limits::{MAX_BORDERS, MAX_DIMENSIONS};
use vivace_metrics_generator::{SettingsProblem, resolve};

use crate::document::OverridesDocument;
use crate::limits::{COLLECTION_INTERVALS, COST_DIMENSIONS, DOCUMENT_BYTES, NATIVE_BUCKETS};

fn invalid(path: &str, value: &str, expected: &str) -> String {
    let value = shorten(value);
    format!("{path}: {value:?} is not valid: expected {expected}")
}

/// Compiles regular expressions, so it runs beside the shards.
pub fn check(document: &OverridesDocument, config: &Config) -> Result<(), String> {
    let bytes = document.to_string().len();
    if bytes > DOCUMENT_BYTES {
        return Err(format!(
            "the document has {bytes} bytes; the limit is {DOCUMENT_BYTES}"
        ));
    }
    let mut limits = Limits::default();
    document.apply(&mut limits);
    let known = &config.distributor.forwarders;
    let is_unknown = |name: &&String| known.iter().all(|forwarder| forwarder.name != **name);
    if let Some(name) = limits.forwarders.iter().find(is_unknown) {
        let expected = "the name of a forwarder that the operator has configured";
        return Err(invalid("forwarders", name, expected));
    }
    dimensions(&limits.cost_attribution)?;
    let has_interval = document.get("/metrics_generator/collection_interval");
    ranges(&limits.metrics_generator, has_interval.is_some())
        .and_then(|()| processors(limits.metrics_generator))
        .map_err(|why| format!("metrics_generator.{why}"))
}

fn is_name(text: &str, extra: &[u8]) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || extra.contains(&byte);
    text.bytes().all(is_allowed) && !text.starts_with(|first: char| first.is_ascii_digit())
}

fn dimensions(cost: &CostLimits) -> Result<(), String> {
    const PATH: &str = "cost_attribution.dimensions";
    let count = cost.dimensions.len();
    if count > COST_DIMENSIONS {
        return Err(format!(
            "{PATH} has {count} entries; the limit is {COST_DIMENSIONS}"
        ));
    }
    for (attribute, label) in &cost.dimensions {
        let dimension = vivace_tenants::Dimension::new(attribute, label);
        dimension.map_err(|why| format!("{PATH}: {:?} is not valid: {why}", shorten(attribute)))?;
    }
    Ok(())
}

fn ranges(own: &GeneratorLimits, has_interval: bool) -> Result<(), String> {
    let require = |holds: bool, path: &str, value: &dyn ToString, expected: &str| match holds {
        true => Ok(()),
        false => Err(invalid(path, &value.to_string(), expected)),
    };
    let (interval, (least, most)) = (own.collection_interval, COLLECTION_INTERVALS);
    let holds = !has_interval || (least..=most).contains(&interval.as_std());
    require(holds, "collection_interval", &interval, "15s to 5m")?;
    let slack = own.ingestion_time_range_slack;
    let holds = (Duration::ZERO..=hours(12)).contains(&slack);
    require(holds, "ingestion_time_range_slack", &slack, "0s to 12h")?;
    let name = &own.trace_id_label_name;
    let holds = is_name(name, b"_");
    require(holds, "trace_id_label_name", name, "a label name")?;
    let (path, name) = (
        "processor.host_info.metric_name",
        &own.processor.host_info.metric_name,
    );
    require(is_name(name, b"_:"), path, name, "a metric name")?;
    if let Some(factor) = own.native_histogram_bucket_factor {
        let path = "native_histogram_bucket_factor";
        require(factor > 1.0, path, &factor, "a number above 1")?;
    }
    if let Some(count) = own.native_histogram_max_bucket_number {
        let path = "native_histogram_max_bucket_number";
        let expected = format!("at most {NATIVE_BUCKETS}");
        require(count <= NATIVE_BUCKETS, path, &count, &expected)?;
    }
    if let Some(reset) = own.native_histogram_min_reset_duration {
        let path = "native_histogram_min_reset_duration";
        require(reset >= Duration::ZERO, path, &reset, "0s or more")?;
    }
    let all = &own.processor;
    for (processor, buckets) in [
        ("service_graphs", &all.service_graphs.histogram_buckets),
        ("span_metrics", &all.span_metrics.histogram_buckets),
    ] {
        let path = format!("processor.{processor}.histogram_buckets");
        let holds = buckets.len() <= MAX_BORDERS && buckets.is_sorted_by(|a, b| a < b);
        let expected = format!("at most {MAX_BORDERS} strictly increasing numbers");
        require(holds, &path, &format!("{buckets:?}"), &expected)?;
    }
    Ok(())
}

/// Refuses what the generator would ignore.
fn processors(mut own: GeneratorLimits) -> Result<(), String> {
    // The overrides file or a later request may enable them.
    (own.processors).extend(["span-metrics", "service-graphs"].map(str::to_owned));
    let (_, problems) = resolve(&MetricsGenerator::default(), &own, "", "");
    let Some(problem) = problems.first() else {
        return Ok(());
    };
    Err(match problem {
        SettingsProblem::Processor(name) => {
            let expected = "span-metrics, service-graphs, one of their subprocessors, or host-info";
            invalid("processors", name, expected)
        }
        SettingsProblem::Intrinsic(name) => invalid(
            "processor.span_metrics.intrinsic_dimensions",
            name,
            "service, span_name, span_kind, status_code or status_message",
        ),
        SettingsProblem::Mapping(name) => invalid(
            "processor.span_metrics.dimension_mappings",
            name,
            "a label name that is not in use",
        ),
        SettingsProblem::TooManyDimensions(processor) => {
            format!("processor.{processor} has more than {MAX_DIMENSIONS} dimensions")
        }
        SettingsProblem::Filter { processor, why } => {
            format!("processor.{processor}.filter_policies is not valid: {why}")
        }
    })
}
