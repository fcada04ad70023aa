//! Polls of a process that is one of several: others make the blocks, and say how far these reach into the ingest log.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use vivace_block::Commits;
use vivace_shards::time::{Instant, sleep};

use super::Poller;
use crate::blocklist::{Fetched, is_new_log};
use crate::error::Error;
use crate::limits::{COMMITS_WATCH, LISTING_MOST};

/// A requested poll comes no sooner after the last one, nor before that one's duration has passed again.
const REQUESTED_PAUSE: Duration = Duration::from_secs(2);

/// Knows what block builders have committed.
pub trait CommitSource {
    /// As it is now, never as it was before the call.
    fn commits(&self) -> LocalBoxFuture<'_, Result<Commits, String>>;

    /// True if it is certain, without a request to the bucket, that nothing has been committed since these.
    fn is_at_rest<'a>(&'a self, _known: &'a Commits) -> LocalBoxFuture<'a, bool> {
        Box::pin(async { false })
    }
}

/// What a poller does beside keeping its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Duties {
    /// It writes the indexes of tenants.
    pub index: bool,
    /// It lists blocks that only Vivace sees, too. Others leave them alone until they are published.
    pub fresh: bool,
    /// It publishes blocks that have been left behind for so long.
    pub publish_after: Option<Duration>,
}

impl Poller {
    /// For a process that is one of several. With `commits` the blocks of each tenant are listed after these were fetched, and both change
    /// together: whoever asks for live data from these commits on has every span once.
    pub fn in_cluster(mut self, duties: Duties, commits: Option<Rc<dyn CommitSource>>) -> Self {
        self.duties = duties;
        self.commits = commits;
        self
    }

    /// For a list that answers no queries: it learns of a truncated or recreated log at its next poll.
    #[must_use]
    pub fn without_log_watch(mut self) -> Self {
        self.watches_log = false;
        self
    }

    /// What is committed before a listing begins. None in a process that makes all blocks itself.
    pub(super) async fn fetch_commits(&self) -> Result<Option<Fetched>, Error> {
        let Some(source) = &self.commits else {
            return Ok(None);
        };
        let since = Instant::now();
        match source.commits().await {
            Ok(commits) => Ok(Some(Fetched {
                commits: Arc::new(commits),
                since,
            })),
            Err(cause) => Err(self.unlisted(cause)),
        }
    }

    /// Waits for `pause`, or less where the list has turned out to be too old. `took`: how long the last poll lasted.
    ///
    /// True: nothing speaks against a listing that another process has made some time ago.
    pub(super) async fn wait_for_next_poll(&self, pause: Duration, took: Duration) -> bool {
        if self.commits.is_none() {
            sleep(pause).await;
            return true;
        }
        let is_unsettled = self.list.commits().unknown || self.list.is_after_new_log();
        let pause = match is_unsettled {
            true => pause.min(COMMITS_WATCH.max(took)),
            false => pause,
        };
        let requested = async {
            sleep(REQUESTED_PAUSE.max(took)).await;
            self.list.poll_requested().await;
        };
        let (due, requested, new_log) = (pin!(sleep(pause)), pin!(requested), pin!(self.new_log()));
        let is_due = matches!(
            select(due, select(requested, new_log)).await,
            Either::Left(_)
        );
        is_due && !is_unsettled
    }

    /// Resolves when Kafka's log is no longer that of the list. Live stores then give up spans that the list has no blocks for.
    async fn new_log(&self) {
        loop {
            sleep(COMMITS_WATCH).await;
            if self.has_new_log().await {
                return;
            }
        }
    }

    pub(super) async fn has_new_log(&self) -> bool {
        let Some(source) = self.commits.as_ref().filter(|_| self.watches_log) else {
            return false;
        };
        let known = self.list.commits();
        if source.is_at_rest(&known).await {
            return false;
        }
        let fetched = source.commits().await;
        fetched.is_ok_and(|commits| is_new_log(&self.list.commits(), &commits))
    }

    /// Blocks are published some time after they are committed. A listing that takes longer may have a block that was compacted meanwhile
    /// with commits of before.
    pub(super) fn check_pace(&self, fetched: Option<&Fetched>) -> Result<(), Error> {
        match fetched {
            Some(fetched) if fetched.since.elapsed() > LISTING_MOST => Err(self.unlisted(format!(
                "listing took longer than {LISTING_MOST:?}; blocks may have changed twice since"
            ))),
            _ => Ok(()),
        }
    }

    fn unlisted(&self, cause: String) -> Error {
        Error::Unavailable {
            store: self.storage.name(),
            operation: "list the blocks of",
            key: String::new(),
            cause,
        }
    }
}
