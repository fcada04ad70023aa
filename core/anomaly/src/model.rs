//! What a tenant's reports add up to: baselines, what is new, and episodes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use vivace_sampling::operations::Operation;
use vivace_sort::ColdSort;

use crate::baseline::Baseline;
use crate::codec::{Parsed, Reader, Writer};
use crate::episode::{Episode, Finding};
use crate::episodes::Episodes;
use crate::limits::{MAX_OPERATIONS, RETENTION};
use crate::memory::Lease;
use crate::novelty::Novelty;
use crate::report::{Report, Selected, Sighting};
use crate::sample::Sample;
use crate::tuning::Tuning;

#[derive(Default)]
pub(crate) struct Model {
    pub baselines: BTreeMap<u64, Baseline>,
    pub novelty: Novelty,
    pub episodes: Episodes,
    /// Unix seconds. 0: never.
    pub evaluated: u64,
}

/// The reports of one interval, added up one at a time.
#[derive(Default)]
pub(crate) struct Sum {
    samples: BTreeMap<u64, (Arc<Operation>, Sample)>,
    pub sightings: Vec<Sighting>,
    pub calls: f64,
}

impl Sum {
    /// Returns the traces that the report's sampler has selected.
    pub fn add(&mut self, report: Report) -> Vec<Selected> {
        self.calls += report.calls();
        self.sightings.extend(report.sightings);
        for (key, operation, sample) in report.samples {
            let has_room = self.samples.len() < 2 * MAX_OPERATIONS;
            match self.samples.entry(key) {
                Entry::Occupied(mut known) => known.get_mut().1.add(&sample),
                Entry::Vacant(new) if has_room => drop(new.insert((operation, sample))),
                Entry::Vacant(_) => {}
            }
        }
        report.selected
    }
}

pub(crate) struct Outcome {
    pub opened: Vec<Episode>,
    pub resolved: Vec<Episode>,
    /// Keys of operations, edges and exception types that are not new any more.
    pub known: Vec<u64>,
}

impl Model {
    pub fn bytes(&self) -> usize {
        self.baselines.len() * Baseline::BYTES + self.novelty.bytes() + self.episodes.bytes()
    }

    /// Takes in the episodes of another sampler, before any traces of the interval are counted.
    pub fn merge(&mut self, episodes: &[Episode], now: u64) {
        for episode in episodes {
            if self.episodes.merge(episode, now) {
                self.accept(episode);
            }
        }
    }

    /// A user has closed an episode, so what it is about is normal.
    pub fn accept(&mut self, episode: &Episode) {
        if let Some(baseline) = self.baselines.get_mut(&episode.key) {
            baseline.accept(episode.kind);
        }
    }

    pub fn evaluate(&mut self, sum: Sum, tuning: &Tuning, memory: &mut Lease, now: u64) -> Outcome {
        self.evaluated = now;
        self.evict(memory, now);
        let mut unknown = Vec::new();
        for (key, (operation, sample)) in sum.samples {
            match self.baselines.get_mut(&key) {
                Some(baseline) => baseline.add(sample, tuning, now),
                None => unknown.push((key, operation, sample)),
            }
        }
        unknown.cold_sort_by_key(|(.., sample)| u64::MAX - sample.tally.calls.total() as u64);
        for (key, operation, sample) in unknown {
            if self.baselines.len() < MAX_OPERATIONS && memory.try_grow(Baseline::BYTES) {
                let baseline = self
                    .baselines
                    .entry(key)
                    .or_insert(Baseline::new(operation));
                baseline.add(sample, tuning, now);
            }
        }

        let mut findings: Vec<Finding> = Vec::new();
        for (key, baseline) in &self.baselines {
            baseline.findings(*key, now, &mut findings);
        }
        let known = self
            .novelty
            .evaluate(sum.sightings, sum.calls, now, &mut findings);
        // If there is no room for all, the largest deviations get it.
        let size =
            |finding: &Finding| finding.measure.observed / finding.measure.baseline.max(1e-3);
        findings.cold_sort_by(|one, other| size(other).total_cmp(&size(one)));
        let (opened, resolved) = self.episodes.update(&findings, now);
        memory.set(self.bytes());
        Outcome {
            opened,
            resolved,
            known,
        }
    }

    /// Keeps room for new operations, at the cost of those with the fewest calls.
    fn evict(&mut self, memory: &mut Lease, now: u64) {
        self.baselines
            .retain(|_, baseline| now < baseline.last_seen + RETENTION);
        if self.baselines.len() > MAX_OPERATIONS / 8 * 7 || memory.is_excessive() {
            let is_spare = |baseline: &Baseline| {
                !baseline.is_warm() || now > baseline.last_seen + 3600 || memory.is_excessive()
            };
            let spare = self
                .baselines
                .iter()
                .filter(|(_, baseline)| is_spare(baseline));
            let mut spare: Vec<(f64, u64)> = spare
                .map(|(key, baseline)| (baseline.worth(now), *key))
                .collect();
            spare.cold_sort_by(|one, other| one.0.total_cmp(&other.0));
            spare.truncate(self.baselines.len() / 8);
            spare
                .iter()
                .for_each(|(_, key)| drop(self.baselines.remove(key)));
        }
        memory.set(self.bytes());
    }

    pub fn write(&self, out: &mut Writer) {
        out.number(self.evaluated);
        out.list(self.baselines.iter(), |out, (key, baseline)| {
            out.key(*key);
            baseline.write(out);
        });
        self.novelty.write(out);
        self.episodes.write(out);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        Ok(Self {
            evaluated: input.number()?,
            baselines: input.list(MAX_OPERATIONS, |input| {
                Ok((input.key()?, Baseline::read(input)?))
            })?,
            novelty: Novelty::read(input)?,
            episodes: Episodes::read(input)?,
        })
    }
}
