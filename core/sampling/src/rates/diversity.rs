//! The quotas of one `diversity` policy: how often each fingerprint has occurred in the last windows.

use crate::Diversity;
use foldhash::HashMap;

use crate::rates::limits::{
    DIVERSITY_BURST, MAX_REFUNDS, PREMATURE_BURST, PREMATURE_DEBT, PREMATURE_RATE, RESERVED_SHARE,
    WINDOWS,
};
use crate::rates::map_bytes;
use crate::rates::outline::{Entry, Status};

const SOURCE_SLOTS: usize = 256;

#[derive(Clone, Copy, Default)]
struct Counts {
    /// The newest window with a count.
    window: u32,
    /// By age, from that window back.
    counts: [u8; WINDOWS],
    /// Traces that were counted and then changed, in that window, and whether there were any in the one before.
    refunds: u8,
    had_refunds: bool,
}

impl Counts {
    fn of(&self, window: u32) -> u8 {
        match self.window.checked_sub(window) {
            None => 0,
            // A partition that lags so far behind leaves the fingerprint to the others.
            Some(age) => self.counts.get(age as usize).copied().unwrap_or(u8::MAX),
        }
    }

    fn of_mut(&mut self, window: u32) -> Option<&mut u8> {
        if window > self.window {
            let passed = ((window - self.window) as usize).min(WINDOWS);
            self.counts.rotate_right(passed);
            self.counts[..passed].fill(0);
            (self.window, self.had_refunds, self.refunds) = (window, self.refunds > 0, 0);
        }
        self.counts.get_mut((self.window - window) as usize)
    }

    /// Traces with this fingerprint have been complete so far.
    fn is_trusted(&self) -> bool {
        self.refunds == 0 && !self.had_refunds
    }
}

/// One occurrence of a fingerprint.
#[derive(Clone, Copy)]
pub struct Occurrence {
    pub key: u64,
    pub window: u32,
    pub entry: Entry,
    /// The trace is kept anyway.
    pub is_free: bool,
    /// Late spans may still change it, and it can be judged later.
    pub can_wait: bool,
    /// The set keeps more than its `volumetric` policy allows.
    pub is_overdrawn: bool,
}

pub struct Quotas {
    keys: HashMap<u64, Counts>,
    /// The newest window.
    window: u32,
    /// Fingerprints of earlier windows were dropped in this one to make room.
    is_swept: bool,
    /// Keeps that `max_percentage` allows.
    tokens: f64,
    /// Paid keeps of fingerprints that were new in their cycle of [`WINDOWS`] windows: in this cycle and the one before.
    firsts: [u32; 2],
    /// Recent keeps by root operation, by its service, and of all.
    operations: [u32; SOURCE_SLOTS],
    services: [u32; SOURCE_SLOTS],
    keeps: u32,
    /// Below 0, too many kept traces were incomplete: new fingerprints wait for their traces to settle.
    patience: f64,
}

impl Default for Quotas {
    fn default() -> Self {
        Self {
            keys: HashMap::default(),
            window: 0,
            is_swept: false,
            tokens: DIVERSITY_BURST,
            firsts: [0; 2],
            operations: [0; SOURCE_SLOTS],
            services: [0; SOURCE_SLOTS],
            keeps: 0,
            patience: PREMATURE_BURST,
        }
    }
}

/// Windows begin at multiples of their length in Unix time, so those of all processes agree.
pub fn window_of(settings: &Diversity, unix_seconds: u32) -> u32 {
    (u128::from(unix_seconds) * 1000 / settings.window.as_millis().max(1000)) as u32
}

fn cycle(window: u32) -> u32 {
    window / WINDOWS as u32
}

