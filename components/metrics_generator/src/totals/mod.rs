//! The series of one tenant over all shards: limits, samples, and the end of series.

mod estimates;
mod family;
mod sample;
mod series;
#[cfg(test)]
mod tests;
mod value_limits;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use vivace_config::blocks::generator::LimiterType;
use vivace_config::blocks::tenant_limits::SpanNameSanitization;

pub use self::estimates::DemandEstimates;
use self::family::FamilyTotals;
pub use self::sample::{NativeHistogram, Sample, SampleKind, SampleValue};
use self::value_limits::ValueLimits;
use crate::demand::Window;
use crate::limits::MAX_SERIES;
use crate::registry::{Delta, FamilyDelta};

/// What the totals have to know of the configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct TotalsSettings {
    /// Which of the two maxima counts.
    pub limiter: LimiterType,
    /// 0 = `MAX_SERIES`.
    pub max_active_series: u64,
    /// Sets of labels; 0 = any number.
    pub max_active_entities: u64,
    /// Values that a label may have; 0 = any number. Further ones become one.
    pub max_values: usize,
    /// A series that nothing was added to for so long has ended.
    pub stale_ms: i64,
    /// What happens to span names. It is done elsewhere: here it only says what to estimate.
    pub sanitization: SpanNameSanitization,
}

/// Times of one collection.
struct Times {
    round: u32,
    /// Series that had their first sample in one of these have it again.
    lost: Range<u32>,
    now_ms: i64,
    /// Series that were not used since then end.
    then_ms: i64,
    /// Of the zero before the first sample.
    zero_ms: i64,
}

/// What there may be.
struct Room {
    series: u64,
    entities: u64,
}

impl TotalsSettings {
    fn room(&self) -> Room {
        Room {
            series: match (self.limiter, self.max_active_series) {
                (LimiterType::Series, 1..) => self.max_active_series.min(MAX_SERIES),
                _ => MAX_SERIES,
            },
            entities: match (self.limiter, self.max_active_entities) {
                (LimiterType::Entity, 1..) => self.max_active_entities,
                _ => u64::MAX,
            },
        }
    }

    /// Sets of labels that can have series of their own at once.
    pub(crate) fn most_entries(&self) -> u64 {
        let room = self.room();
        room.series.min(room.entities)
    }
}

/// How many series there are, and were. Overflows count nowhere but in `limited`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SeriesStats {
    pub active_series: u64,
    pub active_entities: u64,
    pub series_added: u64,
    pub series_removed: u64,
    pub entities_added: u64,
    pub entities_removed: u64,
    /// By metric: how often labels without a series of their own came, once a delta.
    pub limited: BTreeMap<Arc<str>, u64>,
    /// By label: how often labels came whose value was replaced, once a delta.
    pub limited_values: BTreeMap<Arc<str>, u64>,
    /// By label: how often a name or value was too long.
    pub cut_labels: BTreeMap<Arc<str>, u64>,
}

/// The series of a tenant. Shards add their deltas; the sum does not depend on how many shards there are.
pub struct Totals {
    settings: TotalsSettings,
    families: Vec<FamilyTotals>,
    values: ValueLimits,
    stats: SeriesStats,
    /// What has no series of its own.
    demand: Window,
    /// Time of the last samples.
    last_ms: i64,
    /// Number of the last collection.
    round: u32,
    /// What began after the last `settle`.
    open: Began,
    /// What began with the first of the last collections that were lost.
    lost: Option<Began>,
}

/// Where some collections begin.
#[derive(Clone, Copy)]
struct Began {
    round: u32,
    /// Time of the samples before.
    after_ms: i64,
}

impl Totals {
    pub fn new(settings: TotalsSettings) -> Self {
        Self {
            values: ValueLimits::new(settings.max_values),
            demand: Window::new(settings.stale_ms),
            settings,
            families: Vec::new(),
            stats: SeriesStats::default(),
            last_ms: 0,
            round: 0,
            open: Began {
                round: 1,
                after_ms: 0,
            },
            lost: None,
        }
    }

    /// Others made samples of these series until then.
    pub fn go_on_after(&mut self, last_ms: i64) {
        self.last_ms = last_ms;
        self.open.after_ms = last_ms;
    }

