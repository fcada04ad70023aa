//! Random policy sets and traffic.

use serde_json::{Value as Json, json};
use vivace_model::TraceId;

use super::naive::{Ottl, Policy, Regex, Term, Wanted, coin, duration, get};
use super::{Attributes, MILLI, Random, Span};

const PERCENTAGES: [f64; 7] = [0.0, 0.5, 5.0, 25.0, 33.3, 80.0, 100.0];
const TEXTS: [&str; 8] = ["", "a", "ab", "B", "/ping", "a\nb", "500", "true"];
const SERVICES: [&str; 3] = ["web", "db", "a"];
const NUMBERS: [i64; 6] = [-5, 0, 1, 200, 404, 500];
const MILLIS: [u64; 5] = [1, 20, 100, 700, 2000];
const OPERATORS: [&str; 8] = ["==", "==", "!=", "!=", "<", "<=", ">", ">="];
const REGEXES: [Regex; 9] = [
    ("a", |text| text.contains('a')),
    ("^a$", |text| text == "a"),
    ("^5|g$", |text| text.starts_with('5') || text.ends_with('g')),
    ("(?i)b", |text| text.contains(['b', 'B'])),
    ("^a.b$", |_| false),
    ("(?s)^a.b$", |text| text == "a\nb"),
    (r"^\d+$", |text| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_digit())
    }),
    (".*", |_| true),
    (r"tr|\.5", |text| text.contains("tr") || text.contains(".5")),
];

pub struct Case {
    pub policies: Vec<Policy>,
    pub salt: &'static str,
    /// The collector's block.
    pub block: Json,
    pub traces: Vec<(TraceId, Vec<Span>)>,
}

impl Case {
    /// `is_alike`: without what the manual lists as differences from the collector.
    pub fn new(seed: u64, is_alike: bool, traces: usize) -> Self {
        let random = &mut Random(seed);
        let maker = Maker {
            is_alike,
            first_span_covers: random.chance(0.5),
            salt: random.pick(&["", "", "pepper"]),
        };
        let mut policies = random.some(1, 3, |random| maker.top(random));
        if random.chance(0.3) {
            let children = random.some(1, 3, |random| maker.child(random, !is_alike, false));
            policies.insert(random.below(policies.len() + 1), Policy::Drop(children));
        }
        let salt = Some(maker.salt).filter(|salt| !salt.is_empty());
        let salt = salt.unwrap_or("default-hash-seed");
        // Thresholds are rounded, so the few ids next to a percentage may fall on its other side.
        let is_clear = |id| {
            PERCENTAGES
                .iter()
                .all(|one| (coin(salt, id) - one / 100.0).abs() > 1e-5)
        };
        let all = std::iter::repeat_with(|| (random.id(), maker.trace(random)));
        let traces = all.filter(|(id, _)| is_clear(*id)).take(traces).collect();
        let block = json!({"decision_wait": "10m", "policies": maker.list(random, &policies)});
        Self {
            policies,
            salt,
            block,
            traces,
        }
    }

    pub fn document(&self) -> Json {
        let salt = Some(self.salt).filter(|salt| *salt != "default-hash-seed");
        json!({"tail_sampling": self.block, "inverted": "vote", "hash_salt": salt})
    }

    /// All spans in a few requests. Those of a trace keep their order.
    pub fn requests(&self, random: &mut Random) -> Vec<Vec<(TraceId, &Span)>> {
        let mut requests = vec![Vec::new(); 4];
        for (id, spans) in &self.traces {
            let mut request = random.below(3);
            for span in spans {
                requests[request].push((*id, span));
                request = (request + random.below(2)).min(3);
            }
        }
        requests.retain(|request| !request.is_empty());
        requests
    }
}

struct Maker {
    is_alike: bool,
    /// The first span of each trace lasts as long as the trace: only then the collector applies an upper bound to the whole.
    first_span_covers: bool,
    salt: &'static str,
}

impl Maker {
    fn trace(&self, random: &mut Random) -> Vec<Span> {
        let mut spans = random.some(1, 4, |random| Span {
            name: random.pick(&TEXTS),
            has_parent: true,
            kind: random.below(6) as i32,
            status: random.pick(&[0, 0, 0, 0, 1, 2]),
            start: random.pick(&[0, 0, 1, 80 * MILLI]),
            nanos: random.pick(&MILLIS) * MILLI + random.pick(&[0, 1, MILLI - 1, MILLI]),
            state: random
                .pick(&["", "", "k=a", "j=ab, k=B", "kk=a,j=a"])
                .to_owned(),
            flags: random.pick(&[0, 0, 0, 1, 256, 257]),
            scope: random.pick(&TEXTS),
            attributes: self.attributes(random),
            resource: self.attributes(random),
            events: random.some(0, 2, |random| {
                (random.pick(&TEXTS), self.attributes(random))
            }),
        });
        for span in &mut spans {
            if random.chance(0.8) {
                span.resource
                    .push(("service.name", random.pick(&SERVICES).into()));
            }
        }
        spans[0].has_parent = random.chance(0.3);
        if self.first_span_covers {
            spans[0].nanos = duration(&spans);
            spans[0].start = spans.iter().map(|span| span.start).min().unwrap();
        }
        spans
    }

