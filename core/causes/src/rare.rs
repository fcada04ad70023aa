//! What a sampled timeline has too little of, and has to be read in addition.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use vivace_semconv::is_request;
use vivace_sort::ColdSort;

use crate::summary::{CONSUMER, Operation, Summary, SummaryKind};
use crate::sums::Sum as _;
use crate::timeline::traces_of;

/// An operation is common if a sample has so many of its traces in all and in each hour. That is 50 in three minutes.
const COMMON_TRACES: u64 = 1000;
/// A request needs more, so that errors in a twentieth of them show.
const COMMON_REQUESTS: u64 = 4000;
const COMMON_OPERATIONS: usize = 4096;
/// A slow queue shows among few messages. With fewer than the least, nothing does.
const WANTED_MESSAGES: u64 = 300;
const LEAST_MESSAGES: u64 = 40;
/// The busiest consumers, which a query for the rare ones leaves out by name.
const SKIPPED_CONSUMERS: usize = 16;

/// Operations that consume too few messages for a sample. Queue times need whole traces.
pub struct RareConsumers {
    /// A spanset filter of TraceQL.
    pub filter: String,
    /// The share of their traces that is enough, and about how many there are.
    pub rate: f64,
    pub traces: f64,
}

impl Summary {
    fn traces_by_operation(&self) -> BTreeMap<&Operation, u64> {
        let mut traces: BTreeMap<&Operation, u64> = BTreeMap::new();
        let spans = (self.timeline.series.iter()).filter(|(series, _)| series.0.kind <= CONSUMER);
        for ((operation, _), cells) in spans {
            traces.entry(operation).or_default().add(&traces_of(cells));
        }
        traces
    }

    /// Returns the summary that complements this sampled timeline of so many seconds.
    pub fn rare_operations(&self, seconds: u64) -> SummaryKind {
        let least = |kind: u8| match is_request(kind, false, false) {
            true => COMMON_REQUESTS * seconds.max(3600) / 3600,
            false => COMMON_TRACES * seconds.max(3600) / 3600,
        };
        let all = self.traces_by_operation();
        let frequent = all
            .keys()
            .copied()
            .filter(|one| all[one] >= least(one.kind));
        // Any other internal span may be a root, such as that of a scheduled job.
        let internal = self
            .details
            .internal
            .iter()
            .map(|(operation, ())| operation);
        let internal = internal.filter(|operation| !all.contains_key(operation));
        let key = |one: &Operation| (one.service.to_string(), one.name.to_string(), one.kind);
        let mut common = Vec::from_iter(frequent.chain(internal).take(COMMON_OPERATIONS).map(key));
        common.cold_sort();
        SummaryKind::RareOperations { common }
    }

    /// Takes a timeline with this sample `rate`, and its summary of `rare` operations.
    pub fn rare_consumers(&self, rate: f64, rare: &Self) -> Option<RareConsumers> {
        let [sampled, mut lacking] = [self, rare].map(Self::traces_by_operation);
        let is_enough = |messages: &u64| *messages >= WANTED_MESSAGES / 2;
        lacking.retain(|operation, messages| {
            operation.kind == CONSUMER
                && *messages >= LEAST_MESSAGES
                && !sampled.get(operation).is_some_and(is_enough)
        });
        let mut busy = Vec::from_iter(sampled);
        busy.retain(|(operation, messages)| operation.kind == CONSUMER && is_enough(messages));
        busy.cold_sort_by_key(|(_, messages)| Reverse(*messages));
        let (skipped, others) = busy.split_at(busy.len().min(SKIPPED_CONSUMERS));
        let exclusion = |one: &(&Operation, u64)| format!(" && !({})", one.0.conditions(false));
        let conditions = String::from_iter(skipped.iter().map(exclusion));
        let of_busy = others.iter().map(|(_, messages)| *messages as f64 / rate);
        let of_rare = lacking.values().map(|messages| *messages as f64);
        Some(RareConsumers {
            filter: format!("{{ kind = consumer{conditions} }}"),
            rate: (WANTED_MESSAGES as f64 / *lacking.values().min()? as f64).clamp(rate, 1.0),
            traces: of_rare.chain(of_busy).sum(),
        })
    }
}
