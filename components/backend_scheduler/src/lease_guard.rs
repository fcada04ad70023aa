//! The lease held by an offline command: while it works on blocks, no scheduler assigns jobs.

use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat, Utc};
use thiserror::Error;
use vivace_boxed::boxed;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, rand};
use vivace_storage::{ObjectVersion, VerifiedWrite};

use crate::inner::now;
use crate::jobs::nanos;
use crate::lease::{KEY, LeaseJson, overwrite_own};
use crate::limits::{IDLE_RENEWAL, LEASE, LEASE_RENEWAL, RETRY_FIRST};
use crate::renewal::request_renewal;
use crate::store::SchedulerStore;

/// Why a command cannot acquire or keep the lease.
#[derive(Debug, Error)]
pub enum LeaseError {
    #[error(
        "{holder} is the active backend-scheduler of this bucket (it holds the lease {KEY} until {until}): stop that server and try again, or leave the work to it"
    )]
    Held { holder: String, until: String },
    #[error("the lease {KEY} is unreadable ({why}): start a server to repair it")]
    Unreadable { why: String },
    #[error("cannot read or write the lease {KEY}: {0}")]
    Store(BoxError),
}

/// The lease, held by a command. Dropping it does not release it: call [`Self::release`].
pub struct LeaseGuard<'s> {
    store: &'s SchedulerStore,
    lease: LeaseJson,
    /// Tells this command from others.
    run: String,
    version: ObjectVersion,
}

/// Fails if a scheduler holds the lease, judged by the local clock.
#[boxed]
pub async fn check_free(store: &SchedulerStore) -> Result<(), LeaseError> {
    free_lease(store).await.map(drop)
}

/// Returns the lease if it is free or expired. An idle holder renews only on request, so the caller must ask it before taking over.
async fn free_lease(
    store: &SchedulerStore,
) -> Result<(LeaseJson, Option<ObjectVersion>), LeaseError> {
    let Some((bytes, version)) = store.get(KEY).await.map_err(LeaseError::Store)? else {
        return Ok((LeaseJson::default(), None));
    };
    let lease: LeaseJson =
        serde_json::from_slice(&bytes).map_err(|error| LeaseError::Unreadable {
            why: error.to_string(),
        })?;
    let until = lease.until.parse::<DateTime<Utc>>();
    let lasts_longer = match lease.on_request {
        true => nanos(IDLE_RENEWAL),
        false => 0,
    };
    let until = until.ok().and_then(|until| until.timestamp_nanos_opt());
    let is_over = until.is_some_and(|until| until.saturating_sub(lasts_longer) < now());
    match lease.holder.is_empty() || is_over {
        true => Ok((lease, Some(version))),
        false => Err(LeaseError::Held {
            holder: lease.holder,
            until: lease.until,
        }),
    }
}

impl<'s> LeaseGuard<'s> {
    /// Acquires the lease. `holder` is the name that other processes report.
    #[boxed]
    pub async fn acquire(store: &'s SchedulerStore, holder: String) -> Result<Self, LeaseError> {
        let (mut lease, mut version) = free_lease(store).await?;
        if lease.on_request {
            let asked = request_renewal(store, &lease).await;
            asked.map_err(LeaseError::Store)?;
            let asked = Instant::now();
            while asked.elapsed() < LEASE_RENEWAL * 2 {
                sleep(RETRY_FIRST).await;
                (lease, version) = free_lease(store).await?;
            }
            lease.on_request = false;
        }
        // The jobs in the lease are left for the next scheduler.
        let run = format!("{:016x}", rand::u64());
        (lease.holder, lease.run) = (holder, run.clone());
        let bytes = print(&mut lease, LEASE);
        match store.put_if(KEY, bytes, version).await {
            Ok(VerifiedWrite::Stored(version)) => Ok(Self {
                store,
                lease,
                run,
                version,
            }),
            Ok(VerifiedWrite::Conflict(_)) => Err(LeaseError::Held {
                holder: "another process".to_owned(),
                until: "it is released".to_owned(),
            }),
            Err(error) => Err(LeaseError::Store(error)),
        }
    }

    /// Renews the lease until it is lost, and returns the reason.
    #[boxed]
    pub async fn keep(&mut self) -> LeaseError {
        let mut written = Instant::now();
        loop {
            sleep(LEASE_RENEWAL / 2).await;
            match self.write(LEASE).await {
                Ok(()) => written = Instant::now(),
                // There is time for another try.
                Err(LeaseError::Store(_)) if written.elapsed() < LEASE / 2 => {}
                Err(lost) => return lost,
            }
        }
    }

    /// Releases the lease, so that a scheduler need not wait for it to expire.
    #[boxed]
    pub async fn release(mut self) -> Result<(), LeaseError> {
        (self.lease.holder, self.lease.run) = (String::new(), String::new());
        self.write(Duration::ZERO).await
    }

    async fn write(&mut self, lasts: Duration) -> Result<(), LeaseError> {
        let bytes = print(&mut self.lease, lasts);
        let is_own = |there: &[u8]| LeaseJson::is_of(there, &self.run);
        let version = Some(self.version.clone());
        let written = overwrite_own(self.store, KEY, bytes, version, is_own).await;
        match written.map_err(LeaseError::Store)? {
            VerifiedWrite::Stored(version) => {
                self.version = version;
                Ok(())
            }
            VerifiedWrite::Conflict(_) => Err(LeaseError::Held {
                holder: "another process".to_owned(),
                until: "it is released".to_owned(),
            }),
        }
    }
}

fn print(lease: &mut LeaseJson, lasts: Duration) -> Bytes {
    let until = DateTime::<Utc>::from_timestamp_nanos(now().saturating_add(nanos(lasts)));
    lease.until = until.to_rfc3339_opts(SecondsFormat::Secs, true);
    let json = serde_json::to_vec(&lease);
    Bytes::from(json.expect("texts, numbers and lists of them always have a JSON form"))
}
