//! The policy sets that are compared.

use serde_json::{Value, json};
use vivace_sampling::{PolicySet, default_policies};

use crate::Result;
use crate::workload::{Generator, Workload};

/// Without `volumetric` nothing steers the total. This floor leaves it near 5 %.
const FLOOR_PERCENTAGE: f64 = 1.25;
/// The traces from which the collector's policies are set up.
const PILOT_TRACES: f64 = 200_000.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Variant {
    /// The default policies of `keep`
    Adaptive,
    NoDiversity,
    NoAnomaly,
    /// A fixed floor instead
    NoVolumetric,
    /// Errors, slow traces and a floor that fills the keep rate
    Collector,
    Uniform,
}

/// What an operator who knows the traffic would put into the collector's policies.
#[derive(Clone, Copy, Debug)]
pub struct Pilot {
    /// The p99 of root spans.
    pub slow_millis: u32,
    /// The share of traces that are slow or have an error.
    matched: f64,
}

impl Pilot {
    pub fn new(workload: &Workload) -> Self {
        let measured = workload.options.measured();
        let traces = f64::from(workload.options.rate) * measured.len() as f64;
        let mut generator = Generator::new(workload, (PILOT_TRACES / traces).min(1.0));
        for _ in 0..measured.end {
            generator.next_second();
        }
        let mut traces = generator.truth.traces;
        traces.retain(|trace| measured.contains(&trace.second));
        traces.sort_unstable_by_key(|trace| trace.millis);
        let slow_millis = traces
            .get(traces.len() * 99 / 100)
            .map_or(0, |trace| trace.millis);
        let matched = traces
            .iter()
            .filter(|trace| trace.has_error || trace.millis > slow_millis);
        Self {
            slow_millis,
            matched: matched.count() as f64 / traces.len() as f64,
        }
    }
}

fn floor(percentage: f64) -> Value {
    json!({"name": "floor", "type": "probabilistic", "probabilistic": {"sampling_percentage": percentage}})
}

pub fn checked(document: &Value) -> Result<PolicySet> {
    let checked = PolicySet::from_value(document);
    Ok(checked
        .map_err(|problems| format!("invalid policy set {document}: {problems:?}"))?
        .set)
}

impl Variant {
    pub fn policies(self, percentage: f64, pilot: Pilot) -> Result<PolicySet> {
        let without = |kind: &str| {
            let mut policies = default_policies(percentage);
            policies.retain(|policy| policy["type"] != kind);
            policies
        };
        checked(&match self {
            Self::Adaptive => json!({"keep": format!("{percentage}%")}),
            Self::NoDiversity => json!({"policies": without("diversity"), "randomness": "hash"}),
            Self::NoAnomaly => json!({"policies": without("anomaly"), "randomness": "hash"}),
            Self::NoVolumetric => {
                let mut policies = without("volumetric");
                policies.push(floor(FLOOR_PERCENTAGE));
                json!({"policies": policies, "randomness": "hash"})
            }
            Self::Collector => {
                let rest = (percentage - 100.0 * pilot.matched).max(0.1) / (1.0 - pilot.matched);
                // The upper threshold leaves out traces that only wait in a queue: they alone would fill the keep rate.
                let slow = json!({"threshold_ms": pilot.slow_millis, "upper_threshold_ms": 30_000});
                json!({"tail_sampling": {"policies": [
                    {"name": "errors", "type": "status_code", "status_code": {"status_codes": ["ERROR"]}},
                    {"name": "slow", "type": "latency", "latency": slow},
                    floor(rest),
                ]}})
            }
            Self::Uniform => json!({"policies": [floor(percentage)], "randomness": "hash"}),
        })
    }
}
