//! Reading, checking and writing policy sets.

use serde_json::{Value, json};
use vivace_sampling::{Code, Mode, Policy, PolicySet, Rules};

use crate::support::*;

fn numbered(count: usize, make: impl Fn(usize) -> Value) -> Vec<Value> {
    (0..count)
        .map(|number| named(&format!("p{number}"), make(number)))
        .collect()
}

#[test]
fn each_error_has_its_code_and_path() {
    let one = |policy: Value| set_of(&[policy]);
    let of = |kind, body| one(policy(kind, body));
    let salted = |salt| {
        named(
            salt,
            policy(
                "probabilistic",
                json!({"sampling_percentage": 1, "hash_salt": salt}),
            ),
        )
    };
    let regex = |pattern: &str| {
        of(
            "string_attribute",
            json!({"key": "k", "values": [pattern], "enabled_regex_matching": true}),
        )
    };
    let filters = |from: usize| {
        and(&numbered(20, |number| {
            equals("key", &(from * 20 + number).min(128).to_string())
        }))
    };
    let mut too_many_filters = numbered(6, filters);
    too_many_filters.push(and(&numbered(9, |number| {
        equals("other", &number.to_string())
    })));
    for (document, code, path) in [
        (json!([]), "invalid_value", ""),
        (json!({"polices": []}), "unknown_field", "polices"),
        (
            json!({"decision": {"root_grace": "2s"}}),
            "unknown_field",
            "decision.root_grace",
        ),
        (
            json!({"decision": {"wait": 10}}),
            "invalid_value",
            "decision.wait",
        ),
        (
            json!({"decision": {"wait": "1h"}}),
            "out_of_range",
            "decision.wait",
        ),
        (
            json!({"head": {"percentage": 0}}),
            "out_of_range",
            "head.percentage",
        ),
        (
            json!({"budget": {"kept_spans_per_second": -1}}),
            "out_of_range",
            "budget.kept_spans_per_second",
        ),
        (json!({"randomness": "dice"}), "invalid_value", "randomness"),
        (
            json!({"tail_sampling": {}}),
            "required",
            "tail_sampling.policies",
        ),
        (
            json!({"decision": {"wait": "1s"}, "tail_sampling": {"decision_wait": "2s", "policies": [always()]}}),
            "conflict",
            "tail_sampling.decision_wait",
        ),
        (json!({"policies": [null]}), "required", "policies[0].type"),
        (of("latncy", json!({})), "unknown_type", "policies[0].type"),
        (
            of("always_sample", json!({"a": 1})),
            "unknown_field",
            "policies[0].body.a",
        ),
        (
            one(with(always(), "always_sample", json!({}))),
            "conflict",
            "policies[0].always_sample",
        ),
        (one(named("", always())), "required", "policies[0].name"),
        (
            one(named("_mine", always())),
            "reserved_name",
            "policies[0].name",
        ),
        (
            one(named(&"é".repeat(129), always())),
            "out_of_range",
            "policies[0].name",
        ),
        (
            set_of(&[always(), always()]),
            "duplicate_name",
            "policies[1].name",
        ),
        (
            set_of(&numbered(2, |_| with(always(), "id", "1"))),
            "conflict",
            "policies[1].id",
        ),
        (
            one(with(always(), "expires_at", "tomorrow")),
            "invalid_value",
            "policies[0].expires_at",
        ),
        (
            of("probabilistic", json!({})),
            "required",
            "policies[0].body.sampling_percentage",
        ),
        (
            one(floor(100.5)),
            "out_of_range",
            "policies[0].body.sampling_percentage",
        ),
        (
            set_of(&[salted("a"), salted("b")]),
            "conflict",
            "policies[1].body.hash_salt",
        ),
        (
            one(rate(0)),
            "out_of_range",
            "policies[0].body.spans_per_second",
        ),
        (
            of("latency", json!({"threshold_ms": 1.5})),
            "invalid_value",
            "policies[0].body.threshold_ms",
        ),
        (
            of(
                "latency",
                json!({"threshold_ms": 5, "upper_threshold_ms": 5}),
            ),
            "min_gt_max",
            "policies[0].body.upper_threshold_ms",
        ),
        (
            of("span_count", json!({"min_spans": 5, "max_spans": 4})),
            "min_gt_max",
            "policies[0].body.min_spans",
        ),
        (
            of(
                "numeric_attribute",
                json!({"key": "k", "min_value": 5, "max_value": 4}),
            ),
            "min_gt_max",
            "policies[0].body.min_value",
        ),
        (
            of("numeric_attribute", json!({"key": "k", "min_value": 0})),
            "required",
            "policies[0].body",
        ),
        (
            of("status_code", json!({"status_codes": []})),
            "empty_list",
            "policies[0].body.status_codes",
        ),
        (
            of("status_code", json!({"status_codes": ["FAILED"]})),
            "invalid_value",
            "policies[0].body.status_codes[0]",
        ),
        (
            of(
                "string_attribute",
                json!({"key": "k", "values": vec!["a"; 201]}),
            ),
            "too_many",
            "policies[0].body.values",
        ),
        (regex("(?<=a)"), "bad_regex", "policies[0].body.values[0]"),
        (
            regex(&"a".repeat(1025)),
            "bad_regex",
            "policies[0].body.values[0]",
        ),
        (
            one(traceql("{ name = 1 }")),
            "bad_traceql",
            "policies[0].body.query",
        ),
        (
            one(traceql("{} | rate()")),
            "bad_traceql",
            "policies[0].body.query",
        ),
        (one(ottl("?")), "bad_ottl", "policies[0].body.span[0]"),
        (
            of("ottl_condition", json!({"span": []})),
            "required",
            "policies[0].body",
        ),
        (set_of(&numbered(101, |_| always())), "too_many", "policies"),
        (
            one(and(&vec![always(); 21])),
            "too_many",
            "policies[0].body.and_sub_policy",
        ),
        (
            set_of(&too_many_filters),
            "too_many",
            "policies[6].body.and_sub_policy[8].body",
        ),
        (
            set_of(&numbered(65, |_| rate(1))),
            "too_many",
            "policies[64].body",
        ),
        (
            set_of(&numbered(100, |_| and(&vec![always(); 20]))),
            "too_many",
            "policies[95].body.and_sub_policy[4]",
        ),
        (
            one(not(not(not(not(always()))))),
            "too_deep",
            &format!("policies[0]{}", ".body.not_sub_policy".repeat(4)),
        ),
        (
            one(and(&[dropping(&[always()])])),
            "invalid_value",
            "policies[0].body.and_sub_policy[0].type",
        ),
        (
            one(not(floor(5.0))),
            "fractional_in_drop",
            "policies[0].body.not_sub_policy",
        ),
        (
            one(dropping(&[rate(5)])),
            "fractional_in_drop",
            "policies[0].body.drop_sub_policy",
        ),
        (
            set_of(&[dropping(&[errors()]), with(always(), "mode", "shadow")]),
            "only_drop",
            "policies[0]",
        ),
        (
            one(composite(
                9,
                &[errors(), always()],
                &[("errors", 60), ("always_sample", 41)],
            )),
            "rate_sum_over_100",
            "policies[0].body.rate_allocation",
        ),
        (
            one(composite(9, &[errors()], &[("error", 60)])),
            "unknown_policy_ref",
            "policies[0].body.rate_allocation[0].policy",
        ),
    ] {
        let problem = refusal(&document);
        assert_eq!(
            (problem.code.as_str(), problem.path.as_str()),
            (code, path),
            "{problem}"
        );
    }
}

