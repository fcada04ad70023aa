//! The rules of recommendations on a small shop. What is applied must end the rule that proposed it.

use serde_json::{Value, json};
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId};
use vivace_pause::{block_on, never};
use vivace_sampler::{Layout, Preview, PreviewReport, Recommendation, TraceArrival, recommend};
use vivace_sampling::{Policy, PolicySet};
use vivace_testkit::span_row;

use crate::support::*;

const NOW: u64 = START / SECOND;
/// It needs quoting.
const CART: &str = "cart \"eu\\1\"";

/// Of 100 traces, 20 are probes, 2 fail, and 1 has a rare operation. `web` takes up to 100 ms, the cart up to 1 s; one trace in 1,000 takes a minute.
fn shop(traces: u64) -> (SpanBatch, Vec<TraceArrival>) {
    let (mut random, mut builder) = (fastrand::Rng::with_seed(1), SpanBatchBuilder::new());
    let mut arrivals = Vec::new();
    for number in 0..traces {
        let (service, name, route, millis) = match number % 100 {
            0..10 => ("web", "GET /healthz".to_owned(), None, 1),
            10..20 => (CART, "GET".to_owned(), Some("/actuator/health"), 1),
            20 => ("web", format!("job-{}", number / 100 % 20), None, 1),
            21..60 => ("web", "GET".to_owned(), Some("/home"), random.u64(..100)),
            _ => (CART, "POST /cart".to_owned(), None, random.u64(..1000)),
        };
        let mut attribute = |owner, key, text| {
            let (key, text) = (builder.intern(key), builder.intern(text));
            builder.attribute(owner, key, vivace_model::Value::string(text));
        };
        attribute(Owner::Resource, "service.name", service);
        let resource = builder.resource(0, StringId(0), &[]).unwrap();
        let scope = builder.scope(StringId(0), StringId(0), 0, StringId(0));
        if let Some(route) = route {
            let (key, text) = (builder.intern("http.route"), builder.intern(route));
            builder.attribute(Owner::Span, key, vivace_model::Value::string(text));
        }
        let id = random_id(&mut random);
        let row = SpanRow {
            name: builder.intern(&name),
            kind: 2,
            status_code: if number % 50 == 5 { 2 } else { 0 },
            start_unix_nano: START,
            end_unix_nano: START + if number % 1000 == 30 { 60_000 } else { millis } * MILLI,
            ..span_row(id, SpanId([1; 8]), resource, scope.unwrap())
        };
        builder.end_span(row).unwrap();
        arrivals.push(TraceArrival {
            id,
            second: NOW + number / 100,
            partition: 0,
            is_anomalous: false,
            bytes: None,
        });
    }
    (builder.finish().unwrap(), arrivals)
}

fn set(policies: &[Value]) -> PolicySet {
    let with_id = |policy: &Value| with(policy.clone(), "id", policy["name"].clone());
    let policies = Vec::from_iter(policies.iter().map(with_id));
    PolicySet::from_value(&set_of(&policies)).unwrap().set
}

fn preview(set: &PolicySet, traces: u64) -> PreviewReport {
    let (mut preview, (batch, arrivals)) =
        (Preview::new(set, set, NOW, 10_000).unwrap(), shop(traces));
    block_on(preview.add(&[batch], &arrivals, never));
    let layout = Layout {
        partitions: 1,
        samplers: 1,
    };
    block_on(preview.finish(0, layout, never))
}

fn advice(set: &PolicySet, seconds: f64) -> Vec<Recommendation> {
    recommend(set, &preview(set, 5000), seconds, NOW)
}

fn applied(set: &PolicySet, recommendation: &Recommendation) -> PolicySet {
    let mut set = set.clone();
    for document in &recommendation.policies {
        let policy = Policy::from_value(document).unwrap();
        (set.policies).retain(|old| policy.id.is_none() || old.id != policy.id);
        set.policies.push(policy);
    }
    set
}

#[track_caller]
fn assert_rules(set: &PolicySet, seconds: f64, expected: &[&str]) -> Vec<Recommendation> {
    let all = advice(set, seconds);
    assert_eq!(Vec::from_iter(all.iter().map(|one| one.rule)), expected);
    for one in &all {
        let after = advice(&applied(set, one), seconds);
        assert!(after.iter().all(|other| other.rule != one.rule), "{one:?}");
    }
    all
}

#[test]
fn a_first_set_fits_the_traffic_and_leaves_nothing_to_recommend() {
    let empty = PolicySet::default();
    let first = assert_rules(&empty, 50.0, &["first_set"]).remove(0);
    assert!(
        first
            .message
            .contains("100.0 traces a second, 2.0% of them"),
        "{}",
        first.message
    );
    let set = applied(&empty, &first);
    assert_rules(&set, 50.0, &[]);
    let report = preview(&set, 5000);
    let alone = |name: &str| {
        let own = report.policies.iter().find(|own| own.name == name);
        own.unwrap().alone.traces.value
    };
    // Probes that fail are kept.
    assert_eq!(
        [alone("errors"), alone("slow"), alone("probes")],
        [100.0, 5.0, 950.0]
    );
    assert_within(report.keep_rate.traces.value, 0.05, 0.4);

    let blind = recommend(&empty, &preview(&empty, 3), 1.0, NOW);
    assert_eq!(blind[0].policies, vivace_sampling::default_policies(5.0));
    let disabled = PolicySet {
        enabled: false,
        ..empty
    };
    assert_rules(&disabled, 50.0, &[]);
}

#[test]
fn each_gap_of_a_set_has_its_rule() {
    let all = assert_rules(
        &set(&[named("errors", floor(5.0))]),
        50.0,
        &["diversity", "slow", "probes", "errors"],
    );
    assert_eq!(all[3].policies[0]["name"], "errors-2");
    let query = all[1].policies[0]["body"]["query"].as_str().unwrap();
    assert!(
        query.ends_with(r#"{ trace:rootService = "web" && trace:duration > 150ms }"#),
        "{query}"
    );
    assert_rules(
        &set(&[errors(), slower_than(2000)]),
        50.0,
        &["diversity", "probes", "floor"],
    );
    assert_rules(&set(&[always()]), 50.0, &["probes"]);
    assert_rules(&set(&[with(floor(5.0), "mode", "shadow")]), 50.0, &[]);
}

#[test]
fn a_set_that_keeps_too_much_is_lowered() {
    let generous = set(&[errors(), slower_than(2000), floor(95.0)]);
    assert_rules(&generous, 50.0, &["probes"]);
    let lower = assert_rules(&generous, 1.0, &["probes", "volume"]).remove(1);
    assert_eq!(
        lower.policies[0]["body"],
        json!({"sampling_percentage": 3.0})
    );

    let dominated = set(&[errors(), slower_than(200), floor(1.0)]);
    let limit = assert_rules(&dominated, 50.0, &["diversity", "probes", "limit"]).remove(2);
    assert_eq!(limit.policies[0]["id"], "latency");
    assert!(
        preview(&applied(&dominated, &limit), 5000)
            .keep_rate
            .traces
            .value
            < 0.12
    );
}
