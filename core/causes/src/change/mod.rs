//! Finds the changes in the timelines of a range, and the order in which they matter.

mod deploys;
mod early_outage;
pub(crate) mod episodes;
mod recurrence;
mod report;
pub(crate) mod rises;
pub(crate) mod search;
mod segments;
mod sides;
mod silence;
pub(crate) mod track;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use vivace_sort::ColdSort;

pub use self::deploys::Deploy;
use self::early_outage::RequestTracks;
use self::episodes::Episode;
pub use self::report::{ChangeReport, Signal};
pub use self::sides::{Period, Side};
use self::track::Track;
use crate::harm::Severity;
use crate::limits::{CHANGES, MINOR_CHANGES, RANKINGS};
use crate::record::PLACE_ATTRIBUTES;
use crate::report::{Report, Status};
use crate::rules::{self, RuleLog, Rules};
use crate::sides::Sides;
use crate::summary::{Operation, Summary};
use crate::thresholds::*;
use crate::timeline::{OWN_TIME, QUEUE_TIME};

/// What a timeline has of the selected traces.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Coverage {
    /// A sample.
    Traces { rate: f64 },
    /// A sample of those with rare consumers. Only its queue times are looked at.
    Queues { rate: f64 },
    /// All spans of rare operations. Single spans do not tell whether their trace is selected.
    Spans { has_other_traces: bool },
}

impl Coverage {
    fn rate(self) -> f64 {
        match self {
            Self::Traces { rate } | Self::Queues { rate } => rate,
            Self::Spans { .. } => 1.0,
        }
    }

    fn is_selected(self) -> bool {
        !matches!(self, Self::Spans { has_other_traces } if has_other_traces)
    }
}

/// The order of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Lasting,
    LastingMinor,
    Beginning,
    Ended,
    EndedMinor,
    Unclear,
    Brief,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub report: ChangeReport,
    pub sides: Sides<Side>,
    /// The new versions of all services around its start, nearest first.
    pub deploys: Vec<Deploy>,
    /// A spanset filter of TraceQL for its operation.
    pub filter: String,
    /// The sample of all traces has its operation, so the IDs of those traces suit that sample.
    pub is_in_sample: bool,
    /// Chance does not explain it. Otherwise it is only the most likely time.
    pub is_clear: bool,
    /// The rules that have changed something in the search of its range.
    pub(crate) applied_rules: BTreeSet<&'static str>,
    pub(crate) is_brief: bool,
    pub(crate) is_faint: bool,
    /// In a range with pauses or bursts, a slow tail counts only in these services, where the timeline shows that it lasts.
    pub(crate) real_tails: Option<BTreeSet<Box<str>>>,
    /// Other changes could not be left out of its baseline, and hide at least half of its harm.
    pub(crate) has_harmed_baseline: bool,
    harm_per_second: f64,
    /// The timeline shows that a service or consumer has fallen silent with it.
    pub(crate) has_silence: bool,
    /// It can be listed without a ranking.
    is_listed: bool,
    urgency: Urgency,
    /// The `deploys` that are no nearer to another change of their service.
    own_deploys: Vec<Deploy>,
    /// The services that got slower or failed more, such as the callers of the cause.
    affected: BTreeSet<Box<str>>,
    /// If it shows in calls of peers: the latest of its earlier occurrences, ascending.
    occurrences: Vec<Change>,
}

/// The changes of a range, the most urgent first.
#[derive(Debug, Default)]
pub struct Changes(pub Vec<Change>);

/// The timelines of a range, with their episodes.
struct Searched<'t> {
    timelines: &'t [(Summary, Coverage)],
    requests: RequestTracks,
    data: Period,
    episodes: Vec<Episode<'t>>,
    applied_rules: BTreeSet<&'static str>,
}

fn urgency(episode: &Episode<'_>, data: Period) -> Urgency {
    match (episode.timing().is_lasting, episode.is_minor()) {
        // It may still turn out to be a burst, but it matters more than what is long over.
        (true, _)
            if episode.timing().is_brief
                && episode.is_certain()
                && episode.lead().harm_per_request() >= 3.0 * NOISE_TIME =>
        {
            Urgency::Beginning
        }
        _ if episode.timing().is_brief => Urgency::Brief,
        (true, false) => Urgency::Lasting,
        (true, true) => Urgency::LastingMinor,
        (false, false) if episode.period().end + JUST_ENDED_SECONDS >= data.end => Urgency::Lasting,
        (false, false) => Urgency::Ended,
        (false, true) => Urgency::EndedMinor,
    }
}

