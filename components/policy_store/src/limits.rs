//! Every bound of this crate.

use std::time::Duration;

/// Bytes of a request body, and of a tenant's set as it is stored.
pub const SET_BYTES: usize = 256 << 10;
/// Bytes of `vivace_policies.json`. Every process holds it, parsed.
pub const OBJECT_BYTES: usize = 4 << 20;
/// Tenants that have ever stored a set.
pub const TENANTS: usize = 2000;
/// Versions of a tenant's set that can be listed and restored, the current one included.
pub const VERSIONS: usize = 10;
/// IDs of a tenant's last writes, by which a writer recognizes its own after a lost response.
pub const WRITE_IDS: usize = 16;

/// Attempts of one write while other processes write too.
pub const ATTEMPTS: u32 = 16;
/// The longest pause between two attempts. The actual one is random.
pub const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A request of the API fails after this time.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an expired policy is still listed.
pub const EXPIRED_FOR: Duration = Duration::from_secs(24 * 3600);

/// Recommendations of a tenant, with those that are applied, dismissed or stale.
pub const RECOMMENDATIONS: usize = 50;
/// An analysis of at least this many traces is reused for this long, unless the set changes. A smaller one is cheap to repeat.
pub const CACHED_TRACES: u64 = 1000;
pub const ANALYSIS_TTL: Duration = Duration::from_secs(300);
/// An open recommendation is replaced by one with other numbers at this age, or if that is based on this many times the traces.
pub const RECOMMENDATION_TTL: Duration = Duration::from_secs(3600);
pub const BETTER_EVIDENCE: u64 = 4;
/// How long a dismissed recommendation mutes its rule.
pub const DISMISSED_FOR: Duration = Duration::from_secs(30 * 24 * 3600);

/// How often reloaded overrides and expired policies are looked for, and the first read is retried.
pub const TICK: Duration = Duration::from_secs(1);
/// How often a waiter checks whether the first read has succeeded.
pub const KNOWN_CHECK: Duration = Duration::from_millis(20);
/// A larger object is only downloaded if its size or time has changed.
pub const SMALL_OBJECT_BYTES: usize = 64 << 10;
/// Stores round the time of an object to seconds, so writes this close may have the same.
pub const TIME_RESOLUTION: Duration = Duration::from_secs(2);
/// The pause after a failure to record which tenants are sampled.
pub const RECORD_RETRY: Duration = Duration::from_secs(60);

/// A list of policies waits this long for the temporary ones, and then comes without them.
pub const TEMPORARY_TIMEOUT: Duration = Duration::from_secs(2);
