//! The sampler of one partition as a state machine without I/O; see README.md.

mod decide;
mod explain;
mod keeps;
pub mod limits;
mod metrics;
mod recent;
mod sampler;
mod selection;
mod step;
mod table;
mod tenant;

pub use explain::{Decision, Outcome};
pub use metrics::{PartitionMetrics, head_dropped};
pub use sampler::{Due, Record, Sampler, Settings};
pub use selection::{Copier, Rows, Selection};
pub use step::{Keep, Part, Position, Sampled, Step, StepError};
pub use tenant::ActiveSet;