/// Searches summaries of [`Recorder::of_timeline`](crate::Recorder::of_timeline), of which the first has [`Coverage::Traces`].
pub fn find_changes(timelines: &[(Summary, Coverage)]) -> Changes {
    Rules::ALL.find_changes(timelines)
}

impl Rules {
    /// Does what [`find_changes`] does, with these rules.
    pub fn find_changes(self, timelines: &[(Summary, Coverage)]) -> Changes {
        let Some(data) = (timelines.first()).and_then(|first| search::extent(&first.0.timeline))
        else {
            return Changes::default();
        };
        let mut log = RuleLog::new(self, BTreeSet::new());
        let mut episodes = episodes::group(search::clear_signs(timelines, data, &mut log));
        log.apply(rules::EPISODES, |rule| rule(&mut episodes));
        Changes(most_urgent_changes(&Searched {
            timelines,
            data,
            requests: RequestTracks::new(&timelines[0].0.timeline, data),
            episodes,
            applied_rules: log.applied,
        }))
    }
}

fn most_urgent_changes(searched: &Searched<'_>) -> Vec<Change> {
    let data = searched.data;
    let mut newest_first = Vec::from_iter(&searched.episodes);
    // A mere pause is left out of the comparisons, but not reported.
    newest_first.retain(|episode| {
        3 * episode.period().seconds() >= search::least_seconds(data)
            && episode.severity() > Severity::Harmless
    });
    newest_first.cold_sort_by_key(|episode| Reverse(episode.period()));
    let mut latest: Vec<(&Episode<'_>, Vec<&Episode<'_>>)> = Vec::new();
    for episode in newest_first {
        match latest.iter_mut().find(|later| episode.recurs_as(later.0)) {
            Some((_, earlier)) => earlier.insert(0, episode),
            None => latest.push((episode, Vec::new())),
        }
    }
    latest.sort_by_cached_key(|(episode, _)| {
        let urgency = urgency(episode, data);
        let harm = match urgency {
            _ if episode.timing().is_lasting => episode.harm_per_second(),
            Urgency::Lasting if episode.lead().rise.signal == Signal::QueueTime => {
                DRAINED_WEIGHT * episode.harm_per_second()
            }
            Urgency::Lasting => JUST_ENDED_WEIGHT * episode.harm_per_second(),
            _ => episode.total_harm(),
        };
        (urgency, !episode.is_certain(), Reverse(harm.to_bits()))
    });
    let mut minor = 0..MINOR_CHANGES;
    latest.retain(|(episode, _)| !episode.is_minor() || minor.next().is_some());
    latest.truncate(CHANGES);
    let mut changes = Vec::from_iter(latest.iter().map(|one| searched.change(one.0, &one.1)));
    if changes.iter().all(|change| change.is_brief) {
        changes.splice(..0, searched.likeliest_change());
    }
    changes
}

