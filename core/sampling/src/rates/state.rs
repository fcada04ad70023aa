//! What the partitions of a process share. It lasts for as long as some [`crate::rates::Voter`] uses it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use crate::Diversity;

use crate::rates::diversity::Quotas;
use crate::rates::names::Names;
use crate::rates::volumetric::SampleRates;

/// A panic leaves counts that are slightly off at worst.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Values that are shared by key while they are in use.
struct Registry<K, V> {
    values: BTreeMap<K, Weak<V>>,
    /// Entries after the last removal of unused ones.
    used: usize,
}

impl<K, V> Default for Registry<K, V> {
    fn default() -> Self {
        Self {
            values: BTreeMap::new(),
            used: 0,
        }
    }
}

impl<K: Ord, V: Default> Registry<K, V> {
    fn get(&mut self, key: K) -> Arc<V> {
        if let Some(value) = self.values.get(&key).and_then(Weak::upgrade) {
            return value;
        }
        if self.values.len() >= 2 * self.used {
            self.values.retain(|_, value| value.strong_count() > 0);
            self.used = self.values.len();
        }
        let value = Arc::default();
        self.values.insert(key, Arc::downgrade(&value));
        value
    }
}

/// The state of all tenants of a process.
#[derive(Default)]
pub struct Rates(Mutex<Registry<String, Tenant>>);

impl Rates {
    pub fn tenant(&self, name: &str) -> TenantRates {
        TenantRates(lock(&self.0).get(name.to_owned()))
    }
}

/// The name of a policy, and the settings that give its counts their meaning: level and window.
type QuotasKey = (Arc<str>, u8, Duration);

#[derive(Default)]
struct Tenant {
    names: Mutex<Names>,
    quotas: Mutex<Registry<QuotasKey, Mutex<Quotas>>>,
    sample_rates: Mutex<Registry<Arc<str>, Mutex<SampleRates>>>,
}

/// The state of one tenant. Clones share it; the default is new, and shared with nobody.
#[derive(Clone, Default)]
pub struct TenantRates(Arc<Tenant>);

impl TenantRates {
    pub(crate) fn names(&self) -> MutexGuard<'_, Names> {
        lock(&self.0.names)
    }

    pub(crate) fn users(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    pub(crate) fn quotas(&self, policy: &Arc<str>, settings: &Diversity) -> Arc<Mutex<Quotas>> {
        lock(&self.0.quotas).get((policy.clone(), settings.level as u8, settings.window))
    }

    pub(crate) fn sample_rates(&self, policy: &Arc<str>) -> Arc<Mutex<SampleRates>> {
        lock(&self.0.sample_rates).get(policy.clone())
    }
}
