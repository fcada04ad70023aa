//! The result of comparing two summaries. It serializes as most of the response of `/api/causes`.

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use crate::attributes::{AttributeValue, Comparison};
use crate::change::Change;
use crate::evidence::{Evidence, gather, has_changed};
use crate::impact::{self, Endpoint};
use crate::limits::{COMPARISONS, CRITICAL_PATH_ROWS, MIN_TRACES, PROFILES};
use crate::strata::Compared;
use crate::summary::Summary;
use crate::sums::{Examples, Sum, ratio};
use crate::{breakdown, describe, score};

pub(crate) const SECOND: f64 = 1e9;
/// Without a cause, the message still says if requests take so many times as long.
const LONGER: f64 = 1.25;
/// What a finding counts for that a pause could explain.
const NOISE_DISCOUNT: f64 = 0.25;
/// Of a finding.
const ATTRIBUTE_VALUES: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Changed,
    Unchanged,
    InsufficientData,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingType {
    SelfTime,
    CallGap,
    CallCount,
    Errors,
    QueueTime,
}

/// Times are in seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub status: Status,
    pub message: String,
    /// The change is brief, or small for the requests that it affects.
    #[serde(default)]
    pub minor: bool,
    /// Those that were compared.
    pub traces: u64,
    pub baseline_traces: u64,
    /// Those that were left out.
    pub incomplete_traces: u64,
    pub baseline_incomplete_traces: u64,
    /// The mean of a request.
    pub duration: f64,
    pub baseline_duration: f64,
    /// The share of the requests whose root has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_ratio: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline_error_ratio: Option<f64>,
    /// There were too many operations to compare all.
    pub truncated: bool,
    /// The most likely first. Empty unless the status is `Changed`.
    pub causes: Vec<Cause>,
    /// The largest increase first.
    pub critical_path: Vec<CriticalTime>,
    /// Those of the first findings, each with an estimate of its affected traces.
    #[serde(skip)]
    comparisons: Vec<(Comparison, f64)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cause {
    /// Or a database or queue.
    pub service: String,
    pub score: f64,
    /// The strongest first; at least one.
    pub findings: Vec<Finding>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    pub r#type: FindingType,
    /// Of the spans. The cause may be their peer instead.
    pub service: String,
    pub operation: String,
    pub kind: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub peer: String,
    pub baseline: f64,
    pub observed: f64,
    pub unit: String,
    /// To the average request.
    pub added_seconds: f64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concentrated_in: Option<Concentration>,
    pub message: String,
    pub query: String,
    pub examples: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<Endpoint>,
    /// Ordinary traces of the endpoint.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub baseline_examples: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
    /// What sets its traces apart from the other observed traces of the operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<AttributeValue>,
}

/// The value of a resource attribute that has most of a change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Concentration {
    pub attribute: String,
    pub value: String,
    pub share: f64,
}

/// The critical time of an operation for each request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CriticalTime {
    pub service: String,
    pub operation: String,
    pub kind: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub peer: String,
    pub baseline: f64,
    pub observed: f64,
    pub query: String,
    pub examples: Vec<String>,
    pub baseline_examples: Vec<String>,
}

/// Ranks services by how well they explain what is slower or fails more often in `observed`.
pub fn rank(baseline: &Summary, observed: &Summary) -> Report {
    rank_sides(baseline, observed, None)
}

/// The same for the sides of a change.
pub fn rank_change(baseline: &Summary, observed: &Summary, change: &Change) -> Report {
    rank_sides(baseline, observed, Some(change))
}

fn rank_sides(baseline: &Summary, observed: &Summary, change: Option<&Change>) -> Report {
    let truncated = baseline.is_cut() || observed.is_cut();
    let compared = Compared::new([baseline, observed]);
    match compared.pooled() {
        Some(pooled) => report(&Compared::new(pooled.each_ref()), truncated, change),
        None => report(&compared, truncated, change),
    }
}

