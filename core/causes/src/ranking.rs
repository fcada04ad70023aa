//! Compares two summaries: pairs their sides, runs the tests, applies the rules, and puts the report together.

use std::collections::BTreeSet;

use vivace_sort::ColdSort;

use crate::attributes::Comparison;
use crate::change::Change;
use crate::competitors::{self, CompetingEndpoint};
use crate::critical_path::critical_path;
use crate::evidence::{Evidence, Findings, Measure, silence};
use crate::harm::{Harm, Severity, Verdict};
use crate::limits::{COMPARISONS, MIN_TRACES};
use crate::peers::Peers;
use crate::report::{Cause, Finding, FindingType, Report, Status};
use crate::rules::{self, RuleLog, Rules};
use crate::score::{Suspect, Suspects};
use crate::sides::Sides;
use crate::strata::{Compared, Pooling, Strata, sum_of};
use crate::summary::{INTERNAL, Link, Role, Summary};
use crate::sums::{Requests, SECOND};
use crate::{breakdown, impact, queries, sentences};

/// What a comparison has found.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    TooFewTraces,
    NothingInCommon,
    Unchanged,
    Changed(Severity),
}

/// Ranks services by how well they explain what is slower or fails more often in `observed`.
pub fn rank(baseline: &Summary, observed: &Summary) -> Report {
    Rules::ALL.rank(baseline, observed, None)
}

/// The same for the sides of a change.
pub fn rank_change(baseline: &Summary, observed: &Summary, change: &Change) -> Report {
    Rules::ALL.rank(baseline, observed, Some(change))
}

impl Rules {
    /// Does what [`rank`] or [`rank_change`] does, with these rules.
    pub fn rank(self, baseline: &Summary, observed: &Summary, change: Option<&Change>) -> Report {
        let of_search = change.map(|change| change.applied_rules.clone());
        let mut log = RuleLog::new(self, of_search.unwrap_or_default());
        let summaries = Sides::new(baseline, observed);
        let mut peers = Peers::new(summaries);
        log.apply(rules::PEERS, |rule| rule(&mut peers));
        let regrouped = peers.regroup();
        let summaries = regrouped.as_ref().map_or(summaries, Sides::as_ref);

        let by_endpoint = compare(summaries, &mut log);
        let mut pooling = Pooling {
            compared: &by_endpoint,
            pooled: Default::default(),
            continuations: Default::default(),
        };
        log.apply(rules::POOLING, |rule| rule(&mut pooling));
        let pooled = pooling.summaries();
        let pooled = (pooled.as_ref()).map(|pooled| compare(pooled.as_ref(), &mut log));

        let mut findings = Findings {
            compared: pooled.as_ref().unwrap_or(&by_endpoint),
            change,
            requests: Vec::new(),
            all: Vec::new(),
        };
        if has_enough_traces(findings.compared) {
            findings.run_tests();
        }
        findings.all.extend(silence::test(summaries, change));
        log.apply(rules::FINDINGS, |rule| rule(&mut findings));

        let mut causes = Vec::new();
        if findings.correct_for_all_tests() {
            let mut suspects = Suspects::new(&findings);
            log.apply(rules::CAUSES, |rule| rule(&mut suspects));
            causes = suspects.ranked();
        }
        let outcome = outcome(&findings, &causes, &mut log);
        if outcome == Outcome::Changed(Severity::Harmless) {
            causes.clear();
        }

        let mut report = report(&findings, &causes, outcome);
        report.truncated = baseline.is_cut() || observed.is_cut();
        report.rules = log.applied_in_order();
        report.message = sentences::of_report(&report, outcome, &findings, causes.first());
        report
    }
}

fn compare<'s>(summaries: Sides<&'s Summary>, log: &mut RuleLog) -> Compared<'s> {
    let mut strata = Strata::new(summaries);
    log.apply(rules::STRATA, |rule| rule(&mut strata));
    Compared::new(strata)
}

fn has_enough_traces(compared: &Compared<'_>) -> bool {
    (compared.totals.iter()).all(|side| side.weights.traces >= MIN_TRACES)
}

fn outcome(findings: &Findings<'_, '_>, causes: &[Suspect<'_, '_>], log: &mut RuleLog) -> Outcome {
    if !causes.is_empty() {
        let mut verdict = Verdict::new(findings, causes);
        log.apply(rules::VERDICT, |rule| rule(&mut verdict));
        return Outcome::Changed(verdict.severity());
    }
    match has_enough_traces(findings.compared) {
        false => Outcome::TooFewTraces,
        true if findings.all.is_empty() => Outcome::NothingInCommon,
        true => Outcome::Unchanged,
    }
}

