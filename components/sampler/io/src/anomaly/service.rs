//! Drives the detectors of a process: restores them, evaluates each minute, and saves them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join4;
use futures_util::{StreamExt as _, stream};
use vivace_anomaly::limits::INTERVAL;
use vivace_anomaly::{Detector, Episode, Evaluation};
use vivace_boxed::boxed;
use vivace_redaction::RunningRedaction;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, side};
use vivace_storage::Storage;

use super::exchange::Exchange;
use super::incidents::IncidentService;
use super::metrics::{self, Series, failed};
use super::{is_enabled, store, unix_seconds};
use crate::limits::{
    ANOMALY_RETRY, ANOMALY_TICK, ASKS_AT_ONCE, IDLE_DETECTOR, REDACTION_MEMORY, SAVE_INTERVAL,
    STOP_PATIENCE, SWEEP_INTERVAL,
};
use crate::shared::SamplingState;

/// Times are Unix seconds.
struct Tenant {
    /// When some sampler last had something to report.
    active: u64,
    saved: u64,
    /// After a failed read or write.
    retry: u64,
    /// With the time at which each was last pending. Its traces may still be on their way to an episode.
    redactions: Vec<(u64, Arc<RunningRedaction>)>,
    series: Series,
}

/// One for each process that has samplers.
pub struct AnomalyService {
    shared: Arc<SamplingState>,
    storage: Storage,
    /// Of this sampler in its cluster.
    ordinal: Option<u32>,
    /// This sampler writes the baselines.
    is_first: Cell<bool>,
    tenants: RefCell<BTreeMap<String, Tenant>>,
    incidents: IncidentService,
}

impl AnomalyService {
    /// `ordinal` is None in a single process.
    pub fn new(shared: Arc<SamplingState>, storage: Storage, ordinal: Option<u32>) -> Self {
        Self {
            incidents: IncidentService::new(Arc::clone(&shared), storage.clone(), ordinal),
            shared,
            storage,
            ordinal,
            is_first: Cell::new(true),
            tenants: RefCell::default(),
        }
    }

    /// Runs until it is dropped. A slow bucket delays an evaluation by seconds at most.
    #[boxed]
    pub async fn run(&self) {
        join4(
            self.evaluate_each_minute(),
            self.restore_and_save(),
            self.sweep(),
            self.incidents.run(),
        )
        .await;
    }

    /// Saves what was learned since the last time, if that is quick.
    #[boxed]
    pub async fn stop(&self) {
        if timeout(STOP_PATIENCE, self.synchronize(0)).await.is_err() {
            tracing::warn!(
                "timed out saving the anomaly baselines at shutdown; the next start uses the last saved ones"
            );
        }
    }

    fn with<T>(&self, name: &str, change: impl FnOnce(&mut Tenant) -> T) -> T {
        let now = unix_seconds();
        let new = || Tenant {
            active: now,
            saved: now,
            retry: 0,
            redactions: Vec::new(),
            series: Series::new(name),
        };
        change(
            self.tenants
                .borrow_mut()
                .entry(name.to_owned())
                .or_insert_with(new),
        )
    }

    async fn evaluate_each_minute(&self) {
        let replicas = self.shared.config.adaptive_traces.replicas;
        let ordinal = self.ordinal.filter(|_| replicas > 1);
        let mut exchange =
            ordinal.map(|ordinal| Exchange::new(self.storage.clone(), ordinal, replicas));
        let mut last = unix_seconds() / INTERVAL;
        loop {
            sleep(ANOMALY_TICK).await;
            let interval = unix_seconds() / INTERVAL;
            if std::mem::replace(&mut last, interval) == interval {
                continue;
            }
            if let Err(error) = self.evaluate(interval * INTERVAL, exchange.as_mut()).await {
                tracing::error!(
                    %error,
                    "anomaly detection failed to evaluate the last minute; skipping it"
                );
            }
            self.drop_unused();
        }
    }