impl Searched<'_> {
    /// Returns those of some deploys that are no nearer to another change of their service than to this episode.
    fn own_deploys(&self, episode: &Episode<'_>, mut deploys: Vec<Deploy>) -> Vec<Deploy> {
        deploys.retain(|deploy| {
            let distance = |one: &Episode<'_>| one.period().start.abs_diff(deploy.first_seen_at);
            !self.episodes.iter().any(|other| {
                distance(other) < distance(episode)
                    && !other.is_minor()
                    && *other.lead().operation.service == *deploy.service
            })
        });
        deploys
    }

    fn change(&self, episode: &Episode<'_>, earlier: &[&Episode<'_>]) -> Change {
        let (timing, lead, mut period) = (episode.timing(), episode.lead(), episode.period());
        let spans = search::with_kind(
            lead.operation,
            lead.operation.kind & !(OWN_TIME | QUEUE_TIME),
        );
        let deploys = deploys::around(self.timelines, period.start);
        let own_deploys = self.own_deploys(episode, deploys.clone());
        let deploy = (own_deploys.iter()).find(|deploy| *deploy.service == *spans.service);
        // One slow request before a restart moves the estimate by the whole downtime.
        let stretch = &timing.rise.stretch;
        let third = timing.track.seconds[(stretch.start + 2).min(stretch.end - 1)];
        if let Some(deploy) = deploy.filter(|_| timing.track.width == 1)
            && (period.start..=third).contains(&deploy.first_seen_at)
        {
            period.start = deploy.first_seen_at;
        }
        let sides = self.sides(episode, period);
        // One that goes on is on both sides, and hides nothing.
        let has_harmed_baseline = self.episodes.iter().any(|other| {
            let shares = sides.as_ref().map(|side| side.share_within(other.period()));
            let hidden_harm = other.harm_per_second() * (shares.baseline - shares.observed);
            !other.is_minor() && 2.0 * hidden_harm > episode.harm_per_second()
        });
        let is_noisy = self.episodes.iter().any(|other| other.timing().is_brief);
        let signs = || episode.signs.iter();
        let affected = BTreeSet::from_iter(signs().map(|sign| sign.operation.service.clone()));
        let mut sampled = self.timelines[0].0.timeline.series.keys();
        Change {
            report: ChangeReport {
                earlier: earlier.iter().map(|one| one.period()).collect(),
                deploy: deploy.cloned(),
                ..self.report(episode, &spans, period, &sides)
            },
            sides,
            has_harmed_baseline,
            has_silence: signs().any(|sign| sign.is_silence),
            harm_per_second: episode.harm_per_second(),
            real_tails: is_noisy.then(|| affected.clone()),
            affected,
            deploys,
            filter: match lead.is_silence {
                true => "{}".to_owned(),
                false => format!("{{ {} }}", spans.conditions(false)),
            },
            is_in_sample: sampled.any(|series| series.0.service == spans.service),
            is_clear: true,
            applied_rules: self.applied_rules.clone(),
            is_brief: timing.is_brief,
            is_faint: episode.is_faint(),
            is_listed: signs().any(|sign| sign.coverage.is_selected() && !sign.is_silence),
            urgency: urgency(episode, self.data),
            own_deploys,
            occurrences: self.occurrences(episode, earlier),
        }
    }

    /// Returns the times and the values of an episode, which shows most clearly in the `spans` of an operation.
    fn report(
        &self,
        episode: &Episode<'_>,
        spans: &Operation,
        period: Period,
        sides: &Sides<Side>,
    ) -> ChangeReport {
        let (lead, signal) = (episode.lead(), episode.lead().rise.signal);
        let shown = lead.durations.as_ref().unwrap_or(&lead.track);
        let mut totals = sides.as_ref().map(|side| shown.during(&side.periods));
        if lead.durations.is_none() {
            totals.observed = lead.rise.sides.observed;
            if sides.baseline.extent().start <= self.data.start || totals.baseline.traces < 1.0 {
                totals.baseline = lead.rise.sides.baseline;
            }
        }
        ChangeReport {
            changed_at: period.start,
            ended_at: (!episode.timing().is_lasting).then_some(period.end),
            signal,
            service: spans.service.to_string(),
            operation: spans.name.to_string(),
            kind: spans.kind_name().to_owned(),
            baseline: shown.value(signal, totals.baseline),
            observed: shown.value(signal, totals.observed),
            baseline_mean: shown.mean_value(signal, totals.baseline),
            observed_mean: shown.mean_value(signal, totals.observed),
            silent: lead.is_silence,
            minor: episode.is_minor(),
            earlier: Vec::new(),
            deploy: None,
            message: String::new(),
            series: shown.chart(signal, Track::value),
            mean_series: match signal {
                Signal::Errors => Vec::new(),
                Signal::Latency | Signal::QueueTime => shown.chart(signal, Track::mean_value),
            },
        }
    }

    fn likeliest_change(&self) -> Option<Change> {
        let (sign, is_of_service) = search::likeliest_sign(&self.timelines[0], self.data)?;
        // A known burst would explain it.
        let is_short = sign.period.seconds() < 4 * search::least_seconds(self.data);
        let is_known = |brief: &Episode<'_>| {
            let mut signals = brief.signs.iter().map(|own| own.rise.signal);
            brief.period().overlap(sign.period) > 0 && signals.any(|own| own == sign.rise.signal)
        };
        if is_short && self.episodes.iter().any(is_known) {
            return None;
        }
        let mut change = self.change(&Episode::new(sign), &[]);
        if is_of_service {
            (change.report.operation, change.report.kind) = Default::default();
        }
        change.real_tails.iter_mut().for_each(BTreeSet::clear);
        // Most healthy ranges have one, so it gets no larger sample.
        (change.sides.baseline.rate, change.sides.observed.rate) = (0.0, 0.0);
        Some(Change {
            is_clear: false,
            is_listed: false,
            urgency: Urgency::Unclear,
            ..change
        })
    }
}

