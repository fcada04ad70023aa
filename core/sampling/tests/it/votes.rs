//! How votes combine, and what modes, expiry and errors do to them.

use serde_json::json;
use vivace_sampling::{Code, Mode, NO_POLICY, Threshold};

use crate::support::*;

#[test]
fn a_union_is_the_highest_vote_and_and_the_lowest() {
    let (tenth, half) = (floor(10.0), named("half", floor(50.0)));
    assert_eq!(
        Sampler::of(&[tenth.clone(), half.clone()]).probability(&[span()]),
        0.5
    );
    assert_eq!(
        Sampler::of(&[and(&[tenth, half])]).probability(&[span()]),
        0.1
    );
}

#[test]
fn what_a_lower_percentage_keeps_a_higher_one_keeps_too() {
    for randomness in ["auto", "trace_id", "hash"] {
        let mut lower = Vec::new();
        for percentage in [0.01, 1.0, 5.0, 60.0] {
            let mut sampler = Sampler::new(&with(
                set_of(&[floor(percentage)]),
                "randomness",
                randomness,
            ));
            let verdicts = sampler.many(1_000_000, &[span()]);
            assert_about(kept(&verdicts), 1_000_000, percentage / 100.0);
            assert!(lower.iter().all(|&number: &usize| verdicts[number].kept));
            lower = (0..verdicts.len())
                .filter(|number| verdicts[*number].kept)
                .collect();
        }
    }
}

#[test]
fn a_salt_is_that_of_the_whole_set() {
    let outcome = |document| Sampler::new(&document).many(200, &[span()]);
    let salted = policy(
        "probabilistic",
        json!({"sampling_percentage": 50, "hash_salt": "x"}),
    );
    let plain = outcome(set_of(&[floor(50.0)]));
    let of_policy = outcome(set_of(std::slice::from_ref(&salted)));
    assert_ne!(plain, of_policy);
    assert_eq!(
        of_policy,
        outcome(with(set_of(&[floor(50.0)]), "hash_salt", "x"))
    );
    assert_eq!(
        plain,
        outcome(set_of(&[floor(50.0), with(salted, "mode", "shadow")]))
    );
}

#[test]
fn shadow_votes_are_counted_and_not_used() {
    let shadow = |policy| with(policy, "mode", "shadow");
    let off = with(slower_than(1), "mode", "off");
    let mut sampler = Sampler::of(&[
        shadow(errors()),
        shadow(dropping(&[always()])),
        floor(5.0),
        off,
    ]);
    assert_eq!(sampler.probability(&[span().failed().millis(9.0)]), 0.05);
    sampler.many(3, &[span()]);
    let counts = sampler.rules.take_counts().policies;
    let counts = counts
        .iter()
        .map(|one| (&*one.name, one.mode, one.matched, one.unmatched));
    let expected = [
        ("drop", Mode::Shadow, 4, 0),
        ("errors", Mode::Shadow, 1, 3),
        ("floor", Mode::Enforce, 4, 0),
    ];
    assert_eq!(counts.collect::<Vec<_>>(), expected);
    assert_eq!(sampler.rules.take_counts().policies[0].matched, 0);

    let (mut summary, failed) = (
        sampler.summary(&[span()]),
        sampler.summary(&[span().failed()]),
    );
    assert!(!sampler.rules.merge(&mut summary, &failed));
}

#[test]
fn drop_policies_that_outlive_the_others_drop_only_what_they_match() {
    let expiring = with(floor(5.0), "expires_at", "2027-01-15T09:00:10+01:00");
    let document = set_of(&[expiring, dropping(&[errors()])]);
    assert_eq!(warnings(&document), [Code::KeepsEverything]);
    let mut before = Sampler::at(&document, NOW + 9);
    assert_eq!(before.set.next_expiry(NOW + 9), Some(NOW + 10));
    assert_eq!(before.probability(&[span()]), 0.05);

    let mut after = Sampler::at(&document, NOW + 10);
    assert_eq!(after.set.next_expiry(NOW + 10), None);
    assert!(after.set.is_active(NOW + 10));
    assert_eq!(
        [span(), span().failed()].map(|span| after.probability(&[span])),
        [1.0, 0.0]
    );
}

