//! The operations whose calls are counted. Names without end neither grow the table nor push out what is in use.

use std::sync::Arc;

use foldhash::HashMap;
use vivace_model::View;
use vivace_sampling::operations::{Call, Operation, Source, mix, service_key, service_name};
use vivace_sort::ColdSort;

use crate::baseline::Thresholds;
use crate::histogram::{BUCKETS, Counts};
use crate::limits::{
    DOORKEEPER_SIGHTINGS, DOORKEEPER_SLOTS, IDLE_INTERVALS, MAX_OPERATIONS, SERVICE_OPERATIONS,
};
use crate::memory::Lease;
use crate::sample::{Sample, Tally};

/// The calls of an operation in the trace that had the last one.
#[derive(Clone, Copy, Default)]
pub(crate) struct InTrace {
    pub trace: u64,
    pub calls: u8,
    pub errors: u8,
    pub slow: u8,
}

pub(crate) struct Tracked {
    pub key: u64,
    pub operation: Arc<Operation>,
    service: u64,
    /// It stands for the operations of its service and kind that have found no room.
    pub is_overflow: bool,
    /// False: it is a candidate for a new operation.
    pub is_known: bool,
    /// It has an episode, or had one in this interval.
    pub is_watched: bool,
    /// Of its latency episode.
    pub watched_nanos: u64,
    pub thresholds: Thresholds,
    pub in_trace: InTrace,
    pub tally: Tally,
    pub durations: [u32; BUCKETS],
    /// Intervals since its last call, and calls in an interval on average.
    idle: u32,
    activity: f32,
}

impl Tracked {
    /// With its names, its place in the index, and its part of a report.
    const BYTES: usize = size_of::<Self>() + 800;
}

#[derive(Default)]
pub(crate) struct Table {
    index: HashMap<u64, u32>,
    slots: Vec<Option<Box<Tracked>>>,
    free: Vec<u32>,
    /// Operations by service.
    services: HashMap<u64, u32>,
    /// Keys that have asked for room in this interval, and how often.
    doorkeeper: Vec<(u64, u32)>,
    /// Calls without an operation of their own.
    pub overflowed: u64,
}

impl Table {
    pub fn bytes(&self) -> usize {
        self.index.len() * Tracked::BYTES + self.slots.len() * 48 + self.doorkeeper.len() * 16
    }

    #[inline]
    pub fn get(&mut self, slot: u32) -> Option<&mut Tracked> {
        self.slots.get_mut(slot as usize)?.as_deref_mut()
    }

    pub fn find(&mut self, key: u64) -> Option<&mut Tracked> {
        self.get(*self.index.get(&key)?)
    }

    pub fn all(&mut self) -> impl Iterator<Item = &mut Tracked> {
        self.slots
            .iter_mut()
            .flatten()
            .map(|tracked| &mut **tracked)
    }

    /// Where a call counts. None: nowhere.
    #[inline]
    pub fn slot(
        &mut self,
        call: &Call,
        view: &View<'_>,
        row: usize,
        memory: &mut Lease,
    ) -> Option<u32> {
        match self.index.get(&call.operation) {
            Some(slot) => Some(*slot),
            None => self.admit(call, view, row, memory),
        }
    }

    fn is_crowded(&self, service: u64) -> bool {
        self.index.len() >= MAX_OPERATIONS / 2
            || self.services.get(&service) >= Some(&SERVICE_OPERATIONS)
    }

    #[cold]
    fn admit(
        &mut self,
        call: &Call,
        view: &View<'_>,
        row: usize,
        memory: &mut Lease,
    ) -> Option<u32> {
        let is_crowded = self.is_crowded(call.service) || memory.is_excessive();
        if (!is_crowded || self.repeats(call.operation)) && self.reserve(memory) {
            return Some(self.insert(call.operation, Arc::new(Operation::of(view, row)), false));
        }
        self.overflowed += 1;
        let key = mix(call.service, call.kind.into());
        if let Some(slot) = self.index.get(&key) {
            return Some(*slot);
        }
        // Services may be without end too.
        if !self.repeats(key) || !self.reserve(memory) {
            return None;
        }
        let operation = Operation {
            service: service_name(view, view.span(row).resource_index()).to_owned(),
            name: "*".to_owned(),
            kind: call.kind,
            source: Source::Name,
        };
        Some(self.insert(key, Arc::new(operation), true))
    }