/// Returns a report without its message.
fn report(findings: &Findings<'_, '_>, causes: &[Suspect<'_, '_>], outcome: Outcome) -> Report {
    let (compared, competitors) = (findings.compared, competitors::find(findings.compared));
    let durations = compared.totals.map(Requests::mean_time) / SECOND;
    let error_ratios = impact::error_ratios(compared);
    let listed = causes.iter().map(|cause| {
        let describe = |one: &&Evidence<'_>| finding(compared, &competitors, one, cause.service);
        Cause {
            service: cause.service.to_owned(),
            score: cause.score,
            findings: cause.evidence.iter().map(describe).collect(),
        }
    });
    let mut report = Report {
        status: match outcome {
            Outcome::TooFewTraces | Outcome::NothingInCommon => Status::InsufficientData,
            Outcome::Unchanged | Outcome::Changed(Severity::Harmless) => Status::Unchanged,
            Outcome::Changed(_) => Status::Changed,
        },
        minor: outcome == Outcome::Changed(Severity::Minor),
        traces: compared.totals.observed.weights.traces,
        baseline_traces: compared.totals.baseline.weights.traces,
        incomplete_traces: compared.incomplete.observed,
        baseline_incomplete_traces: compared.incomplete.baseline,
        duration: durations.observed,
        baseline_duration: durations.baseline,
        error_ratio: error_ratios.observed,
        baseline_error_ratio: error_ratios.baseline,
        causes: listed.collect(),
        critical_path: critical_path(compared, &competitors),
        comparisons: comparisons(compared, causes),
        ..Report::default()
    };
    if let Some(first) = causes.first().map(|cause| cause.evidence[0]) {
        let spans = compared.spans_of(first.operation);
        report.harm = Harm::new(findings, causes);
        report.baseline_candidates = sum_of(spans, |side| side.weights.traces).baseline;
        report.callers = callers(compared, &first.operation.service);
        report.is_ambiguous_in_timeline = has_other_peers(compared, first)
            || first.role() == Some(Role::Pool) && first.operation.kind == INTERNAL;
    }
    report
}

/// Returns whether the operation of a finding calls other peers too.
fn has_other_peers(compared: &Compared<'_>, evidence: &Evidence<'_>) -> bool {
    (compared.spans_of(evidence.operation)).any(|row| row.key.called() != evidence.peer)
}

/// Returns whether the operation of a finding has errors in the calls of other peers without spans too.
fn has_other_failing_peers(compared: &Compared<'_>, evidence: &Evidence<'_>) -> bool {
    compared.spans_of(evidence.operation).any(|row| {
        let is_other = row.key.role == Role::External && Some(row.key) != evidence.group;
        is_other && row.get(|side| side.failed).observed > 0
    })
}

/// Returns a service and all services above it.
fn callers<'s>(compared: &Compared<'s>, service: &'s str) -> BTreeSet<Box<str>> {
    let edge = |link: &'s Link| Some((&*link.child.service, &*link.parent.as_ref()?.service));
    let edges = BTreeSet::from_iter(compared.calls.iter().filter_map(|row| edge(row.key)));
    let (mut found, mut open) = (BTreeSet::new(), vec![service]);
    while let Some(callee) = open.pop() {
        if found.insert(callee.into()) {
            let own = (edges.range((callee, "")..)).take_while(|edge| edge.0 == callee);
            open.extend(own.map(|(_, caller)| caller));
        }
    }
    found
}

/// Takes the strongest findings of the first causes.
fn comparisons(compared: &Compared<'_>, causes: &[Suspect<'_, '_>]) -> Vec<(Comparison, f64)> {
    let places = (0_usize..).zip(causes);
    let mut findings = Vec::from_iter(places.flat_map(|(at, cause)| (at..).zip(&cause.evidence)));
    findings.cold_sort_by_key(|(place, _)| *place);
    let mut chosen: Vec<(Comparison, f64)> = Vec::new();
    for (_, one) in findings.into_iter().filter(|(_, one)| !one.is_silence()) {
        let (affected, all) = (queries::affected(one), queries::candidates(one));
        if chosen.len() < COMPARISONS && chosen.iter().all(|known| known.0.affected != affected) {
            let traces = impact::affected_traces(compared, one);
            chosen.push((Comparison { affected, all }, traces));
        }
    }
    chosen
}

fn finding(
    compared: &Compared<'_>,
    competitors: &[Option<CompetingEndpoint>],
    evidence: &Evidence<'_>,
    cause: &str,
) -> Finding {
    let (values, unit) = match evidence.measure {
        Measure::Time(time) => (time.nanos / SECOND, "seconds"),
        Measure::Calls(_, per_request) => (per_request, "calls"),
        Measure::Silence(answers) => (answers.per_call, "calls"),
        Measure::Errors(errors) => (errors.ratio, "ratio"),
    };
    let (endpoint, baseline_examples) = impact::endpoint(compared, evidence).unzip();
    let mut finding = Finding {
        r#type: evidence.kind(),
        detail: evidence.detail(),
        service: evidence.operation.service.to_string(),
        operation: evidence.operation.name.to_string(),
        kind: evidence.operation.kind_name().to_owned(),
        peer: evidence.peer.to_owned(),
        baseline: values.baseline,
        observed: values.observed,
        unit: unit.to_owned(),
        added_seconds: evidence.delay.per_request / SECOND,
        message: String::new(),
        concentrated_in: breakdown::concentration(compared.summaries, evidence, cause),
        query: queries::affected(evidence),
        examples: evidence.examples.ids(),
        endpoint,
        baseline_examples: baseline_examples.unwrap_or_default(),
        statement: None,
        exception: None,
        url: None,
        retries: impact::retries(compared, evidence),
        competing_endpoint: competitors::of_finding(compared, competitors, evidence),
        new_values: Vec::new(),
        attributes: Vec::new(),
        selects_other_peers: match (evidence.kind(), evidence.detail()) {
            (FindingType::SelfTime, None) => has_other_peers(compared, evidence),
            (FindingType::Errors, None) => has_other_failing_peers(compared, evidence),
            _ => false,
        },
    };
    finding.message = sentences::of_finding(evidence, &finding);
    finding
}
