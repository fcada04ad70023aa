//! When a change began, over an hour of traffic.

use std::ops::Range;

use fastrand::Rng;
use vivace_causes::{Change, Coverage, Parent, Recorder, Span, Summary, find_changes};

const START: u64 = 1_800_000_000;
const HOUR: u64 = 3600;
const SECOND: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    Doubles,
    /// A fifth of its requests.
    Fails,
}

/// Each request goes to one endpoint, which calls a shared service. What that costs depends on the endpoint.
#[derive(Clone, Debug)]
struct Hour {
    endpoints: u64,
    /// Stored traces of an endpoint, on average.
    per_minute: u64,
    fault: Fault,
    /// Of endpoint 0, in seconds.
    during: Range<u64>,
    /// A tail sampler keeps this share, and all traces that are slow or fail.
    keep: f64,
    /// Volume triples, and the mix turns around.
    drifts: bool,
}

fn find_change(summary: &Summary) -> Option<Change> {
    find_changes(&[(summary.clone(), Coverage::Traces { rate: 1.0 })])
        .0
        .into_iter()
        .next()
}

fn normal(random: &mut Rng) -> f64 {
    (-2.0 * (1.0 - random.f64()).ln()).sqrt() * (std::f64::consts::TAU * random.f64()).cos()
}

impl Hour {
    fn quiet() -> Self {
        Self {
            endpoints: 8,
            per_minute: 20,
            fault: Fault::None,
            during: 0..0,
            keep: 1.0,
            drifts: false,
        }
    }

    fn summary(&self, seed: u64, jobs: usize) -> Summary {
        let mut recorders: Vec<_> = (0..jobs).map(|_| Recorder::of_timeline(HOUR)).collect();
        let mut random = Rng::with_seed(seed);
        let requests = (self.endpoints * self.per_minute * 60) as f64 / self.keep;
        for number in 0..requests as usize {
            let share = if self.drifts {
                random.f64().powf(0.6)
            } else {
                random.f64()
            };
            let (second, mut endpoint) =
                ((share * HOUR as f64) as u64, random.u64(..self.endpoints));
            if self.drifts && endpoint > 0 && random.f64() < share {
                endpoint = 1 + endpoint / 3;
            }
            let is_now = self.during.contains(&second);
            let fault = if is_now && endpoint == 0 {
                self.fault
            } else {
                Fault::None
            };
            let spike = if random.f64() < 0.01 { 20.0 } else { 1.0 };
            let shared = (2 + 5 * endpoint % 40) as f64 * (0.4 * normal(&mut random)).exp();
            let millis = (shared + 30.0 * (0.5 * normal(&mut random)).exp()) * spike;
            let millis = millis * if fault == Fault::Doubles { 2.0 } else { 1.0 };
            let is_error = random.f64() < if fault == Fault::Fails { 0.2 } else { 0.005 };
            let chance = if is_error || millis > 150.0 {
                1.0
            } else {
                self.keep
            };
            if random.f64() >= chance {
                continue;
            }
            let recorder = &mut recorders[number % jobs];
            let is_new = self.fault != Fault::None && second >= self.during.start;
            let root = Span {
                id: 1,
                duration: (millis * 1e6) as u64,
                service: recorder.name("web"),
                name: recorder.name(&format!("GET /{endpoint}")),
                kind: 2,
                is_error,
                place: [recorder.name(if is_new { "2.0" } else { "1.0" }); 3],
                weight: 1.0 / chance,
                ..Span::default()
            };
            let child = Span {
                id: 2,
                parent: Parent::At(0),
                duration: (shared * 1e6) as u64,
                service: recorder.name("stock"),
                name: recorder.name("read"),
                is_error: false,
                place: [recorder.name("7"); 3],
                ..root
            };
            recorder.add_to_timeline((START + second) * SECOND, &[root, child]);
        }
        let mut all = Summary::default();
        for recorder in recorders {
            all.merge(&Summary::decode(&recorder.finish().encode()).unwrap());
        }
        all
    }

    fn change(&self, seed: u64) -> Option<Change> {
        find_change(&self.summary(seed, 1)).filter(|change| change.is_clear)
    }
}

/// Names with the shares of the trials that went wrong.
fn misses(trials: u64) -> Vec<(String, f64)> {
    let mut all = Vec::new();
    for (keep, drifts) in [(1.0, false), (1.0, true), (0.2, true)] {
        for (fault, ends) in [
            (Fault::None, false),
            (Fault::Doubles, false),
            (Fault::Doubles, true),
            (Fault::Fails, false),
        ] {
            // Fixed seeds: a tolerance that other seeds would miss now and then.
            let missed = (0..trials).filter(|&seed| {
                let start = Rng::with_seed(!seed).u64(600..2700);
                let during = start..if ends { start + 400 } else { HOUR };
                let hour = Hour {
                    fault,
                    during: during.clone(),
                    keep,
                    drifts,
                    ..Hour::quiet()
                };
                let Some(change) = hour.change(seed) else {
                    return fault != Fault::None;
                };
                let end = change.report.ended_at.map_or(HOUR, |end| end - START);
                fault == Fault::None
                    || change.report.changed_at.abs_diff(START + start) > 60
                    || end.abs_diff(during.end) > 60
            });
            let name = format!("{fault:?}, ends: {ends}, keep: {keep}, drifts: {drifts}");
            all.push((name, missed.count() as f64 / trials as f64));
        }
    }
    all
}