#[test]
fn all_errors_are_reported_with_the_nearest_word() {
    let slow = json!({"name": "slow", "type": "latency", "latency": {"treshold_ms": 5}});
    let document = json!({"tail_sampling": {"decision_wiat": "1s", "policies": [slow, policy("probablistic", json!({}))]}});
    let problems = PolicySet::from_value(&document).unwrap_err();
    assert_eq!(
        problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
        [
            r#"tail_sampling.decision_wiat: unknown field "decision_wiat"; did you mean "decision_wait"? (unknown_field)"#,
            r#"tail_sampling.policies[1].type: policy "probablistic": unknown type "probablistic"; did you mean "probabilistic"? (unknown_type)"#,
            r#"tail_sampling.policies[0].latency.treshold_ms: policy "slow": unknown field "treshold_ms"; did you mean "threshold_ms"? (unknown_field)"#,
            r#"tail_sampling.policies[0].latency.threshold_ms: policy "slow": a value is required (required)"#,
        ]
    );
}

#[test]
fn warnings_name_what_may_surprise() {
    let limited = with(errors(), "limit", json!({"traces_per_second": 5}));
    let budget = json!({"kept_spans_per_second": 5});
    let undecided = policy("boolean_attribute", json!({"key": "k"}));
    for (document, expected) in [
        (set_of(&[limited.clone(), floor(1.0)]), &[][..]),
        (with(usual(), "budget", budget.clone()), &[]),
        (usual(), &[Code::UnboundedKeep, Code::UnboundedKeep]),
        (set_of(&[limited]), &[Code::NoFloor]),
        (set_of(&[always()]), &[Code::KeepsEverything]),
        (
            json!({"head": {"percentage": 10}}),
            &[Code::HeadLosesErrors],
        ),
        (json!({"budget": budget}), &[Code::NoEffect]),
        (
            set_of(&[with(floor(1.0), "latency", json!({"threshold_ms": 1}))]),
            &[Code::NoEffect],
        ),
        (
            set_of(&[and(&[undecided, floor(1.0)])]),
            &[Code::DefaultUsed, Code::NoFloor],
        ),
    ] {
        assert_eq!(warnings(&document), expected, "{document}");
    }
}

