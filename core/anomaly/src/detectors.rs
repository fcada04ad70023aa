//! The detectors of all tenants of a process, which all its shards and partitions share.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use crate::detector::{Detector, Observer, lock};
use crate::limits::INTERVAL;
use crate::memory::Pool;
use crate::tuning::Sensitivity;

pub struct Detectors {
    tenants: Mutex<BTreeMap<String, Arc<Detector>>>,
    pool: Arc<Pool>,
    /// The number of the interval that `advance` has begun.
    /// Relaxed: `fetch_max` alone picks the one caller that begins an interval, and the tenants are behind their mutex.
    interval: AtomicU64,
}

impl Detectors {
    pub fn new(memory_bytes: u64) -> Self {
        Self {
            tenants: Mutex::default(),
            pool: Pool::new(memory_bytes),
            interval: AtomicU64::new(0),
        }
    }

    pub fn observer(&self, tenant: &str, sensitivity: Sensitivity) -> Observer {
        Observer::new(self.detector(tenant), sensitivity)
    }

    pub fn get(&self, tenant: &str) -> Option<Arc<Detector>> {
        lock(&self.tenants).get(tenant).cloned()
    }

    /// Makes it if there is none.
    pub fn detector(&self, tenant: &str) -> Arc<Detector> {
        let mut tenants = lock(&self.tenants);
        let detector = tenants.entry(tenant.to_owned());
        Arc::clone(detector.or_insert_with(|| Arc::new(Detector::new(&self.pool))))
    }

    pub fn all(&self) -> Vec<(String, Arc<Detector>)> {
        lock(&self.tenants).clone().into_iter().collect()
    }

    /// Drops a detector unless somebody has it or one of its observers. True: it is gone.
    pub fn remove_unused(&self, tenant: &str) -> bool {
        let mut tenants = lock(&self.tenants);
        let is_unused = tenants
            .get(tenant)
            .is_none_or(|detector| Arc::strong_count(detector) == 1);
        if is_unused {
            tenants.remove(tenant);
        }
        is_unused
    }

    /// Without that of observers.
    pub fn bytes(&self) -> u64 {
        self.pool.used()
    }

    /// For a process that exchanges and stores nothing: evaluates all tenants if an interval has ended. `now` is Unix seconds.
    pub fn advance(&self, now: u64) {
        let before = self.interval.fetch_max(now / INTERVAL, Relaxed);
        if before != 0 && before < now / INTERVAL {
            for (_, detector) in self.all() {
                detector.evaluate_alone(now);
            }
        }
    }
}
