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
pub use explain::{Decision, Outcome};
pub use joins::{Joiner, RecentRecords, Unresolved};
pub use learning::Learning;
pub use metrics::{PartitionMetrics, head_dropped};
pub use pins::Pinning;
pub use preview::{
    Arrival, Estimate, Estimates, Layout, Preview, Recommendation, Report, Sample, recommend,
};
pub use sampler::{Due, Record, Sampler, Settings};
pub use selection::{Copier, Rows, Selection};
pub use stats::{MinuteStats, Stats, Volume};
pub use step::{Keep, Part, Position, Sampled, Step, StepError};
pub use tenant::ActiveSet;