impl Changes {
    /// Returns the positions of the changes to rank in turn, or of the one that began `nearest` to a Unix second.
    pub fn candidates(&self, nearest: Option<u64>) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.0.len());
        match nearest {
            Some(time) => all.cold_sort_by_key(|at| self.0[*at].distance_from(time)),
            None => all.dedup_by(|next, last| {
                self.0[*next].report.minor && self.0[*next].urgency == self.0[*last].urgency
            }),
        }
        all.truncate(if nearest.is_some() { 1 } else { RANKINGS });
        all
    }

    /// Takes the ranking of a candidate. Returns whether no later candidate can matter more.
    pub fn confirm(&mut self, at: usize, ranking: &Report) -> bool {
        let may_yield = |later: &Change| {
            !later.report.minor && (self.0[at].is_faint || later.urgency == self.0[at].urgency)
        };
        let has_major = self.0[at + 1..].iter().any(may_yield);
        let change = &mut self.0[at];
        if ranking.status != Status::Changed {
            change.is_listed &= ranking.status == Status::InsufficientData;
            return false;
        }
        (change.is_listed, change.report.minor) = (true, ranking.minor);
        let causes = || ranking.causes.iter().map(|cause| &cause.service);
        let place = |deploy: &Deploy| causes().position(|cause| *cause == deploy.service);
        (change.deploys).cold_sort_by_key(|deploy| place(deploy).unwrap_or(usize::MAX));
        let first = &ranking.causes[0];
        let has_part = |deploy: &&Deploy| {
            let mut services = first.findings.iter().map(|finding| &finding.service);
            deploy.service == first.service || services.any(|service| *service == deploy.service)
        };
        let of_affected = || {
            change.own_deploys.iter().find(|deploy| {
                change.affected.contains(&*deploy.service)
                    || ranking.callers.contains(&*deploy.service)
            })
        };
        let of_cause = change.own_deploys.iter().find(has_part);
        change.report.deploy = of_cause.or_else(of_affected).cloned();
        if let (Some(deploy), Some(place)) = (of_cause, &first.findings[0].concentrated_in)
            && (&*place.attribute, &place.value) == (PLACE_ATTRIBUTES[0], &deploy.version)
            && place.share >= WHOLE_SHARE
        {
            change.report.changed_at = change.report.changed_at.max(deploy.first_seen_at);
        }
        !(ranking.minor && has_major)
    }

    /// Returns the list of changes, with a confirmed one first, and adds its times to the message of its ranking.
    pub fn list(mut self, first: usize, ranking: &mut Report) -> Vec<ChangeReport> {
        self.0[..=first].rotate_right(1);
        self.0[1..].cold_sort_by_key(|change| change.urgency);
        self.0
            .iter_mut()
            .for_each(|change| change.report.write_message());
        let larger = self.0.iter().filter(|other| {
            other.is_listed
                && !other.report.minor
                && other.harm_per_second > 2.0 * self.0[0].harm_per_second
        });
        let largest = larger.max_by(|a, b| a.harm_per_second.total_cmp(&b.harm_per_second));
        let largest =
            largest.map(|other| format!(" The most harmful one: {}", other.report.message));
        let listed = self.0.into_iter().filter(|change| change.is_listed);
        let all = Vec::from_iter(listed.take(CHANGES).map(|change| change.report));
        ranking.message += &all[0].history();
        let others = all[1..].iter().filter(|other| !other.minor);
        let ended = others.clone().filter(|one| one.ended_at.is_some()).count();
        let lasting = others.count() - ended;
        if lasting + ended > 0 {
            ranking.message +=
                &format!(" Other changes in this range: {lasting} lasting, {ended} ended.");
        }
        ranking.message += &largest.unwrap_or_default();
        all
    }
}
