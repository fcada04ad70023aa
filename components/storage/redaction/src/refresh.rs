//! Keeps a process's copy of the pending redactions up to date.

use std::sync::Arc;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_storage::Storage;

use crate::{READ_EVERY, Redactions, stored};

/// Between two attempts of the first load.
const RETRY: Duration = Duration::from_secs(1);

impl Redactions {
    /// Loads them from the bucket, retrying until that succeeds. `others_redact`: another process may start redactions, so the returned task
    /// reloads them for as long as it is kept.
    #[boxed]
    pub async fn load(self: Arc<Self>, storage: Storage, others_redact: bool) -> Option<Task<()>> {
        while let Err(error) = self.reload(&storage, others_redact).await {
            tracing::warn!(%error, "failed to load the pending redactions; queries are not served until they are loaded; retrying");
            sleep(RETRY).await;
        }
        others_redact.then(|| {
            spawn(Class::Background, async move {
                loop {
                    sleep(READ_EVERY).await;
                    if let Err(error) = self.reload(&storage, true).await {
                        tracing::warn!(%error, "failed to refresh the pending redactions; queries are not served once they are stale; retrying");
                    }
                }
            })
        })
    }

    async fn reload(&self, storage: &Storage, others_redact: bool) -> Result<(), BoxError> {
        let now = Instant::now();
        let all = stored::read(storage).await?;
        match others_redact {
            true => self.replace_as_of(all, now),
            false => self.replace(all),
        }
        Ok(())
    }
}
