//! Summaries of samples of a tenant's traces. They outlast the recent spans, so an incident has a baseline from before it began.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use vivace_causes::{Cause, FindingDetail, FindingType, Summary, rank};

use crate::limits::{
    BASELINE_BYTES, BASELINE_INTERVAL, BASELINE_SAMPLES, HISTORY, INCIDENT_BYTES, INTERVAL,
    MAX_RANKINGS, SETTLING,
};
use crate::paths::CallPaths;

/// Asks for the newest whole traces, before sampling, whose last spans were received in a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SampleRequest {
    /// Unix seconds.
    pub received: Range<u64>,
    /// Of the records that are read.
    pub bytes: u64,
    /// For [`CallPaths::add`]. Empty for a baseline.
    pub watched: BTreeSet<u64>,
}

struct Sample {
    received: Range<u64>,
    /// Encoded, which takes about an eighth of the memory.
    summary: Vec<u8>,
    paths: CallPaths,
}

#[derive(Default)]
pub(crate) struct History {
    /// Oldest first. Their ranges do not overlap.
    samples: VecDeque<Sample>,
    /// The end of the last sample, and whether it has watched operations.
    last: (u64, bool),
}

impl History {
    /// `watched`: the operations whose cause is sought.
    pub fn request(&self, watched: BTreeSet<u64>, now: u64) -> Option<SampleRequest> {
        let (end, (last, was_watching)) = (now.saturating_sub(SETTLING), self.last);
        let earliest = end.saturating_sub(BASELINE_INTERVAL);
        let (start, length, bytes) = match (watched.is_empty(), was_watching) {
            (true, _) => (earliest.max(last), BASELINE_INTERVAL, BASELINE_BYTES),
            (false, true) => (earliest.max(last), INTERVAL, INCIDENT_BYTES),
            // An episode is minutes old when it opens, so this replaces nothing of its baseline.
            (false, false) => (earliest, INTERVAL, INCIDENT_BYTES),
        };
        // Evaluations are not exactly an interval apart.
        (end + INTERVAL / 2 >= start + length).then_some(SampleRequest {
            received: start..end,
            bytes,
            watched,
        })
    }

    pub fn add(&mut self, request: &SampleRequest, summary: &Summary, paths: CallPaths) {
        let received = request.received.clone();
        self.samples
            .retain(|one| one.received.end + HISTORY > received.end);
        if summary.traces() > 0 {
            self.last = (received.end, !request.watched.is_empty());
            self.samples
                .retain(|one| one.received.end <= received.start);
            let mut summary = summary.encode();
            summary.shrink_to_fit();
            self.samples.push_back(Sample {
                received,
                summary,
                paths,
            });
        }
    }

    pub fn bytes(&self) -> usize {
        let bytes = |one: &Sample| size_of::<Sample>() + one.summary.len() + one.paths.bytes();
        self.samples.iter().map(bytes).sum()
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        while self.bytes() > bytes {
            self.samples.pop_front();
        }
    }

    pub fn paths(&self) -> CallPaths {
        let mut all = CallPaths::default();
        for sample in self.samples.iter().rev() {
            all.merge(&sample.paths);
        }
        all
    }

    fn sum(&self, places: Range<usize>) -> Summary {
        let mut sum = Summary::default();
        let samples = self.samples.range(places);
        for summary in samples.filter_map(|one| Summary::decode(&one.summary).ok()) {
            sum.merge(&summary);
        }
        sum
    }
}

/// The rankings of one update, by the samples that they compare.
#[derive(Default)]
pub(crate) struct Rankings(BTreeMap<(usize, usize), Vec<Cause>>);

impl Rankings {
    /// The causes of what has changed at a time, the most likely first.
    pub fn since(&mut self, history: &History, started: u64) -> &[Cause] {
        let samples = &history.samples;
        // A fault may begin in the minute before the first abnormal one.
        let before = samples.partition_point(|one| one.received.end + INTERVAL <= started);
        let after = samples.partition_point(|one| one.received.start + SETTLING < started);
        let is_full = self.0.len() >= MAX_RANKINGS && !self.0.contains_key(&(before, after));
        if before == 0 || after == samples.len() || is_full {
            return &[];
        }
        self.0.entry((before, after)).or_insert_with(|| {
            let baseline = history.sum(before.saturating_sub(BASELINE_SAMPLES)..before);
            let mut causes = rank(&baseline, &history.sum(after..samples.len())).causes;
            // Episodes are about durations and errors, and release 0.3 could not read an incident with a queue time.
            causes.retain_mut(|cause| {
                cause.findings.retain(|finding| {
                    finding.r#type != FindingType::QueueTime
                        && finding.detail != Some(FindingDetail::Silent)
                });
                !cause.findings.is_empty()
            });
            // Most of these traces are dropped within minutes, and others may be redacted.
            for finding in causes.iter_mut().flat_map(|cause| &mut cause.findings) {
                finding.examples.clear();
                finding.baseline_examples.clear();
            }
            causes
        })
    }
}
