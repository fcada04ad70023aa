//! Drives the incidents of a process. One sampler of a cluster decides them and writes them to the bucket; the others follow it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vivace_anomaly::limits::MAX_HISTORY_BYTES;
use vivace_anomaly::{Incidents, SampleRequest};
use vivace_shards::memory::{self, Charge, Kind, charge};
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, side};
use vivace_storage::Storage;

use super::exchange::attempt;
use super::metrics::{IncidentSeries, failed, sample_failed};
use super::{is_enabled, store, unix_seconds};
use crate::limits::{ANOMALY_TICK, RANGE_TIMEOUT};
use crate::message::Message;
use crate::shared::SamplingState;
use crate::unsampled::sample::Sample;

/// The samples of all tenants take about one part in so many of the memory budget.
const HISTORIES_PER_BUDGET: u64 = 32;
/// How much larger summaries are while they are compared.
const DECODED: u64 = 8;

struct Tenant {
    incidents: Incidents,
    /// The version in the bucket. None: it has not been read.
    stored: Option<u64>,
    /// Of the samples.
    charge: Charge,
    series: IncidentSeries,
}

pub struct IncidentService {
    shared: Arc<SamplingState>,
    storage: Storage,
    ordinal: Option<u32>,
    /// This sampler decides.
    pub is_leader: Cell<bool>,
    /// Tenants whose episodes may have changed, or whose detector is gone.
    due: RefCell<BTreeSet<String>>,
}

impl Tenant {
    /// Runs some work beside the shard.
    async fn change<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Incidents) -> T + Send + 'static,
    ) -> Result<T, BoxError> {
        // If the work fails, the incidents are read again.
        let (mut incidents, stored) = (std::mem::take(&mut self.incidents), self.stored.take());
        let run = move || {
            let result = work(&mut incidents);
            (incidents, result)
        };
        let (incidents, result) = side::blocking(run).await?;
        (self.incidents, self.stored) = (incidents, stored);
        Ok(result)
    }

    fn is_unsaved(&self) -> bool {
        self.stored
            .is_some_and(|stored| stored < self.incidents.version())
    }
}

impl IncidentService {
    pub fn new(shared: Arc<SamplingState>, storage: Storage, ordinal: Option<u32>) -> Self {
        Self {
            shared,
            storage,
            ordinal,
            is_leader: Cell::new(ordinal.unwrap_or(0) == 0),
            due: RefCell::default(),
        }
    }

    pub fn notify(&self, tenant: &str) {
        self.due.borrow_mut().insert(tenant.to_owned());
    }

    /// Takes one tenant at a time, so that unsampled queries keep a reader.
    pub async fn run(&self) {
        let mut tenants: BTreeMap<String, Tenant> = BTreeMap::new();
        loop {
            sleep(ANOMALY_TICK).await;
            for name in self.due.take() {
                let known = tenants.remove(&name);
                let is_restored = self.shared.anomalies.lock().restored.contains(&name);
                if !is_restored || !is_enabled(&self.shared, &name) {
                    self.shared.anomalies.lock().incidents.remove(&name);
                    continue;
                }
                let mut tenant = known.unwrap_or_else(|| Tenant {
                    incidents: Incidents::default(),
                    stored: None,
                    charge: charge(0, Kind::Background),
                    series: IncidentSeries::new(&name),
                });
                // A tenant has an equal share, and what the others leave.
                let all = memory::limit() / HISTORIES_PER_BUDGET;
                let used: u64 = tenants.values().map(|other| other.charge.bytes()).sum();
                let room = (all / (tenants.len() as u64 + 1)).max(all.saturating_sub(used));
                let updated = self.update(&name, &mut tenant, room.min(MAX_HISTORY_BYTES));
                if let Err(error) = updated.await {
                    tracing::error!(
                        tenant = name,
                        %error,
                        "anomaly detection failed to update the tenant's incidents"
                    );
                }
                tenants.insert(name, tenant);
            }
        }
    }

