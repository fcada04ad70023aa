//! Traces whose shape suggests another cause than the true one.

use fastrand::Rng;
use vivace_causes::{
    FindingType, Parent, Profile, Recorder, Report, Span, Status, ValueScope, rank,
};
use vivace_model::TraceId;

const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
const MILLI: u64 = 1_000_000;

struct Trace<'r> {
    recorder: &'r mut Recorder,
    spans: Vec<Span>,
    /// Of the observed side.
    is_late: bool,
    /// A third of the late traces.
    is_hit: bool,
    jitter: u64,
}

impl Trace<'_> {
    /// From and to a millisecond. The first span is the root.
    fn add(&mut self, parent: u32, operation: (&str, &str, u8), (from, to): (u64, u64)) -> u32 {
        let at = self.spans.len() as u32;
        let duration = (to - from) * MILLI;
        self.spans.push(Span {
            id: u64::from(at) + 1,
            parent: match at {
                0 => Parent::Root,
                _ => Parent::At(parent),
            },
            start: from * MILLI,
            duration,
            self_time: duration,
            critical_time: duration,
            service: self.recorder.name(operation.0),
            name: self.recorder.name(operation.1),
            kind: operation.2,
            weight: 1.0,
            ..Span::default()
        });
        if at > 0 {
            // Siblings do not overlap.
            let parent = &mut self.spans[parent as usize];
            let end = (parent.start + parent.duration).min(to * MILLI);
            parent.self_time -= end.saturating_sub(from * MILLI);
            parent.critical_time = parent.self_time;
        }
        at
    }

    fn span(&mut self, at: u32) -> &mut Span {
        &mut self.spans[at as usize]
    }
}

