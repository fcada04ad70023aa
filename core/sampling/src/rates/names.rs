//! Bounds the cardinality of operation names: those of a service that invents names without end count as one.

use crate::operations::{Call, mix};
use foldhash::HashMap;

use crate::rates::limits::{
    MAX_SERVICES, NAME_RETENTION, NAME_SWEEP_INTERVAL, REFUSED_NAMES, SERVICE_NAMES, TENANT_NAMES,
};
use crate::rates::map_bytes;

/// The key of all services beyond [`MAX_SERVICES`].
const OTHER_SERVICES: u32 = 0;

struct Name {
    service: u32,
    seen: u32,
}

#[derive(Default)]
struct Service {
    names: u32,
    /// When a name was last refused.
    refused: Option<u32>,
}

#[derive(Default)]
pub struct Names {
    names: HashMap<u64, Name>,
    services: HashMap<u32, Service>,
    /// Direct-mapped; empty until the first refusal.
    refused: Vec<u32>,
    /// Unix seconds.
    now: u32,
    swept: u32,
}

impl Names {
    /// The key that stands for a span's operation.
    #[inline]
    pub fn key(&mut self, call: &Call) -> u64 {
        match self.names.get_mut(&call.operation) {
            Some(name) => {
                name.seen = self.now;
                call.operation
            }
            None => self.admit(call),
        }
    }

    fn admit(&mut self, call: &Call) -> u64 {
        let mut key = call.service as u32;
        if self.services.len() >= MAX_SERVICES && !self.services.contains_key(&key) {
            key = OTHER_SERVICES;
        }
        let service = self.services.entry(key).or_default();
        let has_room = |times: u32| {
            service.names < SERVICE_NAMES * times
                && self.names.len() < TENANT_NAMES * times as usize
        };
        if service.refused.is_some() || !has_room(1) {
            self.refused.resize(REFUSED_NAMES, 0);
            let tag = (call.operation >> 32) as u32;
            let slot = &mut self.refused[call.operation as usize % REFUSED_NAMES];
            if std::mem::replace(slot, tag) != tag || !has_room(2) {
                service.refused = Some(self.now);
                return mix(key.into(), call.kind.into());
            }
        }
        service.names += 1;
        let name = Name {
            service: key,
            seen: self.now,
        };
        self.names.insert(call.operation, name);
        call.operation
    }

    /// Moves the clock, and forgets idle names.
    pub fn advance(&mut self, now: u32) {
        if self.now == 0 {
            // What came before the first call has no time yet.
            self.names.values_mut().for_each(|name| name.seen = now);
            for service in self.services.values_mut() {
                service.refused = service.refused.map(|_| now);
            }
        }
        self.now = self.now.max(now);
        if self.now - self.swept < NAME_SWEEP_INTERVAL {
            return;
        }
        self.swept = self.now;
        let since = self.now.saturating_sub(NAME_RETENTION);
        self.names.retain(|_, name| {
            let is_idle = name.seen < since;
            if is_idle && let Some(service) = self.services.get_mut(&name.service) {
                service.names -= 1;
            }
            !is_idle
        });
        self.services.retain(|_, service| {
            service.refused.take_if(|at| *at < since);
            service.names > 0 || service.refused.is_some()
        });
        self.names.shrink_to_fit();
        self.services.shrink_to_fit();
    }

    pub fn bytes(&self) -> usize {
        map_bytes(&self.names) + map_bytes(&self.services) + size_of_val(&*self.refused)
    }
}