    async fn update(&self, name: &str, tenant: &mut Tenant, room: u64) -> Result<(), BoxError> {
        let Some(detector) = self.shared.learning.detectors().get(name) else {
            return Ok(());
        };
        let episodes = side::blocking(move || detector.episodes()).await?;
        let is_unread = tenant.stored.is_none() && !episodes.is_empty();
        if is_unread || tenant.is_unsaved() || tenant.incidents.is_active(&episodes) {
            self.read(name, tenant).await?;
        }
        if is_unread {
            tenant.incidents.resolve(&episodes, unix_seconds());
            self.publish(name, tenant);
        }
        // Without the stored incidents it would open them again.
        let (now, decides) = (
            unix_seconds(),
            self.is_leader.get() && tenant.stored.is_some(),
        );
        // A follower keeps a baseline for when it leads.
        let sought = if decides { &episodes[..] } else { &[] };
        if let Some(request) = tenant.incidents.sample_request(sought, now) {
            let Sample { summary, paths, .. } = self.sample(name, &request).await?;
            let add = move |incidents: &mut Incidents| {
                incidents.add_sample(&request, &summary, paths);
                incidents.shrink_samples_to(room as usize);
                incidents.sample_bytes() as u64
            };
            let bytes = tenant.change(add).await?;
            if let Err(error) = tenant.charge.try_resize(bytes) {
                sample_failed(name, &error);
                let charged = tenant.charge.bytes() as usize;
                tenant.incidents.shrink_samples_to(charged);
            }
        }
        if decides && tenant.incidents.is_active(&episodes) {
            let _charge = charge(tenant.charge.bytes() * DECODED, Kind::Background);
            let update = move |incidents: &mut Incidents| incidents.update(&episodes, now);
            for incident in tenant.change(update).await? {
                tracing::info!(
                    tenant = name,
                    incident = format!("{:016x}", incident.id),
                    service = incident.service,
                    anomaly = incident.message,
                    "opened an incident"
                );
            }
        } else {
            tenant.incidents.resolve(&episodes, now);
        }
        if decides && tenant.is_unsaved() {
            let (key, bytes) = (store::incidents_key(name), tenant.incidents.save());
            let written = attempt("write_incidents", self.storage.put(&key, bytes.into()));
            if written.await.is_some() {
                tenant.stored = Some(tenant.incidents.version());
            }
        }
        self.publish(name, tenant);
        Ok(())
    }

    async fn read(&self, name: &str, tenant: &mut Tenant) -> Result<(), BoxError> {
        let key = store::incidents_key(name);
        let Some(object) = attempt("read_incidents", store::get(&self.storage, &key)).await else {
            return Ok(());
        };
        let restore = move |own: &mut Incidents| object.map_or(Ok(0), |bytes| own.restore(&bytes));
        let version = tenant.change(restore).await?.unwrap_or_else(|error| {
            failed("read_incidents", &format!("tenant {name}: {error}"));
            0
        });
        tenant.stored = Some(version);
        Ok(())
    }

    fn publish(&self, name: &str, tenant: &mut Tenant) {
        let incidents = tenant.incidents.list();
        tenant.series.set_open(&incidents);
        let listed = &mut self.shared.anomalies.lock().incidents;
        listed.insert(name.to_owned(), incidents.into());
    }

    /// Traces are spread by their IDs, so those of any partition are a random sample. A failure leaves the sample smaller.
    async fn sample(&self, tenant: &str, request: &SampleRequest) -> Result<Sample, BoxError> {
        let config = &self.shared.config.adaptive_traces;
        let (first, count, step) = match self.ordinal {
            Some(ordinal) => (ordinal, config.partitions, config.replicas.max(1)),
            None => (0, self.shared.embedded_partitions().unwrap_or(0), 1),
        };
        let (shards, mut all) = (self.shared.shards(), Sample::default());
        for partition in (first..count).step_by(step as usize) {
            if all.bytes >= request.bytes {
                break;
            }
            let request = SampleRequest {
                bytes: request.bytes - all.bytes,
                ..request.clone()
            };
            let asked = shards.ask(self.shared.shard_of(partition), |reply| Message::Sample {
                partition,
                tenant: tenant.to_owned(),
                request,
                reply,
            });
            let answer = match timeout(RANGE_TIMEOUT, asked).await {
                Ok(answer) => answer.unwrap_or_else(|error| Err(error.to_string())),
                Err(_) => Err(format!("no response within {RANGE_TIMEOUT:?}")),
            };
            match answer {
                Ok(part) if part.bytes == 0 => {}
                Ok(part) => {
                    let merge = move || {
                        all.summary.merge(&part.summary);
                        all.paths.merge(&part.paths);
                        all.bytes += part.bytes;
                        all
                    };
                    all = side::blocking(merge).await?;
                }
                Err(error) => {
                    sample_failed(tenant, &error);
                    break;
                }
            }
        }
        Ok(all)
    }
}
