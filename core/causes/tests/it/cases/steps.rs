//! Requests that are described step by step.

use vivace_causes::{Parent, Span};
pub use vivace_semconv::kind::{CLIENT, CONSUMER, INTERNAL, PRODUCER, SERVER};

use crate::traffic::Names;

pub const MILLI: u64 = 1_000_000;
/// The length of a case.
pub const SECONDS: u64 = 600;
/// The second in which most faults begin.
pub const LATE: u64 = 400;

/// A span whose children run one after another.
#[derive(Clone, Default)]
pub struct Step {
    /// Its names and its place in the trace are not set yet.
    pub span: Span,
    service: &'static str,
    name: &'static str,
    peer: (String, u16),
    database: &'static str,
    /// The version and the pod of its service.
    process: [&'static str; 2],
    /// Milliseconds before it starts.
    pause: u64,
    /// Its parent and its next sibling do not wait for it.
    is_detached: bool,
    children: Vec<Step>,
}

/// Returns a span whose own time is within a tenth of so many milliseconds.
pub fn step(service: &'static str, name: &'static str, kind: u8, millis: u64) -> Step {
    Step {
        span: Span {
            kind,
            duration: millis * MILLI * fastrand::u64(90..110) / 100,
            weight: 1.0,
            ..Span::default()
        },
        service,
        name,
        is_detached: kind == CONSUMER,
        ..Step::default()
    }
}

impl Step {
    pub fn to(self, peer: &str) -> Self {
        self.at_port(peer, 0)
    }

    pub fn at_port(mut self, host: &str, port: u16) -> Self {
        self.peer = (host.to_owned(), port);
        self
    }

    pub fn of(self, service: &'static str) -> Self {
        Self { service, ..self }
    }

    pub fn on(mut self, version: &'static str, pod: &'static str) -> Self {
        self.process = [version, pod];
        self
    }

    /// Sets flags of the span.
    pub fn with(mut self, set: impl FnOnce(&mut Span)) -> Self {
        set(&mut self.span);
        self
    }

    pub fn failing(self, fails: bool) -> Self {
        self.with(|span| span.is_error = fails)
    }

    pub fn detached(mut self, is_detached: bool) -> Self {
        self.is_detached = is_detached;
        self
    }

    pub fn after(self, pause: u64) -> Self {
        Self { pause, ..self }
    }

    pub fn over(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children = Vec::from_iter(children);
        self
    }

    /// Adds its spans to those of a trace, and returns when its parent goes on.
    pub fn run(self, parent: Parent, now: u64, names: &mut Names, spans: &mut Vec<Span>) -> u64 {
        let (at, start) = (spans.len(), now + self.pause * MILLI);
        let [version, pod] = self.process;
        spans.push(Span {
            id: at as u64 + 1,
            parent: match self.span.parent {
                Parent::Missing => Parent::Missing,
                _ => parent,
            },
            start,
            service: names.of(self.service),
            name: names.of(self.name),
            peer: names.with_port(&self.peer.0, self.peer.1),
            database: names.of(self.database),
            place: [version, "", pod].map(|text| names.of(text)),
            ..self.span
        });
        let mut end = start + self.span.duration;
        for child in self.children {
            end = child.run(Parent::At(at as u32), end, names, spans);
        }
        spans[at].duration = end - start;
        if self.is_detached { now } else { end }
    }
}

pub fn request(children: impl IntoIterator<Item = Step>) -> Step {
    step("web", "GET /cart", SERVER, 10).over(children)
}

/// Returns a request that fails if one of its children does.
pub fn fragile(children: impl IntoIterator<Item = Step>) -> Step {
    let request = request(children);
    let fails = request.children.iter().any(|child| child.span.is_error);
    request.failing(fails)
}

pub fn server(service: &'static str, millis: u64) -> Step {
    step(service, "GET /", SERVER, millis)
}

pub fn internal(name: &'static str, millis: u64) -> Step {
    step("web", name, INTERNAL, millis)
}

pub fn call(callee: Step) -> Step {
    step("web", "GET", CLIENT, 1).over([callee])
}

/// Returns a call of a peer that sends no spans.
pub fn post(peer: &str, millis: u64) -> Step {
    step("web", "POST", CLIENT, millis).to(peer)
}

pub fn database(name: &'static str, host: &str, millis: u64) -> Step {
    Step {
        database: "postgresql",
        ..step("web", name, CLIENT, millis).at_port(host, 5432)
    }
}

pub fn query(millis: u64) -> Step {
    database("SELECT", "db", millis)
}

pub fn cache(millis: u64) -> Step {
    database("GET", "cache", millis)
}

pub fn pool(millis: u64) -> Step {
    database("pg-pool.connect", "db", millis)
}

pub fn send(consumers: impl IntoIterator<Item = Step>) -> Step {
    let producer = step("web", "send", PRODUCER, 2);
    producer.to("orders").over(consumers)
}

pub fn consume(wait: u64) -> Step {
    let consumer = step("billing", "process", CONSUMER, 20);
    consumer.to("orders").after(wait + fastrand::u64(..20))
}

/// Returns a request that sends a message, which waits for so many milliseconds.
pub fn queued(wait: u64) -> Step {
    request([send([consume(wait)])])
}

pub fn late<T>(second: u64, before: T, after: T) -> T {
    if second < LATE { before } else { after }
}

/// Returns whether a second is one of every so many from `LATE` on.
pub fn late_every(second: u64, every: u64) -> bool {
    second >= LATE && second.is_multiple_of(every)
}
