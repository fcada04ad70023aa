//! What there would be without limits: what has series is counted, the rest estimated.

use std::collections::BTreeMap;
use std::sync::Arc;

use vivace_config::blocks::tenant_limits::SpanNameSanitization;

use super::Totals;
use super::family::FamilyTotals;
use crate::demand::{Sets, Sketch};
use crate::registry::Metric;

/// What a tenant would have without its limits, within some 1 % of all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DemandEstimates {
    pub series: u64,
    pub entities: u64,
    /// Series if patterns took the place of span names, where that is on or tried.
    pub series_by_pattern: Option<u64>,
    /// Values by label, where they are limited.
    pub values: BTreeMap<Arc<str>, u64>,
}

/// By how much one family would differ from what it has.
#[derive(Default)]
struct Difference {
    entities: f64,
    series: f64,
    series_by_pattern: f64,
}

fn plus(count: u64, more: f64) -> u64 {
    (count as f64 + more).round().max(0.0) as u64
}

impl Totals {
    /// What there would have been in the time after which idle series end.
    pub fn estimate(&mut self, now_ms: i64) -> DemandEstimates {
        let demand = self.demand.all(now_ms);
        let sanitization = self.settings.sanitization;
        let compare = sanitization == SpanNameSanitization::DryRun;
        let mut all = Difference::default();
        for family in &self.families {
            let beyond = demand.of(&family.family);
            let compare = compare && !family.family.is_info();
            if beyond.is_some() || compare {
                let own = family.difference(beyond, compare);
                all.entities += own.entities;
                all.series += own.series;
                all.series_by_pattern += own.series_by_pattern;
            }
        }
        let series = plus(self.stats.active_series, all.series);
        DemandEstimates {
            series,
            entities: plus(self.stats.active_entities, all.entities),
            series_by_pattern: match sanitization {
                SpanNameSanitization::Off => None,
                SpanNameSanitization::DryRun => {
                    Some(plus(self.stats.active_series, all.series_by_pattern))
                }
                SpanNameSanitization::Enabled => Some(series),
            },
            values: self.values.estimate(&demand),
        }
    }
}

impl FamilyTotals {
    /// `beyond`: sets of labels that came and had no room; some of them may have series by now. With `compare` the sets tell
    /// what they would be with patterns.
    fn difference(&self, beyond: Option<&Sets>, compare: bool) -> Difference {
        let (mut own, mut patterns) = (Sketch::default(), Sketch::default());
        // Sets, those that would be there without limits too, series, and series if all had found room.
        let (mut sets, mut real, mut series, mut wanted) = (0_u64, 0_u64, 0_u64, 0_u64);
        for (labels, totals) in self.sets() {
            sets += 1;
            for (metric, total) in self.family.metrics.iter().zip(totals) {
                series += u64::from(total.exists()) * metric.series();
                wanted += u64::from(total.exists() || total.refused) * metric.series();
            }
            if !labels.is_limited() {
                real += 1;
                own.add(labels.hash());
                if let Some(hash) = labels.pattern_hash().filter(|_| compare) {
                    patterns.add(hash);
                }
            }
        }
        // Sets without series take as many as the others of their family do on average.
        let each = match sets {
            0 => self.family.metrics.iter().map(Metric::series).sum::<u64>() as f64,
            _ => wanted as f64 / sets as f64,
        };
        let mut entities = real as f64;
        if let Some(beyond) = beyond {
            entities += beyond.all.beyond(&own);
            patterns.merge(&beyond.by_pattern);
        }
        Difference {
            entities: entities - sets as f64,
            series: entities * each - series as f64,
            series_by_pattern: patterns.count() * each - series as f64,
        }
    }
}
