//! Late spans beside expiry, restarts and policy changes.

use fastrand::Rng;
use serde_json::json;

use crate::support::Attribute::Text;
use crate::support::Stamp::{Missing, Plain, Weightless};
use crate::support::*;

#[test]
fn a_keep_outlasts_its_retention_while_a_span_of_its_trace_waits() {
    // The first record leaves the recent store at 300 s, while the second one waits.
    let spans = [span(UNLUCKY, 0).failed(), span(UNLUCKY, 295_000)];
    let document = with(set_of(&[errors()]), "late", json!({"retention": "1m"}));
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &waiting(30_000, document));
    assert_eq!(driver.finish().stamps(2), [Stamp::th("0"); 2]);
}

#[test]
fn a_keep_lasts_for_its_retention_after_the_last_span_also_over_restarts() {
    let minutes = [0, 100, 200, 400];
    let spans = minutes.map(|minute| span(UNLUCKY, minute * 60_000).failed_if(minute == 0));
    let log = Log::of(&spans);
    for restarts in [false, true] {
        let mut driver = Driver::new(&log, &set_of(&[errors()]));
        for minute in (10..400).step_by(10) {
            driver.run_until(minute * 60_000);
            if restarts {
                driver.restart();
            }
        }
        let kept = Stamp::th("0");
        assert_eq!(driver.finish().stamps(4), [kept, kept, kept, Missing]);
    }
}

#[test]
fn a_late_error_brings_back_a_trace_that_was_dropped_before_a_restart() {
    let log = Log::of(&[span(UNLUCKY, 0), span(UNLUCKY, 60_000).failed()]);
    for crash in [
        Crash::BeforeLogging,
        Crash::Forwarding(0),
        Crash::Forwarding(1),
    ] {
        let mut driver = Driver::new(&log, &usual());
        driver.run_until(30_000).restart();
        driver.crash = Some(crash);
        assert_eq!(driver.finish().stamps(2), [Weightless, Stamp::th("0")]);
        assert_eq!(driver.crash, None);
    }
}

#[test]
fn a_logged_step_is_forwarded_as_it_was_decided_whatever_the_policies_are_by_then() {
    let log = Log::of(&[span(LUCKY, 0), span(LUCKY, 60_000)]);
    let mut driver = Driver::new(&log, &set_of(&[floor(5.0)]));
    driver.run_until(11_000).forwarded.clear();
    driver.change_policies(TENANT, Some(&set_of(&[errors()])));
    driver.restart();
    assert_eq!(driver.finish().stamps(2), [Stamp::th("f333"); 2]);
}

#[test]
fn new_policies_decide_waiting_traces_and_late_spans_and_leave_the_others() {
    let blue = |id, at| span(id, at).with("team", Text("blue"));
    let spans = [
        blue(id(1), 0),
        blue(id(1), 40_000),
        blue(id(2), 15_000),
        span(id(3), 15_000).failed(),
        blue(id(4), 0),
    ];
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[errors()]));
    // Two changes in a row.
    driver
        .run_until(20_000)
        .change_policies(TENANT, Some(&usual()));
    driver.change_policies(TENANT, Some(&set_of(&[equals("team", "blue")])));
    let kept = Stamp::th("0");
    assert_eq!(
        driver.finish().stamps(5),
        [kept, kept, kept, Missing, Missing]
    );
}

#[test]
fn without_policies_the_waiting_records_are_forwarded_whole_at_once() {
    let log = Log::of(&[span(UNLUCKY, 0)]);
    let mut driver = Driver::new(&log, &waiting(600_000, usual()));
    driver.run_until(1000).change_policies(TENANT, None);
    assert_eq!(driver.run_until(1200).stamps(1), [Plain]);
}