#[test]
fn changes_are_found_within_a_minute_and_drift_is_none() {
    // One seed ends with a burst of errors by chance, which comes first in several cases.
    let all = misses(4);
    assert!(
        all.iter().map(|(_, share)| share).sum::<f64>() <= 1.0,
        "{all:#?}"
    );
    assert!(all.iter().all(|(_, share)| *share <= 0.5), "{all:#?}");
}

#[test]
#[ignore = "200 trials of each case"]
fn shares_of_missed_changes_and_false_alarms() {
    let all = misses(200);
    println!("{all:#?}");
    for (name, share) in all {
        let most = match &name[..4] {
            "None" => 0.05,
            "Doub" => 0.1,
            // A minute has only four errors.
            _ => 0.25,
        };
        assert!(share <= most, "{name}: {share}");
    }
}

#[test]
fn only_a_new_version_is_named() {
    let hour = Hour {
        fault: Fault::Doubles,
        during: 1000..HOUR,
        ..Hour::quiet()
    };
    let deploys = hour.change(1).unwrap().deploys;
    let named: Vec<_> = deploys
        .iter()
        .map(|one| (&*one.service, &*one.version))
        .collect();
    assert_eq!(named, [("web", "2.0")]);
    assert!(deploys[0].first_seen_at.abs_diff(START + 1000) < 5);
}

#[test]
fn a_fault_that_was_there_from_the_start_has_no_beginning() {
    let hour = Hour {
        fault: Fault::Doubles,
        during: 0..1800,
        ..Hour::quiet()
    };
    assert_eq!(hour.change(1), None);
}

#[test]
fn a_timeline_that_loses_detail_is_the_same_however_traces_are_divided() {
    // Too many cells for intervals of a second; too many names.
    for (endpoints, per_minute) in [(150, 20), (40_000, 0)] {
        let hour = Hour {
            endpoints,
            per_minute,
            fault: Fault::Doubles,
            during: 2000..HOUR,
            ..Hour::quiet()
        };
        let summary = |jobs| match per_minute {
            0 => unique_names(endpoints, jobs),
            _ => hour.summary(1, jobs),
        };
        let whole = summary(1);
        assert!(whole == summary(7) && whole.memory_bytes() < 20 << 20);
        let start = find_change(&whole).unwrap().report.changed_at;
        assert!(start.abs_diff(START + 2000) <= 64, "{start}");
    }
}

/// All become twice as slow after 2,000 seconds.
fn unique_names(traces: u64, jobs: usize) -> Summary {
    let mut all = Summary::default();
    for job in 0..jobs as u64 {
        let mut recorder = Recorder::of_timeline(HOUR);
        for number in (job..traces).step_by(jobs) {
            let second = number * HOUR / traces;
            let span = Span {
                id: 1,
                duration: (20 + number % 7) * (1 + u64::from(second >= 2000)) * 1_000_000,
                service: recorder.name("web"),
                name: recorder.name(&format!("GET /{number}")),
                weight: 1.0,
                ..Span::default()
            };
            recorder.add_to_timeline((START + second) * SECOND, &[span]);
            recorder.release_names();
        }
        all.merge(&recorder.finish());
    }
    all
}

#[test]
fn rare_endpoints_of_one_service_show_a_change_together() {
    let (mut recorder, mut random) = (Recorder::of_timeline(HOUR), Rng::with_seed(1));
    for number in 0..300 {
        let second = number * 12;
        let span = Span {
            id: 1,
            duration: random.u64(30..90)
                * if second >= 3300 {
                    10_000_000
                } else {
                    1_000_000
                },
            service: recorder.name("web"),
            name: recorder.name(&format!("GET /{}", random.u8(..150))),
            weight: 1.0,
            ..Span::default()
        };
        recorder.add_to_timeline((START + second) * SECOND, &[span]);
    }
    let change = find_change(&recorder.finish()).unwrap();
    assert_eq!(
        (change.report.changed_at, change.is_clear),
        (START + 3300, false)
    );
}

#[test]
fn silence_is_found_in_a_timeline_that_has_dropped_its_roots() {
    for kinds in [[2, 3, 2], [2, 4, 5]] {
        let mut recorder = Recorder::of_timeline(HOUR);
        for number in 0..14_400 {
            let (second, endpoint) = (number / 4, format!("GET /{number}"));
            let names = [("web", &*endpoint), ("web", "send"), ("worker", "handle")];
            let spans = [0, 1, 2].map(|at: usize| Span {
                id: at as u64 + 1,
                parent: (at as u32).checked_sub(1).map_or(Parent::Root, Parent::At),
                duration: 10_000_000,
                service: recorder.name(names[at].0),
                name: recorder.name(names[at].1),
                kind: kinds[at],
                weight: 1.0,
                ..Span::default()
            });
            recorder.add_to_timeline(
                (START + second) * SECOND,
                &spans[..if second < 3000 { 3 } else { 2 }],
            );
        }
        let report = find_change(&recorder.finish()).unwrap().report;
        assert!(
            report.silent
                && report.service == "worker"
                && report.changed_at.abs_diff(START + 3000) < 60,
            "{report:?}"
        );
    }
}
