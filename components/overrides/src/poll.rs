//! Reads all tenants' objects every `poll_interval`. A tenant whose object can't be read keeps its last valid overrides.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use vivace_boxed::boxed;
use vivace_shards::side;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};
use vivace_storage::{ConditionalGet, DocumentPollError, ObjectInfo};

use crate::limits::{
    ERROR_LOG_INTERVAL, FIRST_POLL_RETRY, MIN_POLL_INTERVAL, POLL_CONCURRENCY, POLL_REQUEST_TIMEOUT,
};
use crate::object;
use crate::overrides::{Entry, Overrides};

impl Overrides {
    /// Polls until it is dropped. Runs on one shard.
    #[boxed]
    pub async fn run(self) {
        let user = &self.config().overrides.user_configurable_overrides;
        let interval = user.poll_interval.as_std().max(MIN_POLL_INTERVAL);
        let (mut listed, mut logged) = (BTreeSet::new(), None);
        loop {
            let began = Instant::now();
            let error = self.poll(&mut listed).await.err();
            match &error {
                None => self.0.metrics.last_success.set(unix_nanos() as f64 / 1e9),
                Some(_) => self.0.metrics.failed_reloads.inc(),
            }
            if let Some(error) = error {
                // The errors of stores have request IDs and durations, so most are new.
                let is_due = |(before, at): &(String, Instant)| {
                    *before != error && began - *at >= ERROR_LOG_INTERVAL
                };
                if logged.as_ref().is_none_or(is_due) {
                    tracing::error!(
                        %error,
                        "failed to refresh user-configurable config; keeping the last valid overrides"
                    );
                    logged = Some((error, began));
                }
            } else if logged.take().is_some() {
                tracing::info!("user-configurable overrides are current again");
            }
            let pause = match self.0.loaded.is_set() {
                true => interval.saturating_sub(began.elapsed()),
                false => interval.min(FIRST_POLL_RETRY),
            };
            sleep(pause.max(MIN_POLL_INTERVAL)).await;
        }
    }

    /// `listed`: the tenants of the previous listing.
    async fn poll(&self, listed: &mut BTreeSet<String>) -> Result<(), String> {
        let metrics = &self.0.metrics;
        // A snapshot, so that the totals stay consistent with the entries while this process writes.
        let known = self.state().clone();
        let (writes, mut totals) = (known.writes, known.totals());
        metrics.lists.inc();
        let list = async { self.storage()?.list(object::FOLDER).await };
        let objects = timeout(POLL_REQUEST_TIMEOUT, list).await;
        let objects =
            objects.map_err(|_| DocumentPollError::TimedOut(POLL_REQUEST_TIMEOUT).to_string())?;
        let objects = objects.map_err(|error| error.to_string())?;
        let objects = objects.iter();
        let objects: Vec<_> = objects
            .filter_map(|(key, info)| Some((object::tenant_of(key)?, info)))
            .collect();
        let present: BTreeSet<String> = objects.iter().map(|(name, _)| (*name).into()).collect();
        for tenant in listed.difference(&present) {
            let _ = metrics.fetches.remove_label_values(&[tenant]);
            let _ = metrics.failed_fetches.remove_label_values(&[tenant]);
        }
        *listed = present;

        let mut changes: Vec<(String, Option<Entry>)> = Vec::new();
        for tenant in known.tenants.keys() {
            changes.extend((!listed.contains(tenant)).then(|| (tenant.clone(), None)));
        }
        let (mut failures, mut first_error) = (0, None);
        let mut fetches = stream::iter(objects)
            .map(async |(tenant, info)| {
                let before = known.tenants.get(tenant);
                (tenant, self.fetch(tenant, info, before).await, before)
            })
            .buffered(POLL_CONCURRENCY);
        while let Some((tenant, fetched, before)) = fetches.next().await {
            metrics.fetches.with_label_values(&[tenant]).inc();
            let admitted = fetched.and_then(|change| {
                if let Some(after) = &change {
                    let sizes =
                        [before, after.as_ref()].map(|entry| entry.map(|entry| entry.bytes));
                    totals.replace(sizes[0], sizes[1])?;
                }
                Ok(change)
            });
            match admitted {
                Ok(change) => changes.extend(change.map(|entry| (tenant.to_owned(), entry))),
                Err(why) => {
                    metrics.failed_fetches.with_label_values(&[tenant]).inc();
                    failures += 1;
                    first_error.get_or_insert_with(|| format!("{}: {why}", object::key(tenant)));
                }
            }
        }
        if !changes.is_empty() {
            let own = self.clone();
            let install = side::blocking(move || {
                let mut state = own.state();
                // What this process wrote during the poll may be newer than what the poll read.
                changes.retain(|(tenant, _)| {
                    (state.tenants.get(tenant)).is_none_or(|entry| entry.write <= writes)
                });
                own.install(&mut state, changes);
            });
            install.await.map_err(|error| error.to_string())?;
        }
        self.0.loaded.trigger("the overrides were read");
        first_error.map_or(Ok(()), |first| {
            Err(format!(
                "{failures} of {} objects are unusable; {first}",
                listed.len()
            ))
        })
    }

    /// The tenant's new entry, or its removal. None if nothing has changed.
    async fn fetch(
        &self,
        tenant: &str,
        info: &ObjectInfo,
        before: Option<&Entry>,
    ) -> Result<Option<Option<Entry>>, String> {
        object::too_large(info.size).map_or(Ok(()), Err)?;
        let (key, known) = (object::key(tenant), before.map(|entry| &entry.version));
        let storage = self.storage().map_err(|error| error.to_string())?;
        let fetched = storage.poll_document(&key, known, POLL_REQUEST_TIMEOUT, |object| {
            (object::decode(&object), object.len())
        });
        Ok(match fetched.await.map_err(|error| error.to_string())? {
            ConditionalGet::Unchanged => None,
            ConditionalGet::Absent => Some(None),
            ConditionalGet::Changed((document, bytes), version) => Some(Some(Entry {
                version,
                document: document?.map(Arc::new),
                bytes,
                write: 0,
            })),
        })
    }
}
