//! Anomaly detection for each service and operation; see README.md.

mod baseline;
mod codec;
mod detector;
mod detectors;
mod edges;
mod episode;
mod episodes;
mod histogram;
mod history;
mod incidents;
mod latency;
pub mod limits;
mod memory;
mod model;
mod novelty;
mod operations;
mod paths;
#[cfg(test)]
mod quality;
mod rate;
mod recorder;
mod recurrence;
mod report;
mod sample;
mod selection;
mod sequential;
mod tuning;

pub use codec::FormatError;
pub use detector::{Detector, Evaluation, Observer, Status};
pub use detectors::Detectors;
pub use episode::{Episode, Kind};
pub use history::SampleRequest;
pub use incidents::{Incident, Incidents};
pub use paths::CallPaths;
pub use tuning::Sensitivity;
pub use vivace_sampling::operations::Operation;
