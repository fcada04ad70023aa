//! `vivace_gateway.json` in its store, and the last good revision of it.

mod copy;
mod expiry;
mod poll;
mod restore;
mod snapshot;
mod write;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Acquire, Ordering::Release};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use vivace_access::{Lineage, Problem, Succession};
use vivace_config::Config;
use vivace_config::blocks::gateway::StateBackend;
use vivace_config::blocks::object_stores::StoreKind;
use vivace_shards::BoxError;
use vivace_shards::mailbox::{Reply, oneshot};
use vivace_shards::time::{sleep, timeout, unix_nanos};
use vivace_storage::{ConditionalGet, DocumentPollError, ObjectVersion, Storage};

use self::copy::LocalCopy;
pub use self::snapshot::Snapshot;
pub use self::write::context;
use crate::gateway::lock;
use crate::limits::{ADMIN_REQUESTS, STORE_TIMEOUT, WAIT, WAITERS};
use crate::metrics::Metrics;

const KEY: &str = "vivace_gateway.json";

/// What the last read or write found in the store. None: nothing yet, or no object.
type Seen = Option<(ObjectVersion, Result<Arc<Snapshot>, String>)>;

pub struct Store {
    storage: Storage,
    /// `backend: file`.
    is_file: bool,
    copy: LocalCopy,
    /// Of `current`, or before that of the local copy.
    lineage: Mutex<Option<Lineage>>,
    /// Reads and writes take turns, so an older revision never replaces a newer one.
    turn: tokio::sync::Mutex<Seen>,
    current: Mutex<Option<Arc<Snapshot>>>,
    /// Grows when `current` changes. Shards compare it with that of their own clone.
    generation: AtomicU64,
    /// When `current` was last known to be what the store has, in nanoseconds since 1970.
    confirmed_at: AtomicU64,
    /// The last read succeeded.
    is_reachable: AtomicBool,
    /// Requests that wait for a read. They are told whether it succeeded.
    waiters: (flume::Sender<Reply<bool>>, flume::Receiver<Reply<bool>>),
    pub admin_requests: Arc<Semaphore>,
    metrics: Metrics,
}

impl Store {
    pub fn open(config: &Config, metrics: &Metrics) -> Result<Self, BoxError> {
        let mut place = config.storage.trace.clone();
        let is_file = config.gateway.store.backend == StateBackend::File;
        if is_file {
            place.backend = StoreKind::Local;
            place.local.path.clone_from(&config.gateway.store.path);
        }
        let storage = Storage::open(&place)?;
        Ok(Self {
            copy: LocalCopy::new(&config.gateway_cache_path(), &storage.name()),
            storage,
            is_file,
            lineage: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            current: Mutex::default(),
            generation: AtomicU64::new(0),
            confirmed_at: AtomicU64::new(unix_nanos()),
            is_reachable: AtomicBool::new(false),
            waiters: flume::bounded(WAITERS),
            admin_requests: Arc::new(Semaphore::new(ADMIN_REQUESTS)),
            metrics: metrics.clone(),
        })
    }

    pub fn generation(&self) -> u64 {
        self.generation.load(Acquire)
    }

    pub fn current(&self) -> Option<Arc<Snapshot>> {
        lock(&self.current).clone()
    }

    pub fn is_reachable(&self) -> bool {
        self.is_reachable.load(Acquire)
    }

    /// Whether the store has said that there is no object yet.
    pub fn is_known_absent(&self) -> bool {
        self.is_reachable() && self.generation() == 0
    }

    pub fn age(&self, now_nanos: u64) -> Duration {
        Duration::from_nanos(now_nanos.saturating_sub(self.confirmed_at.load(Acquire)))
    }

