//! Lookups and jobs over recorded blocks.

mod compacted;
mod jobs;
mod limited;
mod live_traces;
mod lookup;
mod projection;
mod pruning;
mod rollups;
mod splits;
mod support;
