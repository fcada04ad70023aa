//! The one measure of changes and findings: the time that requests and the processing of messages have gained, with a failure as a
//! long wait. All values are in nanoseconds.

use serde::{Deserialize, Serialize};

use crate::change::Change;
use crate::evidence::{Evidence, Findings, Measure};
use crate::score::Suspect;
use crate::summary::{CONSUMER, Operation, Role};
use crate::sums::SECOND;
use crate::thresholds::*;

/// Returns the harm of a call or message that an operation has not answered. A call has succeeded anyway, or it would be an error.
pub(crate) fn missing_answer(handler: &Operation) -> f64 {
    match handler.kind {
        CONSUMER => FAILED_REQUEST,
        _ => HANDLED_ERROR,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Harmless,
    Minor,
    Major,
}

impl Severity {
    /// For `added` time that is this `share` of the usual duration of the affected requests.
    pub fn of_time(added: f64, share: f64) -> Self {
        match added {
            ..HARMLESS_TIME => Self::Harmless,
            _ if added < MINOR_TIME || share < MINOR_SHARE => Self::Minor,
            _ => Self::Major,
        }
    }

    pub fn of_errors(added_ratio: f64) -> Self {
        match added_ratio {
            ..MINOR_ERRORS => Self::Minor,
            _ => Self::Major,
        }
    }
}

/// How severe the findings of one cause are together.
pub(crate) struct Assessment<'e, 's> {
    pub findings: &'e [&'e Evidence<'s>],
    /// Its shares and error ratios have to be so many times as large as those of a certain change.
    pub margin: f64,
    /// Its slowdown is noise. Its errors and its silence still count.
    pub is_time_dismissed: bool,
}

impl Assessment<'_, '_> {
    /// Returns the time that it adds to an affected request, and how severe that is.
    pub fn slowdown(&self) -> (f64, Severity) {
        let (mut added, mut largest, mut share) = (0.0, 0.0_f64, 0.0);
        for one in self.findings.iter().filter(|one| !one.is_noise) {
            let (delay, felt) = (one.delay, one.felt_share);
            let own = delay.per_affected * if one.is_queue() { QUEUE_WEIGHT } else { felt };
            (added, largest) = (added + own, largest.max(own));
            share += delay.per_affected * felt / delay.usual_duration.max(1.0);
        }
        // The findings may be of different requests.
        let added = f64::min(added, 2.0 * largest);
        (added, Severity::of_time(added, share / self.margin))
    }

    fn severity(&self) -> Severity {
        let failures = self.findings.iter().map(|one| match one.measure {
            Measure::Silence(_) if one.is_noise => Severity::Minor,
            Measure::Silence(_) => Severity::Major,
            Measure::Errors(errors) => Severity::of_errors(errors.ratio.growth() / self.margin),
            _ => Severity::Harmless,
        });
        let slowdown = (!self.is_time_dismissed).then(|| self.slowdown().1);
        failures.chain(slowdown).fold(Severity::Harmless, Ord::max)
    }
}

/// How severe a change is.
pub(crate) struct Verdict<'e, 's> {
    pub change: Option<&'e Change>,
    /// The tests of the durations of requests.
    pub requests: &'e [Evidence<'s>],
    pub causes: Vec<Assessment<'e, 's>>,
    /// The bounds of the severity, whatever the causes have.
    pub least: Severity,
    pub most: Severity,
}

impl<'e, 's> Verdict<'e, 's> {
    pub fn new(findings: &'e Findings<'e, 's>, causes: &'e [Suspect<'e, 's>]) -> Self {
        let causes = causes.iter().map(|cause| Assessment {
            findings: &cause.evidence,
            margin: 1.0,
            is_time_dismissed: false,
        });
        Self {
            change: findings.change,
            requests: &findings.requests,
            causes: causes.collect(),
            least: Severity::Harmless,
            most: Severity::Major,
        }
    }

    pub fn severity(&self) -> Severity {
        let of_causes = self.causes.iter().map(Assessment::severity);
        of_causes.fold(self.least, Ord::max).min(self.most)
    }
}

/// What the average request has lost against the baseline's requests of the same endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Harm {
    /// Its own time, and that of processing its messages.
    pub added_seconds: f64,
    pub added_queue_seconds: f64,
    /// Failed requests and messages.
    pub added_error_ratio: f64,
    /// How much of all this the listed findings account for, from 0 to 1.
    pub explained_share: f64,
}

impl Harm {
    /// Returns None for summaries of earlier releases.
    pub(crate) fn new(findings: &Findings<'_, '_>, causes: &[Suspect<'_, '_>]) -> Option<Self> {
        let compared = findings.compared;
        let delay = |one: &Evidence<'_>| one.delay.per_request;
        let failed: f64 = compared.added_failures()?.iter().sum();
        let time: f64 = findings.requests.iter().map(delay).sum();
        let queues = findings.all.iter().filter(|one| one.is_queue());
        let queued: f64 = queues.map(delay).sum();
        let (mut own_time, mut own_queued, mut own_failed, mut silence) = (0.0, 0.0, 0.0, 0.0);
        let listed = || causes.iter().flat_map(|cause| &cause.evidence);
        for one in (findings.notable()).filter(|one| listed().any(|own| std::ptr::eq(*own, *one))) {
            match one.measure {
                Measure::Silence(_) => silence += one.harm,
                Measure::Errors(errors) => own_failed += errors.per_request,
                _ if one.is_queue() => own_queued += delay(one),
                _ => own_time += delay(one) * one.felt_share,
            }
        }
        if own_failed > 0.0 {
            let retries = (compared.backoffs.iter()).map(|row| compared.added_by_retries(row));
            own_time += compared.per_request(retries.sum());
        }
        // The slow callee explains a timeout.
        for row in &compared.timings {
            if own_time > 0.0 && row.key.role == Role::Outlasted {
                let timeouts = compared.per_request_of(row.get(|side| side.weights.sum));
                own_failed += timeouts.growth().max(0.0);
            }
        }
        let survived = HANDLED_ERROR * (own_failed - failed).max(0.0);
        let sum = |time: f64, queued: f64, failed: f64| {
            time + QUEUE_WEIGHT * queued + FAILED_REQUEST * failed + silence + survived
        };
        let whole = sum(time, queued, failed);
        let explained = sum(time.min(own_time), own_queued, failed.min(own_failed));
        Some(Self {
            added_seconds: time / SECOND,
            added_queue_seconds: queued / SECOND,
            added_error_ratio: failed,
            explained_share: if whole > 0.0 { explained / whole } else { 1.0 },
        })
    }
}