    async fn evaluate(&self, now: u64, exchange: Option<&mut Exchange>) -> Result<(), BoxError> {
        let (detectors, mut others) = (self.shared.learning.detectors(), BTreeMap::new());
        let is_alone = exchange.is_none();
        if let Some(exchange) = exchange {
            let mut reports = Vec::new();
            for (tenant, detector) in detectors.all() {
                let is_silent = detector.last_observed() + 2 * INTERVAL < now;
                // The end of its last episode needs no traffic to be told.
                let cut = move || {
                    (
                        detector.cut(now),
                        detector
                            .episodes()
                            .iter()
                            .any(|one| one.ended.is_none_or(|at| at + 2 * INTERVAL >= now)),
                    )
                };
                let (report, has_news) = side::blocking(cut).await?;
                reports.extend((has_news || !is_silent).then(|| (tenant, Bytes::from(report))));
            }
            exchange.publish(now, reports).await;
            if self.shared.policies.any() {
                others = exchange.collect(now).await;
            }
            self.is_first.set(exchange.is_first(now));
            self.incidents.is_leader.set(self.is_first.get());
            // Any sampler can be asked for the episodes of any tenant.
            for tenant in others
                .keys()
                .filter(|tenant| is_enabled(&self.shared, tenant))
            {
                detectors.detector(tenant);
            }
        }
        for (tenant, detector) in detectors.all() {
            let reports: Vec<Bytes> = others.remove(&tenant).unwrap_or_default();
            let is_active = !reports.is_empty() || detector.last_observed() + INTERVAL >= now;
            let redactions = self.redactions(&tenant);
            let evaluate = move || {
                let reports: Vec<&[u8]> = reports.iter().map(|report| &**report).collect();
                let evaluation = match is_alone {
                    true => detector.evaluate_alone(now),
                    false => detector.evaluate(now, &reports),
                };
                redact(&detector, &redactions);
                (evaluation, detector.status(), detector.episodes())
            };
            let (evaluation, status, episodes) = side::blocking(evaluate).await?;
            log(&tenant, &evaluation);
            self.incidents.notify(&tenant);
            if !evaluation.opened.is_empty()
                || episodes
                    .iter()
                    .any(|one| one.ended.is_some_and(|at| at + INTERVAL >= now))
            {
                self.shared.anomalies.lock().changed.insert(tenant.clone());
            }
            self.with(&tenant, |own| {
                own.active = if is_active { now } else { own.active };
                own.series.update(status, &episodes, &evaluation.opened);
            });
        }
        if !self.tenants.borrow().is_empty() {
            metrics::set_memory(detectors.bytes());
        }
        Ok(())
    }

    fn drop_unused(&self) {
        let now = unix_seconds();
        self.tenants.borrow_mut().retain(|name, tenant| {
            let is_idle =
                now > tenant.active + IDLE_DETECTOR.as_secs() || !is_enabled(&self.shared, name);
            let is_dropped = is_idle && self.shared.learning.detectors().remove_unused(name);
            if is_dropped {
                let flags = &mut *self.shared.anomalies.lock();
                flags.restored.remove(name);
                flags.changed.remove(name);
                self.incidents.notify(name);
            }
            !is_dropped
        });
    }

    /// Those that are pending, or were a moment ago.
    fn redactions(&self, tenant: &str) -> Vec<Arc<RunningRedaction>> {
        let (now, pending) = (
            unix_seconds(),
            self.shared.redactions.of(tenant).ok().flatten(),
        );
        self.with(tenant, |Tenant { redactions, .. }| {
            redactions.retain(|(seen, known)| {
                now < seen + REDACTION_MEMORY.as_secs()
                    && pending
                        .as_ref()
                        .is_none_or(|one| one.traces != known.traces)
            });
            redactions.extend(pending.map(|one| (now, one)));
            redactions.iter().map(|(_, one)| Arc::clone(one)).collect()
        })
    }

    async fn restore_and_save(&self) {
        loop {
            self.synchronize(SAVE_INTERVAL.as_secs()).await;
            sleep(ANOMALY_TICK).await;
        }
    }

