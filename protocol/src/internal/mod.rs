//! What the parts of a query ask each other, as values. Within a process they are moved; `wire` has them as bytes for others.

mod caller;
mod gaps;
mod hidden;
mod job;
pub mod limits;
mod lookup;
mod mask;
mod partial;
mod question;
mod request;
mod source;
mod sources;
pub mod wire;

pub use caller::{Caller, Policy, RedactionMode, Restriction, Unmasked};
pub use gaps::{Gap, Gaps};
pub use hidden::{HiddenSet, trace_digest};
pub use job::{ExcludedTraces, QueryJob, TraceSet};
pub use lookup::{ALL_RECORDS, BlockLookup, FromBlocks, Gathered, RecordPosition, TracePage};
pub use mask::Mask;
pub use partial::{Cost, JobOutput, Partial, Splits};
pub use question::{
    CausesQuestion, MetricsQuestion, Question, SearchQuestion, TagsQuestion, TraceSelection,
    WantedTags,
};
pub use request::{LiveData, LiveRange, LiveTraces, PROTOCOL_LEVEL, Request};
pub use source::{IdRange, Source};
pub use sources::{ScanReason, Sources};
