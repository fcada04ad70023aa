//! Keeps a process's copy of the pending redactions up to date.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use vivace_boxed::boxed;
use vivace_shards::metrics::gauge;
use vivace_shards::time::{Instant, sleep, unix_nanos};
use vivace_shards::{BoxError, Class, SharedThrottle, Task, spawn};
use vivace_storage::{Blocklist, ConditionalGet, ObjectVersion, Storage};

use crate::stored::{self, Damaged};
use crate::{Document, NotRead, READ_EVERY, Redactions, VALID_FOR, age};

/// Between two attempts of the first load.
const RETRY: Duration = Duration::from_secs(1);
/// A slow read is hedged twice before the copy expires, so that one slow request to the bucket fails no query.
const READ_DELAYS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_secs(4),
    Duration::from_secs(8),
];

struct Loader {
    redactions: Arc<Redactions>,
    storage: Storage,
    blocklist: Arc<Blocklist>,
    others_redact: bool,
    /// That of the released redactions, when they were read last.
    verified_at: u64,
    /// The object as it was read last, if it was intact.
    document: Document,
    version: Option<ObjectVersion>,
}

impl Redactions {
    /// Loads them from the bucket, retrying until it answers. `blocklist` is the one that queries see. The returned task reloads them for as
    /// long as it is kept: if another process may start redactions (`others_redact`), or until a damaged object has been repaired.
    #[boxed]
    pub async fn load(
        self: Arc<Self>,
        storage: Storage,
        blocklist: Arc<Blocklist>,
        others_redact: bool,
    ) -> Option<Task<()>> {
        let mut loader = Loader {
            redactions: self,
            storage,
            blocklist,
            others_redact,
            verified_at: 0,
            document: Document::default(),
            version: None,
        };
        let failures = SharedThrottle::per_minute(1);
        while let Err(error) = loader.reload().await {
            failures.log(|suppressed| {
                tracing::warn!(%error, suppressed, "failed to load the pending redactions; queries are not served until they are loaded; retrying");
            });
            sleep(RETRY).await;
        }
        let is_due =
            |loader: &Loader| loader.others_redact || loader.redactions.state().known.is_none();
        is_due(&loader).then(|| {
            spawn(Class::Background, async move {
                while is_due(&loader) {
                    sleep(READ_EVERY).await;
                    if let Err(error) = loader.reload().await {
                        tracing::warn!(%error, "failed to refresh the pending redactions; queries are not served once they are stale; retrying");
                    }
                }
            })
        })
    }
}

impl Loader {
    async fn reload(&mut self) -> Result<(), BoxError> {
        // A lease counts from the start of the read that has answered.
        let read_after = async |delay: Duration| {
            sleep(delay).await;
            let began = Instant::now();
            (
                began,
                stored::poll(&self.storage, self.version.as_ref()).await,
            )
        };
        let reads = READ_DELAYS.map(|delay| Box::pin(read_after(delay)));
        let (began, read) = select_all(reads).await.0;
        match read? {
            ConditionalGet::Unchanged => {}
            ConditionalGet::Absent => (self.document, self.version) = Default::default(),
            ConditionalGet::Changed(Ok(document), version) => {
                (self.document, self.version) = (document, Some(version))
            }
            ConditionalGet::Changed(Err(Damaged { why }), _) => {
                if !std::mem::replace(&mut self.redactions.state().is_damaged, true) {
                    // Documented line: it keeps its older keys.
                    tracing::error!(error = why, why, "{}", NotRead::Damaged);
                }
                return Ok(());
            }
        }
        let document = self.document.clone();
        // First: a list from before a redaction has blocks with the traces that this copy no longer hides.
        let verified_at = document.released.verified_at;
        if std::mem::replace(&mut self.verified_at, verified_at) != verified_at {
            self.blocklist.expire(age(verified_at));
        }
        let mut state = self.redactions.state();
        state.is_damaged = false;
        // Otherwise the scheduler of this process has a copy that may be newer.
        if self.others_redact || state.known.is_none() {
            let until = self.others_redact.then_some(began + VALID_FOR);
            state.set(document, until);
        }
        if self.others_redact {
            gauge(
                "vivace_redactions_last_load_timestamp_seconds",
                "When this process last loaded the pending redactions from the bucket. After 15 s its queries fail, or are partial.",
            )
            .set((unix_nanos() / 1_000_000_000).cast_signed());
        }
        Ok(())
    }
}
