//! The statistical tests, and their outcomes. They only measure: what an outcome counts for is up to the rules.

mod counts;
mod errors;
mod other_calls;
pub(crate) mod silence;
mod time;

use crate::change::Change;
use crate::report::{FindingDetail, FindingType};
use crate::sides::Sides;
use crate::statistics::{Significance, p_value};
use crate::strata::{Compared, by_key};
use crate::summary::{Group, Operation, Role};
use crate::sums::Examples;
use crate::thresholds::*;

/// What a test has compared.
#[derive(Clone, Copy)]
pub(crate) enum Measure<'s> {
    Time(SpanTime),
    /// How often a parent calls the operation in a request.
    Calls(&'s Operation, Sides<f64>),
    Errors(ErrorRatio),
    Silence(Answers<'s>),
}

/// The self time, gap or queue time of a group's spans, as its role says.
#[derive(Clone, Copy, Default)]
pub(crate) struct SpanTime {
    /// The mean of a span.
    pub nanos: Sides<f64>,
    pub basis: TimeBasis,
    /// The difference of the mean logarithms, which may be negative.
    pub mean_shift: Option<f64>,
    /// Some spans have changed rather than all.
    pub is_tail: bool,
    /// Its requests have slowed, but by far less, and do not wait for it.
    pub is_background: bool,
    /// The nanoseconds of a span at which the baseline ends. None: not known.
    pub usual_limit: Option<u64>,
    /// The weight of the observed spans.
    pub spans: f64,
    /// The weighted nanoseconds in slow spans of both sides. It does not depend on which side has them, so it may weight the test.
    pub excess_nanos: f64,
}

/// What the observed spans of a group are compared with.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum TimeBasis {
    #[default]
    SameGroup,
    /// The calls to the peers whose traffic it has taken.
    FormerPeer,
    /// The gaps of the baseline's other calls, since that lacks this one.
    OtherCalls,
    /// All spans of its operation. What has grown is the time that requests spend in it.
    CriticalTime,
}

#[derive(Clone, Copy)]
pub(crate) struct ErrorRatio {
    /// The share of the operation's traces in which an error begins in it.
    pub ratio: Sides<f64>,
    /// The added errors for each of all requests.
    pub per_request: f64,
    /// The errors may only follow the failures of their requests.
    pub may_be_cleanup: bool,
}

/// How often the operation answers a caller.
#[derive(Clone, Copy)]
pub(crate) struct Answers<'s> {
    pub caller: &'s Operation,
    pub per_call: Sides<f64>,
    /// The calls without an answer go to a host that is not named like the service.
    pub has_other_host: bool,
}

/// The nanoseconds that a finding adds to requests.
#[derive(Clone, Copy, Default)]
pub(crate) struct Delay {
    /// To the average request.
    pub per_request: f64,
    /// To a request that has the operation, and the duration of such a request in the baseline.
    pub per_affected: f64,
    pub usual_duration: f64,
}

impl Delay {
    /// Takes the `added` and the `usual` nanoseconds of the affected requests as weighted sums, and their `weight`.
    fn new(compared: &Compared<'_>, added: f64, usual: f64, weight: f64) -> Self {
        Self {
            per_request: compared.per_request(added),
            per_affected: added / weight,
            usual_duration: usual / weight,
        }
    }
}

/// The outcome of one test. A notable one is a finding.
pub(crate) struct Evidence<'s> {
    pub operation: &'s Operation,
    /// None for calls, silence, and the failures of whole requests.
    pub group: Option<&'s Group>,
    /// What the spans call; may be empty.
    pub peer: &'s str,
    /// A gap in a call also counts against the caller.
    pub blamed: &'s str,
    pub measure: Measure<'s>,
    /// A lower bound of the logarithm of the factor by which the measure has grown; at least 0.
    pub shift: f64,
    pub significance: Significance,
    /// Below 1 if chance could have given one of the many groups such evidence.
    pub certainty: f64,
    /// It adds enough to matter.
    pub is_relevant: bool,
    pub delay: Delay,
    /// The share of the delay that requests or messages have gained. A call that runs beside a longer one delays nothing.
    pub felt_share: f64,
    /// Its harm to the average request, in nanoseconds: that of the requests which it has failed, and any other.
    pub fatal_harm: f64,
    pub harm: f64,
    /// Something harmless could explain it, such as a busy host or a pause.
    pub is_noise: bool,
    pub examples: Examples,
}

impl<'s> Evidence<'s> {
    /// Returns evidence of no change in the service of an operation.
    fn new(operation: &'s Operation, measure: Measure<'s>) -> Self {
        Self {
            operation,
            group: None,
            peer: "",
            blamed: &operation.service,
            measure,
            shift: 0.0,
            significance: Significance::default(),
            certainty: 1.0,
            is_relevant: false,
            delay: Delay::default(),
            felt_share: 1.0,
            fatal_harm: 0.0,
            harm: 0.0,
            is_noise: false,
            examples: Examples::default(),
        }
    }

    /// The same for the time of a group, against whoever that counts.
    pub fn of_time(group: &'s Group, time: SpanTime) -> Self {
        Self {
            group: Some(group),
            peer: group.called(),
            blamed: match group.role {
                Role::Own | Role::Pool | Role::Request | Role::Backoff => &group.operation.service,
                _ => &group.peer,
            },
            ..Self::new(&group.operation, Measure::Time(time))
        }
    }

    pub fn role(&self) -> Option<Role> {
        self.group.map(|group| group.role)
    }

    /// Returns whether its group has this mark.
    pub fn is(&self, mark: &str) -> bool {
        self.group.is_some_and(|group| group.is(mark))
    }