fn compare(build: impl Fn(&mut Trace<'_>)) -> Report {
    let mut random = Rng::with_seed(1);
    let [baseline, observed] = [false, true].map(|is_late| {
        let mut recorder = Recorder::default();
        for number in 0..200 {
            let mut trace = Trace {
                recorder: &mut recorder,
                spans: Vec::new(),
                is_late,
                is_hit: is_late && number % 3 == 0,
                jitter: random.u64(..4),
            };
            build(&mut trace);
            let spans = trace.spans;
            recorder.add(TraceId([number; 16]), &spans);
        }
        recorder.finish()
    });
    rank(&baseline, &observed)
}

fn services(report: &Report) -> Vec<&str> {
    report.causes.iter().map(|cause| &*cause.service).collect()
}

#[test]
fn errors_begin_where_nothing_below_or_before_has_failed() {
    let report = compare(|trace| {
        let root = trace.add(0, ("cart", "GET /cart", SERVER), (0, 30 + trace.jitter));
        let router = trace.add(root, ("cart", "route", INTERNAL), (1, 25));
        let client = trace.add(router, ("cart", "GET", CLIENT), (2, 24));
        let callee = trace.add(client, ("stock", "GET /stock", SERVER), (3, 23));
        let response = trace.add(root, ("cart", "http send", INTERNAL), (26, 27));
        for at in [root, client, callee, response] {
            trace.span(at).is_error = trace.is_hit;
        }
    });
    assert_eq!(services(&report), ["stock"], "{report:?}");
}

#[test]
fn background_work_does_not_hide_the_time_of_a_request() {
    let report = compare(|trace| {
        let end = if trace.is_late { 240 } else { 60 } + trace.jitter;
        let root = trace.add(0, ("orders", "POST /order", SERVER), (0, end));
        trace.add(root, ("orders", "write receipt", INTERNAL), (5, 2000));
    });
    let finding = &report.causes[0].findings[0];
    assert_eq!(finding.operation, "POST /order");
    assert!((0.17..0.19).contains(&finding.added_seconds), "{finding:?}");
    assert!(finding.peer.is_empty() && finding.query.contains("&& duration >="));
    assert_eq!(report.critical_path.len(), 2, "{report:?}");
}

#[test]
fn a_callee_that_outlives_its_caller_by_a_moment_or_after_a_timeout_is_the_cause() {
    for has_timeout in [false, true] {
        let report = compare(|trace| {
            let end = if trace.is_late { 900 } else { 60 } + trace.jitter;
            let own = if has_timeout { end.min(300) } else { end } - 2;
            let root = trace.add(0, ("web", "GET /", SERVER), (0, own));
            trace.add(root, ("stock", "GET /stock", SERVER), (5, end));
        });
        assert_eq!(services(&report), ["stock"], "{report:?}");
    }
}

/// Three attempts with 200 ms between them. `fail` gets the client and the server span of the first two.
fn retried(fail: impl Fn(&mut [Span])) -> Report {
    compare(|trace| {
        let retries = if trace.is_hit { 2 } else { 0 };
        let end = 210 * retries + 20 + trace.jitter;
        let root = trace.add(0, ("cart", "GET /cart", SERVER), (0, end));
        for attempt in 0..=retries {
            let from = 210 * attempt + 5;
            let client = trace.add(root, ("cart", "GET", CLIENT), (from, from + 10));
            trace.add(
                client,
                ("stock", "GET /stock", SERVER),
                (from + 1, from + 9),
            );
            if attempt < retries {
                fail(&mut trace.spans[client as usize..]);
            }
        }
    })
}

#[test]
fn retries_are_blamed_on_the_callee_that_fails_or_rejects() {
    // Error and 429 of the client span, and of the server span; and how the finding's query ends.
    for (marks, query) in [
        ([(true, false), (true, false)], "server && status = error }"),
        ([(true, true), (false, true)], "status_code = 8 "),
        ([(false, false), (false, true)], "status_code = 8 "),
        ([(true, true), (false, false)], "client && status = error }"),
    ] {
        let report = retried(|spans| {
            for (span, mark) in spans.iter_mut().zip(marks) {
                (span.is_error, span.is_throttled) = mark;
            }
        });
        assert_eq!(services(&report), ["stock"], "{marks:?}: {report:?}");
        let finding = &report.causes[0].findings[0];
        assert_eq!(finding.r#type, FindingType::Errors);
        assert!(finding.query.contains(query), "{finding:?}");
    }
}

#[test]
fn repeated_calls_that_get_an_answer_are_the_callers() {
    for is_not_found in [false, true] {
        let report = retried(|spans| spans[0].is_error = is_not_found);
        assert_eq!(services(&report), ["cart"], "{report:?}");
    }
}

#[test]
fn a_cause_without_a_name_is_called_unknown() {
    let report = compare(|trace| {
        let end = if trace.is_late { 240 } else { 60 } + trace.jitter;
        trace.add(0, ("", "GET /", SERVER), (0, end));
    });
    assert_eq!(
        (report.status, services(&report)),
        (Status::Changed, vec![""])
    );
    assert!(report.message.contains("cause is an unknown service"));
    let message = &report.causes[0].findings[0].message;
    assert!(message.starts_with("The self time of unknown service: GET /"));
}

#[test]
fn lone_database_commands_are_compared_if_their_service_has_hardly_any_requests() {
    for (period, status) in [(100, Status::Changed), (2, Status::Unchanged)] {
        let count = std::cell::Cell::new(0);
        let report = compare(|trace| {
            if count.replace(count.get() + 1) % period == 0 {
                trace.add(0, ("job", "GET /health", SERVER), (0, 5));
                return;
            }
            let time = trace.jitter + if trace.is_late { 200 } else { 20 };
            let command = trace.add(0, ("job", "UPDATE", CLIENT), (0, time));
            trace.span(command).database = trace.recorder.name("mysql");
        });
        assert_eq!(report.status, status, "{report:?}");
    }
}

#[test]
fn a_finding_has_the_statement_of_its_endpoint() {
    let mut report = compare(|trace| {
        let millis = if trace.is_late { 200 } else { 2 };
        let root = trace.add(0, ("web", "POST /orders", SERVER), (0, millis + 1));
        trace.add(root, ("web", "sql.conn.query", CLIENT), (0, millis));
    });
    let mut recorder = Recorder::default();
    for order in 0..30 {
        let (endpoint, statement) = match order < 10 {
            true => ("POST /orders", "INSERT INTO orders"),
            false => ("GET /orders", "SELECT * FROM orders"),
        };
        let mut profile = Profile::new(order, true, 1.0);
        profile.add(ValueScope::Name, b"", endpoint.as_bytes(), true);
        profile.describe(statement, "");
        recorder.profiles(0).add(profile);
    }
    report.add_attributes(&recorder.finish());
    let statement = report.causes[0].findings[0].statement.as_deref();
    assert_eq!(statement, Some("INSERT INTO orders"));
}