#[test]
fn every_key_of_the_collector_is_accepted() {
    let block = json!({
        "block_on_overflow": true, "decision_cache": {"sampled_cache_size": 1, "non_sampled_cache_size": 1},
        "decision_wait": "1m0.5s", "decision_wait_after_root_received": "1s", "drop_pending_traces_on_shutdown": false,
        "expected_new_traces_per_sec": 10, "maximum_trace_size_bytes": 1000, "num_shards": 4, "num_traces": "80_000",
        "sample_on_first_match": "true", "sampling_strategy": "span-ingest", "tail_storage": "pebble",
        "policies": [{"name": 5, "type": "probabilistic", "probabilistic": {"sampling_percentage": "12.5"}}],
    });
    let document = json!({"tail_sampling": block});
    assert_eq!(warnings(&document), [Code::NoEffect; 3]);
    let mut sampler = Sampler::new(&document);
    assert_eq!(
        (sampler.set.wait.as_millis(), sampler.probability(&[span()])),
        (60_500, 0.125)
    );
}

#[test]
fn a_set_is_written_as_it_was_read() {
    let document = json!({
        "version": 7, "enabled": false, "decision": {"wait": "250ms"}, "head": {"percentage": 12.5}, "late": {"retention": "1h30m0s"},
        "budget": {"kept_spans_per_second": 100, "kept_bytes_per_second": 0.5},
        "randomness": "hash", "annotate": "none", "hash_salt": "salt", "inverted": "veto",
        "policies": [{
            "id": "0b0e", "name": "slow", "type": "latency", "body": {"threshold_ms": "1_000"}, "mode": "shadow",
            "limit": {"traces_per_second": 1, "spans_per_second": 2.5, "bytes_per_second": 3},
            "expires_at": "2030-01-31T12:00:00Z", "labels": {"type": "user", "source_labels": {"a": "b"}},
            "version_created_at": "2026-01-01T00:00:00Z", "version_created_by": "ada", "version_recommendation_id": "r1",
        }],
    });
    let set = PolicySet::from_value(&document).unwrap().set;
    assert_eq!(set.to_value(), document);
    assert_eq!(
        PolicySet::from_value(&json!({})).unwrap().set,
        PolicySet::default()
    );
}

#[test]
fn a_set_that_was_edited_is_checked_again() {
    let mut set = PolicySet::from_value(&set_of(&[floor(1.0)])).unwrap().set;
    set.policies
        .push(Policy::from_value(&inverted(equals("a", "b"))).unwrap());
    assert_eq!(set.check().unwrap_err()[0].code, Code::AmbiguousInvertMatch);
    set.policies[1].id = Some("from the API".to_owned());
    assert_eq!(set.check().unwrap()[0].code, Code::AmbiguousInvertMatch);
    set.policies[1].limit.spans_per_second = f64::NAN;
    assert_eq!(
        set.check().unwrap_err()[0].path,
        "policies[1].limit.spans_per_second"
    );
    assert!(Rules::compile(&set, NOW).is_err());
}

#[test]
fn one_policy_is_checked_on_its_own() {
    assert_eq!(
        Policy::from_value(&floor(-1.0)).unwrap_err()[0].path,
        "body.sampling_percentage"
    );
    assert_eq!(
        Policy::from_value(&with(always(), "mode", false))
            .unwrap()
            .mode,
        Mode::Off
    );
    let expiring = |at: &str| {
        Policy::from_value(&with(always(), "expires_at", at))
            .unwrap()
            .check_expiry(NOW)
    };
    assert_eq!(
        expiring("2020-01-01T00:00:00.5Z").unwrap().code,
        Code::ExpiresInPast
    );
    assert_eq!(expiring("2040-01-01T00:00:00Z"), None);
    assert_eq!(expiring("0001-01-01T00:00:00Z"), None);
}
