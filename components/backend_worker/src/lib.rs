//! Does jobs on blocks; see README.md.

mod admission;
mod compact;
mod due;
mod error;
mod limits;
mod look;
mod metrics;
mod needs;
mod parted;
mod policies;
mod publish;
mod redact;
mod remembered;
mod retain;
mod sidecar;
mod survey;
mod worker;

pub use admission::MergeSlots;
pub use error::Error;
pub use needs::{
    BoxError, Bucket, Deps, Jobs, Keep, MarkedBlock, Redacted, Search, TenantBlocks, Tenants,
    Traces, UploadStream, WholeTraces,
};
pub use policies::{Policies, Policy};
pub use survey::Survey;
pub use worker::{Config, Worker};
