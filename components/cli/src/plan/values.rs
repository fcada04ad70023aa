//! The plan as values of the Helm chart.

use crate::plan::deployment::{Component, Plan};
use crate::plan::text::{assumptions, title};
use crate::plan::workload::{Mode, Workload};

/// How the file is given to Helm.
pub fn usage(plan: &Plan) -> &'static str {
    match plan.mode {
        Mode::Distributed => {
            "Pass it to Helm with -f, after values-distributed.yaml and values-pinned.yaml."
        }
        _ => "Pass it to Helm with -f, after values-pinned.yaml if you use that.",
    }
}

pub fn print(load: &Workload, plan: &Plan) -> String {
    let flags: Vec<_> = assumptions(load, plan)
        .into_iter()
        .map(|(flag, _)| flag)
        .collect();
    let mut text = format!(
        "# {}, from `vivace plan`.\n# {}\n# {}\n",
        title(load, plan),
        flags.join(" "),
        usage(plan)
    );
    text += match plan.mode {
        Mode::Monolithic => "mode: monolithic\n",
        Mode::ScalableSingleBinary => "mode: scalable-single-binary\n",
        Mode::Auto | Mode::Distributed => "mode: distributed\n",
    };
    // An empty key would remove the chart's defaults.
    if load.retention.is_some() || plan.mode != Mode::Distributed {
        text += "tempo:\n";
    }
    // A default would override a longer retention, and traces would be deleted.
    if let Some(retention) = load.retention {
        text += &format!("  retention: {}h\n", retention.as_secs().div_ceil(3600));
    }
    if let [process] = plan.components.as_slice() {
        text += &resources(process);
        if let Some(log) = plan.ingest_log_gib {
            text += &format!(
                "  structuredConfig:\n    ingest_log:\n      embedded:\n        max_bytes: {log}GiB\n"
            );
        }
        text += &format!("persistence:\n  size: {}Gi\n", process.disk_gib);
    } else if let Some(kafka) = &plan.kafka {
        for one in &plan.components {
            text += &component(one, kafka.partitions);
        }
        text += &match kafka.adaptive_partitions {
            Some(partitions) => format!("adaptiveTraces:\n  partitions: {partitions}\n"),
            None => "samplerGateway:\n  enabled: false\nsampler:\n  enabled: false\n".to_owned(),
        };
    }
    let (bytes, traces) = (plan.rate_limit_bytes, plan.max_traces_per_user);
    text += &format!(
        "overrides:\n  defaults:\n    ingestion:\n      rate_limit_bytes: {bytes}\n      burst_size_bytes: {bytes}\n"
    );
    // Without this key, a single process applies backpressure instead of discarding spans.
    if plan.kafka.is_some() {
        text += &format!("      max_traces_per_user: {traces}\n");
    }
    text
}

fn component(one: &Component, partitions: u64) -> String {
    let mut words = one.target.split('-');
    let mut text = words.next().unwrap_or_default().to_owned();
    for word in words {
        text += &(word[..1].to_uppercase() + &word[1..]);
    }
    text += &match one.target {
        // The chart has one for each partition.
        "block-builder" => ":\n".to_owned(),
        // Of each zone.
        "live-store" => format!(":\n  replicas: {partitions}\n"),
        _ => format!(":\n  replicas: {}\n", one.replicas),
    };
    text += &resources(one);
    if one.disk_gib > 0 {
        text += &format!("  persistence:\n    size: {}Gi\n", one.disk_gib);
    }
    text
}

/// Requests equal limits, with whole CPUs, so that the pod can get exclusive ones.
fn resources(one: &Component) -> String {
    let amounts = format!("{{cpu: {}, memory: {}Gi}}", one.cpus, one.memory_gib);
    format!("  resources:\n    requests: {amounts}\n    limits: {amounts}\n")
}
