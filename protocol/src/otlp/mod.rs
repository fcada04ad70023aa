//! OTLP in: JSON to protobuf, and protobuf to [`vivace_model::SpanBatch`]es; how large the latter are as the former, and back.

mod json;
mod refusal;
mod scan;
mod size;
pub mod walk;
mod write;

pub use json::{JsonError, json_to_protobuf};
pub use refusal::{LIVE_TRACES_EXCEEDED, RefusalKind, reports_trace_limit};
pub use scan::{
    BadWriteAttributes, Rejected, ScanError, ScanOptions, Scanned, Scanner, Truncated,
    WriteAttributes,
};
pub use size::Sizes;
pub use write::write_request;
pub(crate) use write::write_trace;
