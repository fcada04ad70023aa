//! What all shards of a process share.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::{join, select};
use vivace_access::{Networks, Rule, Time};
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_config::blocks::gateway::AuthMode;
use vivace_shards::BoxError;
use vivace_shards::time::unix_nanos;

use crate::audit::Audit;
use crate::gate::Usages;
use crate::metrics::Metrics;
use crate::oidc::Provider;
use crate::store::Store;

pub struct Gateway {
    pub(crate) config: Arc<Config>,
    pub(crate) store: Store,
    pub(crate) audit: Audit,
    pub(crate) provider: Option<Arc<Provider>>,
    pub(crate) certificate_rules: Vec<Rule>,
    pub(crate) trusted: Networks,
    pub(crate) usages: Usages,
    pub(crate) metrics: Metrics,
}

impl Gateway {
    /// Opens the audit log. `replica` names this process in it.
    pub fn new(config: Arc<Config>, replica: &str) -> Result<Arc<Self>, BoxError> {
        let (settings, metrics) = (&config.gateway, Metrics::register());
        let provider = settings
            .accepts(AuthMode::Oidc)
            .then(|| Provider::new(&settings.oidc, &metrics));
        let rules = settings
            .mtls
            .rules
            .iter()
            .map(|rule| Rule::new(&rule.regex, &rule.policy));
        Ok(Arc::new(Self {
            store: Store::open(&config, &metrics)?,
            provider: provider.transpose()?.map(Arc::new),
            certificate_rules: rules
                .collect::<Result<_, _>>()
                .map_err(|error| format!("gateway.mtls.rules: {error}"))?,
            trusted: Networks::parse(&settings.trust.trusted_networks)?,
            audit: Audit::open(&settings.audit, replica, &metrics)?,
            usages: Usages::new(vivace_shards::rand::u64()),
            metrics,
            config,
        }))
    }

    /// The background work, on one shard. After `stop` it writes what the audit log still lacks, and ends.
    pub async fn run(&self, stop: impl Future) {
        let keys = async {
            if let Some(provider) = &self.provider {
                provider.run().await;
            }
        };
        let polls = join(self.store.run(&self.config, &self.audit), keys);
        select(pin!(polls), pin!(self.audit.run(stop))).await;
    }

    /// Resolves once tokens and policies are loaded, or the store has said that there are none.
    #[boxed]
    pub async fn ready(&self) {
        self.store.ready().await;
    }
}

pub(crate) fn now() -> Time {
    Time::from_nanos(unix_nanos())
}

/// No update under these locks can be left half done.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
