//! Keeps a process's marks and the object in the bucket in step.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_redaction::{ByTenant, Redactions};
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::{BoxError, Class, SharedThrottle, rand, side, spawn};
use vivace_storage::{
    ConditionalGet, ConflictRetry, Modification, ModifyError, ObjectVersion, Storage,
};

use crate::TruncatedTraces;
use crate::expiry::{Removals, Retention};
use crate::limits::{
    EXPIRY_PERIOD, LOAD_RETRY, MAX_MARKS, POLL_PERIOD, READ_TIMEOUT, STOP_TIMEOUT, UPLOAD_PAUSE,
};
use crate::marks::Marks;

/// At the root of the bucket. No tenant's name has a `=`.
pub const KEY: &str = "vivace_traces=truncated";

const RETRY: ConflictRetry = ConflictRetry {
    attempts: 8,
    pause: |storage, _| storage.write_interval() + Duration::from_millis(rand::below(500)),
};

/// The background work of one process.
pub struct Upkeep {
    pub traces: Arc<TruncatedTraces>,
    pub storage: Storage,
    /// Other processes write the object too, so it is polled.
    pub is_shared: bool,
    /// The marks of these traces are removed. None: this process only reads.
    pub redactions: Option<Arc<Redactions>>,
    /// None: another process removes expired marks.
    pub retention: Option<Retention>,
}

impl Upkeep {
    /// Starts it. The returned future stops it, and uploads what is pending.
    pub fn start(self) -> impl Future<Output = ()> {
        if let Some(redactions) = &self.redactions {
            let traces = Arc::clone(&self.traces);
            redactions.observe(move |all| traces.note_redactions(all));
        }
        let upkeep = Rc::new(self);
        let own = Rc::clone(&upkeep);
        let task = spawn(Class::Background, async move { own.run().await });
        async move {
            drop(task);
            let upload = timeout(STOP_TIMEOUT, upkeep.update(false)).await;
            if let Err(error) = upload.unwrap_or_else(|late| Err(late.into())) {
                tracing::warn!(
                    object = KEY,
                    %error,
                    "failed to upload the list of truncated traces at shutdown"
                );
            }
        }
    }

    #[boxed]
    async fn run(&self) {
        let mut version = None;
        let failures = SharedThrottle::per_minute(1);
        while let Err(error) = self.load(&mut version).await {
            failures.log(|suppressed| {
                tracing::warn!(object = KEY, %error, suppressed, "failed to load the truncated traces; queries are not served until they are loaded; retrying");
            });
            sleep(LOAD_RETRY).await;
        }
        self.traces.is_loaded.send_replace(true);
        let (mut polled, mut expired) = (Instant::now(), Instant::now());
        loop {
            let began = Instant::now();
            let expires = expired.elapsed() >= EXPIRY_PERIOD;
            expired = if expires { began } else { expired };
            match self.update(expires).await {
                Ok(false) => self.idle().await,
                // Uploads take at most a tenth of the time.
                Ok(true) if self.storage.is_local() => {
                    sleep(UPLOAD_PAUSE.min(began.elapsed() * 10)).await
                }
                Ok(true) => sleep(UPLOAD_PAUSE).await,
                Err(error) => {
                    tracing::warn!(
                        object = KEY,
                        %error,
                        "failed to upload the list of truncated traces; retrying"
                    );
                    sleep(UPLOAD_PAUSE).await;
                }
            }
            if self.is_shared && polled.elapsed() >= POLL_PERIOD {
                polled = Instant::now();
                if let Err(error) = self.load(&mut version).await {
                    tracing::warn!(
                        object = KEY,
                        %error,
                        "failed to refresh the list of truncated traces; retrying"
                    );
                }
            }
        }
    }

    /// Waits until there may be something to do.
    async fn idle(&self) {
        let work = self.traces.has_work.notified();
        let expires = self.retention.is_some() && !self.traces.state().stored.is_empty();
        match (expires, self.is_shared) {
            (true, _) => drop(timeout(EXPIRY_PERIOD, work).await),
            (false, true) => drop(timeout(POLL_PERIOD, work).await),
            (false, false) => work.await,
        }
    }

