//! `/api/causes` on requests that are described step by step. The cases of the ranking itself are in `vivace-causes`.

mod attributes;
mod passes;

use serde_json::{Value, json};
use vivace_protocol::internal::Caller;
use vivace_shards::rand::below;

use crate::causes::{ask, auto, first_second, list, spread};
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::Val::{Int, Text};
use crate::spans::{Attributes, SECOND, Span};

const MILLI: u64 = 1_000_000;
const SECONDS: u64 = 600;
/// When most faults begin.
const LATE: u64 = 400;
const INTERNAL: i32 = 1;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const PRODUCER: i32 = 4;
const CONSUMER: i32 = 5;

/// A span whose children run one after another.
#[derive(Clone, Default)]
struct Step {
    span: Span,
    /// Milliseconds before it starts.
    pause: u64,
    /// Its parent and its next sibling do not wait for it.
    is_detached: bool,
    /// Its parent was never exported.
    is_orphan: bool,
    children: Vec<Step>,
}

fn step(service: &'static str, name: &'static str, kind: i32, millis: u64) -> Step {
    let (duration, resource) = (
        millis * MILLI * (90 + below(20)) / 100,
        vec![("service.name", Text(service))],
    );
    Step {
        span: Span {
            name,
            kind,
            duration,
            resource,
            ..Span::default()
        },
        is_detached: kind == CONSUMER,
        ..Step::default()
    }
}

impl Step {
    fn with(mut self, attributes: Attributes) -> Self {
        self.span.attributes.extend(attributes);
        self
    }

    fn on(mut self, resource: Attributes) -> Self {
        self.span.resource.extend(resource);
        self
    }

    fn failing(mut self, fails: bool) -> Self {
        self.span.status = if fails { 2 } else { 0 };
        self
    }

    fn after(self, pause: u64) -> Self {
        Self { pause, ..self }
    }

    fn over(self, children: impl IntoIterator<Item = Self>) -> Self {
        Self {
            children: Vec::from_iter(children),
            ..self
        }
    }

    /// Returns when its parent goes on.
    fn run(self, trace: u64, parent: u64, now: u64, spans: &mut Vec<Span>) -> u64 {
        let (at, start) = (spans.len(), now + self.pause * MILLI);
        let (id, mut end) = (at as u64 + 1, start + self.span.duration);
        spans.push(Span {
            trace,
            id,
            parent: if self.is_orphan { 1000 } else { parent },
            start,
            ..self.span
        });
        for child in self.children {
            end = child.run(trace, id, end, spans);
        }
        spans[at].duration = end - start;
        if self.is_detached { now } else { end }
    }
}

fn request(children: impl IntoIterator<Item = Step>) -> Step {
    step("web", "GET /cart", SERVER, 10).over(children)
}

fn call(callee: Step) -> Step {
    step("web", "GET", CLIENT, 1).over([callee])
}

fn database(name: &'static str, host: &'static str, millis: u64) -> Step {
    step("web", name, CLIENT, millis).with(vec![
        ("db.system", Text("postgresql")),
        ("server.address", Text(host)),
        ("server.port", Int(5432)),
    ])
}

fn orders() -> Attributes {
    vec![("messaging.destination.name", Text("orders"))]
}

fn send(consumers: impl IntoIterator<Item = Step>) -> Step {
    step("web", "send", PRODUCER, 2)
        .with(orders())
        .over(consumers)
}

fn consume(wait: u64) -> Step {
    step("billing", "process", CONSUMER, 20)
        .with(orders())
        .after(wait + below(20))
}

fn late<T>(second: u64, before: T, after: T) -> T {
    if second < LATE { before } else { after }
}

/// Checks the response for the requests of each second, which is the same wherever the spans are. Spans that end later are not stored.
fn explain(
    requests: impl Fn(u64) -> Vec<Step> + Copy + Send + Sync + 'static,
    check: impl Fn(&Value) + Copy + Send + Sync + 'static,
) {
    explain_change(None, requests, check);
}

/// The same for the change that began nearest to a second.
fn explain_change(
    nearest: Option<u64>,
    requests: impl Fn(u64) -> Vec<Step> + Copy + Send + Sync + 'static,
    check: impl Fn(&Value) + Copy + Send + Sync + 'static,
) {
    simulate(1, move || async move {
        let (first, mut store, mut spans) = (first_second(), Store::default(), Vec::new());
        for (trace, (second, root)) in (1..).zip(
            (0..SECONDS)
                .flat_map(|second| requests(second).into_iter().map(move |root| (second, root))),
        ) {
            root.run(trace, 0, (first + second) * SECOND, &mut spans);
        }
        spans.retain(|span| span.start + span.duration < (first + SECONDS) * SECOND);
        store
            .add("together", SpanLocation::Live, &spans, None)
            .await;
        spread(&mut store, "spread", &spans).await;
        let server = Server::start(store, 64 << 20, None).await?;
        let change = nearest.map(|second| format!("&change={}", first + second));
        let target = auto(first, &change.unwrap_or_default());
        let answer = ask(&server, &Caller::unrestricted("spread"), &target).await;
        assert_eq!(
            answer,
            ask(&server, &Caller::unrestricted("together"), &target).await
        );
        println!("{}\n{}", answer.json()["message"], answer.json()["causes"]);
        check(&answer.json());
        Ok(())
    });
}

fn finding(answer: &Value) -> &Value {
    &answer["causes"][0]["findings"][0]
}

/// The first cause has a finding of this detail, or else type, which lasts and explains most of the harm.
#[track_caller]
fn assert_cause(answer: &Value, cause: &str, what: &str) {
    let kind = finding(answer)
        .get("detail")
        .unwrap_or(&finding(answer)["type"]);
    assert_eq!(
        json!([
            answer["causes"][0]["service"],
            kind,
            answer["minor"],
            answer["endedAt"]
        ]),
        json!([cause, what, false, null])
    );
    assert!(answer["harm"]["explainedShare"].as_f64() > Some(0.8));
}

fn assert_unchanged(answer: &Value) {
    assert_eq!(answer["status"], "unchanged");
}
