//! What the shards share to match consumers with producers in other partitions: how far each one is, and the caches of tenants.

use std::collections::HashMap;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use vivace_shards::time::Instant;

use crate::limits::{MAX_SKEW_MS, SHARD_STALL_TIMEOUT};
use crate::service_graphs::{MessageCache, Watermark};

pub struct Peers {
    /// By shard; see [`Watermark`].
    read_ms: Box<[AtomicI64]>,
    resolved_ms: Box<[AtomicI64]>,
    /// By shard: the memory of its series.
    bytes: Box<[AtomicU64]>,
    caches: Mutex<HashMap<String, Weak<MessageCache>>>,
}

impl Peers {
    pub fn new(shards: usize) -> Self {
        let clocks = || (0..shards).map(|_| AtomicI64::new(0)).collect();
        Self {
            read_ms: clocks(),
            resolved_ms: clocks(),
            bytes: (0..shards).map(|_| AtomicU64::new(0)).collect(),
            caches: Mutex::default(),
        }
    }

    /// It lives as long as some shard counts spans of the tenant.
    pub fn cache(&self, tenant: &str) -> Arc<MessageCache> {
        let mut caches = self.caches.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cache) = caches.get(tenant).and_then(Weak::upgrade) {
            return cache;
        }
        caches.retain(|_, cache| cache.strong_count() > 0);
        let cache = Arc::default();
        caches.insert(tenant.to_owned(), Arc::downgrade(&cache));
        cache
    }
}

/// One shard's view of the others.
pub struct Pace {
    peers: Arc<Peers>,
    shard: usize,
    /// Where the slowest shard is and since when, while this one is too far ahead of it.
    waiting: Option<(i64, Instant)>,
}

fn least(clocks: &[AtomicI64]) -> i64 {
    let all = clocks.iter().map(|clock| clock.load(Acquire));
    all.min().unwrap_or(i64::MAX)
}

impl Pace {
    /// Tells the others that this shard has read nothing yet.
    pub fn new(peers: Arc<Peers>, shard: usize) -> Self {
        let pace = Self {
            peers,
            shard,
            waiting: None,
        };
        pace.publish_read(0);
        pace.publish_resolved(0);
        pace
    }

    pub fn publish_read(&self, read_ms: i64) {
        self.peers.read_ms[self.shard].store(read_ms, Release);
    }

    pub fn publish_resolved(&self, resolved_ms: i64) {
        self.peers.resolved_ms[self.shard].store(resolved_ms, Release);
    }

    /// Tells what the series of this shard take, and returns the sum of all shards.
    pub fn publish_bytes(&self, bytes: u64) -> u64 {
        self.peers.bytes[self.shard].store(bytes, Release);
        self.peers.bytes.iter().map(|one| one.load(Acquire)).sum()
    }

    /// How far all shards are, for one that is at `own_ms`. It does not wait for ever for one that is stuck: then
    /// `read_ms` is no limit.
    pub fn watermark(&mut self, own_ms: i64) -> Watermark {
        let resolved_ms = least(&self.peers.resolved_ms);
        let watermark = Watermark {
            read_ms: least(&self.peers.read_ms),
            resolved_ms,
        };
        match self.waiting {
            _ if !is_ahead(own_ms, watermark) => self.waiting = None,
            Some((at_ms, since)) if at_ms == resolved_ms => {
                if since.elapsed() >= SHARD_STALL_TIMEOUT {
                    return Watermark {
                        read_ms: i64::MAX,
                        resolved_ms,
                    };
                }
            }
            _ => self.waiting = Some((resolved_ms, Instant::now())),
        }
        watermark
    }
}

impl Drop for Pace {
    fn drop(&mut self) {
        self.publish_bytes(0);
    }
}

/// Whether a shard at this time is so far ahead that it must not add to the caches.
pub fn is_ahead(own_ms: i64, watermark: Watermark) -> bool {
    watermark.read_ms < i64::MAX && own_ms > watermark.resolved_ms.saturating_add(MAX_SKEW_MS)
}
