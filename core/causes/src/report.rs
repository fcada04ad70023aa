//! The result of comparing two summaries. It serializes as most of the response of `/api/causes`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use vivace_semconv::{url_host, url_port};

use crate::attributes::{AttributeValue, Comparison, Profiles};
use crate::competitors::CompetingEndpoint;
use crate::harm::Harm;
use crate::impact::{Endpoint, Retries};
use crate::limits::{MIN_TRACES, PROFILES};
use crate::sentences::percent;
use crate::summary::Summary;
use crate::thresholds::BASELINE_PROFILES;

/// Of a finding.
const ATTRIBUTE_VALUES: usize = 5;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Changed,
    Unchanged,
    #[default]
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

/// What a finding is beyond its type. Clients of earlier releases know only the types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingDetail {
    /// The spans wait for a pooled connection.
    ConnectionPool,
    /// The calls went to other peers in the baseline, whose time is the finding's `baseline`.
    MovedCalls,
    /// Requests have slowed, no comparison explains it, and they spent the time here.
    CriticalTime,
    /// The spans are missing, although their callers go on. The values are answers for each call.
    Silent,
}

/// Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harm: Option<Harm>,
    /// There were too many operations to compare all.
    pub truncated: bool,
    /// The most likely first. Empty unless the status is `Changed`.
    pub causes: Vec<Cause>,
    /// The largest increase first.
    pub critical_path: Vec<CriticalTime>,
    /// The names of the rules that have changed something, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<String>,
    /// Those of the first findings, each with an estimate of its affected traces.
    #[serde(skip)]
    pub(crate) comparisons: Vec<(Comparison, f64)>,
    /// The baseline's traces that have the operation of the first finding.
    #[serde(skip)]
    pub(crate) baseline_candidates: u64,
    /// The services that call the first cause, directly or through others.
    #[serde(skip)]
    pub(crate) callers: BTreeSet<Box<str>>,
    /// A timeline shows the first finding like one of another peer: its operation calls several, or waits for a pool within a call.
    #[serde(skip)]
    pub(crate) is_ambiguous_in_timeline: bool,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<FindingDetail>,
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
    /// What most of its client spans request, without the query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<Retries>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub competing_endpoint: Option<CompetingEndpoint>,
    /// Values that most of its traces have, and next to none of the operation's traces in the baseline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub new_values: Vec<AttributeValue>,
    /// What sets its traces apart from the other observed traces of the operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<AttributeValue>,
    /// Its operation calls several peers. `query` selects the calls to all of them, so their attributes may be another peer's.
    #[serde(skip)]
    pub(crate) selects_other_peers: bool,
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
    /// The row has only the spans of this endpoint, and the other rows lack them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub competing_endpoint: Option<CompetingEndpoint>,
    pub query: String,
    pub examples: Vec<String>,
    pub baseline_examples: Vec<String>,
}

/// Returns whether a URL leads to a peer that is named by its host, with or without its port.
fn is_url_of(url: &str, peer: &str) -> bool {
    let port = url_port(url).unwrap_or(if url.starts_with("https") { 443 } else { 80 });
    let address = peer.replace(['[', ']'], "");
    url_host(url).is_some_and(|host| address == host || address == format!("{host}:{port}"))
}

impl Finding {
    fn add_attributes(&mut self, profiles: &Profiles) {
        let is_url =
            |text: &mut String| text.starts_with("http://") || text.starts_with("https://");
        let endpoint = self.endpoint.as_ref().map(|one| &*one.operation);
        self.statement = profiles.statement(endpoint);
        let url = self.statement.take_if(is_url);
        self.url = url.filter(|url| !self.selects_other_peers || is_url_of(url, &self.peer));
        self.exception = (profiles.exception()).filter(|_| self.r#type == FindingType::Errors);
        let competitor = self.competing_endpoint.as_ref().map(|one| &*one.operation);
        self.attributes = profiles.distinctive_values(endpoint, competitor);
        self.attributes.truncate(ATTRIBUTE_VALUES);
        if let Some(url) = &self.url {
            self.message += &format!(" The URL is {url}.");
        }
        if let Some(exception) = &self.exception {
            self.message += &format!(" The exception is {}.", exception.trim_end_matches('.'));
        }
        if let Some(first) = self.attributes.first().filter(|first| !first.symptom) {
            let [others, own] = [first.baseline_share, first.share].map(percent);
            self.message += &format!(
                " {own} of these traces have {}={}, against {others} of the others.",
                first.attribute, first.value
            );
        }
    }
}

impl Report {
    /// Returns what [`Report::add_attributes`] needs, and the share of the observed traces that is enough for it.
    pub fn comparisons(&self) -> Option<(Vec<Comparison>, f64)> {
        let (comparisons, traces): (Vec<_>, Vec<_>) = self.comparisons.iter().cloned().unzip();
        let fewest = traces.into_iter().reduce(f64::min)?;
        Some((comparisons, PROFILES[1] as f64 / fewest.max(1.0)))
    }

    /// Tells of each compared finding whom it hits, and its statement or exception.
    pub fn add_attributes(&mut self, summary: &Summary) {
        for finding in self.causes.iter_mut().flat_map(|cause| &mut cause.findings) {
            let position =
                (self.comparisons.iter()).position(|one| one.0.affected == finding.query);
            if let Some(profiles) = position.and_then(|position| summary.profiles(position)) {
                finding.add_attributes(profiles);
            }
        }
    }

    /// Returns what [`Report::add_new_values`] needs, and the share of the baseline that is enough for it. None: the first finding
    /// says already whom it hits.
    pub fn baseline_comparison(&self) -> Option<(Comparison, f64)> {
        let first = self.causes.first()?.findings.first()?;
        let (comparison, _) = self.comparisons.first()?;
        let is_wanted = comparison.affected == first.query
            && !first.selects_other_peers
            && self.baseline_candidates >= MIN_TRACES
            && first.attributes.iter().all(|value| value.symptom);
        let comparison = Comparison {
            affected: "{ false }".to_owned(),
            all: comparison.all.clone(),
        };
        let share = BASELINE_PROFILES / self.baseline_candidates as f64;
        is_wanted.then_some((comparison, share))
    }

    /// Names the values of the first finding's traces that the baseline lacks.
    pub fn add_new_values(&mut self, baseline: &Summary, observed: &Summary) {
        let first = (self.causes.first_mut()).and_then(|cause| cause.findings.first_mut());
        let (Some(first), Some(baseline), Some(observed)) =
            (first, baseline.profiles(0), observed.profiles(0))
        else {
            return;
        };
        let mut new = observed.values_new_since(baseline);
        // Of course a new error has a new status code.
        new.retain(|value| !value.symptom || first.r#type != FindingType::Errors);
        new.truncate(ATTRIBUTE_VALUES);
        let pair = |one: &AttributeValue| format!("{}={}", one.attribute, one.value);
        let values = Vec::from_iter(new.iter().map(pair));
        first.new_values = new;
        if !values.is_empty() {
            first.message += &format!(" New since the baseline: {}.", values.join(", "));
        }
    }

    /// For a timeline in which [`find_changes`](crate::find_changes) finds nothing.
    pub fn without_change(timeline: &Summary) -> Self {
        let (traces, least) = (timeline.recorded, 2 * MIN_TRACES);
        let (status, mut message) = match traces >= least {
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
        if traces < least && timeline.left_out > 0 {
            message += &format!(" Left out {} incomplete traces.", timeline.left_out);
        }
        Self {
            status,
            message,
            traces,
            incomplete_traces: timeline.left_out,
            ..Self::default()
        }
    }
}