#[test]
fn a_set_that_is_not_active_keeps_everything() {
    let expired = with(errors(), "expires_at", "2020-01-01T00:00:00Z");
    for document in [
        json!({}),
        with(set_of(&[errors(), dropping(&[always()])]), "enabled", false),
        set_of(&[with(errors(), "mode", "shadow")]),
        with(
            set_of(&[expired]),
            "budget",
            json!({"kept_spans_per_second": 1}),
        ),
    ] {
        let mut sampler = Sampler::new(&document);
        assert!(!sampler.set.is_active(NOW));
        let verdict = sampler.many(100, &[span()])[0];
        assert_eq!(
            (verdict.threshold, verdict.policy),
            (Some(Threshold::ALWAYS), NO_POLICY)
        );
    }
}

#[test]
fn vetoes_alone_keep_the_rest() {
    let vetoes = ["a", "b"].map(|value| named(value, inverted(equals("key", value))));
    let mut sampler = Sampler::new(&with(set_of(&vetoes), "inverted", "veto"));
    assert_eq!(
        ["a", "b", "c"].map(|value| sampler.probability(&[span().with("key", value)])),
        [0.0, 0.0, 1.0]
    );
}

#[test]
fn a_policy_abstains_for_the_traces_on_which_it_fails() {
    let dividing = traceql("{ 10 / span.n > 1 }");
    let spans = [0, 1, 20, 0, 2].map(|n| span().with("n", n));
    let batch = batch((1..).map(id).zip(&spans));
    let outcomes = |policies: &[_]| {
        let mut sampler = Sampler::of(policies);
        let candidates = sampler.candidates(&batch);
        let kept: Vec<bool> = sampler
            .decide(&candidates)
            .iter()
            .map(|verdict| verdict.kept)
            .collect();
        let counts = sampler.rules.take_counts().policies;
        assert_eq!(counts.iter().map(|one| one.errors).sum::<u64>(), 2);
        let votes = sampler.rules.explain(id(1), &candidates[0].summary).votes;
        assert!(votes[0].error.is_some());
        kept
    };
    assert_eq!(
        outcomes(std::slice::from_ref(&dividing)),
        [false, true, false, false, true]
    );
    assert_eq!(
        outcomes(&[not(dividing.clone())]),
        [false, false, true, false, false]
    );
    assert_eq!(
        outcomes(&[dropping(&[dividing]), always()]),
        [true, false, true, true, false]
    );
}

#[test]
fn a_drop_policy_that_fails_on_a_whole_batch_drops_nothing() {
    let mut sampler = Sampler::of(&[dropping(&[not(traceql("{ 1 / span.n > 1 }"))]), always()]);
    let zero = span().with("n", 0);
    let candidates = sampler.candidates(&batch((1..=500).map(|number| (id(number), &zero))));
    assert_eq!(kept(&sampler.decide(&candidates)), 500);
}

#[test]
fn the_root_s_randomness_wins_and_else_the_least() {
    let mut sampler = Sampler::of(&[floor(50.0)]);
    let rv = |digit: &str| span().state(&format!("ot=rv:{}", digit.repeat(14)));
    assert!(
        sampler
            .verdict(C, &[rv("1").child(), rv("e"), span().child()])
            .kept
    );
    assert!(!sampler.verdict(A, &[rv("e").child(), rv("1").child()]).kept);
    assert_eq!(sampler.rules.take_counts().conflicting_randomness, 2);
    let (mut summary, part) = (sampler.summary(&[span()]), sampler.summary(&[rv("e")]));
    assert!(sampler.rules.merge(&mut summary, &part));
}

#[test]
fn an_explanation_has_every_vote() {
    let mut sampler = Sampler::of(&[
        floor(50.0),
        with(errors(), "mode", "shadow"),
        dropping(&[floor(50.0)]),
    ]);
    let summary = sampler.summary(&[span().failed().millis(2.5).state("ot=th:0")]);
    let expected = json!({
        "randomness": "fabb7b1ba95a54", "randomness_source": "trace_id", "spans": 1, "duration_ms": 2.5, "probability": 0.25,
        "votes": [
            {"name": "floor", "type": "probabilistic", "mode": "enforce", "action": "keep", "vote": 0.5},
            {"name": "errors", "type": "status_code", "mode": "shadow", "action": "keep", "vote": 1.0},
            {"name": "drop", "type": "drop", "mode": "enforce", "action": "drop", "vote": 0.5},
        ],
    });
    assert_eq!(json!(sampler.rules.explain(C, &summary)), expected);
}
