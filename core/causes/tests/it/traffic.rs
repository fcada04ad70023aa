//! Stored traces, and what the querier and the query frontend do with them for `/api/causes`.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_causes::{
    Change, ChangeReport, Changes, Coverage, Finding, Name, Parent, Period, Recorder, Report,
    Rules, Span, Status, Summary,
};
use vivace_model::TraceId;
use vivace_semconv::kind::CLIENT;

pub const SECOND: u64 = 1_000_000_000;

/// Numbers texts, so that each new recorder can give them the same names.
#[derive(Default)]
pub struct Names {
    recorder: Recorder,
    all: Vec<Name>,
}

impl Names {
    pub fn of(&mut self, text: &str) -> Name {
        self.with_port(text, 0)
    }

    pub fn with_port(&mut self, host: &str, port: u16) -> Name {
        let host = self.recorder.name(host);
        let address = self.recorder.name_with_port(host, port);
        for name in [host, address] {
            if name > self.all.last().copied().unwrap_or_default() {
                self.all.push(name);
            }
        }
        address
    }

    fn teach(&self, mut recorder: Recorder) -> Recorder {
        for name in &self.all {
            recorder.name(self.recorder.text(*name));
        }
        recorder
    }

    /// Returns the spans of a trace that have ended before a Unix second, with their self times and critical times.
    pub fn stored(&self, spans: &[Span], until: u64) -> Rc<[Span]> {
        let has_ended = |span: &&Span| span.start + span.duration < until * SECOND;
        let mut stored = Vec::from_iter(spans.iter().filter(has_ended).copied());
        let ids = Vec::from_iter(stored.iter().map(|span| span.id));
        for span in &mut stored {
            if let Parent::At(above) = span.parent {
                let found = ids.iter().position(|id| *id == spans[above as usize].id);
                span.parent = found.map_or(Parent::Missing, |at| Parent::At(at as u32));
            }
        }
        self.recorder.adopt_orphaned_connects(&mut stored);
        for at in 0..stored.len() {
            stored[at].self_time = self_time(&stored, at);
        }
        let has_root = stored.iter().any(|span| span.parent == Parent::Root);
        let top = [Parent::Missing, Parent::Root][usize::from(has_root)];
        divide_critical_time(&mut stored, top, 0, u64::MAX);
        stored.into()
    }
}

/// Returns the start, the end and the position of what each child of a parent has between two times.
fn children(spans: &[Span], parent: Parent, from: u64, to: u64) -> Vec<(u64, u64, usize)> {
    let all = spans.iter().zip(0..).filter(|one| one.0.parent == parent);
    all.map(|(span, at)| (span.start.max(from), to.min(span.start + span.duration), at))
        .filter(|(from, to, _)| from < to)
        .collect()
}

fn self_time(spans: &[Span], at: usize) -> u64 {
    let (mut until, mut left) = (spans[at].start, spans[at].duration);
    let mut children = children(spans, Parent::At(at as u32), until, until + left);
    children.sort_unstable();
    for (from, to, _) in children {
        left -= to.saturating_sub(from.max(until));
        until = until.max(to);
    }
    left
}

/// Gives the children of a parent their parts of its critical time, from the last one backwards. Returns the sum of these parts.
fn divide_critical_time(spans: &mut [Span], parent: Parent, from: u64, mut until: u64) -> u64 {
    let (mut children, mut taken) = (children(spans, parent, from, until), 0);
    children.sort_by_key(|&(from, to, _)| (Reverse(to), from));
    for (from, to, at) in children {
        let to = to.min(until);
        if from < to {
            let below = divide_critical_time(spans, Parent::At(at as u32), from, to);
            spans[at].critical_time = to - from - below;
            (taken, until) = (taken + to - from, from);
        }
    }
    taken
}

/// Returns a span without the attributes that are not read for a timeline.
fn for_timeline(span: &Span, has_only_clients: bool) -> Span {
    let is_lone = has_only_clients && span.parent == Parent::Root;
    Span {
        peer: Name::default(),
        database: [Name::default(), span.database][usize::from(is_lone)],
        is_receive: span.is_receive && has_only_clients,
        is_throttled: false,
        writes_response: false,
        only_fetches: false,
        is_scheduled: false,
        has_partition: false,
        ..*span
    }
}

#[derive(Debug)]
pub struct Answer {
    pub report: Report,
    /// The explained one is first. Empty if none is confirmed, or if the sides were given.
    pub changes: Vec<ChangeReport>,
}

impl Answer {
    pub fn causes(&self) -> Vec<&str> {
        Vec::from_iter(self.report.causes.iter().map(|cause| &*cause.service))
    }