#[test]
fn late_spans_do_not_count_against_the_limits_of_later_policies() {
    let random = &mut Rng::with_seed(1);
    let mut spans = vec![
        span(LUCKY, 0).failed(),
        span(UNLUCKY, 30_000).with("team", Text("blue")),
    ];
    spans.extend(std::iter::repeat_n(span(LUCKY, 400_000), 5000));
    spans.extend(
        (0..100).map(|number| {
            span(random_id(random), 401_000 + number * 1000).with("team", Text("blue"))
        }),
    );
    let limited = |policy| set_of(&[with(policy, "limit", json!({"spans_per_second": 2}))]);
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &limited(errors()));
    driver
        .run_until(20_000)
        .change_policies(TENANT, Some(&limited(equals("team", "blue"))));
    let stamps = driver.finish().stamps(spans.len());
    assert!(stamps.iter().all(|stamp| *stamp == Stamp::th("0")));
}

#[test]
fn late_spans_count_against_their_limit_after_a_restart_too() {
    let random = &mut Rng::with_seed(1);
    let mut spans: Vec<Span> = (0..100)
        .map(|number| span(random_id(random), 62_000 + number * 1000))
        .collect();
    spans.push(span(LUCKY, 0));
    spans.extend(std::iter::repeat_n(span(LUCKY, 60_000), 5000));
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[rate(2)]));
    driver.run_until(20_000).restart();
    let stamps = driver.finish().stamps(spans.len());
    assert!(stamps[100..].iter().all(|stamp| *stamp == Stamp::th("0")));
    // They would fit into the limit, but it is in debt.
    assert!(!stamps[..100].contains(&Stamp::th("0")));
}

#[test]
fn a_late_error_brings_back_nothing_from_below_a_raised_floor_also_after_a_restart() {
    let log = Log::of(&[
        span(UNLUCKY, 0),
        span(UNLUCKY, 15_000),
        span(UNLUCKY, 60_000).failed(),
    ]);
    for restarts in [false, true] {
        let mut driver = Driver::new(&log, &set_of(&[errors()]));
        // The second record waits, and stays.
        driver.run_until(20_000).sampler.forget_before(2);
        assert_eq!(driver.sampler.floor(), 1);
        driver.run_until(30_000);
        if restarts {
            driver.restart();
        }
        let kept = Stamp::th("0");
        let earlier = if restarts { Weightless } else { kept };
        assert_eq!(driver.finish().stamps(3), [Missing, earlier, kept]);
    }
}

#[test]
fn earlier_spans_get_the_weight_of_a_trace_that_had_no_chance_before() {
    let log = Log::of(&[span(UNLUCKY, 0), span(UNLUCKY, 60_000).failed()]);
    for crash in [None, Some(Crash::Forwarding(0)), Some(Crash::Forwarding(1))] {
        let mut driver = Driver::new(&log, &set_of(&[errors()]));
        driver.run_until(30_000).crash = crash;
        assert_eq!(driver.finish().stamps(2), [Stamp::th("0"); 2]);
    }
}

#[test]
fn only_the_first_chance_of_a_trace_weights_its_earlier_spans() {
    let spans = [LUCKY, UNLUCKY].map(|id| [span(id, 0), span(id, 40_000).failed()]);
    let blue = span(UNLUCKY, 80_000).with("team", Text("blue"));
    let spans = [spans.as_flattened(), &[blue]].concat();
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[equals("team", "blue")]));
    let some_errors = and(&[errors(), floor(5.0)]);
    let set = set_of(&[equals("team", "blue"), some_errors]);
    driver.run_until(20_000).change_policies(TENANT, Some(&set));
    let (one_of_20, certain) = (Stamp::th("f333"), Stamp::th("0"));
    // The lucky trace already stands for the first two spans of the other.
    assert_eq!(
        driver.finish().stamps(5),
        [one_of_20, one_of_20, Weightless, Weightless, certain]
    );
}

#[test]
fn a_chance_from_before_a_restart_is_not_taken_for_none() {
    let blue = span(UNLUCKY, 80_000).with("team", Text("blue"));
    let log = Log::of(&[span(UNLUCKY, 0), span(UNLUCKY, 40_000), blue]);
    let mut driver = Driver::new(&log, &set_of(&[floor(5.0)]));
    let set = set_of(&[equals("team", "blue")]);
    driver.run_until(20_000).change_policies(TENANT, Some(&set));
    driver.restart();
    assert_eq!(
        driver.finish().stamps(3),
        [Weightless, Weightless, Stamp::th("0")]
    );
}
