//! Random spans, policies and requests, from the seed of the simulation.

use vivace_shards::rand::below;

use super::spans::{Attributes, SECOND, Span, Val};

/// Spans start within so many seconds.
pub const PERIOD: u64 = 600;

pub fn pick<T: Clone>(all: &[T]) -> T {
    all[below(all.len() as u64) as usize].clone()
}

pub fn chance(one_in: u64) -> bool {
    below(one_in) == 0
}

/// Each key or not, with one of its values.
fn attributes(keys: &[(&'static str, &[Val])]) -> Attributes {
    let some = keys.iter().filter(|_| !chance(3));
    some.map(|(key, values)| (*key, pick(values))).collect()
}

/// Attributes may be missing, arrays, repeated, of several types, and in columns of their own.
fn resource() -> Attributes {
    use Val::{Float, Int, Text, Texts};
    let mut all = attributes(&[
        ("team", &[Text("a"), Text("b"), Texts(vec!["a", "c"])]),
        ("tier", &[Int(1), Int(2), Float(1.0), Text("1")]),
        ("k8s.namespace.name", &[Text("prod"), Text("dev")]),
        (
            pick(&["k8s.pod.name", "zone", "host"]),
            &[Text("x"), Text("y")],
        ),
    ]);
    if chance(5) {
        all.push(("team", Text("c")));
    }
    if !chance(10) {
        all.push(("service.name", Text(pick(&["cart", "pay", "web", "db"]))));
    }
    all
}

/// Trees of spans, some of them with a parent that is missing. `first`: Unix seconds.
pub fn spans(traces: u64, first: u64) -> Vec<Span> {
    use Val::{Int, Text, Texts};
    let resources: Vec<_> = (0..2 + below(6)).map(|_| resource()).collect();
    let (mut all, texts) = (Vec::new(), [Text("x"), Text("y"), Texts(vec!["x", "z"])]);
    for trace in 1..=traces {
        let start = (first + below(PERIOD - 100)) * SECOND;
        for id in 1..=1 + below(7) {
            let own = pick(&resources);
            // A key and a name that only this resource's spans have.
            let key = ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"]
                [resources.iter().position(|one| *one == own).unwrap()];
            let members = |_| attributes(&[("e", &texts), (key, &texts)]);
            all.push(Span {
                trace,
                id: trace << 8 | id,
                parent: match id {
                    _ if chance(20) => 99,
                    1 => 0,
                    _ => trace << 8 | (1 + below(id - 1)),
                },
                name: pick(&["get", "put", key]),
                kind: pick(&[1, 2, 3]),
                status: pick(&[0, 0, 1, 2]),
                start: start + below(60_000) * 1_000_000 + all.len() as u64,
                duration: (1 + below(30_000)) * 1_000_000,
                resource: own,
                scope: pick(&["sdk", key]),
                attributes: attributes(&[
                    ("n", &[Int(1), Int(2), Int(5), Int(7), Int(below(8) as i64)]),
                    ("s", &texts),
                    (pick(&["http.method", key]), &[Text("GET"), Text(key)]),
                ]),
                events: (0..below(3)).map(members).collect(),
                links: (0..below(4) / 2).map(members).collect(),
            });
        }
    }
    all
}

/// A condition of a selector, and what it means, written without the engine.
pub type Condition = (&'static str, fn(&Attributes) -> bool);

fn values(resource: &Attributes, key: &str) -> Vec<Val> {
    let of_key = resource.iter().filter(|one| one.0 == key);
    let flat = of_key.flat_map(|(_, value)| match value {
        Val::Texts(texts) => texts.iter().copied().map(Val::Text).collect(),
        value => vec![value.clone()],
    });
    flat.collect()
}

fn is(resource: &Attributes, key: &str, texts: &[&'static str]) -> bool {
    let all = values(resource, key);
    texts.iter().any(|text| all.contains(&Val::Text(text)))
}

fn is_not(resource: &Attributes, key: &str, texts: &[&'static str]) -> bool {
    !values(resource, key).is_empty() && !is(resource, key, texts)
}

const CONDITIONS: [Condition; 11] = [
    ("service.name = `cart`", |of| {
        is(of, "service.name", &["cart"])
    }),
    ("service.name != `pay`", |of| {
        is_not(of, "service.name", &["pay"])
    }),
    ("service.name =~ `c.*|web`", |of| {
        is(of, "service.name", &["cart", "web"])
    }),
    ("service.name !~ `.a.*`", |of| {
        is_not(of, "service.name", &["cart", "pay"])
    }),
    ("team = `a`", |of| is(of, "team", &["a"])),
    ("team != `c`", |of| is_not(of, "team", &["c"])),
    ("team = nil", |of| values(of, "team").is_empty()),
    ("tier != nil", |of| !values(of, "tier").is_empty()),
    ("tier = 1", |of| {
        matches!(values(of, "tier")[..], [Val::Int(1) | Val::Float(1.0)])
    }),
    ("k8s.namespace.name = `prod`", |of| {
        is(of, "k8s.namespace.name", &["prod"])
    }),
    ("k8s.namespace.name != `prod`", |of| {
        is_not(of, "k8s.namespace.name", &["prod"])
    }),
];

/// Selectors, each with its conditions.
pub fn policy() -> Vec<Vec<Condition>> {
    let selector = |_| (0..=below(4) / 3).map(|_| pick(&CONDITIONS)).collect();
    (0..=below(2)).map(selector).collect()
}

/// Of the span alone.
const OWN: &[&str] = &[
    "trace:id = `3`",
    "true",
    "true",
    "name = `get`",
    "name =~ `k.*`",
    "status = error",
    "kind != server",
    "duration > 9s",
    "span.n > 1",
    "span.s = `x`",
    "span.s = nil",
    ".team = `b`",
    "span.http.method != nil",
    "resource.service.name = `pay`",
    "resource.service.name != `cart`",
    "resource.tier = 2",
    "event.e = `y`",
    "event:name = `put`",
    "link.e != nil",
    "instrumentation:name = `sdk`",
    "statusMessage != ``",
    "span.n * 2 > 4",
];

/// Those that other spans decide.
const DERIVED: &[&str] = &[
    "traceDuration > 40s",
    "rootName = `get`",
    "rootServiceName != `cart`",
    "rootServiceName = `pay`",
    "span:childCount > 0",
    "span:childCount = 0",
    "nestedSetParent < 0",
    "nestedSetLeft > 1",
    "nestedSetRight < 5",
    "span:selfTime > 4s",
    "span:criticalTime > 2s",
    "parent:name = `get`",
    "parent:kind = nil",
    "parent.span.s = `x`",
    "parent.team = `b`",
    "parent.resource.service.name = `pay`",
];

const FIELDS: &[&str] = &[
    "name",
    "kind",
    "status",
    "span.n",
    "span.s",
    "span.http.method",
    "resource.service.name",
    "resource.team",
    ".k8s.pod.name",
    "event.e",
    "link.e",
    "instrumentation:name",
    "rootName",
    "rootServiceName",
    "traceDuration",
    "span:childCount",
    "nestedSetLeft",
    "span:selfTime",
    "parent:name",
    "parent.span.n",
    "parent.resource.team",
    "statusMessage",
];

fn filter() -> String {
    let term = || pick(if chance(4) { DERIVED } else { OWN });
    match below(5) {
        0 => format!("{{ {} && {} }}", term(), term()),
        1 => format!("{{ {} || {} }}", term(), term()),
        2 => format!("{{ !({}) }}", term()),
        _ => format!("{{ {} }}", term()),
    }
}

fn pipeline() -> String {
    let operators = [
        ">", ">>", "<", "<<", "~", "!>", "!>>", "!<", "&>>", "&~", "&&", "||",
    ];
    let spans = match chance(4) {
        true => format!("{} {} {}", filter(), pick(&operators), filter()),
        false => filter(),
    };
    match below(10) {
        0 => format!("{spans} | count() > {}", below(3)),
        1 => format!("{spans} | {}(span.n) > 1", pick(&["max", "sum", "min"])),
        2 => format!("{spans} | by({})", pick(FIELDS)),
        3 | 4 => format!("{spans} | select({})", pick(FIELDS)),
        _ => spans,
    }
}

pub fn metrics() -> String {
    let function = pick(&[
        "rate()",
        "count_over_time()",
        "sum_over_time(span.n)",
        "max_over_time(traceDuration)",
        "sum_over_time(span:criticalTime)",
        "max_over_time(span:selfTime)",
        "quantile_over_time(duration, 0.5)",
        "histogram_over_time(duration)",
    ]);
    match below(8) {
        0 => format!("{} | compare({}, 100)", filter(), filter()),
        1 => format!("({} | rate()) / ({} | rate())", filter(), filter()),
        2 | 3 => format!("{} | {function}", pipeline()),
        _ => format!("{} | {function} by({})", filter(), pick(FIELDS)),
    }
}

/// A target for `Server::ask`. `is_one_chunk`: every place is one chunk, with and without its hidden spans.
pub fn request(traces: u64, first: u64, is_one_chunk: bool) -> String {
    let all = format!("start={first}&end={}", first + PERIOD);
    let start = first + below(PERIOD / 60) * 60;
    let some = format!("start={start}&end={}", start + 60 * (1 + below(4)));
    let (range, version) = (pick(&[&all, &some]), pick(&["", "/v2"]));
    let trace = || format!("{:x}", 1 + below(traces + 1));
    if chance(8) {
        let service = pick(&["cart", "pay", "web"]);
        return match below(7) {
            0 => format!("/jaeger/api/services?{range}"),
            1 => format!("/jaeger/api/operations?service={service}&{range}"),
            2 => format!("/jaeger/api/traces?service={service}&limit=5&{range}"),
            3 => format!("/jaeger/api/traces?tag=error:true&limit=5&{range}"),
            4 => format!(
                "/jaeger/api/v3/trace-summaries?query.search_depth=5&query.start_time_min={start}"
            ),
            5 => format!("/jaeger/api{}/traces/{}", pick(&["", "/v3"]), trace()),
            _ => "/jaeger/api/dependencies".into(),
        };
    }
    match below(20) {
        0..=4 => format!("/api/search?q={}&limit=5000&spss=100&{range}", pipeline()),
        5 | 6 => {
            let (order, limit) = (pick(&["newest", "slowest"]), 1 + traces / 5);
            format!(
                "/api/search?q={}&order={order}&limit={limit}&spss=100&{range}",
                pipeline()
            )
        }
        // Fails where a span that is looked at has 0.
        7 => format!("/api/search?q={{ 10 / span.n > 1 }}&limit=5000&spss=100&{range}"),
        // Which of more exemplars are chosen depends on the order in which jobs end.
        8..=10 => format!(
            "/api/metrics/query_range?q={}&step=60s&exemplars=3&{range}",
            metrics()
        ),
        11 => format!("/api/metrics/query?q={}&{range}", metrics()),
        // With a filter, well-known names are told for each chunk that has a match.
        12 if is_one_chunk => format!("/api/v2/search/tags?q={}&{range}", filter()),
        12 | 13 => {
            let scope = pick(&["", "span", "resource", "event", "link"]);
            format!("/api{version}/search/tags?scope={scope}&{range}")
        }
        14 => format!(
            "/api/v2/search/tag/{}/values?q={}&{range}",
            pick(FIELDS),
            filter()
        ),
        15 => format!("/api/v2/search/tag/{}/values?{range}", pick(FIELDS)),
        16 => format!(
            "/api/search/tag/{}/values?{range}",
            pick(&["team", "s", "service.name"])
        ),
        17 => format!("/api/v2/traces/{}?q={{ {} }}", trace(), pick(&OWN[1..])),
        18 => format!("/api{version}/traces/{}", trace()),
        _ => format!(
            r#"{{"base":{{"traceId":"{}"}},"compare":{{"traceId":"{}"}}}}"#,
            trace(),
            trace()
        ),
    }
}

/// [`spans`] in the five rounds in which they arrive, a fifth of them late. Some services have clustered durations, and `m` has mixed types.
pub fn rounds(traces: u64, first: u64) -> [Vec<Span>; 5] {
    use Val::{Float, Int, Text};
    let mut rounds = [const { Vec::new() }; 5];
    for mut span in spans(traces, first) {
        span.attributes.push((
            "m",
            pick(&[Text("none"), Int(7), Int(1), Float(0.1), Float(2.7)]),
        ));
        if !chance(8) {
            span.duration = (550 + below(3)) * 1_000_000;
        }
        let delay = if chance(5) { 1 + below(2) } else { 0 };
        rounds[((span.start / SECOND - first) * 5 / PERIOD + delay).min(4) as usize].push(span);
    }
    rounds
}

/// A [`request`] whose range has all spans or none, so that its answer does not depend on the borders of blocks.
pub fn parity_request(traces: u64, first: u64) -> String {
    let all = format!("start={}&end={}", first - 60, first + PERIOD);
    let simple = pick(&[
        "{}",
        "{ status = error }",
        "{ kind = server }",
        "{ name = `nothing` }",
        "{ name = `nothing` } >> {}",
    ]);
    match below(12) {
        0 => format!(
            "/api/search?q={} with (most_recent=true)&limit={}&spss=100&{all}",
            pipeline(),
            1 + below(8)
        ),
        1 => format!(
            "/api/search?q={} | {}(span.m) > 2&limit=5000&spss=100&{all}",
            filter(),
            pick(&["sum", "avg"])
        ),
        2 => format!(
            "/api/metrics/query_range?q={simple} | {} with (exemplars=false)&step=60s&{all}",
            pick(&["quantile_over_time(duration, .5, .9)", "rate()"])
        ),
        3 => format!(
            "/api/metrics/query_range?q={simple} | rate()&step=60s&start={}&end={}",
            first + 2 * PERIOD,
            first + 3 * PERIOD
        ),
        _ => loop {
            let target = request(traces, first, false);
            match target.split_once("start=") {
                Some((before, _)) => break format!("{before}{all}"),
                None if target.starts_with("/api") => break target,
                None => {}
            }
        },
    }
}
