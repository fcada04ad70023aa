//! The sampler of one partition as a state machine without I/O; see README.md.

mod adopt;
mod decide;
mod explain;
mod joins;
mod keeps;
mod learning;
pub mod limits;
mod metrics;
mod pins;
mod preview;
mod recent;
mod sampler;
mod selection;
mod stats;
mod step;
mod table;
mod tenant;

pub use adopt::Adopted;
pub use explain::{ExplainedDecision, TraceOutcome};
pub use joins::{Joiner, RecentRecords, Unresolved};
pub use learning::Learning;
pub use metrics::{PartitionMetrics, head_dropped};
pub use pins::Pinning;
pub use preview::{
    Estimate, Layout, Preview, PreviewEstimates, PreviewReport, PreviewSample, Recommendation,
    TraceArrival, recommend,
};
pub use sampler::{AdaptiveRecord, DueRecords, Sampler, SamplerSettings};
pub use selection::{Copier, RowSelection, Rows};
pub use stats::{MinuteStats, SamplingStats, Volume};
pub use step::{KeptTrace, Sampled, Step, StepError, StepPosition, TenantStep};
pub use tenant::ActiveSet;