    fn attributes(&self, random: &mut Random) -> Attributes {
        let mut all: Attributes = vec![
            ("text", random.pick(&TEXTS).into()),
            ("number", random.pick(&NUMBERS).into()),
            ("flag", random.chance(0.5).into()),
            ("any", scalar(random)),
            (
                "list",
                random.pick(&[json!(["B", "a"]), json!([1, 404]), json!(["ab"]), json!([])]),
            ),
        ];
        all.retain(|_| random.chance(0.3));
        all
    }

    fn top(&self, random: &mut Random) -> Policy {
        let and = |random: &mut Random| {
            Policy::And(random.some(2, 3, |random| self.child(random, true, true)))
        };
        match random.below(8) {
            0..3 => and(random),
            3 => Policy::Composite(random.some(1, 3, |random| match random.chance(0.5) {
                true => and(random),
                false => self.leaf(random, true, true),
            })),
            _ => self.child(random, true, true),
        }
    }

    fn child(&self, random: &mut Random, fractions: bool, rates: bool) -> Policy {
        match random.chance(0.2) {
            true => Policy::Not(Box::new(self.leaf(random, false, false))),
            false => self.leaf(random, fractions, rates),
        }
    }

    fn leaf(&self, random: &mut Random, fractions: bool, rates: bool) -> Policy {
        let inverted = random.chance(0.2);
        let key = |random: &mut Random, alike: &[&'static str]| match self.is_alike {
            true => random.pick(alike),
            false => random.pick(&[alike, &["any", "list"]].concat()),
        };
        let of_texts = ["text", "text", "any", "service.name"];
        match random.below(24) {
            0 if rates => random.pick(&[
                Policy::Always,
                Policy::Unreached("rate_limiting"),
                Policy::Unreached("bytes_limiting"),
            ]),
            1..4 if fractions => Policy::Percent(random.pick(&PERCENTAGES)),
            4 | 5 => {
                let above = random.pick(&MILLIS);
                let is_bounded = (self.first_span_covers || !self.is_alike) && random.chance(0.5);
                Policy::Latency(
                    above,
                    if is_bounded {
                        above + random.pick(&[1, 80, 600])
                    } else {
                        0
                    },
                )
            }
            6 => {
                let least = 1 + random.below(4);
                Policy::SpanCount(least, random.pick(&[0, least, least + 1]))
            }
            7 => Policy::Status(random.some(1, 2, |random| random.pick(&[0, 1, 2, 2]))),
            8 | 9 => {
                let texts = random.some(1, 3, |random| random.pick(&TEXTS));
                Policy::Attribute(key(random, &of_texts), Wanted::Texts(texts), inverted)
            }
            10 | 11 => {
                let regexes = random.some(1, 2, |random| random.pick(&REGEXES));
                // On a resource the collector reads what is no string as empty.
                let takes_empty = regexes.iter().any(|(_, test)| test(""));
                let keys = if takes_empty {
                    &["text", "service.name"]
                } else {
                    &of_texts[..]
                };
                Policy::Attribute(key(random, keys), Wanted::Regexes(regexes), inverted)
            }
            12 => {
                let (least, most) =
                    random.pick(&[(404, 0), (0, 200), (-5, 1), (200, 404), (0, -1), (500, 500)]);
                Policy::Attribute(
                    key(random, &["number"]),
                    Wanted::Between(least, most),
                    inverted,
                )
            }
            13 => Policy::Attribute(
                key(random, &["flag"]),
                Wanted::Bool(random.chance(0.5)),
                inverted,
            ),
            14 => Policy::TraceState(
                random.pick(&["k", "j"]),
                random.some(1, 2, |random| random.pick(&TEXTS[1..4])),
            ),
            15 => Policy::TraceFlags,
            16 | 17 if !self.is_alike => traceql(random),
            _ => {
                let (on_spans, on_events) =
                    random.pick(&[(1, 0), (1, 0), (2, 0), (0, 1), (0, 1), (1, 1)]);
                let mut list = |count, on_events| {
                    random.some(count, count, |random| ottl(random, on_events, 2))
                };
                Policy::Ottl(list(on_spans, false), list(on_events, true))
            }
        }
    }

