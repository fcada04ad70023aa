//! Limits of principals, for all shards of a process together.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use vivace_access::{Limits, Problem, Time};
use vivace_config::blocks::gateway::AuthMode;
use vivace_limits::{Bucket, Directory, RateLimit, TenantMap};
use vivace_shards::time::Instant;

use crate::limits::{PRINCIPALS, SECOND, SHARD_PRINCIPALS};

/// Of one principal.
#[derive(Default)]
pub struct Usage {
    reads: Bucket,
    writes: Bucket,
    bytes: Bucket,
    running_reads: AtomicU64,
    /// Of its last request, in days since 1970.
    /// Relaxed: the swap alone picks the one request that is the first of a day.
    day: AtomicI64,
}

/// Of all principals.
pub struct Usages(Directory<Usage>, u64);

/// A shard's own way to them, without a lock.
pub struct ShardUsages(Vec<TenantMap<Arc<Usage>>>);

/// What a request has to give back or pay when it ends.
pub enum Debt {
    RunningRead(Arc<Usage>),
    /// With the limit. Bytes are paid when they have been read: an announced length may be a lie.
    Bytes(Arc<Usage>, u64),
}

impl Usages {
    pub fn new(seed: u64) -> Self {
        Self(Directory::new(PRINCIPALS, seed), seed)
    }

    pub fn for_shard(&self) -> ShardUsages {
        ShardUsages(
            AuthMode::ALL
                .iter()
                .map(|_| TenantMap::new(SHARD_PRINCIPALS, 0, self.1))
                .collect(),
        )
    }
}

impl ShardUsages {
    pub fn with<T>(
        &mut self,
        all: &Usages,
        mode: AuthMode,
        name: &str,
        now: Time,
        work: impl FnOnce(&Arc<Usage>) -> T,
    ) -> T {
        let (known, now) = (&mut self.0[mode as usize], now.0 as u64);
        if let Some(usage) = known.get(name, now) {
            return work(usage);
        }
        let in_debt = |usage: &Usage| !usage.bytes.is_full(Instant::now().as_nanos());
        // Beyond the maximum, a principal's limits hold for each shard.
        let usage = all
            .0
            .join(
                &format!("{}:{name}", mode.as_str()),
                Usage::default,
                in_debt,
            )
            .unwrap_or_default();
        let result = work(&usage);
        let _ = known.insert(name, usage, now);
        result
    }
}

fn exceeded(limit: &str, value: u64) -> Problem {
    Problem::new(
        429,
        "rate_limited",
        format!("the principal exceeds its limit {limit} ({value})"),
    )
}

fn take_one(bucket: &Bucket, limit: &str, rate: u64) -> Result<(), Problem> {
    let per_second = RateLimit {
        bytes_per_second: rate,
        burst_bytes: rate,
    };
    match rate == 0
        || bucket
            .take(Instant::now().as_nanos(), 1, per_second)
            .is_ok()
    {
        true => Ok(()),
        false => Err(exceeded(limit, rate)),
    }
}

impl Usage {
    /// True for one request of each day.
    pub fn is_first_today(&self, now: Time) -> bool {
        let day = now.0 / Duration::from_hours(24).as_secs() as i64;
        self.day.load(Relaxed) != day && self.day.swap(day, Relaxed) != day
    }

    pub fn admit_read(self: &Arc<Self>, limits: Limits) -> Result<Option<Debt>, Problem> {
        take_one(
            &self.reads,
            "read_requests_per_second",
            limits.read_requests_per_second,
        )?;
        if limits.concurrent_reads == 0 {
            return Ok(None);
        }
        let (others, debt) = (
            self.running_reads.fetch_add(1, Relaxed),
            Debt::RunningRead(Arc::clone(self)),
        );
        match others < limits.concurrent_reads {
            true => Ok(Some(debt)),
            false => Err(exceeded("concurrent_reads", limits.concurrent_reads)),
        }
    }

    /// A request of any size passes while the principal is less than a second ahead of its rate, and later ones wait for it. So the
    /// size need not be known beforehand, and no batch is refused for ever.
    pub fn admit_write(self: &Arc<Self>, limits: Limits) -> Result<Option<Debt>, Problem> {
        let rate = limits.write_bytes_per_second;
        if rate > 0
            && !self
                .bytes
                .is_full(Instant::now().saturating_add(SECOND).as_nanos())
        {
            return Err(exceeded("write_bytes_per_second", rate));
        }
        take_one(
            &self.writes,
            "write_requests_per_second",
            limits.write_requests_per_second,
        )?;
        Ok((rate > 0).then(|| Debt::Bytes(Arc::clone(self), rate)))
    }
}

impl Debt {
    /// When the body has been read.
    pub fn pay(&self, bytes: u64) {
        if let Self::Bytes(usage, rate) = self {
            let unbounded = RateLimit {
                bytes_per_second: *rate,
                burst_bytes: u64::MAX,
            };
            let _ = usage
                .bytes
                .take(Instant::now().as_nanos(), bytes, unbounded);
        }
    }
}

impl Drop for Debt {
    fn drop(&mut self) {
        if let Self::RunningRead(usage) = self {
            usage.running_reads.fetch_sub(1, Relaxed);
        }
    }
}
