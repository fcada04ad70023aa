pub mod generate;
pub mod naive;
mod random;
mod spans;

use std::time::Duration;

use serde_json::{Value, json};
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_sampling::{
    Candidate, Code, Kept, Limiter, PolicySet, Problem, Rules, Stamp, Stamper, Summary, Verdict,
};
pub use vivace_testkit::assert_about;

pub use self::random::Random;
pub use self::spans::{Attributes, MILLI, START, Span, batch, span};

pub const NOW: u64 = 1_800_000_000;
pub const SECOND: Duration = Duration::from_secs(1);

/// The ids that a floor of 5 % keeps, one of 10 % keeps, and neither keeps.
pub const A: TraceId = id(0xb24891917b121dc54e5a3a26d18a669a);
pub const B: TraceId = id(0x61c12c05003e181aa962740fe4ba40d5);
pub const C: TraceId = id(0xc7eec61bbf9703c096fabb7b1ba95a54);

pub const fn id(number: u128) -> TraceId {
    TraceId(number.to_be_bytes())
}

/// In the API's form, and named after its type.
pub fn policy(kind: &str, body: Value) -> Value {
    json!({"name": kind, "type": kind, "body": body})
}

/// An object with one more key.
pub fn with(mut object: Value, key: &str, value: impl Into<Value>) -> Value {
    object[key] = value.into();
    object
}

pub fn named(name: &str, policy: Value) -> Value {
    with(policy, "name", name)
}

pub fn always() -> Value {
    policy("always_sample", json!({}))
}

pub fn errors() -> Value {
    named(
        "errors",
        policy("status_code", json!({"status_codes": ["ERROR"]})),
    )
}

pub fn slower_than(millis: u64) -> Value {
    policy("latency", json!({"threshold_ms": millis}))
}

pub fn floor(percentage: f64) -> Value {
    named(
        "floor",
        policy("probabilistic", json!({"sampling_percentage": percentage})),
    )
}

pub fn equals(key: &str, value: &str) -> Value {
    policy("string_attribute", json!({"key": key, "values": [value]}))
}

pub fn inverted(mut policy: Value) -> Value {
    policy["body"]["invert_match"] = true.into();
    policy
}

pub fn and(children: &[Value]) -> Value {
    policy("and", json!({"and_sub_policy": children}))
}

pub fn not(child: Value) -> Value {
    policy("not", json!({"not_sub_policy": child}))
}

pub fn dropping(children: &[Value]) -> Value {
    policy("drop", json!({"drop_sub_policy": children}))
}

pub fn rate(spans_per_second: u64) -> Value {
    policy(
        "rate_limiting",
        json!({"spans_per_second": spans_per_second}),
    )
}

pub fn composite(total: u64, children: &[Value], shares: &[(&str, u64)]) -> Value {
    let share = |(policy, percent): &(&str, u64)| json!({"policy": policy, "percent": percent});
    let shares: Value = shares.iter().map(share).collect();
    let body = json!({"max_total_spans_per_second": total, "composite_sub_policy": children, "rate_allocation": shares});
    policy("composite", body)
}

pub fn ottl(condition: &str) -> Value {
    policy("ottl_condition", json!({"span": [condition]}))
}

pub fn ottl_on_events(condition: &str) -> Value {
    policy("ottl_condition", json!({"spanevent": [condition]}))
}

pub fn traceql(query: &str) -> Value {
    policy("traceql_condition", json!({"query": query}))
}

pub fn set_of(policies: &[Value]) -> Value {
    json!({"policies": policies})
}

/// Errors, traces over 2 s, and 5 % of the rest.
pub fn usual() -> Value {
    set_of(&[errors(), slower_than(2000), floor(5.0)])
}

/// The one error of a document.
#[track_caller]
pub fn refusal(document: &Value) -> Problem {
    let mut problems = PolicySet::from_value(document).unwrap_err();
    assert_eq!(problems.len(), 1, "{problems:#?}");
    problems.remove(0)
}

#[track_caller]
pub fn warnings(document: &Value) -> Vec<Code> {
    let warnings = PolicySet::from_value(document).unwrap().warnings;
    warnings.iter().map(|warning| warning.code).collect()
}

/// Whether a set of one policy keeps a trace.
#[track_caller]
pub fn matches(policy: &Value, spans: &[Span]) -> bool {
    Sampler::of(std::slice::from_ref(policy)).probability(spans) == 1.0
}