    fn list(&self, random: &mut Random, policies: &[Policy]) -> Json {
        let numbered = policies.iter().enumerate();
        numbered
            .map(|(number, policy)| self.json(random, number, policy))
            .collect()
    }

    /// In the collector's form.
    fn json(&self, random: &mut Random, number: usize, policy: &Policy) -> Json {
        const UNREACHED: u64 = 1_000_000_000;
        let (kind, body) = match policy {
            Policy::Always => ("always_sample", Json::Null),
            Policy::TraceFlags => ("trace_flags", Json::Null),
            Policy::Percent(percent) => (
                "probabilistic",
                json!({"sampling_percentage": percent, "hash_salt": self.salt}),
            ),
            Policy::Latency(above, most) => (
                "latency",
                json!({"threshold_ms": above, "upper_threshold_ms": most}),
            ),
            Policy::SpanCount(least, most) => {
                ("span_count", json!({"min_spans": least, "max_spans": most}))
            }
            Policy::Status(codes) => {
                let words = codes
                    .iter()
                    .map(|code| ["UNSET", "OK", "ERROR"][*code as usize]);
                (
                    "status_code",
                    json!({"status_codes": words.collect::<Json>()}),
                )
            }
            Policy::Attribute(key, wanted, inverted) => {
                let (kind, mut body) = match wanted {
                    Wanted::Texts(texts) => ("string_attribute", json!({"values": texts})),
                    Wanted::Regexes(all) => {
                        let values: Json = all.iter().map(|regex| regex.0).collect();
                        (
                            "string_attribute",
                            json!({"values": values, "enabled_regex_matching": true}),
                        )
                    }
                    Wanted::Between(least, most) => (
                        "numeric_attribute",
                        json!({"min_value": least, "max_value": most}),
                    ),
                    Wanted::Bool(value) => ("boolean_attribute", json!({"value": value})),
                };
                (body["key"], body["invert_match"]) = ((*key).into(), (*inverted).into());
                (kind, body)
            }
            Policy::TraceState(key, values) => {
                ("trace_state", json!({"key": key, "values": values}))
            }
            Policy::Unreached(kind @ "rate_limiting") => {
                (*kind, json!({"spans_per_second": UNREACHED}))
            }
            Policy::Unreached(kind) => (*kind, json!({"bytes_per_second": UNREACHED})),
            Policy::Ottl(on_spans, on_events) => {
                let mut texts = |all: &[Ottl], context: &str| -> Json {
                    let bare = if random.chance(0.5) { context } else { "" };
                    all.iter().map(|one| text(one, bare)).collect()
                };
                let (span, event) = (texts(on_spans, "span."), texts(on_events, "spanevent."));
                (
                    "ottl_condition",
                    json!({"error_mode": "ignore", "span": span, "spanevent": event}),
                )
            }
            Policy::TraceQl(query, _) => ("traceql_condition", json!({"query": query})),
            Policy::And(all) => ("and", json!({"and_sub_policy": self.list(random, all)})),
            Policy::Not(inner) => (
                "not",
                json!({"not_sub_policy": self.json(random, 0, inner)}),
            ),
            Policy::Drop(all) => ("drop", json!({"drop_sub_policy": self.list(random, all)})),
            Policy::Composite(all) => {
                let children = self.list(random, all);
                (
                    "composite",
                    json!({"max_total_spans_per_second": UNREACHED, "composite_sub_policy": children}),
                )
            }
        };
        let mut json = json!({"name": format!("p{number}"), "type": kind});
        if !body.is_null() {
            json[kind] = body;
        }
        json
    }
}

fn scalar(random: &mut Random) -> Json {
    match random.below(5) {
        0 | 1 => random.pick(&TEXTS).into(),
        2 => random.pick(&NUMBERS).into(),
        3 => random.pick(&[12.5, 500.0, -0.25]).into(),
        _ => random.chance(0.5).into(),
    }
}

fn traceql(random: &mut Random) -> Policy {
    fn is_of(span: &Span, service: &str) -> bool {
        get(&span.resource, "service.name") == service
    }
    random.pick(&[
        Policy::TraceQl(
            r#"{ resource.service.name = "db" && duration > 500ms }"#,
            |spans| {
                spans
                    .iter()
                    .any(|span| is_of(span, "db") && span.nanos > 500 * MILLI)
            },
        ),
        Policy::TraceQl(
            r#"{ resource.service.name = "db" } && { status = error }"#,
            |spans| {
                spans.iter().any(|span| is_of(span, "db"))
                    && spans.iter().any(|span| span.status == 2)
            },
        ),
        Policy::TraceQl("{ span.number != 200 } || { kind = server }", |spans| {
            let differs = |value: Json| !value.is_null() && value != 200;
            spans
                .iter()
                .any(|span| differs(get(&span.attributes, "number")) || span.kind == 2)
        }),
        Policy::TraceQl("{ status = ok && trace:duration > 700ms }", |spans| {
            duration(spans) > 700 * MILLI && spans.iter().any(|span| span.status == 1)
        }),
        Policy::TraceQl(
            r#"{ trace:rootService = "web" || trace:duration <= 20ms }"#,
            |spans| {
                duration(spans) <= 20 * MILLI || (!spans[0].has_parent && is_of(&spans[0], "web"))
            },
        ),
    ])
}

