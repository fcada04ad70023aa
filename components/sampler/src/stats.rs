//! What came in and what was kept, by minute, tenant and policy. It changes once a step, and starts empty with the process.

use std::collections::{BTreeMap, VecDeque};

use foldhash::HashMap;
use vivace_model::{Sizes, SpanBatch, TraceId};

use crate::limits::{STATS_MEASURED_SPANS, STATS_MINUTES, STATS_ROWS};
use crate::metrics::NO_POLICY;
use crate::step::Sampled;

const MINUTE: u64 = 60_000_000_000;
/// A row with names of usual length, and its part of the slack of its list.
const ROW_BYTES: u64 = 192;

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Volume {
    #[prost(uint64, tag = 1)]
    pub traces: u64,
    #[prost(uint64, tag = 2)]
    pub spans: u64,
    /// As OTLP. Of the input it is an estimate.
    #[prost(uint64, tag = 3)]
    pub bytes: u64,
}

impl Volume {
    pub fn add(&mut self, other: &Self) {
        self.traces = self.traces.saturating_add(other.traces);
        self.spans = self.spans.saturating_add(other.spans);
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

/// Of the spans of one tenant that were received in one minute.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MinuteStats {
    /// Since the Unix epoch.
    #[prost(uint64, tag = 1)]
    pub minute: u64,
    #[prost(message, required, tag = 2)]
    pub input: Volume,
    /// By policy.
    #[prost(btree_map = "string, message", tag = 3)]
    pub kept: BTreeMap<String, Volume>,
}

impl MinuteStats {
    pub fn add(&mut self, other: &Self) {
        self.input.add(&other.input);
        for (policy, volume) in &other.kept {
            self.kept.entry(policy.clone()).or_default().add(volume);
        }
    }
}

/// The traces that a step counts for the first time.
#[derive(Default)]
pub(crate) struct NewTraces {
    pub decided: u64,
    /// By position in [`Sampled::policies`].
    kept: Vec<u64>,
}

impl NewTraces {
    pub fn keep(&mut self, policy: u32) {
        let at = policy as usize;
        self.kept.resize(self.kept.len().max(at + 1), 0);
        self.kept[at] += 1;
    }
}

struct Row {
    tenant: Box<str>,
    /// None: the input.
    policy: Option<Box<str>>,
    volume: Volume,
}

#[derive(Default)]
pub struct SamplingStats {
    /// Ascending, each with its rows sorted by tenant and policy.
    minutes: VecDeque<(u64, Vec<Row>)>,
    rows: usize,
    /// The first minute that has not been given up for lack of room.
    first_minute: u64,
}

impl SamplingStats {
    /// `time`: when the batches were received, in Unix nanoseconds. `sampled`: None if they are forwarded whole.
    pub(crate) fn add(
        &mut self,
        tenant: &str,
        time: u64,
        batches: &[&SpanBatch],
        sampled: Option<&Sampled>,
        traces: &NewTraces,
    ) {
        let minute = time / MINUTE;
        if minute < self.first_minute {
            return;
        }
        let step = count(batches, sampled, traces, otlp_ratio(batches, time));
        let at = self.minutes.partition_point(|(own, _)| *own < minute);
        if self.minutes.get(at).is_none_or(|(own, _)| *own != minute) {
            self.minutes.insert(at, (minute, Vec::new()));
        }
        let rows = &mut self.minutes[at].1;
        let kept = step.kept.iter().map(|(name, own)| (Some(&**name), own));
        for (policy, volume) in [(None, &step.input)].into_iter().chain(kept) {
            let order = |row: &Row| (&*row.tenant, row.policy.as_deref()).cmp(&(tenant, policy));
            match rows.binary_search_by(order) {
                Ok(at) => rows[at].volume.add(volume),
                Err(at) => {
                    let row = Row {
                        tenant: tenant.into(),
                        policy: policy.map(Box::from),
                        volume: *volume,
                    };
                    rows.insert(at, row);
                    self.rows += 1;
                }
            }
        }
        while let Some((oldest, rows)) = (self.minutes)
            .pop_front_if(|(oldest, _)| *oldest + STATS_MINUTES <= minute || self.rows > STATS_ROWS)
        {
            self.rows -= rows.len();
            self.first_minute = oldest + 1;
        }
    }

