//! What adaptive sampling keeps and detects in a synthetic workload; see README.md.

mod cardinality;
mod cluster;
mod control;
mod episodes;
mod incidents;
mod kept;
mod report;
mod run;
mod summaries;
mod variants;
mod workload;

pub use cardinality::flood;
pub use episodes::{is_error_target, is_latency_target};
pub use incidents::{TrialArguments, run_trials};
pub use run::{Arguments, Results, cpu_time, run};
pub use variants::checked;

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
