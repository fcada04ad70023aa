//! The memory that all detectors of a process share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

pub(crate) struct Pool {
    capacity: u64,
    used: AtomicU64,
    leases: AtomicU64,
}

impl Pool {
    pub fn new(capacity: u64) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            used: AtomicU64::new(0),
            leases: AtomicU64::new(0),
        })
    }

    pub fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }
}

/// What one table holds of the pool.
pub(crate) struct Lease {
    pool: Arc<Pool>,
    bytes: u64,
}

impl Lease {
    pub fn new(pool: &Arc<Pool>) -> Self {
        pool.leases.fetch_add(1, Relaxed);
        Self {
            pool: Arc::clone(pool),
            bytes: 0,
        }
    }

    pub fn try_grow(&mut self, bytes: usize) -> bool {
        let fits = self.pool.used() + bytes as u64 <= self.pool.capacity;
        if fits {
            self.set(self.bytes as usize + bytes);
        }
        fits
    }

    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes as u64);
        self.pool
            .used
            .fetch_add(self.bytes.wrapping_sub(before), Relaxed);
    }

    /// The pool is nearly full, and this table has more than its share: it should make room for the others.
    pub fn is_excessive(&self) -> bool {
        let comfortable = self.pool.capacity / 8 * 7;
        self.pool.used() > comfortable && self.bytes > comfortable / self.pool.leases.load(Relaxed)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.set(0);
        self.pool.leases.fetch_sub(1, Relaxed);
    }
}
