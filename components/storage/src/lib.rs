//! Object stores, and the list of the blocks in them; see README.md.

mod blocklist;
mod blocks;
mod conditional;
mod credentials;
mod document;
mod error;
mod info;
pub mod limits;
mod local;
mod metrics;
mod poller;
mod read_only;
mod remote;
#[cfg(feature = "sim")]
pub mod sim;
mod storage;
mod upload;

pub use blocklist::{Blocklist, CompactedBlock, TenantBlocks, Update};
pub use blocks::{BlockIds, Withdrawal};
pub use conditional::{ConditionalGet, Created, ObjectVersion};
pub use document::{
    ConflictRetry, DocumentPollError, DocumentUpdate, Modification, ModifyError, UpdateError,
    VerifiedWrite, WriteAttempt,
};
pub use error::Error;
pub use info::{ObjectInfo, Objects};
pub use poller::{CommitSource, Duties, PollReport, Poller, Sharing};
pub use read_only::{forbid_writes, warn_if_read_only_bucket_is_missing};
pub use remote::Patience;
pub use remote::last_retry::last_retry_cause;
pub use storage::Storage;
pub use upload::Upload;