    /// Returns the first finding of the first cause.
    pub fn finding(&self) -> &Finding {
        &self.report.causes[0].findings[0]
    }
}

/// The traces that start within a range of Unix seconds.
pub struct Traffic {
    names: Rc<Names>,
    range: Period,
    /// Each with its start.
    traces: Vec<(u64, Rc<[Span]>)>,
    summaries: RefCell<BTreeMap<Vec<Period>, Rc<Summary>>>,
}

impl Traffic {
    pub fn new(names: Rc<Names>, range: Period, traces: Vec<Rc<[Span]>>) -> Self {
        let with_start = |spans: Rc<[Span]>| {
            let start = spans.iter().map(|span| span.start).min()?;
            let is_within = (range.start..range.end).contains(&(start / SECOND));
            is_within.then_some((start, spans))
        };
        Self {
            names,
            range,
            traces: traces.into_iter().filter_map(with_start).collect(),
            summaries: RefCell::default(),
        }
    }

    fn summary(&self, periods: Vec<Period>) -> Rc<Summary> {
        let record = |periods: &Vec<Period>| {
            let mut recorder = self.names.teach(Recorder::default());
            for (id, (start, spans)) in (1_u128..).zip(&self.traces) {
                let has_trace = |one: &Period| (one.start..one.end).contains(&(start / SECOND));
                if periods.iter().any(has_trace) {
                    recorder.add(TraceId(id.to_be_bytes()), spans);
                }
            }
            Rc::new(recorder.finish())
        };
        let mut known = self.summaries.borrow_mut();
        Rc::clone(known.entry(periods).or_insert_with_key(record))
    }

    pub fn timeline(&self) -> [(Summary, Coverage); 1] {
        let mut recorder = (self.names).teach(Recorder::of_timeline(self.range.seconds()));
        let mut read = Vec::new();
        for (start, spans) in &self.traces {
            let has_only_clients = spans.iter().all(|span| span.kind == CLIENT);
            read.clear();
            read.extend(spans.iter().map(|one| for_timeline(one, has_only_clients)));
            recorder.add_to_timeline(*start, &read);
        }
        [(recorder.finish(), Coverage::Traces { rate: 1.0 })]
    }

    pub fn compare(&self, rules: Rules, baseline: Period, observed: Period) -> Answer {
        let [baseline, observed] = [baseline, observed].map(|side| self.summary(vec![side]));
        Answer {
            report: rules.rank(&baseline, &observed, None),
            changes: Vec::new(),
        }
    }

    fn rank(&self, rules: Rules, change: &Change) -> Report {
        let sides = Vec::from_iter(change.sides.iter().map(|side| {
            let mut periods = side.periods.clone();
            if side.is_open {
                periods.last_mut().unwrap().end = self.range.end;
            }
            self.summary(periods)
        }));
        rules.rank(&sides[0], &sides[1], Some(change))
    }

    /// Answers `baseline=auto`, for the change that began `nearest` to a Unix second, or else for the most urgent one.
    pub fn explain(&self, rules: Rules, nearest: Option<u64>) -> Answer {
        let timeline = self.timeline();
        let found = self.confirm(rules, rules.find_changes(&timeline), nearest);
        found.unwrap_or_else(|| Answer {
            report: Report::without_change(&timeline[0].0),
            changes: Vec::new(),
        })
    }

    pub fn confirm(&self, rules: Rules, mut all: Changes, nearest: Option<u64>) -> Option<Answer> {
        let mut confirmed = None;
        for at in all.candidates(nearest) {
            let report = self.rank(rules, &all.0[at]);
            let is_final = all.confirm(at, &report);
            if report.status == Status::Changed && (is_final || confirmed.is_none()) {
                confirmed = Some((at, report));
            }
            if is_final {
                break;
            }
        }
        let (confirmed, mut separated) = (confirmed?, BTreeMap::new());
        for earlier in all.doubtful_occurrences(confirmed.0, &confirmed.1) {
            let report = self.rank(rules, &earlier);
            if report.rules_out_cause_of(&confirmed.1)
                && let Some(at) = all.separate(confirmed.0, &earlier, &report)
            {
                separated.insert(at, report);
            }
        }
        let chosen = match nearest {
            Some(_) => all.candidates(nearest)[0],
            None => all.most_urgent(confirmed.0, &Vec::from_iter(separated.keys().copied())),
        };
        let (at, mut report) = separated.remove_entry(&chosen).unwrap_or(confirmed);
        let changes = all.list(at, &mut report);
        Some(Answer { report, changes })
    }
}