impl Report {
    /// Returns what [`Report::add_attributes`] needs, and the share of the observed traces that is enough for it.
    pub fn comparisons(&self) -> Option<(Vec<Comparison>, f64)> {
        let fewest = self
            .comparisons
            .iter()
            .map(|(_, traces)| *traces)
            .reduce(f64::min)?;
        Some((
            self.comparisons
                .iter()
                .map(|(comparison, _)| comparison.clone())
                .collect(),
            PROFILES[1] as f64 / fewest.max(1.0),
        ))
    }

    /// Tells of each compared finding whom it hits, and its statement or exception.
    pub fn add_attributes(&mut self, summary: &Summary) {
        for finding in self.causes.iter_mut().flat_map(|cause| &mut cause.findings) {
            let position = self
                .comparisons
                .iter()
                .position(|(comparison, _)| comparison.affected == finding.query);
            let Some(profiles) = position.and_then(|position| summary.profiles(position)) else {
                continue;
            };
            finding.statement = profiles.statement();
            finding.exception = profiles
                .exception()
                .filter(|_| finding.r#type == FindingType::Errors);
            finding.attributes = profiles.report().attributes;
            finding.attributes.truncate(ATTRIBUTE_VALUES);
            if let Some(exception) = &finding.exception {
                finding.message +=
                    &format!(" The exception is {}.", exception.trim_end_matches('.'));
            }
            if let Some(first) = finding.attributes.first().filter(|first| !first.symptom) {
                let [others, own] = [first.baseline_share, first.share].map(describe::percent);
                finding.message += &format!(
                    " {own} of these traces have {}={}, against {others} of the others.",
                    first.attribute, first.value
                );
            }
        }
    }

    /// For a timeline in which [`find_changes`](crate::find_changes) finds nothing.
    pub fn without_change(timeline: &Summary) -> Self {
        let (traces, least) = (timeline.recorded, 2 * MIN_TRACES);
        let (status, message) = match traces >= least {
            true => (
                Status::Unchanged,
                format!(
                    "Searched {traces} traces. No operation became significantly slower, or began to fail more often, within this range."
                ),
            ),
            false => (
                Status::InsufficientData,
                format!("Found {traces} traces; finding a change takes at least {least}."),
            ),
        };
        Self {
            status,
            message,
            traces,
            baseline_traces: 0,
            incomplete_traces: timeline.left_out,
            baseline_incomplete_traces: 0,
            duration: 0.0,
            baseline_duration: 0.0,
            minor: false,
            error_ratio: None,
            baseline_error_ratio: None,
            comparisons: Vec::new(),
            truncated: false,
            causes: Vec::new(),
            critical_path: Vec::new(),
        }
    }
}

fn report(compared: &Compared<'_>, truncated: bool, change: Option<&Change>) -> Report {
    // The border of a change that is not clear was chosen for the difference, among about 25 independent ones. That has to be larger.
    let borders = if change.is_some_and(|change| !change.is_clear) {
        25.0
    } else {
        1.0
    };
    let totals = compared.totals.each_ref();
    let traces = totals.map(|side| side.weights.traces);
    let durations = totals.map(|side| ratio(side.time, side.weights.sum));
    let has_enough = traces.iter().all(|traces| *traces >= MIN_TRACES);
    let mut evidence = if has_enough {
        gather(compared)
    } else {
        Vec::new()
    };
    for one in evidence
        .iter_mut()
        .filter(|one| impact::may_be_noise(one, change))
    {
        (one.shift, one.impact) = (one.shift * NOISE_DISCOUNT, one.impact * NOISE_DISCOUNT);
    }
    let scored = match has_changed(&mut evidence, borders) {
        true => score::services(compared, &evidence),
        false => Vec::new(),
    };
    let causes = scored.iter().map(|one| {
        let findings = one.evidence.iter();
        let findings = findings.map(|evidence| finding(compared, evidence, one.service));
        Cause {
            service: one.service.to_owned(),
            score: one.score,
            findings: findings.collect(),
        }
    });
    let causes: Vec<_> = causes.collect();
    let counts = format!("{} traces and {} of the baseline", traces[1], traces[0]);
    let is_brief = change.is_some_and(|change| change.is_brief);
    let minor = !scored.is_empty()
        && (is_brief
            || scored
                .iter()
                .all(|one| impact::is_minor(&one.evidence, change, durations[0])));
    let (status, mut message) = match causes.first() {
        Some(Cause { service, .. }) if minor => {
            let first = scored[0].evidence[0];
            let why = match first.kind {
                _ if is_brief && change.is_some_and(|change| change.report.ended_at.is_none()) => {
                    "it is too recent to tell from a pause or a burst".to_owned()
                }
                _ if is_brief => "it is brief, like a pause or a burst".to_owned(),
                _ if first.is_tail => "a few of its requests are slower".to_owned(),
                FindingType::Errors => format!(
                    "{} more of its requests fail",
                    describe::percent(first.values[1] - first.values[0])
                ),
                _ => {
                    let [added, own] = first.own_requests.map(describe::duration);
                    format!(
                        "it adds {added} to requests of {own}, and the average request takes {}",
                        describe::duration(durations[1])
                    )
                }
            };
            (
                Status::Changed,
                format!(
                    "Compared {counts}. There is a minor change in {}: {why}.",
                    describe::service_name(service)
                ),
            )
        }
        Some(Cause {
            service, findings, ..
        }) if findings[0].r#type == FindingType::QueueTime => (
            Status::Changed,
            format!("Compared {counts}. The most likely cause is the queue {service}."),
        ),
        Some(Cause { service, .. }) if service.is_empty() => (
            Status::Changed,
            format!(
                "Compared {counts}. The most likely cause is an unknown service: its spans have no service.name."
            ),
        ),
        Some(Cause { service, .. }) => (
            Status::Changed,
            format!("Compared {counts}. The most likely cause is {service}."),
        ),
        None if traces[0] == 0 && traces[1] > 0 => (
            Status::InsufficientData,
            format!(
                "Found {} traces, but the baseline has no traces; each side needs at least {MIN_TRACES}.",
                traces[1]
            ),
        ),
        None if !has_enough => (
            Status::InsufficientData,
            format!("Found {counts}; each side needs at least {MIN_TRACES}."),
        ),
        None if evidence.is_empty() => (
            Status::InsufficientData,
            format!("Found {counts}, with too few operations in common."),
        ),
        None => (
            Status::Unchanged,
            format!(
                "Compared {counts}. No operation is significantly slower, called more often or failing more often."
            ),
        ),
    };
    if has_enough && causes.is_empty() && durations[1] > LONGER * durations[0] {
        let [before, after] = durations.map(describe::duration);
        message += &format!(
            " But the average request takes {after} instead of {before}. The mix of requests, the order of calls or new operations may explain that; see the critical path."
        );
    }
    let [before, after] = compared.incomplete;
    message += &match (after, before) {
        (0, 0) => String::new(),
        (_, 0) => format!(" Left out {after} incomplete traces."),
        (0, _) => format!(" Left out {before} incomplete traces of the baseline."),
        _ => format!(" Left out {after} incomplete traces and {before} of the baseline."),
    };
    if truncated {
        message +=
            " There are too many operations; those with the longest names were not compared.";
    }
    Report {
        status,
        message,
        traces: traces[1],
        baseline_traces: traces[0],
        incomplete_traces: compared.incomplete[1],
        baseline_incomplete_traces: compared.incomplete[0],
        duration: durations[1] / SECOND,
        baseline_duration: durations[0] / SECOND,
        truncated,
        causes,
        critical_path: critical_path(compared),
        minor,
        error_ratio: impact::error_ratio(compared, 1),
        baseline_error_ratio: impact::error_ratio(compared, 0),
        comparisons: comparisons(compared, &scored),
    }
}