impl Quotas {
    /// Begins a step whose new traces stand for so many of the original traffic.
    pub fn advance(&mut self, settings: &Diversity, window: u32, traces: f64) {
        if window > self.window {
            if cycle(window) > cycle(self.window) {
                self.firsts = [0, self.firsts[0]];
            }
            (self.window, self.is_swept) = (window, false);
            self.forget_before(window.saturating_sub(WINDOWS as u32 - 1));
            let sources = self.operations.iter_mut().chain(&mut self.services);
            sources.for_each(|count| *count /= 2);
            self.keeps /= 2;
        }
        let capacity = DIVERSITY_BURST.max(2.0 * self.firsts_of_cycle());
        self.tokens = self.tokens.min(capacity) + traces * settings.max_fraction;
        self.patience = PREMATURE_BURST.min(self.patience + traces * PREMATURE_RATE);
    }

    fn forget_before(&mut self, window: u32) {
        self.keys.retain(|_, counts| counts.window >= window);
        self.keys.shrink_to(2 * self.keys.len());
    }

    fn firsts_of_cycle(&self) -> f64 {
        self.firsts[0].max(self.firsts[1]).into()
    }

    pub fn is_met(&self, settings: &Diversity, key: u64, window: u32) -> bool {
        let counts = self.keys.get(&key);
        counts.is_some_and(|counts| counts.of(window) >= settings.per_key)
    }

    /// Counts an occurrence if it is within the quota and the limits: then the vote is 1.
    pub fn claim(&mut self, settings: &Diversity, one: Occurrence) -> Status {
        let known = self.keys.get(&one.key).copied();
        if known.is_some_and(|counts| counts.of(one.window) >= settings.per_key) {
            return Status::QuotaMet;
        }
        let is_doubtful = self.patience < 0.0 && !known.is_some_and(|counts| counts.is_trusted());
        if is_doubtful && one.can_wait && !one.is_free {
            return Status::Waiting;
        }
        let slots = [one.entry.operation, one.entry.service].map(|key| key as usize % SOURCE_SLOTS);
        let own = f64::from(self.operations[slots[0]]) + f64::from(self.services[slots[1]]);
        let reserved = RESERVED_SHARE * own / (2.0 * f64::from(self.keeps) + 1.0);
        if known.is_none() && !self.has_room(settings.max_keys as f64 * (1.0 - reserved)) {
            return Status::TableFull;
        }
        if !one.is_free && settings.max_fraction < 1.0 {
            let mut earlier = cycle(one.window) * WINDOWS as u32..=one.window;
            let is_repeat = known.is_some_and(|counts| earlier.any(|at| counts.of(at) > 0));
            // Most fingerprints of a cycle are new at its beginning, before their tokens are earned.
            let for_firsts = f64::from(is_repeat) * self.firsts_of_cycle() / 2.0;
            let needed = 1.0 + for_firsts + reserved * DIVERSITY_BURST;
            if self.tokens < needed || (is_repeat && one.is_overdrawn) {
                return Status::OverPercentage;
            }
            self.tokens -= 1.0;
            self.firsts[0] = self.firsts[0].saturating_add((!is_repeat).into());
        }
        let (operation, service) = (&mut self.operations[slots[0]], &mut self.services[slots[1]]);
        for count in [operation, service, &mut self.keeps] {
            *count = count.saturating_add(1);
        }
        if let Some(count) = self.keys.entry(one.key).or_default().of_mut(one.window) {
            *count += 1;
        }
        Status::Counted
    }

    fn has_room(&mut self, keys: f64) -> bool {
        if self.keys.len() as f64 >= keys && !std::mem::replace(&mut self.is_swept, true) {
            self.forget_before(self.window);
        }
        (self.keys.len() as f64) < keys
    }

    /// A counted trace has another fingerprint now, so it is no example of this one. `was_premature`: nothing else justifies its keep.
    pub fn refund(&mut self, key: u64, window: u32, was_premature: bool) {
        self.patience = (self.patience - f64::from(was_premature)).max(-PREMATURE_DEBT);
        if let Some(counts) = self.keys.get_mut(&key)
            && counts.refunds < MAX_REFUNDS
            && let Some(count) = counts.of_mut(window)
        {
            *count = count.saturating_sub(1);
            counts.refunds += 1;
        }
    }

    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>() + map_bytes(&self.keys)
    }
}