#[track_caller]
pub fn assert_within(found: f64, expected: f64, fraction: f64) {
    assert!(
        (found / expected - 1.0).abs() <= fraction,
        "{found}, expected {expected}"
    );
}

/// A set on one partition.
pub struct Sampler {
    pub set: PolicySet,
    pub rules: Rules,
    pub limiter: Limiter,
}

impl Sampler {
    #[track_caller]
    pub fn new(document: &Value) -> Self {
        Self::at(document, NOW)
    }

    #[track_caller]
    pub fn at(document: &Value, now: u64) -> Self {
        let set = match PolicySet::from_value(document) {
            Ok(checked) => checked.set,
            Err(problems) => panic!("{document}: {problems:#?}"),
        };
        let rules = Rules::compile(&set, now).unwrap();
        let limiter = Limiter::new(&rules, 1.0);
        Self {
            set,
            rules,
            limiter,
        }
    }

    #[track_caller]
    pub fn of(policies: &[Value]) -> Self {
        Self::new(&set_of(policies))
    }

    pub fn candidates(&mut self, batch: &SpanBatch) -> Vec<Candidate> {
        let mut summaries = Vec::new();
        self.rules.observe(batch, &mut summaries);
        let view = batch.view();
        assert_eq!(summaries.len(), view.trace_count());
        let runs = view.trace_runs().zip(summaries);
        runs.map(|((id, _), summary)| Candidate { id, summary })
            .collect()
    }

    /// Of a trace in one batch.
    pub fn summary(&mut self, spans: &[Span]) -> Summary {
        self.candidates(&batch(spans.iter().map(|span| (C, span))))[0].summary
    }

    pub fn decide(&mut self, candidates: &[Candidate]) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        self.rules
            .decide(&mut self.limiter, SECOND, candidates, &mut verdicts);
        verdicts
    }

    /// Of a trace whose spans come one by one.
    pub fn verdict(&mut self, id: TraceId, spans: &[Span]) -> Verdict {
        let mut summary = self.summary(&spans[..1]);
        for span in spans[1..].chunks(1) {
            let part = self.summary(span);
            self.rules.merge(&mut summary, &part);
        }
        self.decide(&[Candidate { id, summary }])[0]
    }

    /// To four decimal places.
    pub fn probability(&mut self, spans: &[Span]) -> f64 {
        let threshold = self.verdict(C, spans).threshold;
        threshold.map_or(0.0, |threshold| {
            (threshold.probability() * 1e4).round() / 1e4
        })
    }

    /// The verdicts on so many equal traces with random ids.
    pub fn many(&mut self, count: usize, spans: &[Span]) -> Vec<Verdict> {
        let (summary, mut random) = (self.summary(spans), Random(count as u64));
        let candidates = (0..count).map(|_| Candidate {
            id: random.id(),
            summary,
        });
        self.decide(&candidates.collect::<Vec<_>>())
    }

    /// Decides on a batch, and copies what is kept.
    pub fn sample(&mut self, batch: &SpanBatch) -> Option<SpanBatch> {
        let candidates = self.candidates(batch);
        let verdicts = self.decide(&candidates);
        let view = batch.view();
        let kept = view
            .trace_runs()
            .zip(verdicts)
            .filter(|(_, verdict)| verdict.kept);
        let kept = kept.map(|((_, rows), verdict)| Kept {
            rows,
            stamp: Stamp::Threshold(verdict.threshold.unwrap()),
            policy: self.rules.policy_name(verdict.policy),
        });
        let mut builder = SpanBatchBuilder::new();
        Stamper::new()
            .copy(&self.set, None, batch, kept, &mut builder)
            .unwrap();
        builder.finish()
    }

    /// The trace states of what is kept of one trace.
    pub fn stored(&mut self, id: TraceId, spans: &[Span]) -> Vec<String> {
        let kept = self.sample(&batch(spans.iter().map(|span| (id, span))));
        kept.as_ref().map(states).unwrap_or_default()
    }
}

pub fn states(batch: &SpanBatch) -> Vec<String> {
    let view = batch.view();
    view.spans()
        .map(|span| span.trace_state().to_owned())
        .collect()
}

pub fn kept(verdicts: &[Verdict]) -> usize {
    verdicts.iter().filter(|verdict| verdict.kept).count()
}
