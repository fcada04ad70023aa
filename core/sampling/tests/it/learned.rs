//! The documents of learned policies, and how their votes join the others.

use std::time::Duration;

use serde_json::{Value, json};
use vivace_sampling::{Ballot, Candidate, Learner, Limiter, PolicySet, Rules};

use crate::support::*;

fn diversity() -> Value {
    policy("diversity", json!({}))
}

fn volumetric(percentage: f64) -> Value {
    policy("volumetric", json!({"sampling_percentage": percentage}))
}

#[test]
fn keep_adds_the_policies_whose_names_are_free() {
    for keep in [json!("5%"), json!("5 %"), json!(5)] {
        let checked = PolicySet::from_value(&json!({"keep": keep})).unwrap();
        assert_eq!(checked.warnings, []);
        let set = checked.set;
        assert_eq!(set.policies[3].body, json!({"sampling_percentage": 5}));
        assert_eq!(PolicySet::from_value(&set.to_value()).unwrap().set, set);
    }
    let own = with(set_of(&[named("errors", always())]), "keep", "0.5%");
    let policies = PolicySet::from_value(&own).unwrap().set.policies;
    let kinds: Vec<&str> = policies.iter().map(|one| &*one.kind).collect();
    assert_eq!(
        kinds,
        ["always_sample", "anomaly", "diversity", "volumetric"]
    );
}

#[test]
fn keep_hashes_trace_ids_unless_the_set_chooses_its_randomness() {
    let block = json!({"policies": [{"name": "all", "type": "always_sample"}]});
    for (key, value, expected) in [
        ("enabled", json!(true), "hash"),
        ("randomness", json!("auto"), "auto"),
        ("randomness", json!("trace_id"), "trace_id"),
        ("hash_salt", json!("pepper"), "auto"),
        ("tail_sampling", block, "auto"),
    ] {
        let checked = PolicySet::from_value(&json!({"keep": "5%", key: value})).unwrap();
        assert_eq!(checked.set.to_value()["randomness"], expected, "{key}");
    }
}

#[test]
fn each_error_has_its_code_and_path() {
    let of = |kind, body| set_of(&[policy(kind, body)]);
    let anomaly = |word| named(word, policy("anomaly", json!({"sensitivity": word})));
    let many: Vec<_> = (0..17)
        .map(|at| named(&at.to_string(), diversity()))
        .collect();
    let composite = json!({"max_total_spans_per_second": 1, "composite_sub_policy": [diversity()]});
    let over = with(always(), "limit", json!({"percentage": 101}));
    for (document, code, path) in [
        (json!({"keep": 0.05}), "out_of_range", "keep"),
        (json!({"keep": "0%"}), "out_of_range", "keep"),
        (json!({"keep": "NaN%"}), "out_of_range", "keep"),
        (json!({"keep": "most"}), "invalid_value", "keep"),
        (set_of(&[over]), "out_of_range", "limit.percentage"),
        (
            of("volumetric", json!({})),
            "required",
            "sampling_percentage",
        ),
        (
            set_of(&[volumetric(0.0)]),
            "out_of_range",
            "sampling_percentage",
        ),
        (
            of("diversity", json!({"window": "0s"})),
            "out_of_range",
            "window",
        ),
        (
            of("diversity", json!({"per_key": 0})),
            "out_of_range",
            "per_key",
        ),
        (
            of("diversity", json!({"max_keys": 1.5})),
            "invalid_value",
            "max_keys",
        ),
        (
            of("diversity", json!({"level": "all"})),
            "invalid_value",
            "level",
        ),
        (
            set_of(&[anomaly("low"), anomaly("high")]),
            "conflict",
            "sensitivity",
        ),
        (
            set_of(&[and(&[diversity(), volumetric(1.0)])]),
            "conflict",
            "and_sub_policy[1]",
        ),
        (
            of("not", json!({"not_sub_policy": diversity()})),
            "fractional_in_drop",
            "not_sub_policy",
        ),
        (
            of("drop", json!({"drop_sub_policy": [volumetric(1.0)]})),
            "fractional_in_drop",
            "drop_sub_policy",
        ),
        (
            of("composite", composite),
            "invalid_value",
            "composite_sub_policy[0]",
        ),
        (set_of(&many), "too_many", "policies[16]"),
    ] {
        let problems = PolicySet::from_value(&document).unwrap_err();
        let found = (problems.len(), problems[0].code.to_string());
        assert_eq!(found, (1, code.to_owned()), "{document}: {problems:?}");
        assert!(problems[0].path.ends_with(path), "{problems:?}");
    }
}

/// Votes 0.2 and then 0.4, and notes what it was asked.
#[derive(Default)]
struct Scripted(Vec<(usize, usize, f64)>);

impl Learner for Scripted {
    fn vote(&mut self, position: usize, ballots: &mut [Ballot]) {
        for ballot in ballots {
            self.0.push((position, ballot.candidate, ballot.others));
            ballot.vote = [0.2, 0.4][position];
        }
    }
}

#[test]
fn a_learner_is_asked_last_and_sees_the_votes_before_its_own() {
    let failed = named("a", and(&[errors(), volumetric(50.0)]));
    let mut sampler = Sampler::new(&set_of(&[failed, diversity(), floor(10.0)]));
    let candidates = [span(), span().failed()].map(|span| Candidate {
        id: C,
        summary: sampler.summary(&[span]),
    });
    let (rules, mut learner, mut verdicts) = (&sampler.rules, Scripted::default(), Vec::new());
    let limiter = &mut Limiter::new(rules, 1.0);
    rules.decide_with(
        limiter,
        Duration::ZERO,
        &candidates,
        &mut learner,
        &mut verdicts,
    );
    assert_eq!(learner.0, [(0, 0, 0.1), (0, 1, 0.1), (1, 1, 0.2)]);
    let winners = |verdicts: &[vivace_sampling::Verdict]| [verdicts[0].policy, verdicts[1].policy];
    assert_eq!(winners(&verdicts), [1, 0]);
    // Without one, `volumetric` is a plain percentage.
    rules.decide(limiter, Duration::ZERO, &candidates, &mut verdicts);
    assert_eq!((winners(&verdicts), verdicts[1].chance), ([2, 0], 0.5));
}

#[test]
fn every_trace_has_a_chance_only_with_a_floor_and_without_drops() {
    let may_keep_any = |document: Value| {
        let set = PolicySet::from_value(&document).unwrap().set;
        Rules::compile(&set, 0).unwrap().may_keep_any_trace()
    };
    assert!(may_keep_any(json!({"keep": "5%"})));
    assert!(may_keep_any(set_of(&[errors(), floor(1.0)])));
    for policies in [
        vec![errors()],
        vec![diversity()],
        vec![and(&[errors(), floor(1.0)])],
        vec![errors(), with(floor(1.0), "mode", "shadow")],
        vec![floor(1.0), dropping(&[errors()])],
    ] {
        assert!(!may_keep_any(set_of(&policies)), "{policies:?}");
    }
}
