//! The answers of the decisions API.

use serde_json::{Value, json};
use vivace_model::TraceId;
use vivace_sampler::{ActiveSet, ExplainedDecision};
use vivace_sampling::PolicySet;

use crate::support::*;

fn explain(driver: &Driver<'_>, id: TraceId) -> Option<Value> {
    Some(driver.sampler.explain(TENANT, id)?.to_json(id))
}

/// Of a trace whose spans are `(count, duration, has an error)`, with more fields.
fn voted(id: TraceId, (spans, millis, has_failed): (u32, f64, bool), more: Value) -> Option<Value> {
    let vote = |name, kind, vote: f64| json!({"name": name, "type": kind, "mode": "enforce", "action": "keep", "vote": vote});
    let id = format!("{:032x}", u128::from_be_bytes(id.0));
    let mut all = json!({
        "trace_id": id,
        "policy_set_version": 1,
        "probability_before_limits": if has_failed { 1.0 } else { 0.25 },
        "randomness": id[18..],
        "randomness_source": "trace_id",
        "spans": spans,
        "duration_ms": millis,
        "votes": [vote("errors", "status_code", f64::from(has_failed)), vote("floor", "probabilistic", 0.25)],
    });
    all.as_object_mut()?.extend(more.as_object()?.clone());
    Some(all)
}

#[test]
fn a_decision_is_explained_while_anything_is_known_of_it() {
    let (kept, dropped, revised) = (id(0xff << 48), id(1), id(2));
    let log = Log::of(&[
        span(kept, 0),
        span(dropped, 0),
        span(revised, 0),
        span(revised, 30_000).failed(),
    ]);
    let mut driver = Driver::new(
        &log,
        &with(set_of(&[errors(), floor(25.0)]), "randomness", "trace_id"),
    );
    let healthy = (1, 0.0, false);

    driver.run_until(9000);
    assert_eq!(
        explain(&driver, kept),
        voted(kept, healthy, json!({"decision": "undecided"}))
    );
    assert_eq!(explain(&driver, id(3)), None);
    assert_eq!(driver.sampler.explain("other", kept), None);

    driver.run_until(20_000);
    let at_floor =
        json!({"decided_at": "2027-01-15T08:00:10Z", "threshold": "c", "probability": 0.25});
    let keep = with(
        with(at_floor.clone(), "decision", "keep"),
        "policy",
        "floor",
    );
    let drop = with(at_floor, "decision", "drop");
    assert_eq!(explain(&driver, kept), voted(kept, healthy, keep.clone()));
    assert_eq!(
        explain(&driver, dropped),
        voted(dropped, healthy, drop.clone())
    );
    assert_eq!(explain(&driver, revised), voted(revised, healthy, drop));

    driver.run_until(50_000);
    let brought_back = json!({"decision": "keep", "decided_at": "2027-01-15T08:00:40Z", "policy": "errors", "threshold": "0", "probability": 1.0});
    let brought_back = voted(revised, (2, 30_000.0, true), brought_back);
    assert_eq!(explain(&driver, revised), brought_back);

    // Drops are not logged, so their time and probability are gone.
    driver.restart();
    driver.run_until(60_000);
    assert_eq!(explain(&driver, kept), voted(kept, healthy, keep.clone()));
    assert_eq!(explain(&driver, revised), brought_back);
    assert_eq!(
        explain(&driver, dropped),
        voted(dropped, healthy, json!({"decision": "drop"}))
    );

    // The decision stays, and the votes are those of the new policies.
    driver.change_policies(TENANT, Some(&usual()));
    let changed = explain(&driver, kept).unwrap();
    assert_eq!(changed["threshold"], "c");
    assert_eq!(changed["votes"][1]["name"], "latency");
    assert_eq!(explain(&driver, dropped).unwrap()["decision"], "drop");

    // The votes and the drop go with the recent records.
    let bare = Some(with(
        with(keep, "trace_id", "000000000000000000ff000000000000"),
        "policy_set_version",
        1,
    ));
    driver.run_until(400_000);
    assert_eq!(
        (explain(&driver, kept), explain(&driver, dropped)),
        (bare, None)
    );
    assert_eq!(explain(driver.run_until(7_300_000), kept), None);
}

#[test]
fn a_trace_that_is_not_read_yet_is_undecided() {
    let expected = json!({"trace_id": "b24891917b121dc54e5a3a26d18a669a", "decision": "undecided"});
    assert_eq!(ExplainedDecision::UNDECIDED.to_json(LUCKY), expected);
}

#[test]
fn a_new_version_of_equal_policies_is_named_and_changes_nothing_else() {
    let log = Log::of(&[span(UNLUCKY, 0), span(UNLUCKY, 30_000).failed()]);
    let mut driver = Driver::new(&log, &usual());
    let set = &PolicySet::from_value(&usual()).unwrap().set;
    let active = ActiveSet {
        set,
        version: 9,
        fingerprint: 1,
        now: START / SECOND,
    };
    driver
        .run_until(20_000)
        .sampler
        .set_policies(TENANT, Some(active));
    let decision = explain(driver.finish(), UNLUCKY).unwrap();
    assert_eq!(
        (&decision["decision"], &decision["policy_set_version"]),
        (&json!("keep"), &json!(9))
    );
}
