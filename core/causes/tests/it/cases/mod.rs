//! The table of cases: ten minutes of traffic, and what the answer must say about them. Each rule has a case that fails without it.

mod connections;
mod messaging;
mod noise;
mod outages;
mod peers;
mod proxies;
mod steps;

use std::collections::BTreeSet;
use std::rc::Rc;

use vivace_causes::{FindingDetail, FindingType, Parent, Period, Rules, Status};

use self::steps::{SECONDS, Step};
use crate::traffic::{Answer, Names, SECOND, Traffic};

/// The Unix second in which each case begins.
const START: u64 = 1_800_000_000;

/// The rules that no case needs, each with the traffic that gets wrong answers without it. The noisy hours are those of the soak.
const NEEDED_BY_RECORDINGS: [(&str, &str); 4] = [
    ("pause", "the noisy hours"),
    ("unclear_change", "the noisy hours"),
    ("uncertain_minor", "the noisy hours"),
    ("mostly_noise", "shop-tuning and shop-held-out"),
];

#[derive(Clone, Copy)]
enum Question {
    /// `baseline=auto`, optionally for the change that began nearest to a second of the case.
    Auto(Option<u64>),
    /// The second half of the time against the first.
    Halves,
}

/// The detail of a finding, or else its type.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Type(FindingType),
    Detail(FindingDetail),
}

const SELF_TIME: Kind = Kind::Type(FindingType::SelfTime);
const CALL_COUNT: Kind = Kind::Type(FindingType::CallCount);
const ERRORS: Kind = Kind::Type(FindingType::Errors);
const QUEUE_TIME: Kind = Kind::Type(FindingType::QueueTime);
const POOL: Kind = Kind::Detail(FindingDetail::ConnectionPool);
const MOVED_CALLS: Kind = Kind::Detail(FindingDetail::MovedCalls);
const CRITICAL_TIME: Kind = Kind::Detail(FindingDetail::CriticalTime);
const SILENT: Kind = Kind::Detail(FindingDetail::Silent);

fn kind(answer: &Answer) -> Kind {
    let finding = answer.finding();
    (finding.detail).map_or(Kind::Type(finding.r#type), Kind::Detail)
}

type Check = Box<dyn Fn(&Answer) -> bool>;

pub struct Case {
    pub name: String,
    /// Returns the traces that begin in a second.
    requests: Box<dyn Fn(u64) -> Vec<Step>>,
    question: Question,
    /// Each is made only if those before it hold.
    checks: Vec<Check>,
    needed_rules: Vec<&'static str>,
}

/// Returns a case with one trace in each second.
fn case(name: impl Into<String>, request: impl Fn(u64) -> Step + 'static) -> Case {
    case_of_many(name, move |second| vec![request(second)])
}

fn case_of_many(name: impl Into<String>, requests: impl Fn(u64) -> Vec<Step> + 'static) -> Case {
    Case {
        name: name.into(),
        requests: Box::new(requests),
        question: Question::Auto(None),
        checks: Vec::new(),
        needed_rules: Vec::new(),
    }
}

impl Case {
    fn asking(self, question: Question) -> Self {
        Self { question, ..self }
    }

    fn and(mut self, check: impl Fn(&Answer) -> bool + 'static) -> Self {
        self.checks.push(Box::new(check));
        self
    }

    fn first(self, service: &'static str) -> Self {
        self.and(move |answer| answer.causes().first() == Some(&service))
    }

    /// The first cause has a finding of this kind, which lasts, is not minor, and explains most of the harm.
    fn cause(self, service: &'static str, expected: Kind) -> Self {
        self.first(service).and(move |answer| {
            let (report, change) = (&answer.report, answer.changes.first());
            kind(answer) == expected
                && !report.minor
                && change.is_none_or(|change| change.ended_at.is_none())
                && (report.harm.as_ref()).is_some_and(|harm| harm.explained_share > 0.8)
        })
    }

    fn unchanged(self) -> Self {
        self.and(|answer| answer.report.status == Status::Unchanged)
    }

    /// The case fails without this rule.
    fn needs(mut self, rule: &'static str) -> Self {
        self.needed_rules.push(rule);
        self
    }

    /// Spans that end after the range are not stored.
    pub fn traffic(&self, seed: u64) -> Traffic {
        fastrand::seed(seed);
        let (mut names, mut traces) = (Names::default(), Vec::new());
        let range = period(0, SECONDS);
        for second in 0..SECONDS {
            for root in (self.requests)(second) {
                let (start, mut spans) = ((START + second) * SECOND, Vec::new());
                root.run(Parent::Root, start, &mut names, &mut spans);
                traces.push(names.stored(&spans, range.end));
            }
        }
        Traffic::new(Rc::new(names), range, traces)
    }

    pub fn answer(&self, traffic: &Traffic, rules: Rules) -> Answer {
        let middle = SECONDS / 2;
        match self.question {
            Question::Auto(nearest) => traffic.explain(rules, nearest.map(|at| START + at)),
            Question::Halves => traffic.compare(rules, period(0, middle), period(middle, SECONDS)),
        }
    }

    pub fn holds(&self, answer: &Answer) -> bool {
        assert!(!self.checks.is_empty(), "{} expects nothing", self.name);
        self.checks.iter().all(|check| check(answer))
    }
}

fn period(start: u64, end: u64) -> Period {
    let (start, end) = (START + start, START + end);
    Period { start, end }
}

pub fn table() -> Vec<Case> {
    let parts = [
        connections::cases(),
        messaging::cases(),
        noise::cases(),
        outages::cases(),
        peers::cases(),
        proxies::cases(),
    ];
    parts.into_iter().flatten().collect()
}

#[test]
fn each_case_holds_and_fails_without_the_rules_that_it_needs() {
    let mut faults = Vec::new();
    for case in table() {
        let (traffic, name) = (case.traffic(1), &case.name);
        let answer = case.answer(&traffic, Rules::ALL);
        if !case.holds(&answer) {
            let Answer { report, changes } = &answer;
            let changes = Vec::from_iter(changes.iter().map(|change| &change.message));
            let (message, causes, rules) = (&report.message, &report.causes, &report.rules);
            faults.push(format!(
                "{name}: {message} {rules:?} {causes:?} {changes:?}"
            ));
        }
        for rule in &case.needed_rules {
            let is_named = answer.report.rules.iter().any(|applied| applied == rule);
            if !is_named && !answer.causes().is_empty() {
                faults.push(format!("{name}: the answer does not name {rule}"));
            }
            if case.holds(&case.answer(&traffic, Rules::without(rule))) {
                faults.push(format!("{name}: it holds without {rule}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[test]
fn each_rule_is_needed_by_a_case_or_a_recording() {
    let mut needed = Vec::from_iter(table().into_iter().flat_map(|case| case.needed_rules));
    needed.extend(NEEDED_BY_RECORDINGS.map(|(rule, _)| rule));
    assert_eq!(
        BTreeSet::from_iter(needed),
        BTreeSet::from_iter(Rules::names())
    );
}
