//! Thresholds, `tracestate`, and the copies of kept spans.

use serde_json::json;
use vivace_model::{SpanBatch, SpanBatchBuilder, ValueView};
use vivace_query_metrics::adjusted_count;
use vivace_sampling::{HeadSampler, Kept, POLICY_ATTRIBUTE, PolicySet, Stamp, Stamper, Threshold};

use crate::support::*;

fn random_traces(count: usize, span: &Span) -> SpanBatch {
    let mut random = Random(4);
    batch((0..count).map(|_| (random.id(), span)))
}

fn stamped(state: &str, stamp: Stamp) -> String {
    let (mut builder, source) = (SpanBatchBuilder::new(), batch([(C, &span().state(state))]));
    let kept = [Kept {
        rows: 0..1,
        stamp,
        policy: None,
    }];
    Stamper::new()
        .copy(&PolicySet::default(), None, &source, kept, &mut builder)
        .unwrap();
    states(&builder.finish().unwrap()).concat()
}

fn th(text: &str) -> Stamp {
    Stamp::Threshold(Threshold::parse(text).unwrap())
}

#[test]
fn probabilities_are_rounded_to_a_few_digits() {
    for (probability, text) in [
        (1.0, "0"),
        (0.999_999_9, "0"),
        (0.99, "028f"),
        (0.5, "8"),
        (1.0 / 3.0, "aaab"),
        (0.25, "c"),
        (0.1, "e666"),
        (0.05, "f333"),
        (0.01, "fd71"),
        (0.001, "ffbe7"),
        (1e-6, "ffffef4"),
        (1e-300, "ffffffffffffff"),
    ] {
        assert_eq!(
            Threshold::from_probability(probability)
                .unwrap()
                .to_string(),
            text
        );
    }
    assert_eq!(
        [0.0, -1.0, f64::NAN].map(Threshold::from_probability),
        [None; 3]
    );
    let mut random = Random(2);
    for _ in 0..10_000 {
        let probability = 10f64.powf(-12.0 * random.fraction());
        let threshold = Threshold::from_probability(probability).unwrap();
        assert_within(threshold.probability(), probability, 0.002);
        assert_within(threshold.weight() * threshold.probability(), 1.0, 1e-12);
    }
}

#[test]
fn thresholds_of_any_length_are_read_back() {
    for digits in 1..=14 {
        let text = &"0123456789abcd"[14 - digits..];
        let threshold = Threshold::parse(text).unwrap();
        assert_eq!(threshold.to_string(), text);
        assert_eq!(Threshold::from_u64(threshold.to_u64()), Some(threshold));
    }
    assert_eq!(
        ["", "g", "+1", "é", "0123456789abcde"].map(Threshold::parse),
        [None; 5]
    );
    assert_eq!(Threshold::from_u64(1 << 56), None);
}

#[test]
fn a_stamp_keeps_what_else_the_state_has() {
    for (state, stamp, expected) in [
        ("", th("8"), "ot=th:8"),
        (
            "a=1 , ot=p:2;th:4;x:y,,b=2",
            th("8"),
            "ot=th:8;p:2;x:y,a=1,b=2",
        ),
        ("ot=th:c", th("8"), "ot=th:c"),
        (
            "ot=rv:d0000000000000;th:c",
            th("8"),
            "ot=th:c;rv:d0000000000000",
        ),
        // Thresholds that the randomness contradicts, and malformed values.
        (
            "ot=th:c;rv:90000000000000",
            th("8"),
            "ot=th:8;rv:90000000000000",
        ),
        ("ot=th:ff", th("8"), "ot=th:8"),
        ("ot=th:x;rv:1", th("8"), "ot=th:8"),
        ("vivace=w:0", th("8"), "ot=th:8,vivace=w:0"),
        ("", Stamp::Weightless, "vivace=w:0"),
        ("a=1,ot=th:8,vivace=x", Stamp::Weightless, "vivace=w:0,a=1"),
        (
            "ot=th:8;rv:90000000000000",
            Stamp::Weightless,
            "ot=rv:90000000000000,vivace=w:0",
        ),
    ] {
        assert_eq!(stamped(state, stamp), expected);
    }
}

#[test]
fn a_full_state_loses_its_last_members() {
    let members = |count: usize, len: usize| {
        let all = (0..count).map(|number| format!("k{number:02}={}", "v".repeat(len)));
        all.collect::<Vec<_>>().join(",")
    };
    assert_eq!(
        stamped(&members(32, 1), th("8")),
        format!("ot=th:8,{}", members(31, 1))
    );
    assert_eq!(
        stamped(&members(5, 97), th("8")),
        format!("ot=th:8,{}", members(4, 97))
    );
}

#[test]
fn each_span_has_its_own_threshold() {
    let spans = ["ot=th:e", "", "ot=th:4"].map(|state| span().state(state));
    assert_eq!(
        Sampler::of(&[floor(50.0)]).stored(C, &spans),
        ["ot=th:e", "ot=th:8", "ot=th:8"]
    );
    let mut sampler = Sampler::of(&[always()]);
    assert_eq!(sampler.stored(A, &spans[..1]), ["ot=th:0"]);
    assert_eq!(sampler.rules.take_counts().inconsistent_thresholds, 1);
}

