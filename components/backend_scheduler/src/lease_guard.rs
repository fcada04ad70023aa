//! The lease in the hands of a command: while it works on blocks, no scheduler gives out jobs.

use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, SecondsFormat, Utc};
use thiserror::Error;
use vivace_boxed::boxed;
use vivace_shards::rand;
use vivace_shards::time::{Instant, sleep};

use crate::inner::now;
use crate::jobs::nanos;
use crate::lease::{KEY, LeaseJson, Written, overwrite_own, write};
use crate::limits::{IDLE_RENEWAL, LEASE, LEASE_RENEWAL, RETRY_FIRST};
use crate::needs::{BoxError, Store, Version};
use crate::renewal::request_renewal;

/// Why a command may not work on blocks.
#[derive(Debug, Error)]
pub enum NotNow {
    #[error(
        "{holder} is the active backend-scheduler of this bucket (it holds the lease {KEY} until {until}): stop that server and try again, or leave the work to it"
    )]
    Held { holder: String, until: String },
    #[error("the lease {KEY} is unreadable ({why}): start a server to repair it")]
    Unreadable { why: String },
    #[error("cannot read or write the lease {KEY}: {0}")]
    Store(BoxError),
}

/// The lease, taken for a command.
pub struct Turn<'s> {
    store: &'s dyn Store,
    lease: LeaseJson,
    /// Tells this command from others.
    run: String,
    version: Version,
}

/// Who gives out jobs at this moment, as far as clocks agree.
#[boxed]
pub async fn check_free(store: &dyn Store) -> Result<(), NotNow> {
    free_lease(store).await.map(drop)
}

/// A lease that is renewed on request is among these once it is as old as others are when they run out: its holder has to be asked.
async fn free_lease(store: &dyn Store) -> Result<(LeaseJson, Option<Version>), NotNow> {
    let Some((bytes, version)) = store.get(KEY).await.map_err(NotNow::Store)? else {
        return Ok((LeaseJson::default(), None));
    };
    let lease: LeaseJson = serde_json::from_slice(&bytes).map_err(|error| NotNow::Unreadable {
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
        false => Err(NotNow::Held {
            holder: lease.holder,
            until: lease.until,
        }),
    }
}

impl<'s> Turn<'s> {
    /// `holder`: for those who meet the lease.
    #[boxed]
    pub async fn take(store: &'s dyn Store, holder: String) -> Result<Self, NotNow> {
        let (mut lease, mut version) = free_lease(store).await?;
        if lease.on_request {
            let asked = request_renewal(store, &lease).await;
            asked.map_err(NotNow::Store)?;
            let asked = Instant::now();
            while asked.elapsed() < LEASE_RENEWAL * 2 {
                sleep(RETRY_FIRST).await;
                (lease, version) = free_lease(store).await?;
            }
            lease.on_request = false;
        }
        // Jobs that stand there are those of whoever comes after.
        let run = format!("{:016x}", rand::u64());
        (lease.holder, lease.run) = (holder, run.clone());
        let bytes = print(&mut lease, LEASE);
        match write(store, KEY, bytes, version).await {
            Ok(Written::Yes(version)) => Ok(Self {
                store,
                lease,
                run,
                version,
            }),
            Ok(Written::No(_)) => Err(NotNow::Held {
                holder: "another process".to_owned(),
                until: "it is released".to_owned(),
            }),
            Err(error) => Err(NotNow::Store(error)),
        }
    }

    /// Keeps the lease until it is lost; says why.
    #[boxed]
    pub async fn keep(&mut self) -> NotNow {
        let mut written = Instant::now();
        loop {
            sleep(LEASE_RENEWAL / 2).await;
            match self.write(LEASE).await {
                Ok(()) => written = Instant::now(),
                // There is time for another try.
                Err(NotNow::Store(_)) if written.elapsed() < LEASE / 2 => {}
                Err(lost) => return lost,
            }
        }
    }

    /// Lets others have it at once.
    #[boxed]
    pub async fn end(mut self) -> Result<(), NotNow> {
        (self.lease.holder, self.lease.run) = (String::new(), String::new());
        self.write(Duration::ZERO).await
    }

    async fn write(&mut self, lasts: Duration) -> Result<(), NotNow> {
        let bytes = print(&mut self.lease, lasts);
        let is_own = |there: &[u8]| LeaseJson::is_of(there, &self.run);
        let version = Some(self.version.clone());
        let written = overwrite_own(self.store, KEY, bytes, version, is_own).await;
        match written.map_err(NotNow::Store)? {
            Written::Yes(version) => {
                self.version = version;
                Ok(())
            }
            Written::No(_) => Err(NotNow::Held {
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
