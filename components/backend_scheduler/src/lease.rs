//! The lease: an object of the store that says which instance gives out the jobs.
//!
//! It is only written on the condition that it is still what its holder wrote last. So nobody holds it by a mistake about time: clocks say when
//! somebody else may take it, measured by whoever waits, and the store says who has it. It also has the jobs that have changed since
//! `work.json` was written, and nobody is told of a job that is not there: whoever takes the lease knows all that runs.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::pin::pin;

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat, Utc};
use futures_util::future::{Either, select};
use serde::{Deserialize, Serialize};
use vivace_limits::Backoff;
use vivace_shards::BoxError;
use vivace_shards::event::Lock;
use vivace_shards::time::{Instant, sleep};
use vivace_storage::{ObjectVersion, VerifiedWrite};

use crate::commits::Commits;
use crate::inner::{Inner, now};
use crate::jobs::json::JobJson;
use crate::jobs::nanos;
use crate::limits::{IDLE_RENEWAL, LEASE, LEASE_LOOK, RETRY_FIRST, RETRY_MOST};
use crate::renewal::{Requests, request_renewal};
use crate::store::SchedulerStore;

/// Name of the object.
pub(crate) const KEY: &str = "vivace_scheduler_lease.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LeaseJson {
    /// The instance; empty: nobody has it.
    pub holder: String,
    /// Tells runs of an instance apart.
    pub run: String,
    /// When it may be taken by somebody else. For people: nobody compares it with another clock.
    pub until: String,
    /// The holder knows of no other instance, and renews the lease only seldom unless it is asked to; see [`crate::renewal`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_request: bool,
    /// Jobs of which `work.json` has an older state, or none.
    #[serde(default)]
    pub jobs: Vec<JobJson>,
}

/// What the holder knows of the objects that it writes.
#[derive(Default)]
pub(crate) struct Held {
    pub lease: RefCell<Option<ObjectVersion>>,
    pub work: RefCell<Option<ObjectVersion>>,
    /// Jobs that stood in the lease when it was taken. They stay there until `work.json` has them.
    pub inherited: RefCell<Vec<JobJson>>,
    /// What `work.json` has: the clock of its jobs, and its redactions.
    pub written: RefCell<Option<(u64, Vec<u8>)>>,
    /// Held while `work.json` is written.
    pub writing: Lock,
    pub requests: Requests,
    /// What the lease said when it was written last.
    pub on_request: Cell<bool>,
    /// When the last request began that showed the lease to be this instance's, and nobody to be waiting for a renewal.
    pub confirmed: Cell<Option<Instant>>,
}

/// Another instance's lease, as one that stands by has seen it.
struct Seen {
    version: ObjectVersion,
    /// Since when its holder has had to renew it. None: it has not been asked to yet.
    since: Option<Instant>,
}

/// Writes an object over the version that this process knows, or over an earlier write of its own whose answer was lost.
pub(crate) async fn overwrite_own(
    store: &SchedulerStore,
    key: &str,
    bytes: Bytes,
    mut version: Option<ObjectVersion>,
    is_own: impl Fn(&[u8]) -> bool,
) -> Result<VerifiedWrite, BoxError> {
    for _ in 0..2 {
        match store.put_if(key, bytes.clone(), version).await? {
            VerifiedWrite::Conflict(Some((there, newer))) if is_own(&there) => {
                version = Some(newer);
            }
            written => return Ok(written),
        }
    }
    Err(format!("the store rejects the version of {key} that it has just returned").into())
}

impl LeaseJson {
    /// Whether these bytes are a lease of this run.
    pub(crate) fn is_of(bytes: &[u8], run: &str) -> bool {
        serde_json::from_slice::<Self>(bytes).is_ok_and(|lease| lease.run == run)
    }
}

impl Inner {
    /// The lease as it is to be written: ours, or nobody's.
    fn print_lease(&self, held: &Held, is_ours: bool) -> Bytes {
        let mut lease = LeaseJson::default();
        if is_ours {
            lease.on_request = !held.requests.is_recent();
            held.on_request.set(lease.on_request);
            let lasts = match lease.on_request {
                true => IDLE_RENEWAL + LEASE,
                false => LEASE,
            };
            let until = DateTime::<Utc>::from_timestamp_nanos(now().saturating_add(nanos(lasts)));
            lease.holder.clone_from(&self.config.instance);
            lease.run.clone_from(&self.run);
            lease.until = until.to_rfc3339_opts(SecondsFormat::Secs, true);
        }
        lease.jobs.clone_from(&held.inherited.borrow());
        let state = self.state.borrow();
        let unlisted = state.jobs.unlisted();
        lease
            .jobs
            .extend(unlisted.map(|job| JobJson::of(job, false)));
        let json = serde_json::to_vec(&lease);
        Bytes::from(json.expect("texts, numbers and lists of them always have a JSON form"))
    }

