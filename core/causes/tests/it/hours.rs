//! Several changes in a noisy hour: which comes first, against what, and which are minor.

use std::ops::Range;

use fastrand::Rng;
use vivace_causes::FindingType;

use crate::noisy::{Effect, Event, Hour, MAILER, QUEUE, SERVICES, START};

fn event(service: usize, seconds: Range<f64>, effect: Effect) -> Event {
    Event {
        service,
        seconds,
        effect,
    }
}

fn cause_of(service: usize, effect: Effect) -> &'static str {
    if matches!(effect, Effect::Backlog(_)) {
        QUEUE
    } else {
        SERVICES[service]
    }
}

/// Three to six faults of three minutes, which may overlap. The first of them is the one that lasts.
fn several_faults(random: &mut Rng) -> Vec<Event> {
    let fault = |number| {
        let start = if number == 0 {
            3420.0
        } else {
            120.0 + 3120.0 * random.f64()
        };
        let effect = match random.u8(..3) {
            0 => Effect::Fails(0.1 + 0.3 * random.f64()),
            _ => Effect::Slower(2.0 * 5.0_f64.powf(random.f64())),
        };
        event(random.usize(..8), start..start + 180.0, effect)
    };
    let mut all: Vec<_> = (0..6).map(fault).collect();
    all.truncate(random.usize(3..=6));
    all
}

/// Returns the wrong answers for several faults, for none, and for a slow queue.
fn misses(seeds: Range<u64>) -> [Vec<String>; 3] {
    let cases: [fn(&mut Rng) -> Vec<Event>; 3] = [
        several_faults,
        |_| Vec::new(),
        |random| {
            vec![event(
                MAILER,
                3420.0 - 600.0 * random.f64()..3600.0,
                Effect::Backlog(0.02 + 0.3 * random.f64()),
            )]
        },
    ];
    cases.map(|case| {
        let miss = |seed: u64| {
            let faults = case(&mut Rng::with_seed(!seed));
            let answer = Hour::new(seed, faults.clone()).explain(None);
            let is_right = match (faults.first(), &answer) {
                (fault, None) => fault.is_none(),
                (None, Some((_, changes))) => changes.iter().all(|change| change.minor),
                (Some(fault), Some((report, changes))) => {
                    report.causes[0].service == cause_of(fault.service, fault.effect)
                        && changes[0].ended_at.is_none()
                }
            };
            let told = answer.map(|(report, changes)| {
                (
                    report.message,
                    Vec::from_iter(changes.into_iter().map(|change| change.message)),
                )
            });
            (!is_right).then(|| format!("seed {seed}, {:?}: {told:#?}", faults.first()))
        };
        seeds.clone().filter_map(miss).collect()
    })
}

#[test]
fn the_lasting_fault_comes_first_and_noise_is_minor() {
    let all = misses(0..3).concat();
    assert!(all.len() <= 1, "{}", all.join("\n"));
}

#[test]
#[ignore = "200 hours of each case"]
fn shares_of_wrong_answers_in_noisy_hours() {
    let all = misses(10_000..10_200);
    let counts = all.each_ref().map(Vec::len);
    println!(
        "{}\nwrong of 200, with several faults, none, and a slow queue: {counts:?}",
        all.concat().join("\n")
    );
    assert!(counts[0] <= 20 && counts[1] <= 10 && counts[2] <= 20);
}

#[test]
fn lasting_changes_are_ordered_by_harm_and_each_is_ranked_without_the_others() {
    let faults = [
        (2, 2700.0, Effect::Slower(6.0)),
        (MAILER, 3300.0, Effect::Backlog(0.2)),
        (6, 3000.0, Effect::Fails(0.3)),
    ];
    let hour = Hour::new(
        1,
        faults
            .map(|(service, start, effect)| event(service, start..3600.0, effect))
            .into(),
    );
    let (_, changes) = hour.explain(None).unwrap();
    let major: Vec<_> = changes.iter().filter(|change| !change.minor).collect();
    assert_eq!(
        major.len(),
        3,
        "{:#?}",
        Vec::from_iter(changes.iter().map(|change| &change.message))
    );
    for (change, (service, start, effect)) in major.into_iter().rev().zip(faults) {
        assert!(
            change.service == SERVICES[service]
                && change.changed_at.abs_diff(START + start as u64) < 30
                && change.ended_at.is_none(),
            "{change:?}"
        );
        let (report, _) = hour.explain(Some(change.changed_at)).unwrap();
        assert_eq!(report.causes[0].service, cause_of(service, effect));
        assert!(
            report.causes[1..]
                .iter()
                .all(|other| other.score < report.causes[0].score / 3.0),
            "{report:?}"
        );
    }
}

#[test]
fn a_fault_that_comes_back_recurs_and_is_not_in_its_own_baseline() {
    let faults = [600.0..900.0, 1200.0..1800.0, 3420.0..3600.0]
        .map(|seconds| event(2, seconds, Effect::Slower(20.0)));
    let (report, changes) = Hour::new(2, faults.into()).explain(None).unwrap();
    assert!(
        report
            .message
            .contains("It still lasts. It recurs: 3 times"),
        "{}",
        report.message
    );
    assert!(
        changes[0].changed_at.abs_diff(START + 3420) < 30
            && changes[0].earlier[0].start.abs_diff(START + 600) < 30
    );
    assert!(report.causes[0].findings[0].baseline < 0.05, "{report:?}");
}

#[test]
fn a_slow_consumer_comes_before_its_backlog() {
    let faults = [Effect::Slower(5.0), Effect::Backlog(0.3)]
        .map(|effect| event(MAILER, 3000.0..3600.0, effect));
    let (report, _) = Hour::new(3, faults.into()).explain(None).unwrap();
    let order: Vec<_> = report
        .causes
        .iter()
        .map(|cause| (&*cause.service, cause.findings[0].r#type))
        .collect();
    assert!(
        order.starts_with(&[
            ("mailer", FindingType::SelfTime),
            (QUEUE, FindingType::QueueTime)
        ]),
        "{}",
        report.message
    );
}

#[test]
fn a_crash_loop_is_one_lasting_change() {
    for effect in [Effect::Slower(30.0), Effect::Fails(1.0)] {
        let faults = (50..60).map(|minute| {
            event(
                3,
                f64::from(60 * minute)..f64::from(60 * minute + 20),
                effect,
            )
        });
        let (report, changes) = Hour::new(4, faults.collect()).explain(None).unwrap();
        assert!(
            report.causes[0].service == "stock"
                && !report.minor
                && changes[0].ended_at.is_none()
                && changes[0].changed_at.abs_diff(START + 3000) < 90,
            "{:#?}",
            Vec::from_iter(changes.iter().map(|change| &change.message))
        );
    }
}
