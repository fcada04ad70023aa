//! Every maximum of user-configurable overrides.

use std::time::Duration;

/// Of a request body, and of a document after a patch.
pub const DOCUMENT_BYTES: usize = 64 << 10;

/// Of a stored object. Tempo writes documents without a limit.
pub const OBJECT_BYTES: usize = 1 << 20;

/// Tenants with a document or a tombstone, and the bytes of all those objects.
pub const TENANTS: usize = 10_000;
pub const TOTAL_BYTES: usize = 32 << 20;

/// Entries of `cost_attribution.dimensions`.
pub const COST_DIMENSIONS: usize = 32;

/// Of `native_histogram_max_bucket_number`.
pub const NATIVE_BUCKETS: u32 = 10_000;

/// Of `collection_interval`.
pub const COLLECTION_INTERVALS: (Duration, Duration) =
    (Duration::from_secs(15), Duration::from_secs(300));

/// Of a request to the API, with all its attempts.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Attempts of a write that loses to other writers, and the longest pause between two.
pub const WRITE_ATTEMPTS: u32 = 12;
pub const WRITE_BACKOFF: Duration = Duration::from_secs(1);

/// Revisions that an object remembers. A write whose response was lost is recognized if no more than these followed it.
pub const EARLIER_REVISIONS: usize = 16;

/// A shorter `poll_interval` is raised to this.
pub const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest pause after a failure while the store has never been listed.
pub const FIRST_POLL_RETRY: Duration = Duration::from_secs(2);

/// Objects that a poll reads at once.
pub const POLL_CONCURRENCY: usize = 16;

/// Of the listing and of each read of a poll.
pub const POLL_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest pause between two log lines about failed polls.
pub const ERROR_LOG_INTERVAL: Duration = Duration::from_secs(60);