    /// A majority vote in each slot: names that come once cancel each other.
    fn repeats(&mut self, key: u64) -> bool {
        self.doorkeeper.resize(DOORKEEPER_SLOTS, (0, 0));
        let (holder, count) = &mut self.doorkeeper[key as usize % DOORKEEPER_SLOTS];
        if *holder == key {
            *count = count.saturating_add(1);
        } else if *count > 1 {
            *count -= 1;
        } else {
            (*holder, *count) = (key, 1);
        }
        *holder == key && *count >= DOORKEEPER_SIGHTINGS
    }

    fn reserve(&self, memory: &mut Lease) -> bool {
        self.index.len() < MAX_OPERATIONS && memory.try_grow(Tracked::BYTES)
    }

    /// Makes room for an operation that has a baseline, so that it need not compete with a flood of names.
    pub fn ensure(
        &mut self,
        key: u64,
        operation: &Arc<Operation>,
        memory: &mut Lease,
    ) -> Option<&mut Tracked> {
        if !self.index.contains_key(&key) && self.reserve(memory) {
            let is_overflow = key == mix(service_key(&operation.service), operation.kind.into());
            self.insert(key, Arc::clone(operation), is_overflow);
        }
        self.find(key)
    }

    fn insert(&mut self, key: u64, operation: Arc<Operation>, is_overflow: bool) -> u32 {
        let service = service_key(&operation.service);
        *self.services.entry(service).or_default() += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[slot as usize] = Some(Box::new(Tracked {
            key,
            operation,
            service,
            is_overflow,
            is_known: is_overflow,
            is_watched: false,
            watched_nanos: u64::MAX,
            thresholds: Thresholds::NONE,
            in_trace: InTrace::default(),
            tally: Tally::default(),
            durations: [0; BUCKETS],
            idle: 0,
            activity: 0.0,
        }));
        self.index.insert(key, slot);
        slot
    }

    /// Ends an interval. `is_excessive`: memory is short.
    pub fn cut(&mut self, is_excessive: bool) -> Vec<(u64, Arc<Operation>, Sample)> {
        let mut samples = Vec::new();
        for tracked in self.all() {
            let calls = tracked.tally.calls.total();
            tracked.activity += 0.1 * (calls as f32 - tracked.activity);
            tracked.idle = if calls > 0.0 { 0 } else { tracked.idle + 1 };
            if calls > 0.0 {
                let sample = Sample {
                    durations: Counts::of(&tracked.durations),
                    tally: std::mem::take(&mut tracked.tally),
                };
                samples.push((tracked.key, Arc::clone(&tracked.operation), sample));
                (tracked.durations, tracked.in_trace) = ([0; BUCKETS], InTrace::default());
            }
        }
        self.evict(is_excessive);
        self.doorkeeper = Vec::new();
        samples
    }

    fn evict(&mut self, is_excessive: bool) {
        let mut ranked = Vec::new();
        for (slot, tracked) in self.slots.iter().enumerate() {
            let Some(tracked) = tracked else { continue };
            // Two calls in its first interval, or one in five intervals, keep it.
            let is_spare = tracked.idle >= IDLE_INTERVALS
                || tracked.activity < 0.15 && self.is_crowded(tracked.service);
            if is_spare || is_excessive {
                ranked.push((if is_spare { 0.0 } else { tracked.activity }, slot));
            }
        }
        ranked.cold_sort_by(|one, other| one.0.total_cmp(&other.0));
        let spare = ranked.partition_point(|(activity, _)| *activity == 0.0);
        ranked.truncate(spare.max(self.index.len() / 8));
        for (_, slot) in ranked {
            let Some(tracked) = self.slots[slot].take() else {
                continue;
            };
            self.index.remove(&tracked.key);
            self.free.push(slot as u32);
            self.services
                .entry(tracked.service)
                .and_modify(|count| *count -= 1);
        }
        self.services.retain(|_, count| *count > 0);
    }
}
