//! What one family counted, over all shards.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;

use super::sample::Sample;
use super::series::{Series, Total};
use super::value_limits::ValueLimits;
use super::{Room, SeriesStats, Times};
use crate::demand::Demand;
use crate::labels::Labels;
use crate::registry::{Cell, Family};

pub(super) struct FamilyTotals {
    pub family: Arc<Family>,
    known: HashMap<Arc<Labels>, Box<[Total]>, RandomState>,
    overflow: (Arc<Labels>, Box<[Total]>),
}

fn none(family: &Family) -> Box<[Total]> {
    family.metrics.iter().map(|_| Total::default()).collect()
}

impl FamilyTotals {
    pub fn new(family: &Arc<Family>, overflow: &Arc<Labels>) -> Self {
        Self {
            family: Arc::clone(family),
            known: HashMap::default(),
            overflow: (Arc::clone(overflow), none(family)),
        }
    }

    /// All sets of labels whose values are limited.
    pub fn limited_labels(&self) -> impl Iterator<Item = &Arc<Labels>> {
        self.known.keys().filter(|_| !self.family.is_info())
    }

    /// Adds what was counted for one set of labels, one cell a metric; None stands for the overflow.
    pub fn add(
        &mut self,
        labels: Option<Arc<Labels>>,
        cells: impl Iterator<Item = Cell>,
        room: &Room,
        (values, stats, demand): (&mut ValueLimits, &mut SeriesStats, &mut Demand),
        now_ms: i64,
    ) {
        let limited = !self.family.is_info();
        let labels = labels.map(|labels| {
            if !limited || self.known.contains_key(&labels) {
                return labels;
            }
            let Some(own) = values.limit(&labels) else {
                return labels;
            };
            demand.add(&self.family, &labels, true);
            own
        });
        for name in labels.iter().flat_map(|labels| values.replaced(labels)) {
            *stats.limited_values.entry(Arc::clone(name)).or_default() += 1;
        }
        let mut own = match &labels {
            Some(labels) => self.known.get_mut(labels),
            None => None,
        };
        let is_known = own.is_some();
        let entity = labels.is_some() && (is_known || room.entities > stats.active_entities);
        let mut created = None;
        for (index, (metric, cell)) in self.family.metrics.iter().zip(cells).enumerate() {
            if matches!(cell, Cell::Unused) {
                continue;
            }
            let totals = match &mut own {
                Some(own) => own,
                None => created.get_or_insert_with(|| none(&self.family)),
            };
            let total = &mut totals[index];
            if !total.exists() {
                let series = stats.active_series + metric.series();
                if !entity || series > room.series {
                    total.refused = true;
                    self.overflow.1[index].add(metric, cell, now_ms);
                    *stats.limited.entry(Arc::clone(&metric.name)).or_default() += 1;
                    continue;
                }
                stats.active_series = series;
                stats.series_added += metric.series();
            }
            total.add(metric, cell, now_ms);
        }
        let Some(labels) = labels.filter(|_| !is_known) else {
            return;
        };
        match created.filter(|created| created.iter().any(Total::exists)) {
            Some(created) => {
                stats.active_entities += 1;
                stats.entities_added += 1;
                if limited {
                    values.add(&labels);
                }
                self.known.insert(labels, created);
            }
            None => demand.add(&self.family, &labels, values.is_on()),
        }
    }

    /// All sets of labels, with one total a metric.
    pub fn sets(&self) -> impl Iterator<Item = (&Arc<Labels>, &[Total])> {
        self.known.iter().map(|(labels, own)| (labels, &**own))
    }

    /// Hands out samples, and ends series that were last used before `then_ms`.
    pub fn collect(
        &mut self,
        times: &Times,
        (values, stats): (&mut ValueLimits, &mut SeriesStats),
        out: &mut impl FnMut(Sample),
    ) {
        let limited = !self.family.is_info();
        let metrics = &self.family.metrics;
        let mut collect = |labels: &Arc<Labels>, own: &mut [Total]| {
            let mut ended = 0;
            for (metric, total) in metrics.iter().zip(own) {
                let series = Series { metric, labels };
                if !total.exists() {
                    continue;
                }
                // Nothing was used later than now: the clock was put back.
                total.used_ms = total.used_ms.min(times.now_ms);
                if total.used_ms < times.then_ms {
                    total.end(&series, times.now_ms, out);
                    *total = Total::default();
                    ended += metric.series();
                } else {
                    total.collect(&series, times, out);
                }
            }
            ended
        };
        self.known.retain(|labels, own| {
            let ended = collect(labels, own);
            stats.active_series -= ended;
            stats.series_removed += ended;
            let keep = own.iter().any(Total::exists);
            if !keep {
                stats.active_entities -= 1;
                stats.entities_removed += 1;
                if limited {
                    values.remove(labels);
                }
            }
            keep
        });
        collect(&self.overflow.0, &mut self.overflow.1);
    }

    /// Goes on with another description of the family: metrics that stayed the same go on counting, the others begin
    /// anew. Says how many series are gone.
    pub fn adopt(&mut self, family: &Arc<Family>) -> u64 {
        let same = |metric| self.family.metrics.iter().position(|old| old == metric);
        let places: Vec<Option<usize>> = family.metrics.iter().map(same).collect();
        // Gives back what has no place any more.
        let move_on = |own: &mut Box<[Total]>| {
            let kept = places.iter().map(|place| match place {
                Some(place) => std::mem::take(&mut own[*place]),
                None => Total::default(),
            });
            let kept: Box<[Total]> = kept.collect();
            std::mem::replace(own, kept)
        };
        move_on(&mut self.overflow.1);
        let mut gone = 0;
        for own in self.known.values_mut() {
            let left = move_on(own);
            let left = self.family.metrics.iter().zip(&left);
            let left = left.filter(|(_, total)| total.exists());
            gone += left.map(|(metric, _)| metric.series()).sum::<u64>();
        }
        self.family = Arc::clone(family);
        gone
    }

    pub fn heap_bytes(&self) -> usize {
        let cells = self.known.values().flatten().map(|total| {
            let histogram = match &total.cell {
                Cell::Histogram(own) => size_of_val(&**own) + size_of_val(&*own.buckets),
                _ => 0,
            };
            size_of::<Total>() + histogram
        });
        self.known.allocation_size() + cells.sum::<usize>()
    }
}
