//! Recent producer spans of a tenant, and the links to them. All shards share it: a consumer that links to its producer is
//! usually in another trace, and so in another partition.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::hash::Hash;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use foldhash::fast::RandomState;
use hashbrown::HashMap;

use super::edges::{EdgeKey, Half};
use crate::limits::CALLS_AT_ONCE;

/// The labels of a producer as text: symbols mean nothing on another shard.
pub(super) struct ProducerLabels {
    pub service: Arc<str>,
    /// Hash of the names of the dimensions, which change with the tenant's settings.
    pub schema: u64,
    pub dimensions: Box<[Arc<str>]>,
}

/// None: a filter policy dropped the span.
pub(super) type Producer = Option<(Half, Arc<ProducerLabels>)>;

/// A message that a service has got. It counts once, though both a `receive` span and a `process` span may tell of it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Delivery {
    pub producer: EdgeKey,
    /// A hash of the service's name.
    pub service: u64,
    pub event: DeliveryEvent,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum DeliveryEvent {
    /// A consumer span other than `receive` has arrived.
    Processed,
    /// A `receive` span of kind consumer has arrived.
    Received,
    /// That span was counted at once, as the child of its producer.
    Counted,
}

/// Values by span, each with its arrival time.
pub(super) struct Recent<K, V> {
    values: HashMap<K, (i64, V), RandomState>,
    by_age: BinaryHeap<Reverse<(i64, K)>>,
}

impl<K: Ord, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self {
            values: HashMap::default(),
            by_age: BinaryHeap::new(),
        }
    }
}

impl<K: Copy + Ord + Hash, V> Recent<K, V> {
    /// Of two values for one span the earlier one stays, whichever shard is first. False: there is no room.
    pub fn insert(&mut self, key: K, at_ms: i64, value: V, capacity: usize) -> bool {
        if let Some(known) = self.values.get_mut(&key) {
            if at_ms < known.0 {
                *known = (at_ms, value);
            }
            return true;
        }
        let has_room = self.values.len() < capacity;
        if has_room {
            self.values.insert(key, (at_ms, value));
            self.by_age.push(Reverse((at_ms, key)));
        }
        has_room
    }

    /// The value of a span, if it arrived less than `wait_ms` before or after `at_ms`.
    pub fn near(&self, key: &K, at_ms: i64, wait_ms: i64) -> Option<&V> {
        let (arrived_ms, value) = self.values.get(key)?;
        (arrived_ms.abs_diff(at_ms) < wait_ms.unsigned_abs()).then_some(value)
    }

    /// Returns when a value arrived.
    pub fn arrival_ms(&self, key: &K) -> Option<i64> {
        self.values.get(key).map(|known| known.0)
    }

    /// Evicts some values that arrived until then. False: there are no more.
    fn evict_some(&mut self, (until_ms, crowded_ms): (i64, i64), capacity: usize) -> bool {
        let is_crowded = self.values.len() > capacity / 2;
        let until_ms = if is_crowded { crowded_ms } else { until_ms };
        for _ in 0..CALLS_AT_ONCE {
            match self.by_age.peek() {
                Some(&Reverse((at_ms, key))) if at_ms <= until_ms => {
                    self.by_age.pop();
                    self.values.remove(&key);
                }
                Some(_) => return false,
                None => {
                    *self = Self::default();
                    return false;
                }
            }
        }
        true
    }

    fn heap_bytes(&self) -> usize {
        self.values.allocation_size() + self.by_age.capacity() * size_of::<(i64, K)>()
    }
}

#[derive(Default)]
pub(super) struct Tables {
    pub producers: Recent<EdgeKey, Producer>,
    /// Spans that a consumer links to.
    pub linked: Recent<EdgeKey, ()>,
    pub deliveries: Recent<Delivery, ()>,
}

/// Locked once for a run of spans, never for each.
#[derive(Default)]
pub struct MessageCache {
    tables: Mutex<Tables>,
    /// 0 when it is empty.
    bytes: AtomicUsize,
}

impl MessageCache {
    pub(super) fn read(&self) -> MutexGuard<'_, Tables> {
        // No update can panic half-way.
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Tables) -> T) -> T {
        let mut tables = self.read();
        let result = change(&mut tables);
        let bytes = tables.producers.heap_bytes()
            + tables.linked.heap_bytes()
            + tables.deliveries.heap_bytes();
        self.bytes.store(bytes, Relaxed);
        result
    }

    /// Evicts some of what arrived until the first time; from a table that is half full, until the second, so that a shard that
    /// is stuck does not take all room. False: there is no more.
    pub(super) fn evict_some(&self, until_ms: (i64, i64), capacity: usize) -> bool {
        !self.is_empty()
            && self.update(|own| {
                own.producers.evict_some(until_ms, capacity)
                    | own.linked.evict_some(until_ms, capacity)
                    | own
                        .deliveries
                        .evict_some(until_ms, capacity.saturating_mul(2))
            })
    }

    pub(crate) fn clear(&self) {
        self.update(|tables| *tables = Tables::default());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.heap_bytes() == 0
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}
