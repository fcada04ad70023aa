//! Makes metrics of spans; see README.md.

mod amount;
mod counts;
mod demand;
mod generator;
mod host_info;
mod labels;
pub mod limits;
mod patterns;
mod registry;
pub mod service;
mod service_graphs;
mod settings;
mod span_kinds;
mod span_metrics;
mod spans;
mod symbols;
mod totals;
mod values;

pub use amount::Amount;
pub use counts::{GraphCounts, SpanCounts};
pub use generator::{Generator, ShardCounts};
pub use labels::{Label, Labels};
pub use registry::{Delta, Exemplar, RegistrySettings};
pub use service_graphs::{CountedUntil, MessageCache, Watermark};
pub use settings::{FilterProblem, GeneratorSettings, SettingsProblem, resolve};
pub use totals::{
    DemandEstimates, NativeHistogram, Sample, SampleKind, SampleValue, SeriesStats, Totals,
    TotalsSettings,
};