#[test]
fn the_policy_is_named_on_the_chosen_spans() {
    let spans = [
        span().failed(),
        span().child(),
        span().child().with(POLICY_ATTRIBUTE, "earlier"),
    ];
    let names = |annotate: &str| {
        let mut sampler = Sampler::new(&with(usual(), "annotate", annotate));
        let kept = sampler
            .sample(&batch(spans.iter().map(|span| (C, span))))
            .unwrap();
        let view = kept.view();
        let names =
            view.spans()
                .flat_map(|span| span.attributes())
                .map(|attribute| match attribute {
                    (POLICY_ATTRIBUTE, ValueView::String(name)) => name.to_owned(),
                    (key, _) => panic!("{key}"),
                });
        names.collect::<Vec<_>>()
    };
    assert_eq!(names("root"), ["errors", "earlier"]);
    assert_eq!(names("all"), ["errors", "errors", "earlier"]);
    assert_eq!(names("none"), ["earlier"]);
}

#[test]
fn several_batches_fill_one_builder_and_lose_nothing() {
    let rich = |name, state| {
        span()
            .named(name)
            .state(state)
            .service(name)
            .with("list", json!([name]))
            .event(name, "n", 1)
    };
    let (mut stamper, mut builder) = (Stamper::new(), SpanBatchBuilder::new());
    let mut plain = SpanBatchBuilder::new();
    for (id, name, state, stamp, after) in [
        (C, "one", "a=1", th("8"), "ot=th:8,a=1"),
        (A, "two", "b=2", th("8"), "ot=th:8,b=2"),
        (B, "three", "c=3", Stamp::Weightless, "vivace=w:0,c=3"),
    ] {
        let source = batch([(id, &rich(name, state)), (id, &span())]);
        let kept = [Kept {
            rows: 0..1,
            stamp,
            policy: None,
        }];
        stamper
            .copy(&PolicySet::default(), None, &source, kept, &mut builder)
            .unwrap();
        plain
            .append_rows(&batch([(id, &rich(name, after))]).view(), 0..1)
            .unwrap();
    }
    // Copying once more drops the strings that no span has.
    let bytes = |mut builder: SpanBatchBuilder| {
        let batch = builder.finish().unwrap();
        builder.append_rows(&batch.view(), 0..3).unwrap();
        builder.finish().unwrap().as_bytes().clone()
    };
    assert_eq!(bytes(builder), bytes(plain));
}

#[test]
fn weights_that_are_rounded_with_rv_have_the_right_mean() {
    const TRACES: usize = 50_000;
    let source = random_traces(TRACES, &span());
    for probability in [0.03, 0.3, 0.6, 0.9] {
        let mut sampler = Sampler::new(&with(
            set_of(&[floor(probability * 100.0)]),
            "randomness",
            "hash",
        ));
        let states = states(&sampler.sample(&source).unwrap());
        let weights = states
            .iter()
            .map(|state| adjusted_count(state.as_bytes()).unwrap());
        let weights: Vec<f64> = weights.collect();
        let exact = Threshold::from_probability(probability).unwrap().weight();
        assert!(
            weights
                .iter()
                .all(|weight| [exact.floor(), exact.ceil()].contains(weight))
        );
        let rounded_up = weights.iter().filter(|weight| **weight > exact).count();
        assert_about(rounded_up, weights.len(), exact.fract());
    }
}

#[test]
fn head_sampling_and_policies_toss_the_same_coin() {
    let source = random_traces(20_000, &span());
    let ids = |batch: &SpanBatch| batch.view().trace_ids().iter().collect::<Vec<_>>();
    for randomness in ["auto", "trace_id", "hash"] {
        let tail = with(with(usual(), "randomness", randomness), "hash_salt", "salt");
        let mut sampler = Sampler::new(&with(tail.clone(), "head", json!({"percentage": 25})));
        let head = HeadSampler::new(&sampler.set).unwrap();
        let passed = head.sample(&source, &mut Stamper::new(), &mut SpanBatchBuilder::new());
        let passed = passed.unwrap().unwrap();
        assert_about(ids(&passed).len(), 20_000, 0.25);
        assert!(
            states(&passed)
                .iter()
                .all(|state| state.starts_with("ot=th:c;rv:"))
        );

        let kept = sampler.sample(&passed).unwrap();
        assert_eq!(
            ids(&kept),
            ids(&Sampler::new(&tail).sample(&source).unwrap())
        );
        assert!(
            states(&kept)
                .iter()
                .all(|state| state.starts_with("ot=th:f333;rv:"))
        );
        let all = Sampler::of(&[always()]).sample(&passed).unwrap();
        assert_eq!(states(&all), states(&passed));
    }
    assert!(HeadSampler::new(&PolicySet::default()).is_none());
}

#[test]
fn a_second_sampler_agrees_with_the_first_if_the_randomness_can_be_seen() {
    for randomness in ["trace_id", "hash"] {
        let first = with(set_of(&[floor(20.0)]), "randomness", randomness);
        let once = Sampler::new(&first)
            .sample(&random_traces(5000, &span()))
            .unwrap();
        let twice = Sampler::of(&[floor(20.0)]).sample(&once).unwrap();
        assert_eq!(states(&twice), states(&once));
    }
}