    /// Restores new detectors, and saves those that have learned something and were saved `interval` seconds ago.
    async fn synchronize(&self, interval: u64) {
        let one = async |(tenant, detector): (String, Arc<Detector>)| {
            if unix_seconds() < self.with(&tenant, |own| own.retry) {
                return;
            }
            let is_restored = self.shared.anomalies.lock().restored.contains(&tenant);
            let (operation, result) = match is_restored {
                true => (
                    "write_baselines",
                    self.save(&tenant, detector, interval).await,
                ),
                false => ("read_baselines", self.restore(&tenant, detector).await),
            };
            if let Err(error) = result {
                failed(operation, &format!("tenant {tenant}: {error}"));
                self.with(&tenant, |own| {
                    own.retry = unix_seconds() + ANOMALY_RETRY.as_secs()
                });
            }
        };
        let detectors = self.shared.learning.detectors();
        // The stored episodes of an idle tenant may have redacted traces too.
        for tenant in self.shared.redactions.all().keys() {
            if self.shared.policies.has_or_had(tenant) {
                detectors.detector(tenant);
            }
        }
        stream::iter(detectors.all())
            .for_each_concurrent(ASKS_AT_ONCE, one)
            .await;
    }

    async fn restore(&self, tenant: &str, detector: Arc<Detector>) -> Result<(), BoxError> {
        if let Some(bytes) = store::get(&self.storage, &store::baselines_key(tenant)).await? {
            let restore = move || {
                detector
                    .restore(&bytes)
                    .map(|()| (detector.status(), detector.episodes()))
            };
            match side::blocking(restore).await? {
                Ok((status, episodes)) => {
                    tracing::info!(
                        tenant,
                        operations = status.operations,
                        "restored the anomaly baselines"
                    );
                    self.with(tenant, |own| own.series.update(status, &episodes, &[]));
                }
                Err(error) => failed(
                    "read_baselines",
                    &format!("tenant {tenant} warms up anew: {error}"),
                ),
            }
        }
        self.shared
            .anomalies
            .lock()
            .restored
            .insert(tenant.to_owned());
        self.incidents.notify(tenant);
        Ok(())
    }

    async fn save(
        &self,
        tenant: &str,
        detector: Arc<Detector>,
        interval: u64,
    ) -> Result<(), BoxError> {
        let (now, redactions) = (unix_seconds(), self.redactions(tenant));
        let mut has_changed = self.shared.anomalies.lock().changed.remove(tenant);
        if !redactions.is_empty() {
            let detector = Arc::clone(&detector);
            has_changed |= side::blocking(move || redact(&detector, &redactions)).await?;
        }
        if has_changed {
            self.incidents.notify(tenant);
            self.with(tenant, |own| own.saved = 0);
            let detector = Arc::clone(&detector);
            let episodes = side::blocking(move || detector.episodes()).await?;
            self.with(tenant, |own| own.series.set_open(&episodes));
        }
        let is_due = self.with(tenant, |own| {
            own.active > own.saved && now >= own.saved + interval
        });
        if is_due && self.is_first.get() {
            let bytes = side::blocking(move || detector.save()).await?;
            self.storage
                .put(&store::baselines_key(tenant), bytes.into())
                .await?;
            self.with(tenant, |own| own.saved = now);
        }
        Ok(())
    }

    async fn sweep(&self) {
        loop {
            sleep(SWEEP_INTERVAL).await;
            if self.is_first.get()
                && self.shared.policies.any()
                && let Err(error) = store::sweep(&self.storage).await
            {
                failed("delete", &error);
            }
        }
    }
}

/// True: an episode had one of their traces.
fn redact(detector: &Detector, redactions: &[Arc<RunningRedaction>]) -> bool {
    !redactions.is_empty()
        && detector.remove_examples(|id| redactions.iter().any(|one| one.traces.contains(id)))
}

fn log(tenant: &str, evaluation: &Evaluation) {
    let id = |episode: &Episode| format!("{:016x}", episode.id);
    for episode in &evaluation.opened {
        tracing::info!(
            tenant,
            episode = id(episode),
            anomaly = episode.message(),
            "opened an anomaly episode"
        );
    }
    for episode in &evaluation.resolved {
        tracing::info!(
            tenant,
            episode = id(episode),
            traces = episode.traces,
            "resolved an anomaly episode"
        );
    }
    for error in &evaluation.rejected {
        failed("read_report", &format!("tenant {tenant}: {error}"));
    }
}
