//! Every maximum and period of this crate.

use std::time::Duration;

pub const SECOND: Duration = Duration::from_secs(1);

/// How long a request waits for the store or the OIDC provider before it gets 503. Exporters give up after 10 s.
pub const WAIT: Duration = Duration::from_secs(4);
/// Requests that wait for a read of the store.
pub const WAITERS: usize = 4096;
/// The least time between reads that unknown tokens cause.
pub const READ_PAUSE: Duration = SECOND;
/// Of one request to the store, with its retries.
pub const STORE_TIMEOUT: Duration = Duration::from_secs(15);
/// Tries of a change that other replicas get ahead of.
pub const WRITE_ATTEMPTS: u32 = 8;
/// Admin requests that wait for their turn.
pub const ADMIN_REQUESTS: usize = 256;
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);
pub const ADMIN_BODY_BYTES: usize = 1 << 20;
pub const PAGE_ITEMS: usize = 1000;
/// The object is written this often, so that no lifecycle rule of the bucket deletes it.
pub const REWRITE_AGE: Duration = Duration::from_secs(24 * 3600);
pub const REWRITE_RETRY: Duration = Duration::from_secs(3600);
/// How often the local copy notes that it is still current.
pub const COPY_REFRESH: Duration = Duration::from_secs(60);

/// Of each cache of verified JWTs, unknown tokens and unknown keys.
pub const CACHED_CREDENTIALS: usize = 4096;
/// Principals whose usage a process tracks, and a shard for each mode.
pub const PRINCIPALS: usize = 200_000;
pub const SHARD_PRINCIPALS: usize = 16_384;
/// Of a user's name, a user agent or a method in the audit log.
pub const TEXT_CHARS: usize = 256;

pub const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
pub const PROVIDER_RESPONSE_BYTES: usize = 1 << 20;
/// Of the provider's error in the log.
pub const PROVIDER_ERROR_CHARS: usize = 512;
/// Shorter secrets are not masked in that error, since they would match parts of words.
pub const MASKED_BYTES: usize = 8;
pub const KEYS_REFRESH: Duration = Duration::from_secs(3600);
pub const KEYS_RETRY: Duration = Duration::from_secs(10);
/// The least time between fetches that unknown key IDs cause.
pub const KEYS_PAUSE: Duration = Duration::from_secs(10);
/// How long keys are used while the provider is unavailable.
pub const KEYS_STALE: Duration = Duration::from_secs(24 * 3600);
/// Signatures that are verified at once; the threads are shared with file operations.
pub const VERIFICATIONS: usize = 2;
pub const LOGINS_PER_SECOND: u64 = 20;
pub const LOGIN_BODY_BYTES: usize = 16 << 10;

/// Events that wait for the audit log. Changes have as many places again.
pub const AUDIT_QUEUE: usize = 8192;
/// Different denials in one second.
pub const AUDIT_DENIALS: usize = 1000;
/// How often the head of the chain goes to the process log.
pub const AUDIT_CHECKPOINT: Duration = Duration::from_secs(60);
/// Of one line: a policy before and after a change, with room for escapes.
pub const AUDIT_LINE_BYTES: u64 = 16 << 20;

/// How often the log repeats that tokens expire soon.
pub const EXPIRY_REMINDER: Duration = Duration::from_secs(24 * 3600);
/// Of tokens in that line, and of access policies in a refusal.
pub const LISTED_NAMES: usize = 10;
