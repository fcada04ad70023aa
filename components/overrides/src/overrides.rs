//! The overrides that are in force in a process.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::blocks::storage::TraceStorage;
use vivace_shards::shutdown::Signal;
use vivace_storage::{Error, ObjectVersion, Storage};
use vivace_tenants::{SharedLimits, UserOverrides};

use crate::document::OverridesDocument;
use crate::limits::{TENANTS, TOTAL_BYTES};
use crate::metrics::Metrics;

/// One for the process; clones share everything.
#[derive(Clone)]
pub struct Overrides(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    /// A store that cannot be opened fails every poll and request, like one that is down. Ingestion and queries go on.
    storage: Result<Storage, Error>,
    pub limits: Arc<SharedLimits>,
    pub metrics: Metrics,
    /// Set once the store has been listed and read.
    pub loaded: Signal,
    state: Mutex<State>,
}

#[derive(Clone, Default)]
pub(crate) struct State {
    pub tenants: BTreeMap<String, Entry>,
    /// Counts the writes of this process.
    pub writes: u64,
}

/// A tenant's object as it was last read or written.
#[derive(Clone)]
pub(crate) struct Entry {
    pub version: ObjectVersion,
    /// None for a tombstone.
    pub document: Option<Arc<OverridesDocument>>,
    pub bytes: usize,
    /// `State::writes` after this process wrote it; else 0.
    pub write: u64,
}

/// How many objects there are, tombstones included, and their bytes.
#[derive(Clone, Copy)]
pub(crate) struct Totals(usize, usize);

impl Totals {
    /// Accounts for a change of one tenant's object, given as its size, unless that grows beyond a limit.
    pub fn replace(&mut self, before: Option<usize>, after: Option<usize>) -> Result<(), String> {
        let tenants = self.0 + usize::from(after.is_some()) - usize::from(before.is_some());
        let bytes = self.1 + after.unwrap_or(0) - before.unwrap_or(0);
        if tenants > TENANTS.max(self.0) || bytes > TOTAL_BYTES.max(self.1) {
            return Err(format!(
                "the overrides of all tenants would exceed the limit of {TENANTS} tenants or {TOTAL_BYTES} bytes"
            ));
        }
        *self = Self(tenants, bytes);
        Ok(())
    }
}

impl State {
    pub fn totals(&self) -> Totals {
        let sizes = self.tenants.values().map(|entry| entry.bytes);
        sizes.fold(Totals(0, 0), |all, bytes| Totals(all.0 + 1, all.1 + bytes))
    }

    pub fn size_of(&self, tenant: &str) -> Option<usize> {
        self.tenants.get(tenant).map(|entry| entry.bytes)
    }
}

impl Overrides {
    /// None unless they are enabled. Sends nothing yet, but blocks while it reads certificates.
    pub fn open(limits: &Arc<SharedLimits>) -> Option<Self> {
        let user = &limits.config().overrides.user_configurable_overrides;
        if !user.enabled {
            return None;
        }
        let client = user.client.clone();
        let config = TraceStorage {
            backend: client.backend,
            local: client.local,
            s3: client.s3,
            gcs: client.gcs,
            azure: client.azure,
            ..TraceStorage::default()
        };
        let storage = match config.backend {
            StoreKind::Unset => Err(Error::Config {
                store: "store".into(),
                cause: "overrides.user_configurable_overrides.client.backend is not set".into(),
            }),
            _ => Storage::open(&config),
        };
        Some(Self(Arc::new(Shared {
            storage,
            limits: Arc::clone(limits),
            metrics: Metrics::register(),
            loaded: Signal::new(),
            state: Mutex::default(),
        })))
    }

    pub(crate) fn storage(&self) -> Result<&Storage, Error> {
        self.0.storage.as_ref().map_err(Error::clone)
    }

    pub(crate) fn config(&self) -> &Arc<Config> {
        self.0.limits.config()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resolves once the stored overrides are in force.
    #[boxed]
    pub async fn until_loaded(&self) {
        self.0.loaded.wait().await;
    }

    /// The documents in force, by tenant.
    pub fn documents(&self) -> BTreeMap<String, Arc<OverridesDocument>> {
        let state = self.state();
        let entries = state.tenants.iter();
        let documents =
            entries.filter_map(|(name, entry)| Some((name.clone(), entry.document.clone()?)));
        documents.collect()
    }

    /// Puts changes in force. None removes a tenant's entry.
    pub(crate) fn install(&self, state: &mut State, changes: Vec<(String, Option<Entry>)>) {
        let mut changed = Vec::new();
        for (tenant, entry) in changes {
            let after = entry.as_ref().and_then(|entry| entry.document.clone());
            let before = match entry {
                Some(entry) => state.tenants.insert(tenant.clone(), entry),
                None => state.tenants.remove(&tenant),
            };
            if before.and_then(|entry| entry.document) != after {
                let apply = |document: Arc<OverridesDocument>| -> UserOverrides {
                    Arc::new(move |limits| document.apply(limits))
                };
                changed.push((tenant, after.map(apply)));
            }
        }
        if !changed.is_empty() {
            self.0.limits.change_user_overrides(changed);
            let entries = state.tenants.values();
            let documents = entries.filter(|entry| entry.document.is_some());
            self.0.metrics.tenants.set(documents.count() as i64);
        }
    }
}