    /// Waits until the lease is ours.
    pub(crate) async fn take_lease(&self) -> Held {
        let mut seen = None;
        loop {
            let tried = self.try_lease(&mut seen).await;
            match tried {
                Ok(Some(held)) => return held,
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%error, object = KEY, retry_in = ?LEASE_LOOK, "failed to acquire the backend-scheduler lease; retrying");
                    self.stand_by(format!("failed to acquire the lease: {error}"));
                }
            }
            sleep(LEASE_LOOK).await;
        }
    }

    /// None: somebody else has it.
    async fn try_lease(&self, seen: &mut Option<Seen>) -> Result<Option<Held>, BoxError> {
        let store = &self.deps.store;
        let found = store.get(KEY).await?;
        let mut unreadable = None;
        let lease = match &found {
            None => LeaseJson::default(),
            Some((bytes, _)) => serde_json::from_slice(bytes).unwrap_or_else(|error| {
                unreadable = Some((bytes.clone(), error.to_string()));
                LeaseJson {
                    holder: "an unknown instance (unreadable lease)".to_owned(),
                    ..LeaseJson::default()
                }
            }),
        };
        let version = found.map(|(_, version)| version);
        // If each restart after a crash waited for the lease to expire, frequent crashes would stop retention for good.
        let is_free = lease.holder.is_empty()
            || lease.run == self.run
            || self.folder.has_run_ended(&lease.run).await;
        if let Some(version) = &version
            && !is_free
        {
            let is_changed = seen.as_ref().is_some_and(|seen| seen.version != *version);
            let seen = match seen {
                Some(seen) if !is_changed => seen,
                _ => seen.insert(Seen {
                    version: version.clone(),
                    since: (!lease.on_request).then(Instant::now),
                }),
            };
            // A holder that has just written is alive without being asked.
            if seen.since.is_none() && !is_changed {
                request_renewal(store, &lease).await?;
                seen.since = Some(Instant::now());
            }
            if seen.since.is_none_or(|since| since.elapsed() < LEASE) {
                self.stand_by(format!("{} holds the lease", lease.holder));
                if is_changed {
                    self.clear_outdated_files().await?;
                }
                return Ok(None);
            }
            tracing::warn!(
                former = lease.holder,
                "the backend-scheduler lease has expired; taking over"
            );
        }
        if let Some((bytes, why)) = unreadable {
            self.keep_aside(KEY, bytes, &why).await?;
        }
        self.folder.note_run(&self.run).await;
        let held = Held::default();
        *held.inherited.borrow_mut() = lease.jobs;
        let bytes = self.print_lease(&held, true);
        match store.put_if(KEY, bytes, version).await? {
            VerifiedWrite::Stored(version) => {
                *held.lease.borrow_mut() = Some(version);
                Ok(Some(held))
            }
            VerifiedWrite::Conflict(_) => Ok(None),
        }
    }

    /// Keeps the lease, and writes what others wait for. Returns who has it when it is lost.
    pub(crate) async fn keep_lease(&self, held: &Held, commits: &Commits) -> String {
        match select(
            pin!(self.renew_lease(held, commits)),
            pin!(self.report_expiry(held)),
        )
        .await
        {
            Either::Left((holder, _)) => holder,
        }
    }

    /// Without its bucket, an instance does not hear that another has taken over. So its gauge goes by the lease's deadline.
    async fn report_expiry(&self, held: &Held) -> Infallible {
        let taken = Instant::now();
        loop {
            let left = LEASE.saturating_sub(held.confirmed.get().unwrap_or(taken).elapsed());
            let is_active = !left.is_zero() && self.check_open().is_ok();
            self.metrics.is_active.set(is_active.into());
            sleep(left.max(RETRY_FIRST)).await;
        }
    }

    async fn renew_lease(&self, held: &Held, commits: &Commits) -> String {
        let mut backoff = Backoff::new(RETRY_FIRST, RETRY_MOST);
        loop {
            // Whoever comes meanwhile shares the next write.
            let interval = self.deps.store.write_interval();
            if !interval.is_zero() {
                sleep(interval).await;
            }
            let number = commits.begin();
            match self.write_lease(held).await {
                Ok(None) => commits.written(number),
                Ok(Some(holder)) => return holder,
                Err(error) => {
                    let pause = backoff.next_delay();
                    tracing::warn!(%error, object = KEY, retry_in = ?pause, "failed to write the backend-scheduler lease; no jobs are assigned until a retry succeeds");
                    commits.failed(number, error.to_string());
                    sleep(pause).await;
                    continue;
                }
            }
            backoff.reset();
            self.wait_for_renewal(held, commits).await;
        }
    }

    /// Returns who has it instead.
    async fn write_lease(&self, held: &Held) -> Result<Option<String>, BoxError> {
        let (bytes, version) = (self.print_lease(held, true), held.lease.borrow().clone());
        let is_own = |there: &[u8]| LeaseJson::is_of(there, &self.run);
        let began = Instant::now();
        let written = overwrite_own(&self.deps.store, KEY, bytes, version, is_own).await?;
        Ok(match written {
            VerifiedWrite::Stored(version) => {
                held.confirmed.set(Some(began));
                *held.lease.borrow_mut() = Some(version);
                None
            }
            VerifiedWrite::Conflict(None) => Some("no instance holds the lease".to_owned()),
            VerifiedWrite::Conflict(Some((there, _))) => {
                let lease: LeaseJson = serde_json::from_slice(&there).unwrap_or_default();
                Some(format!("{} has acquired the lease", lease.holder))
            }
        })
    }

    /// Lets others have the lease at once.
    pub(crate) async fn give_up_lease(&self, held: &Held) -> Result<(), BoxError> {
        // The last write may have been given up half way: after this, its version is known.
        if self.write_lease(held).await?.is_some() {
            return Ok(());
        }
        let bytes = self.print_lease(held, false);
        let version = held.lease.borrow().clone();
        self.deps.store.put_if(KEY, bytes, version).await?;
        Ok(())
    }
}
