//! Messages between shards, and the types that they carry; see README.md.

mod answer;
mod fragment_sink;
mod live_store_error;
mod mailbox;
pub mod peer_error;
mod push;
mod querier_error;
mod shortfalls;
mod snapshot;
mod source_error;

pub use answer::{FoundMemory, JobAnswer, offload_if_large, reserve_for_encoding};
pub use fragment_sink::{FragmentSink, Origin, fragment_bytes, no_memory_for_trace};
pub use live_store_error::LiveStoreError;
pub use mailbox::{Inboxes, Message};
pub use push::{PushError, Pushed};
pub use querier_error::{ObjectReadError, QuerierError};
pub use shortfalls::{METRICS_ROUTE, SEARCH_ROUTE, Shortfalls, lagged_requests};
pub use snapshot::{LiveRun, ReadBack, Run, RunRecord, RunSummary, Snapshot, SummaryShare};
pub use source_error::{
    TraceSourceError, ask_error, block_error, http_status, lookup_error, never_fits, no_memory,
};