    /// The minutes from `first` on in which the tenant had spans, oldest first.
    pub fn of(&self, tenant: &str, first: u64) -> Vec<MinuteStats> {
        let of_minute = |(minute, rows): &(u64, Vec<Row>)| {
            let rows = &rows[rows.partition_point(|row| *row.tenant < *tenant)..];
            let mut rows = rows.iter().take_while(|row| *row.tenant == *tenant);
            let input = rows.next()?.volume;
            let kept = rows.filter_map(|row| Some((row.policy.as_deref()?.to_owned(), row.volume)));
            Some(MinuteStats {
                minute: *minute,
                input,
                kept: kept.collect(),
            })
        };
        let minutes = self.minutes.iter().filter(|(minute, _)| *minute >= first);
        minutes.filter_map(of_minute).collect()
    }

    /// Earlier minutes may have been given up.
    pub fn first_minute(&self) -> u64 {
        self.first_minute
    }

    /// The caller charges it beside `Sampler::own_bytes`: giving up recent traces would not lower it.
    pub fn bytes(&self) -> u64 {
        self.rows as u64 * ROW_BYTES
    }
}

/// The size as OTLP for each byte of a batch, from a few spans: measuring all of them would take longer than deciding them.
fn otlp_ratio(batches: &[&SpanBatch], time: u64) -> f64 {
    let Some(batch) = batches.get(time as usize % batches.len().max(1)) else {
        return 1.0;
    };
    let view = batch.view();
    let (mut sizes, mut spans, mut bytes) = (Sizes::new(&view), 0, 0);
    for (_, rows) in view.trace_runs() {
        let taken = rows.len().min(STATS_MEASURED_SPANS);
        bytes += sizes.of(rows.start..rows.start + taken);
        spans += taken;
        if spans >= STATS_MEASURED_SPANS {
            break;
        }
    }
    let share = spans as f64 / view.span_count().max(1) as f64;
    bytes as f64 / (share * batch.as_bytes().len() as f64).max(1.0)
}

fn count(
    batches: &[&SpanBatch],
    sampled: Option<&Sampled>,
    traces: &NewTraces,
    otlp_ratio: f64,
) -> MinuteStats {
    let keeps = sampled.iter().flat_map(|sampled| &sampled.keeps);
    let keeps: HashMap<TraceId, u32> = keeps.map(|keep| (keep.id, keep.policy)).collect();
    let policies = sampled.map_or(&[][..], |sampled| &sampled.policies);
    let mut kept = vec![Volume::default(); policies.len()];
    let mut step = MinuteStats::default();
    step.input.traces = traces.decided;
    for batch in batches {
        let view = batch.view();
        // Kept spans are measured: they are few, and often larger than the others.
        let (mut sizes, mut all_kept) = (None, Volume::default());
        for (id, rows) in view.trace_runs() {
            if let Some(own) = keeps.get(&id).and_then(|at| kept.get_mut(*at as usize)) {
                let volume = Volume {
                    traces: 0,
                    spans: rows.len() as u64,
                    bytes: sizes.get_or_insert_with(|| Sizes::new(&view)).of(rows),
                };
                own.add(&volume);
                all_kept.add(&volume);
            }
        }
        let spans = view.span_count() as u64;
        let estimate = (batch.as_bytes().len() as f64 * otlp_ratio) as u64;
        step.input.add(&Volume {
            traces: 0,
            spans,
            bytes: match all_kept.spans == spans {
                true => all_kept.bytes,
                false => estimate.max(all_kept.bytes),
            },
        });
    }
    for (at, (name, mut volume)) in policies.iter().zip(kept).enumerate() {
        volume.traces = traces.kept.get(at).copied().unwrap_or(0);
        let name = if name.is_empty() { NO_POLICY } else { name };
        step.kept.insert(name.to_owned(), volume);
    }
    if sampled.is_none() {
        step.kept.insert(NO_POLICY.to_owned(), step.input);
    }
    step
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_minutes_yield_to_time_and_to_many_tenants() {
        let mut stats = SamplingStats::default();
        let mut add = |tenant: &str, minute: u64| {
            stats.add(tenant, minute * MINUTE, &[], None, &NewTraces::default());
            assert!(stats.rows <= STATS_ROWS);
            (stats.of("a", 0).len() as u64, stats.first_minute())
        };
        for minute in 0..STATS_MINUTES {
            assert_eq!(add("a", minute), (minute + 1, 0));
        }
        assert_eq!(add("a", STATS_MINUTES), (STATS_MINUTES, 1));
        for tenant in 0..STATS_ROWS / 2 - 10 {
            add(&tenant.to_string(), STATS_MINUTES);
        }
        assert_eq!(add("a", 0), (10, STATS_MINUTES - 9));
    }
}
