//! Tenants whose settings change while the server runs.

use std::collections::HashMap;
use std::sync::Arc;

use super::log::now_ms;
use super::queues::Increases;
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_config::types::secs;
use vivace_config::{Config, Resolver, TenantLimits};
use vivace_metrics_generator::service::{GeneratorEnvironment, OverridesSource};

/// What has to hold whatever happens.
#[derive(PartialEq)]
pub enum Check {
    /// All series grew as they should.
    Exact,
    /// All but buckets, whose borders change.
    ExactWithoutBuckets,
    /// No series grew by more than it should: some spans came while nobody counted.
    NotTwice,
}

pub struct Tenant {
    pub name: &'static str,
    processors: &'static [&'static str],
    /// What another version of the settings changes.
    edit: fn(&mut GeneratorLimits, u64),
    check: Check,
}

pub const TENANTS: [Tenant; 5] = [
    Tenant {
        name: "plain",
        processors: &["span-metrics", "service-graphs"],
        edit: |_, _| {},
        check: Check::Exact,
    },
    Tenant {
        name: "graphs",
        processors: &["service-graphs"],
        edit: |_, _| {},
        check: Check::Exact,
    },
    Tenant {
        name: "limits",
        processors: &["span-metrics", "service-graphs"],
        edit: |limits, version| {
            limits.max_active_series = version * 1000;
            limits.collection_interval = secs(version as i64 % 3 * 8);
        },
        check: Check::Exact,
    },
    Tenant {
        name: "borders",
        processors: &["span-metrics"],
        edit: |limits, version| {
            let borders = &mut limits.processor.span_metrics.histogram_buckets;
            *borders = vec![0.1, 1.0 + version as f64];
        },
        check: Check::ExactWithoutBuckets,
    },
    Tenant {
        name: "switched",
        processors: &["span-metrics"],
        edit: |limits, version| {
            if version % 2 == 1 {
                limits.processors.clear();
            }
        },
        check: Check::NotTwice,
    },
];

impl Tenant {
    pub fn limits(&self, version: u64) -> GeneratorLimits {
        let mut limits = GeneratorLimits {
            processors: self
                .processors
                .iter()
                .map(|name| (*name).to_owned())
                .collect(),
            ..GeneratorLimits::default()
        };
        (self.edit)(&mut limits, version);
        limits
    }

    /// Whether copies of spans count once: who is switched off forgets what came.
    pub fn knows_copies(&self) -> bool {
        self.check != Check::NotTwice
    }

    pub fn check(&self, found: &Increases, wanted: &Increases) {
        let tenant = self.name;
        let own =
            |name: &str| self.check != Check::ExactWithoutBuckets || !name.contains("_bucket");
        for (name, &found) in found.iter().filter(|(name, _)| own(name)) {
            let most = wanted.get(name).copied().unwrap_or(0.0);
            assert!(
                found < most + 1e-9,
                "{tenant}: {name} grew by {found}, not by {most}"
            );
        }
        if self.check == Check::NotTwice {
            return;
        }
        for (name, &wanted) in wanted.iter().filter(|(name, _)| own(name)) {
            let found = found.get(name).copied().unwrap_or(0.0);
            assert!(
                found > wanted - 1e-9,
                "{tenant}: {name} grew by {found}, not by {wanted}"
            );
        }
    }
}

/// Series end soon, and so do tenants of which nothing comes.
pub fn common() -> GeneratorEnvironment {
    let mut config = Config::default().metrics_generator;
    config.registry.stale_duration = secs(20);
    GeneratorEnvironment {
        config,
        instance: "host".to_owned(),
    }
}

/// Versions of all limits, each for some time.
pub struct Changing {
    versions: Vec<HashMap<&'static str, Arc<TenantLimits>>>,
    began_ms: i64,
    /// How long one version holds.
    version_ms: i64,
    /// What tenants have while all are off, if that happens.
    off: Option<Arc<TenantLimits>>,
}

/// Whether all tenants are off for some time in this run.
pub fn all_pause(seed: u64) -> bool {
    seed % 4 == 1
}

impl Changing {
    pub fn new(seed: u64, began_ms: i64) -> Self {
        let limits = |tenant: &Tenant, version| {
            let mut config = Config::default();
            config.overrides.defaults.metrics_generator = tenant.limits(version);
            Arc::clone(Resolver::new(&config, None).defaults())
        };
        let version = |version| {
            let all = TENANTS.iter();
            all.map(|tenant| (tenant.name, limits(tenant, version)))
                .collect()
        };
        Self {
            versions: (0..8).map(version).collect(),
            began_ms,
            version_ms: 7000 + (seed % 50 * 1000) as i64,
            off: all_pause(seed).then(|| {
                let config = Config::default();
                Arc::clone(Resolver::new(&config, None).defaults())
            }),
        }
    }

    fn version(&self) -> usize {
        let version = (now_ms() - self.began_ms) / self.version_ms;
        version as usize % self.versions.len()
    }

    /// None: some tenants are on.
    fn all_off(&self) -> Option<&Arc<TenantLimits>> {
        self.off.as_ref().filter(|_| self.version() == 2)
    }
}

impl OverridesSource for Changing {
    fn of(&self, tenant: &str) -> Arc<TenantLimits> {
        let own = &self.versions[self.version()][tenant];
        Arc::clone(self.all_off().unwrap_or(own))
    }

    fn any(&self) -> bool {
        self.all_off().is_none()
    }
}
