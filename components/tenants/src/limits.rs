//! The limits of tenants while the process runs: the file of tenants is read again every period.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use vivace_boxed::boxed;
use vivace_config::blocks::tenant_limits::Limits;
use vivace_config::text::{self, TextError};
use vivace_config::{
    Config, Error as ConfigError, Problems, Resolver, Source, TenantFile, TenantLimits, Warning,
};
use vivace_shards::metrics::{float_gauge_vec, gauge_vec};
use vivace_shards::shutdown::Signal;
use vivace_shards::{side, time};

/// Larger files of tenants are refused.
const FILE_BYTES_MAX: u64 = 64 << 20;
const FILE_METRIC: &str = "overrides";

type Hash = [u8; 32];

/// Checks what another crate interprets in the overrides file with this name. Returns advice, which is logged.
pub type ExtraCheck = fn(&Config, &TenantFile, &str) -> Result<Vec<Warning>, Problems>;

/// Applies a tenant's user-configurable overrides to its runtime limits.
pub type UserOverrides = Arc<dyn Fn(&mut Limits) + Send + Sync>;

/// Shared by all shards.
pub struct SharedLimits {
    config: Arc<Config>,
    expand_env: bool,
    extra: ExtraCheck,
    /// The SHA-256 of the file at start.
    first: Hash,
    current: Mutex<Arc<Resolver>>,
    /// By tenant. Locked by whoever replaces `current`.
    users: Mutex<HashMap<String, UserOverrides>>,
    /// Goes up with each new reading, so that shards notice without taking the lock.
    generation: AtomicU64,
}