    pub fn kind(&self) -> FindingType {
        match (self.measure, self.role()) {
            (Measure::Calls(..) | Measure::Silence(_), _) => FindingType::CallCount,
            (Measure::Errors(_), _) => FindingType::Errors,
            (_, Some(Role::Call | Role::Outlasted)) => FindingType::CallGap,
            (_, Some(Role::Queue | Role::RoundWait | Role::Scheduled)) => FindingType::QueueTime,
            _ => FindingType::SelfTime,
        }
    }

    pub fn detail(&self) -> Option<FindingDetail> {
        match self.time().map(|time| time.basis) {
            _ if self.is_silence() => Some(FindingDetail::Silent),
            _ if self.role() == Some(Role::Pool) => Some(FindingDetail::ConnectionPool),
            Some(TimeBasis::FormerPeer) => Some(FindingDetail::MovedCalls),
            Some(TimeBasis::CriticalTime) => Some(FindingDetail::CriticalTime),
            _ => None,
        }
    }

    pub fn time(&self) -> Option<SpanTime> {
        match self.measure {
            Measure::Time(time) => Some(time),
            _ => None,
        }
    }

    pub fn errors(&self) -> Option<ErrorRatio> {
        match self.measure {
            Measure::Errors(errors) => Some(errors),
            _ => None,
        }
    }

    pub fn change_time(&mut self, change: impl FnOnce(&mut SpanTime)) {
        if let Measure::Time(time) = &mut self.measure {
            change(time);
        }
    }

    /// Returns the nanoseconds by which a span has slowed, or 0 for other measures.
    pub fn added_per_span(&self) -> f64 {
        self.time().map_or(0.0, |time| time.nanos.growth())
    }

    /// Returns the errors that it adds for each of all requests, or 0 for other measures.
    pub fn added_errors(&self) -> f64 {
        self.errors().map_or(0.0, |errors| errors.per_request)
    }

    /// Returns the operation whose calls are counted.
    pub fn caller(&self) -> Option<&'s Operation> {
        match self.measure {
            Measure::Calls(caller, _) | Measure::Silence(Answers { caller, .. }) => Some(caller),
            _ => None,
        }
    }

    pub fn total_harm(&self) -> f64 {
        self.harm + self.fatal_harm
    }

    pub fn is_errors(&self) -> bool {
        self.errors().is_some()
    }

    pub fn is_silence(&self) -> bool {
        matches!(self.measure, Measure::Silence(_))
    }

    pub fn is_queue(&self) -> bool {
        self.kind() == FindingType::QueueTime
    }

    /// Returns whether it measures time or calls that requests may wait for.
    pub fn is_work(&self) -> bool {
        !self.is_errors() && !self.is_silence() && !self.is_queue()
    }

    pub fn is_tail(&self) -> bool {
        self.time().is_some_and(|time| time.is_tail)
    }

    pub fn is_new_call(&self) -> bool {
        self.time().map(|time| time.basis) == Some(TimeBasis::OtherCalls)
    }

    pub fn is_shifted(&self) -> bool {
        self.significance.z > NOTABLE_Z
    }

    pub fn is_notable(&self) -> bool {
        self.is_shifted() && self.is_relevant
    }
}

/// The outcomes of all tests of one comparison.
pub(crate) struct Findings<'c, 's> {
    pub compared: &'c Compared<'s>,
    pub change: Option<&'c Change>,
    /// The tests of the durations of requests, which say what is to be explained.
    pub requests: Vec<Evidence<'s>>,
    /// The tests that can explain it.
    pub all: Vec<Evidence<'s>>,
}

impl<'s> Findings<'_, 's> {
    /// Tests each group for more time, each operation for more errors, and each parent for more calls.
    pub fn run_tests(&mut self) {
        let (compared, prior) = (self.compared, time::prior_variance(self.compared));
        let test = |rows| time::test(compared, rows, prior);
        (self.requests).extend(by_key(&compared.durations).filter_map(test));
        self.all.extend(by_key(&compared.timings).filter_map(test));
        self.all.extend(other_calls::test_moved(compared, prior));
        self.all.extend(other_calls::test_new(compared, prior));
        self.all.extend(errors::test(compared));
        self.all.extend(counts::test(compared));
    }

    pub fn notable(&self) -> impl Iterator<Item = &Evidence<'s>> + Clone {
        self.all.iter().filter(|one| one.is_notable())
    }

    /// A weighted Bonferroni correction: half of the false alarms are shared equally, and half by where the time is. Sets each
    /// `certainty`, and returns whether anything has changed. A new call does not show that: it may always have been made, but rarely.
    pub fn correct_for_all_tests(&mut self) -> bool {
        let is_clear = self.change.is_none_or(|change| change.is_clear);
        let borders = if is_clear { 1.0 } else { SEARCHED_BORDERS };
        // A time has a test of its mean and one of its tail.
        let tests = |one: &Evidence<'_>| one.time().map_or(1.0, |_| 2.0);
        let excess = |one: &Evidence<'_>| one.time().map_or(0.0, |time| time.excess_nanos);
        let tested = || self.all.iter().filter(|one| !one.is_new_call());
        let count: f64 = tested().map(tests).sum();
        let all_excess = tested().map(excess).sum::<f64>().max(1.0);
        let mut has_changed = false;
        for one in self.all.iter_mut().filter(|one| !one.is_new_call()) {
            let limit = FALSE_ALARMS * (1.0 / count + excess(one) / all_excess / tests(one)) / 2.0;
            let chance = p_value(one.significance.cautious_z);
            one.certainty = (chance.ln() / limit.ln()).clamp(LEAST_CERTAINTY, 1.0);
            has_changed |= one.is_notable() && chance < limit / borders;
        }
        has_changed
    }
}