    pub async fn ready(&self) {
        while self.generation() == 0 && !self.is_reachable() {
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits for a read that begins after this call. The cause of a failure is in the log only: the client is not known yet.
    pub async fn reread(&self) -> Result<(), Problem> {
        let (reply, promise) = oneshot();
        match self.waiters.0.try_send(reply).is_ok()
            && matches!(timeout(WAIT, promise).await, Ok(Ok(true)))
        {
            true => Ok(()),
            false => Err(Problem::unavailable(
                "the credential can't be checked while the store of tokens is unavailable; retry later",
            )),
        }
    }

    /// What the store has now. None: it never had the object.
    pub async fn read(&self) -> Result<Option<Arc<Snapshot>>, String> {
        self.read_in_turn(&mut *self.turn.lock().await).await
    }

    async fn read_in_turn(&self, seen: &mut Seen) -> Result<Option<Arc<Snapshot>>, String> {
        let began = unix_nanos();
        let read = self.fetch(seen).await;
        match &read {
            Ok(snapshot) => self.install(snapshot.as_ref(), began),
            Err(_) => self
                .metrics
                .store_failures
                .with_label_values(&["read"])
                .inc(),
        }
        self.is_reachable.store(read.is_ok(), Release);
        read
    }

    async fn refresh(&self, seen: &mut Seen) -> Result<(), String> {
        let known = seen.as_ref().map(|(version, _)| version);
        let poll = self
            .storage
            .poll_document(KEY, known, STORE_TIMEOUT, Snapshot::parse);
        let fetched = poll.await.map_err(|error| match error {
            DocumentPollError::TimedOut(limit) => {
                let store = self.storage.name();
                format!("{store}: reading {KEY} timed out after {limit:?}")
            }
            error => error.to_string(),
        })?;
        match fetched {
            ConditionalGet::Unchanged => {}
            ConditionalGet::Absent => *seen = None,
            ConditionalGet::Changed(parsed, version) => *seen = Some((version, parsed)),
        }
        Ok(())
    }

    async fn fetch(&self, seen: &mut Seen) -> Result<Option<Arc<Snapshot>>, String> {
        self.refresh(seen).await?;
        let (store, known) = (self.storage.name(), lock(&self.lineage).clone());
        let rollback = match (&*seen, &known) {
            (Some((_, Ok(snapshot))), Some(known)) => {
                self.rollback(&snapshot.document.lineage(), known)
            }
            _ => None,
        };
        self.metrics
            .rolled_back
            .set(f64::from(u8::from(rollback.is_some())));
        if let Some(why) = rollback {
            return Err(why);
        }
        match seen {
            Some((_, Ok(snapshot))) => Ok(Some(Arc::clone(snapshot))),
            Some((_, Err(why))) => Err(format!("{store}: {KEY} is invalid: {why}")),
            None if known.is_none() => Ok(None),
            None => Err(format!(
                "{store}: {KEY} has been deleted; bring it back with `vivace gateway restore --file {}`, \
                 or give up all tokens with `vivace gateway init --reset`",
                self.copy.path().display()
            )),
        }
    }

    /// Why an object must not replace the known state: the tokens that it lacks would get 401, and exporters drop spans on that.
    fn rollback(&self, found: &Lineage, known: &Lineage) -> Option<String> {
        let what = match found.after(known) {
            Succession::Continues | Succession::Restored => return None,
            // A file is reverted on purpose, in Git.
            Succession::Older | Succession::Forked if self.is_file => return None,
            Succession::Older => "is older than",
            Succession::Forked => "lacks changes of",
            Succession::Unrelated => "comes from another `init` than",
        };
        Some(format!(
            "{}: {KEY} (revision {}) {what} the known state (revision {}); bring that back with \
             `vivace gateway restore --file {}`, or accept the object with `vivace gateway restore`",
            self.storage.name(),
            found.revision,
            known.revision,
            self.copy.path().display()
        ))
    }

    fn install(&self, snapshot: Option<&Arc<Snapshot>>, confirmed_at: u64) {
        let mut current = lock(&self.current);
        if current.as_ref().map(Arc::as_ptr) != snapshot.map(Arc::as_ptr) {
            *current = snapshot.cloned();
            *lock(&self.lineage) = snapshot.map(|snapshot| snapshot.document.lineage());
            self.generation.fetch_add(1, Release);
        }
        self.confirmed_at.store(confirmed_at, Release);
    }
}

pub fn not_initialized() -> Problem {
    let message = "the gateway has no tokens or access policies yet; create the first token with `vivace gateway init -config.file=FILE`, or, if vivace_gateway.json was deleted, bring it back with `vivace gateway restore`";
    Problem::new(503, "not_initialized", message)
}