/// A file of tenants that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum LimitsError {
    /// It can't be read.
    #[error("cannot read the per-tenant overrides {}: {source}", path.display())]
    Read {
        path: PathBuf,
        source: std::io::Error,
    },
    /// It is too large to be right.
    #[error("the per-tenant overrides file {} has {bytes} bytes; the limit is {FILE_BYTES_MAX}", path.display())]
    TooLarge { path: PathBuf, bytes: u64 },
    /// It is no text.
    #[error("invalid per-tenant overrides file {}: {source}", path.display())]
    Text { path: PathBuf, source: TextError },
    /// Its content is wrong.
    #[error(transparent)]
    Content(#[from] ConfigError),
    /// The helper threads are gone.
    #[error("cannot read the per-tenant overrides: {0}")]
    Side(#[from] side::Error),
}

impl LimitsError {
    /// A configuration may be checked where its files are not.
    pub fn is_absence(&self) -> bool {
        matches!(self, Self::Read { source, .. } if source.kind() == std::io::ErrorKind::NotFound)
    }

    /// Files get mended while the process runs.
    pub fn is_retryable(&self) -> bool {
        true
    }
}

impl SharedLimits {
    /// Reads the file of tenants, if there is one; it must be right at start.
    pub fn start(config: Arc<Config>, expand_env: bool) -> Result<Self, LimitsError> {
        Self::start_with(config, expand_env, |_, _, _| Ok(Vec::new()))
    }

    /// As [`SharedLimits::start`]. The file must also pass `extra`, at the start and at each reload.
    pub fn start_with(
        config: Arc<Config>,
        expand_env: bool,
        extra: ExtraCheck,
    ) -> Result<Self, LimitsError> {
        let (first, file) = match path(&config) {
            Some(path) => {
                let bytes = read(&path)?;
                let (file, advice) = parse(&path, &bytes, &config, expand_env, extra)?;
                tell(&file.warnings);
                tell(&advice);
                (digest(&bytes), Some(file))
            }
            None => (Hash::default(), None),
        };
        let resolver = Arc::new(Resolver::new(&config, file.as_ref()));
        announce(&resolver);
        Ok(Self {
            config,
            expand_env,
            extra,
            first,
            current: Mutex::new(resolver),
            users: Mutex::default(),
            generation: AtomicU64::new(1),
        })
    }

    /// The configuration that the overrides apply to.
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Everybody's limits now.
    pub fn current(&self) -> Arc<Resolver> {
        // Nothing can panic while the lock is held.
        self.current
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Sets or removes the user-configurable overrides of some tenants.
    pub fn change_user_overrides(&self, changes: Vec<(String, Option<UserOverrides>)>) {
        let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        let mut resolver = Resolver::clone(&self.current());
        for (tenant, overrides) in changes {
            if let Some(overrides) = overrides {
                resolver.set_user_overrides(&tenant, &*overrides);
                users.insert(tenant, overrides);
            } else {
                resolver.remove_user_overrides(&tenant);
                users.remove(&tenant);
            }
        }
        self.publish(resolver);
    }

    fn change_file(&self, file: &TenantFile) {
        let mut resolver = Resolver::new(&self.config, Some(file));
        announce(&resolver);
        let users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        for (tenant, overrides) in users.iter() {
            resolver.set_user_overrides(tenant, &**overrides);
        }
        self.publish(resolver);
    }

    fn publish(&self, resolver: Resolver) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(resolver);
        self.generation.fetch_add(1, Ordering::Release);
    }

    /// Reads the file again and again until the process stops. A file that is wrong changes nothing.
    #[boxed]
    pub async fn reload(&self, stop: Signal) {
        let Some(path) = path(&self.config) else {
            return;
        };
        let healthy = gauge_vec(
            "tempo_runtime_config_last_reload_successful",
            "Whether the last reload of the per-tenant overrides succeeded.",
            &["config"],
        );
        let healthy = healthy.with_label_values(&[FILE_METRIC]);
        healthy.set(1);
        export_hash(&self.first);
        let period = self
            .config
            .overrides
            .per_tenant_override_period
            .as_std()
            .max(std::time::Duration::from_millis(100));
        let mut was_wrong = false;
        // A file that is as it was has nothing new to say.
        let mut seen = Some(self.first);
        while time::timeout(period, stop.wait()).await.is_err() {
            let (from, config) = (path.clone(), Arc::clone(&self.config));
            let (expand_env, extra) = (self.expand_env, self.extra);
            let outcome = side::blocking(move || {
                let bytes = read(&from)?;
                let now = digest(&bytes);
                if seen == Some(now) {
                    return Ok(None);
                }
                Ok(Some((
                    now,
                    parse(&from, &bytes, &config, expand_env, extra)?,
                )))
            });
            match outcome
                .await
                .map_err(LimitsError::from)
                .and_then(|file| file)
            {
                Ok(None) => {}
                Ok(Some((now, (file, advice)))) => {
                    seen = Some(now);
                    export_hash(&now);
                    tell(&file.warnings);
                    tell(&advice);
                    self.change_file(&file);
                    healthy.set(1);
                    was_wrong = false;
                }
                Err(error) => {
                    seen = None;
                    healthy.set(0);
                    if !std::mem::replace(&mut was_wrong, true) {
                        tracing::error!(%error, "failed to reload the per-tenant overrides; keeping the last valid ones");
                    }
                }
            }
        }
    }
}

/// The file of tenants, if there is one, for what is to be said of it. The advice of `extra` is among its notes.
pub fn check(
    config: &Config,
    expand_env: bool,
    extra: ExtraCheck,
) -> Result<TenantFile, LimitsError> {
    let Some(path) = path(config) else {
        return Ok(TenantFile::default());
    };
    let (mut file, advice) = parse(&path, &read(&path)?, config, expand_env, extra)?;
    file.notes.extend(advice);
    Ok(file)
}

fn tell(warnings: &[Warning]) {
    for warning in warnings {
        tracing::warn!(msg = warning.message, explain = warning.explain);
    }
}

fn digest(bytes: &[u8]) -> Hash {
    let mut hash = Hash::default();
    hash.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref());
    hash
}

fn export_hash(hash: &Hash) {
    let hashes = gauge_vec(
        "tempo_runtime_config_hash",
        "Always 1, labeled with the SHA-256 of the active per-tenant overrides.",
        &["config", "sha256"],
    );
    let hex: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
    hashes.reset();
    hashes.with_label_values(&[FILE_METRIC, &hex]).set(1);
}

fn path(config: &Config) -> Option<PathBuf> {
    let path = &config.overrides.per_tenant_override_config;
    (!path.is_empty()).then(|| path.into())
}

/// Blocks: called before the shards start, and from then on beside them.
fn read(path: &Path) -> Result<Vec<u8>, LimitsError> {
    let fail = |source| LimitsError::Read {
        path: path.to_owned(),
        source,
    };
    let bytes = std::fs::metadata(path).map_err(fail)?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(LimitsError::TooLarge {
            path: path.to_owned(),
            bytes,
        });
    }
    std::fs::read(path).map_err(fail)
}