    /// Takes new limits. Series that are there stay.
    pub fn configure(&mut self, settings: TotalsSettings) {
        self.values = ValueLimits::new(settings.max_values);
        self.settings = settings;
        let families = self.families.iter();
        for labels in families.flat_map(FamilyTotals::limited_labels) {
            self.values.add(labels);
        }
    }

    pub fn stats(&self) -> &SeriesStats {
        &self.stats
    }

    /// Adds what a shard counted.
    pub fn add(&mut self, delta: Delta, now_ms: i64) {
        let room = self.settings.room();
        // A part of the window is made only for what comes into it.
        let mut demand = delta.demand;
        for (name, count) in delta.cut_labels {
            *self.stats.cut_labels.entry(name).or_default() += count;
        }
        for delta in delta.families {
            if delta.labels.is_empty() {
                continue;
            }
            let at = self.place(&delta);
            let metrics = delta.family.metrics.len();
            let mut cells = delta.cells.into_iter();
            for labels in delta.labels {
                let cells = cells.by_ref().take(metrics);
                let counts = (&mut self.values, &mut self.stats, &mut demand);
                self.families[at].add(labels, cells, &room, counts, now_ms);
            }
        }
        self.demand.add(demand, now_ms);
    }

    /// The family of the delta, as the delta describes it.
    fn place(&mut self, delta: &FamilyDelta) -> usize {
        let family = &delta.family;
        let known = |totals: &FamilyTotals| totals.family.name == family.name;
        let Some(at) = self.families.iter().position(known) else {
            self.families
                .push(FamilyTotals::new(family, &delta.overflow));
            return self.families.len() - 1;
        };
        let totals = &mut self.families[at];
        if !Arc::ptr_eq(&totals.family, family) && totals.family != *family {
            let gone = totals.adopt(family);
            self.stats.active_series -= gone;
            self.stats.series_removed += gone;
        }
        at
    }

    /// Hands out a sample of each series, with a zero before its first one and a marker after its last one. Each time is
    /// later than the one before.
    pub fn collect(&mut self, now_ms: i64, out: impl FnMut(Sample)) {
        let mut then_ms = now_ms.saturating_sub(self.settings.stale_ms);
        if let Some(lost) = self.lost {
            // Nobody has the last counts of series that were used later.
            then_ms = then_ms.min(lost.after_ms.saturating_add(1));
        }
        self.hand_out(now_ms, then_ms, out);
    }

    /// Says whether somebody has the samples since the last time that this was said. If not, the next collection has their
    /// zeros too, and no series ends before its last count is out.
    pub fn settle(&mut self, is_durable: bool) {
        let next = Began {
            round: self.round.saturating_add(1),
            after_ms: self.last_ms,
        };
        let began = std::mem::replace(&mut self.open, next);
        if is_durable {
            self.lost = None;
        } else {
            self.lost.get_or_insert(began);
        }
    }

    /// Ends all series.
    pub fn end(&mut self, now_ms: i64, out: impl FnMut(Sample)) {
        self.hand_out(now_ms, i64::MAX, out);
    }

    /// Those that were not used since `then_ms` end.
    fn hand_out(&mut self, now_ms: i64, then_ms: i64, mut out: impl FnMut(Sample)) {
        // The last second of the minute before, so that `increase()` sees the first value; but receivers refuse what is
        // older than the series, and one that comes back had samples until the last time.
        let minute_ms = now_ms - now_ms.rem_euclid(60_000) - 1000;
        self.round = self.round.saturating_add(1);
        let times = Times {
            round: self.round,
            lost: self.lost.map_or(0..0, |lost| lost.round..self.open.round),
            now_ms,
            then_ms,
            zero_ms: minute_ms
                .max(self.last_ms.saturating_add(1))
                .min(now_ms.saturating_sub(1)),
        };
        self.last_ms = now_ms;
        for totals in &mut self.families {
            let counts = (&mut self.values, &mut self.stats);
            totals.collect(&times, counts, &mut out);
        }
    }

    /// What the totals take in memory, without texts, which are those of the shards.
    pub fn heap_bytes(&self) -> usize {
        let families = self.families.iter().map(FamilyTotals::heap_bytes);
        families.sum::<usize>() + self.demand.heap_bytes()
    }
}
