//! Tells what is new from what is rare: something that was never seen is new only if it is now too frequent to have been missed.

use std::collections::BTreeMap;

use vivace_sort::ColdSort;

use crate::codec::{Parsed, Reader, Writer};
use crate::episode::{Finding, Kind, Measure};
use crate::limits::{INTERVAL, MAX_CANDIDATES};
use crate::report::Sighting;
use crate::tuning::{NOVEL, NOVEL_EDGE, NOVEL_TYPE, NOVEL_WINDOW, WARM_UP};

struct Candidate {
    sighting: Sighting,
    /// Unix seconds.
    first_seen: u64,
    last_seen: u64,
    intervals: u32,
    /// The tenant's calls before its first interval.
    calls_before: f64,
}

#[derive(Default)]
pub(crate) struct Novelty {
    /// Of the tenant, ever.
    calls: f64,
    intervals: u32,
    candidates: BTreeMap<u64, Candidate>,
}

impl Novelty {
    pub fn is_warm(&self) -> bool {
        self.intervals >= WARM_UP
    }

    pub fn bytes(&self) -> usize {
        self.candidates.len() * (size_of::<Candidate>() + 400)
    }

    /// Adds findings. Returns the keys that are known from now on.
    pub fn evaluate(
        &mut self,
        sightings: Vec<Sighting>,
        calls: f64,
        now: u64,
        findings: &mut Vec<Finding>,
    ) -> Vec<u64> {
        let mut known = Vec::new();
        for sighting in sightings {
            self.add(sighting, now, &mut known);
        }
        if self.candidates.len() > MAX_CANDIDATES {
            let mut rarest: Vec<_> = self
                .candidates
                .iter()
                .map(|(key, one)| (one.sighting.traces, *key))
                .collect();
            rarest.cold_sort();
            known.extend(
                rarest[..rarest.len() - MAX_CANDIDATES]
                    .iter()
                    .map(|(_, key)| key),
            );
        }
        self.calls += calls;
        self.intervals = self.intervals.saturating_add((calls > 0.0).into());
        known
            .iter()
            .for_each(|key| drop(self.candidates.remove(key)));

        for (&key, candidate) in &self.candidates {
            let Candidate { sighting, .. } = candidate;
            let is_implied = sighting.kind != Kind::NewOperation
                && sighting
                    .parts
                    .iter()
                    .any(|part| self.candidates.contains_key(part));
            if is_implied || now >= candidate.first_seen + NOVEL_WINDOW {
                known.push(key);
                continue;
            }
            // If it had always been there, its traces would be spread over all calls.
            let recent = 1.0 - candidate.calls_before / self.calls.max(1.0);
            let (traces, intervals, chance) = match sighting.kind {
                Kind::NewEdge => NOVEL_EDGE,
                Kind::NewException if sighting.parts[1] != 0 => NOVEL_TYPE,
                _ => NOVEL,
            };
            let is_firing = sighting.traces >= traces
                && candidate.intervals >= intervals
                && recent.powf(f64::from(sighting.traces - 1)) <= chance;
            known.extend(is_firing.then_some(key));
            if sighting.traces > 1 {
                findings.push(Finding {
                    kind: sighting.kind,
                    key,
                    operation: sighting.operation.clone(),
                    detail: sighting.detail.clone(),
                    is_firing,
                    started: candidate.first_seen.saturating_sub(INTERVAL),
                    last_fired: now,
                    measure: Measure::default(),
                });
            }
        }
        known
            .iter()
            .for_each(|key| drop(self.candidates.remove(key)));
        known
    }

    fn add(&mut self, sighting: Sighting, now: u64, known: &mut Vec<u64>) {
        if !self.is_warm() {
            known.push(sighting.key);
        } else if let Some(candidate) = self.candidates.get_mut(&sighting.key) {
            candidate.sighting.traces = candidate.sighting.traces.saturating_add(sighting.traces);
            candidate.intervals +=
                u32::from(std::mem::replace(&mut candidate.last_seen, now) != now);
        } else {
            let candidate = Candidate {
                sighting,
                first_seen: now,
                last_seen: now,
                intervals: 1,
                calls_before: self.calls,
            };
            self.candidates.insert(candidate.sighting.key, candidate);
        }
    }

    pub fn write(&self, out: &mut Writer) {
        out.number(self.calls as u64);
        out.number(self.intervals);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        Ok(Self {
            calls: input.number::<u64>()? as f64,
            intervals: input.number()?,
            candidates: BTreeMap::new(),
        })
    }
}