fn parse(
    path: &Path,
    bytes: &[u8],
    config: &Config,
    expand_env: bool,
    extra: ExtraCheck,
) -> Result<(TenantFile, Vec<Warning>), LimitsError> {
    let text = text::decode(bytes).map_err(|source| LimitsError::Text {
        path: path.to_owned(),
        source,
    })?;
    let name = path.display().to_string();
    let source = Source {
        name: &name,
        text: &text,
    };
    let file = TenantFile::parse(source, config, expand_env, &|name| std::env::var(name).ok())?;
    let advice = extra(config, &file, &name).map_err(ConfigError::Invalid)?;
    Ok((file, advice))
}

/// `tempo_limits_defaults` and `tempo_limits_overrides` (configuration.md §8.3).
fn announce(resolver: &Resolver) {
    let defaults = float_gauge_vec("tempo_limits_defaults", "Default limits.", &["limit_name"]);
    for (name, value) in exported(resolver.defaults()) {
        defaults.with_label_values(&[name]).set(value);
    }
    let overrides = float_gauge_vec(
        "tempo_limits_overrides",
        "Per-tenant limit overrides.",
        &["limit_name", "user"],
    );
    overrides.reset();
    for (tenant, limits) in resolver.tenants() {
        for (name, value) in exported(limits) {
            overrides.with_label_values(&[name, tenant]).set(value);
        }
    }
}

fn exported(limits: &TenantLimits) -> [(&'static str, f64); 11] {
    let all = &limits.limits;
    [
        (
            "max_local_traces_per_user",
            limits.max_traces_per_user as f64,
        ),
        (
            "max_global_traces_per_user",
            all.ingestion.max_global_traces_per_user as f64,
        ),
        ("max_bytes_per_trace", limits.max_bytes_per_trace as f64),
        (
            "max_bytes_per_trace_response",
            limits.max_bytes_per_trace_response as f64,
        ),
        (
            "max_long_attribute_bytes",
            all.ingestion.max_long_attribute_bytes as f64,
        ),
        (
            "max_bytes_per_tag_values_query",
            all.read.max_bytes_per_tag_values_query as f64,
        ),
        (
            "max_blocks_per_tag_values_query",
            f64::from(all.read.max_blocks_per_tag_values_query),
        ),
        ("ingestion_rate_limit_bytes", limits.rate_limit_bytes as f64),
        ("ingestion_burst_size_bytes", limits.burst_size_bytes as f64),
        (
            "block_retention",
            all.compaction
                .block_retention
                .as_duration()
                .as_std()
                .as_secs_f64(),
        ),
        (
            "metrics_generator_max_active_series",
            all.metrics_generator.max_active_series as f64,
        ),
    ]
}

/// One shard's copy, renewed when there is a new reading: no lock on the way of a request.
pub struct ShardLimits {
    shared: Arc<SharedLimits>,
    seen: Cell<u64>,
    resolver: RefCell<Arc<Resolver>>,
}

impl ShardLimits {
    /// For the current shard.
    pub fn new(shared: Arc<SharedLimits>) -> Self {
        Self {
            seen: Cell::new(shared.generation.load(Ordering::Acquire)),
            resolver: RefCell::new(shared.current()),
            shared,
        }
    }

    /// The configuration that the overrides apply to.
    pub fn config(&self) -> &Config {
        &self.shared.config
    }

    /// Whether the limits of some tenant, or those of all others, are such.
    pub fn any(&self, is_such: impl Fn(&TenantLimits) -> bool) -> bool {
        let resolver = self.shared.current();
        let runtime = resolver.tenants().map(|(_, limits)| limits);
        let mut own = runtime.chain(resolver.user_limits());
        is_such(resolver.others()) || own.any(|limits| is_such(limits))
    }

    /// A tenant's limits now.
    pub fn of(&self, tenant: &str) -> Arc<TenantLimits> {
        let generation = self.shared.generation.load(Ordering::Acquire);
        if self.seen.replace(generation) != generation {
            *self.resolver.borrow_mut() = self.shared.current();
        }
        Arc::clone(self.resolver.borrow().limits(tenant))
    }
}