/// Takes the strongest findings of the first causes.
fn comparisons(
    compared: &Compared<'_>,
    scored: &[score::Scored<'_, '_>],
) -> Vec<(Comparison, f64)> {
    let findings = (0..)
        .zip(scored)
        .flat_map(|(place, cause)| (place..).zip(&cause.evidence));
    let mut findings: Vec<(usize, &&Evidence<'_>)> = findings.collect();
    findings.cold_sort_by_key(|(place, _)| *place);
    let mut all: Vec<(Comparison, f64)> = Vec::new();
    for (_, evidence) in findings {
        let affected = describe::query(evidence);
        if all.len() < COMPARISONS && all.iter().all(|(known, _)| known.affected != affected) {
            all.push((
                Comparison {
                    affected,
                    all: describe::candidates(evidence),
                },
                impact::affected_traces(compared, evidence),
            ));
        }
    }
    all
}

fn finding(compared: &Compared<'_>, evidence: &Evidence<'_>, cause: &str) -> Finding {
    let concentrated_in = breakdown::concentration(compared.summaries, evidence, cause);
    let (unit, divisor, added) = match evidence.kind {
        FindingType::SelfTime | FindingType::CallGap | FindingType::QueueTime => {
            ("seconds", SECOND, evidence.added)
        }
        FindingType::CallCount => ("calls", 1.0, evidence.added),
        FindingType::Errors => ("ratio", 1.0, 0.0),
    };
    let (endpoint, baseline_examples) = impact::endpoint(compared, evidence).unzip();
    Finding {
        r#type: evidence.kind,
        service: evidence.operation.service.to_string(),
        operation: evidence.operation.name.to_string(),
        kind: evidence.operation.kind_name().to_owned(),
        peer: evidence.peer.to_owned(),
        baseline: evidence.values[0] / divisor,
        observed: evidence.values[1] / divisor,
        unit: unit.to_owned(),
        added_seconds: added / SECOND,
        message: describe::message(evidence, concentrated_in.as_ref()),
        concentrated_in,
        query: describe::query(evidence),
        examples: evidence.examples.ids(),
        endpoint,
        baseline_examples: baseline_examples.unwrap_or_default(),
        statement: None,
        exception: None,
        attributes: Vec::new(),
    }
}

fn critical_path(compared: &Compared<'_>) -> Vec<CriticalTime> {
    let mut groups = Vec::new();
    let timings = &compared.timings;
    for rows in timings
        .chunk_by(|a, b| a.key.operation == b.key.operation && a.key.called() == b.key.called())
    {
        let sides = [0_usize, 1].map(|side| {
            let (mut time, mut examples) = (0_u128, Examples::default());
            for timing in rows.iter().filter_map(|row| row.sides[side]) {
                time.add(&timing.critical_time);
                examples.add(&timing.slowest);
            }
            (compared.per_request(side, time as f64) / SECOND, examples)
        });
        groups.push((sides[0].0.max(sides[1].0), rows[0].key, sides));
    }
    groups.retain(|(most, ..)| *most > 0.0);
    groups.cold_sort_by(|a, b| b.0.total_cmp(&a.0));
    groups.truncate(CRITICAL_PATH_ROWS);
    let rows = groups
        .into_iter()
        .map(|(_, group, [baseline, observed])| CriticalTime {
            service: group.operation.service.to_string(),
            operation: group.operation.name.to_string(),
            kind: group.operation.kind_name().to_owned(),
            peer: group.called().to_owned(),
            baseline: baseline.0,
            observed: observed.0,
            query: format!("{{ {} }}", group.operation.conditions(false)),
            examples: observed.1.ids(),
            baseline_examples: baseline.1.ids(),
        });
    let mut rows: Vec<_> = rows.collect();
    rows.cold_sort_by(|a, b| (b.observed - b.baseline).total_cmp(&(a.observed - a.baseline)));
    rows
}