fn ottl(random: &mut Random, on_events: bool, depth: usize) -> Ottl {
    let field = |random: &mut Random| {
        let key = random.pick(&["text", "number", "flag", "any", "any"]);
        match random.below(10) {
            0..4 if on_events => Term::Event(key),
            4 if on_events => Term::EventName,
            5 => random.pick(&[Term::Name, Term::ScopeName]),
            6 => Term::Resource("service.name"),
            7 => Term::Resource(key),
            _ => Term::Span(key),
        }
    };
    let op = random.pick(&OPERATORS);
    let parts =
        |random: &mut Random| random.some(2, 3, |random| ottl(random, on_events, depth - 1));
    match random.below(20) {
        0..6 if depth > 0 => Ottl::And(parts(random)),
        6 if depth > 0 => Ottl::Or(parts(random)),
        7..9 if depth > 0 => Ottl::Not(Box::new(ottl(random, on_events, depth - 1))),
        9 if !on_events => Ottl::IsRoot,
        10 | 11 => Ottl::IsMatch(field(random), random.pick(&REGEXES)),
        12 => {
            let (left, right) = random.pick(&[
                (Term::Kind, Term::Constant("SPAN_KIND_CLIENT", 3)),
                (Term::Kind, Term::Literal(2.into())),
                (Term::KindName, Term::Literal("Server".into())),
                (Term::Status, Term::Constant("STATUS_CODE_ERROR", 2)),
                (Term::Constant("STATUS_CODE_OK", 1), Term::Status),
                (Term::Duration, Term::Millis(100)),
                (Term::Nanos, Term::Literal((700 * MILLI).into())),
            ]);
            Ottl::Compare(left, op, right)
        }
        13 => Ottl::Compare(field(random), op, Term::Literal(Json::Null)),
        14 => Ottl::Compare(field(random), op, field(random)),
        15 => Ottl::Compare(Term::Literal(scalar(random)), op, field(random)),
        _ => Ottl::Compare(field(random), op, Term::Literal(scalar(random))),
    }
}

/// Paths are written without the context `bare`.
fn text(condition: &Ottl, bare: &str) -> String {
    let path = |path: &str| path.strip_prefix(bare).unwrap_or(path).to_owned();
    let term = |term: &Term| match term {
        Term::Literal(Json::Null) => "nil".to_owned(),
        Term::Literal(value) => value.to_string(),
        Term::Constant(name, _) => (*name).to_owned(),
        Term::Millis(millis) => format!("Duration(\"{millis}ms\")"),
        Term::Span(key) => path(&format!("span.attributes[{key:?}]")),
        Term::Resource(key) => format!("resource.attributes[{key:?}]"),
        Term::Event(key) => path(&format!("spanevent.attributes[{key:?}]")),
        Term::Name => path("span.name"),
        Term::EventName => path("spanevent.name"),
        Term::ScopeName => "scope.name".to_owned(),
        Term::Kind => path("span.kind"),
        Term::KindName => path("span.kind.string"),
        Term::Status => path("span.status.code"),
        Term::Duration => format!("{} - {}", path("span.end_time"), path("span.start_time")),
        Term::Nanos => format!(
            "({} - {})",
            path("span.end_time_unix_nano"),
            path("span.start_time_unix_nano")
        ),
    };
    let joined = |all: &[Ottl], word| {
        all.iter()
            .map(|one| text(one, bare))
            .collect::<Vec<_>>()
            .join(word)
    };
    match condition {
        Ottl::Compare(left, op, right) => format!("{} {op} {}", term(left), term(right)),
        Ottl::IsMatch(target, (pattern, _)) => format!("IsMatch({}, {pattern:?})", term(target)),
        Ottl::IsRoot => "IsRootSpan()".to_owned(),
        Ottl::Not(inner) if matches!(**inner, Ottl::And(_) | Ottl::Not(_)) => {
            format!("not ({})", text(inner, bare))
        }
        Ottl::Not(inner) => format!("not {}", text(inner, bare)),
        Ottl::And(all) => joined(all, " and "),
        Ottl::Or(all) => format!("({})", joined(all, " or ")),
    }
}

/// A valid condition on spans or on events.
pub fn condition(random: &mut Random, on_events: bool) -> String {
    text(&ottl(random, on_events, 3), "")
}