    async fn load(&self, version: &mut Option<ObjectVersion>) -> Result<(), BoxError> {
        self.traces.sync().await?;
        let poll = (self.storage).poll_document(KEY, version.as_ref(), READ_TIMEOUT, decode);
        let marks;
        (marks, *version) = match poll.await? {
            ConditionalGet::Unchanged => return Ok(()),
            ConditionalGet::Absent => (Some(Marks::default()), None),
            ConditionalGet::Changed(marks, version) => (marks, Some(version)),
        };
        if let Some(marks) = marks {
            self.traces.state().stored = Arc::new(marks);
        }
        Ok(())
    }

    fn removals(&self, marks: [&Marks; 2], redacted: &ByTenant, expires: bool) -> Removals {
        let mut removals = Removals::default();
        removals.redactions.extend(redacted.clone());
        for tenant in marks.into_iter().flat_map(Marks::tenants) {
            if let Some(Ok(Some(redaction))) = self.redactions.as_ref().map(|all| all.of(tenant)) {
                removals.redactions.push((tenant.to_owned(), redaction));
            }
            if let Some(retention) = self.retention.as_ref().filter(|_| expires) {
                let before = retention.expired_before(tenant);
                removals.expired_before.insert(tenant.to_owned(), before);
            }
        }
        removals
    }

    /// Uploads the pending marks, and removes those whose traces are gone. False: there was nothing to do.
    #[boxed]
    async fn update(&self, expires: bool) -> Result<bool, BoxError> {
        let redacted = self.traces.state().redacted.clone();
        let has_written = self.write(&redacted, expires).await?;
        let waiting = &mut self.traces.state().redacted;
        waiting.retain(|tenant, one| {
            redacted
                .get(tenant)
                .is_none_or(|done| !Arc::ptr_eq(done, one))
        });
        Ok(has_written)
    }

    async fn write(&self, redacted: &ByTenant, expires: bool) -> Result<bool, BoxError> {
        let (known, pending) = {
            let state = self.traces.state();
            (Arc::clone(&state.stored), Arc::new(state.pending.clone()))
        };
        let removals = Arc::new(self.removals([&known, &pending], redacted, expires));
        if pending.is_empty() {
            let (known, removals) = (Arc::clone(&known), Arc::clone(&removals));
            if known.is_empty()
                || removals.is_empty()
                || !side::blocking(move || removals.affects(&known)).await?
            {
                return Ok(false);
            }
        }
        let modify = async || -> Result<Modification<Marks>, BoxError> {
            let (bytes, version) = self.storage.get_versioned(KEY).await?.unzip();
            let (known, pending, removals) = (known.clone(), pending.clone(), removals.clone());
            let change = move || {
                let read = bytes.clone().map_or_else(|| Some(Marks::default()), decode);
                let mut marks = read.unwrap_or_else(|| Marks::clone(&known));
                marks.merge(&pending);
                let goes = removals.matcher();
                marks.retain(|tenant, mark| !goes(tenant, mark));
                if let dropped @ 1.. = marks.trim(MAX_MARKS) {
                    tracing::warn!(
                        marks = dropped,
                        limit = MAX_MARKS,
                        "too many truncated traces are stored; the oldest are no longer reported as partial"
                    );
                }
                match marks.encode() {
                    new if Some(&new) == bytes.as_ref() => Modification::Unchanged(marks),
                    new => Modification::Changed(marks, new, version),
                }
            };
            Ok(side::blocking(change).await?)
        };
        let stored = match self.storage.modify_document(KEY, RETRY, modify).await? {
            Ok(stored) => stored,
            Err(ModifyError::Write(error)) => return Err(error.into()),
            Err(ModifyError::Contended) => return Err("too many concurrent writes".into()),
        };
        {
            let state = &mut *self.traces.state();
            state.stored = Arc::new(stored);
            (state.pending)
                .retain(|tenant, mark| pending.get(tenant, mark.hash) != Some(mark.seconds));
            state.changes += 1;
        }
        self.traces.sync().await?;
        Ok(true)
    }
}

/// None: the object is corrupt. The copy in memory takes its place.
fn decode(bytes: bytes::Bytes) -> Option<Marks> {
    let marks = Marks::decode(&bytes);
    if marks.is_none() {
        tracing::error!(
            object = KEY,
            "the list of truncated traces is corrupt; those that this process has not read before are no longer reported as partial"
        );
    }
    marks
}
