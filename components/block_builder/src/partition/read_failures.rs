//! When a block is built without deduplication against stored blocks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use uuid::Uuid;
use vivace_boxed::boxed;
use vivace_shards::time::Instant;
use vivace_storage::Storage;

/// How long a section waits for blocks that can't be read. Then a span that a client sent again may count twice.
pub const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// Tracks for how long each tenant's blocks have been unreadable. An outage of the whole bucket does not count: no block could be
/// uploaded either, so waiting delays nothing.
pub struct ReadFailures {
    storage: Storage,
    since: RefCell<BTreeMap<String, Instant>>,
}

impl ReadFailures {
    pub fn new(storage: Storage) -> Self {
        Self {
            storage,
            since: RefCell::default(),
        }
    }

    pub fn succeeded(&self, tenant: &str) {
        self.since.borrow_mut().remove(tenant);
    }

    /// Notes a failure. True: the caller should stop retrying, and build its block anyway.
    #[boxed]
    pub async fn gives_up(&self, tenant: &str, error: &dyn Display, timeout: Duration) -> bool {
        let is_available = self.storage.tenants().await.is_ok()
            && (self.storage.find_any_meta(tenant, Uuid::nil()).await).is_ok();
        let mut since = self.since.borrow_mut();
        if !is_available {
            since.remove(tenant);
            return false;
        }
        let since = since.entry(tenant.to_owned()).or_insert_with(Instant::now);
        let gives_up = since.elapsed() >= timeout;
        if gives_up {
            tracing::warn!(tenant, %error, "failed to deduplicate against stored blocks; the new block may repeat their spans");
        }
        gives_up
    }
}
