//! Each sampler of a cluster writes its minute to the bucket and reads those of the others, so all evaluate the same sum.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use vivace_anomaly::limits::INTERVAL;
use vivace_shards::BoxError;
use vivace_shards::time::{sleep, timeout};
use vivace_sort::ColdSort;
use vivace_storage::Storage;

use super::metrics::failed;
use super::store::{self, Reports};
use super::unix_seconds;
use crate::limits::{ASKS_AT_ONCE, REPORT_BYTES, REPORT_PATIENCE, REPORT_READS, STALE_REPORT};
use crate::message;

pub struct Exchange {
    storage: Storage,
    ordinal: u32,
    /// By ordinal: the time of the last report that was taken, so that none counts twice.
    taken: BTreeMap<u32, u64>,
    has_published: bool,
}

impl Exchange {
    pub fn new(storage: Storage, ordinal: u32, replicas: u32) -> Self {
        let others = (0..replicas).filter(|other| *other != ordinal);
        Self {
            storage,
            ordinal,
            taken: others.map(|other| (other, 0)).collect(),
            has_published: false,
        }
    }

    /// Of the samplers that report, the first writes the baselines.
    pub fn is_first(&self, now: u64) -> bool {
        let mut before = self.taken.range(..self.ordinal);
        before.all(|(_, time)| time + 3 * INTERVAL < now)
    }

    pub async fn publish(&mut self, time: u64, mut tenants: Vec<(String, Bytes)>) {
        let key = store::report_key(self.ordinal);
        if tenants.is_empty() {
            if std::mem::take(&mut self.has_published) {
                attempt("write_report", self.storage.delete(&key)).await;
            }
            return;
        }
        // A sampler holds the reports of all others at once.
        let mut room = REPORT_BYTES / self.taken.len().max(1);
        tenants.cold_sort_by_key(|(_, report)| report.len());
        tenants.retain(|(tenant, report)| match room.checked_sub(report.len()) {
            Some(left) => {
                room = left;
                true
            }
            None => {
                let why = format!("the reports of all samplers may take {REPORT_BYTES} bytes; that of tenant {tenant} is left out");
                failed("write_report", &why);
                false
            }
        });
        self.has_published = true;
        let object = message::encode(&Reports {
            time,
            tenants: tenants.into_iter().collect(),
        });
        attempt("write_report", self.storage.put(&key, object)).await;
    }

    /// The new reports of the others, by tenant. One that is late counts in the next interval.
    pub async fn collect(&mut self, time: u64) -> BTreeMap<String, Vec<Bytes>> {
        let mut all: BTreeMap<String, Vec<Bytes>> = BTreeMap::new();
        for (round, delay) in REPORT_READS.into_iter().enumerate() {
            // Only a sampler that has just reported is worth a second try.
            let is_awaited =
                |taken: u64| taken < time && (round == 0 || taken + 2 * INTERVAL >= time);
            let awaited = self.taken.iter().filter(|(_, taken)| is_awaited(**taken));
            let awaited: Vec<u32> = awaited.map(|(ordinal, _)| *ordinal).collect();
            if awaited.is_empty() {
                break;
            }
            sleep(Duration::from_secs(
                (time + delay).saturating_sub(unix_seconds()).min(delay),
            ))
            .await;
            let storage = &self.storage;
            let read = async |ordinal| {
                (
                    ordinal,
                    attempt("read_report", read(storage, ordinal))
                        .await
                        .flatten(),
                )
            };
            let mut reads = stream::iter(awaited)
                .map(read)
                .buffer_unordered(ASKS_AT_ONCE);
            while let Some((ordinal, reports)) = reads.next().await {
                let taken = self.taken.entry(ordinal).or_default();
                let is_new = |reports: &Reports| {
                    reports.time != *taken && reports.time.abs_diff(time) < STALE_REPORT.as_secs()
                };
                if let Some(reports) = reports.filter(is_new) {
                    *taken = reports.time;
                    for (tenant, report) in reports.tenants {
                        all.entry(tenant).or_default().push(report);
                    }
                }
            }
        }
        all
    }
}

async fn read(storage: &Storage, ordinal: u32) -> Result<Option<Reports>, BoxError> {
    let object = store::get(storage, &store::report_key(ordinal)).await?;
    Ok(object.map(message::decode).transpose()?)
}

/// Without the bucket each sampler goes on with its own traffic.
pub async fn attempt<T, E: ToString>(
    operation: &str,
    request: impl Future<Output = Result<T, E>>,
) -> Option<T> {
    let result = timeout(REPORT_PATIENCE, request).await;
    let result = result.map_err(|_| format!("no response within {REPORT_PATIENCE:?}"));
    let result = result.and_then(|done| done.map_err(|error| error.to_string()));
    result.inspect_err(|error| failed(operation, error)).ok()
}
