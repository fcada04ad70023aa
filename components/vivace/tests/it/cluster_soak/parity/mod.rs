//! Three replicas and the microservices answer generated requests as one process does that keeps all spans live. They are asked while
//! traces arrive in parts, while blocks are built and merged, and after a redaction.

mod deployment;
#[allow(dead_code, reason = "shared with the query frontend's tests")]
#[path = "../../../../../query_frontend/io/tests/it/draw.rs"]
mod draw;
#[path = "../../../../../query_frontend/io/tests/it/normalize.rs"]
mod normalize;
#[allow(dead_code, reason = "shared with the query frontend's tests")]
#[path = "../../../../../query_frontend/io/tests/it/spans.rs"]
mod spans;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use vivace_shards::sim::Sim;
use vivace_testkit::{
    Process, Tool, eventually, free_address, free_port, fuzz_seed, installed, servers,
};

use self::deployment::{Deployment, MICROSERVICES, ONE_PROCESS, REPLICAS, Services, vivace};
use self::spans::{Attributes, SECOND, Span, Val};
use crate::common::{Result, WAIT_MAX, post_to, with_params};
use crate::load::unix_nanos;
use crate::support::memcached::Memcached;

/// Enough for sidecars.
const TRACES: u64 = 3000;
const REQUESTS_PER_PHASE: usize = 30;

fn export(spans: &[Span]) -> Value {
    let value = |value: &Val| match value {
        Val::Text(text) => json!({"stringValue": text}),
        Val::Texts(all) => {
            json!({"arrayValue": {"values": Vec::from_iter(all.iter().map(|text| json!({"stringValue": text})))}})
        }
        Val::Int(number) => json!({"intValue": number}),
        Val::Float(number) => json!({"doubleValue": number}),
    };
    let pairs = |all: &Attributes| {
        Vec::from_iter(
            all.iter()
                .map(|(key, one)| json!({"key": key, "value": value(one)})),
        )
    };
    let resource = |span: &Span| {
        let (trace, id) = (format!("{:032x}", span.trace), format!("{:016x}", span.id));
        let events = span.events.iter().map(|all| json!({"name": span.name, "timeUnixNano": span.start + 1, "attributes": pairs(all)}));
        let links = span
            .links
            .iter()
            .map(|all| json!({"traceId": trace, "spanId": id, "attributes": pairs(all)}));
        json!({"resource": {"attributes": pairs(&span.resource)}, "scopeSpans": [{"scope": {"name": span.scope}, "spans": [{
            "traceId": trace, "spanId": id, "parentSpanId": (span.parent != 0).then(|| format!("{:016x}", span.parent)),
            "name": span.name, "kind": span.kind, "status": {"code": span.status}, "attributes": pairs(&span.attributes),
            "startTimeUnixNano": span.start, "endTimeUnixNano": span.start + span.duration,
            "events": Vec::from_iter(events), "links": Vec::from_iter(links),
        }]}]})
    };
    json!({"resourceSpans": Vec::from_iter(spans.iter().map(resource))})
}

impl Deployment {
    fn send(&self, spans: &[Span]) -> Result {
        let (bearer, body) = (
            format!("Bearer {}", self.tokens[0]),
            export(spans).to_string(),
        );
        let headers = [
            ("content-type", "application/json"),
            ("x-scope-orgid", "a"),
            ("authorization", &bearer),
        ];
        // Partitions become active a moment after the processes are ready.
        eventually(WAIT_MAX, || {
            let answer = post_to(
                self.servers[0].otlp_http,
                "/v1/traces",
                body.as_bytes(),
                &headers,
            )?;
            assert!(
                matches!(answer.status, 200 | 429 | 503),
                "{}",
                answer.text()
            );
            Ok(answer.status == 200)
        })
    }

    fn ask(&self, target: &str, tenant: &str, token: usize) -> Result<(u16, Value)> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        // A `&` that a letter follows separates parameters. TraceQL has none.
        let query = ('a'..='z').fold(query.to_owned(), |query, letter| {
            query.replace(&format!("&{letter}"), &format!("\n{letter}"))
        });
        let params = Vec::from_iter(query.lines().filter_map(|pair| pair.split_once('=')));
        let bearer = format!("Bearer {}", self.tokens[token]);
        let answer = self.servers[0].get_with(
            &with_params(path, &params),
            &[("x-scope-orgid", tenant), ("authorization", &bearer)],
        )?;
        let mut body = answer.json().unwrap_or_else(|_| answer.text().into());
        normalize::normalize(&mut body);
        Ok((answer.status, body))
    }
}

/// Returns the number of answers that differ from those of the first deployment.
fn compare(phase: &str, all: &[Deployment], targets: &[String]) -> Result<usize> {
    let (mut differences, mut answered) = (0, 0);
    for (number, target) in targets.iter().enumerate() {
        let (tenant, token) = (
            if number % 10 == 9 { "quiet" } else { "a" },
            usize::from(number % 4 == 3),
        );
        let wanted = all[0].ask(target, tenant, token)?;
        answered += usize::from(wanted.0 == 200);
        for other in &all[1..] {
            let [found, wanted] = [&other.ask(target, tenant, token)?, &wanted]
                .map(|(status, body)| format!("{status} {body}"));
            if found != wanted {
                let from = found
                    .chars()
                    .zip(wanted.chars())
                    .take_while(|(a, b)| a == b)
                    .count()
                    .saturating_sub(200);
                let [found, wanted] = [found, wanted]
                    .map(|text| String::from_iter(text.chars().skip(from).take(500)));
                println!(
                    "{} processes, tenant {tenant}, token {token}: {target}\n  found:  {found}\n  wanted: {wanted}",
                    other.servers.len()
                );
                differences += 1;
            }
        }
    }
    println!(
        "{phase}: {} requests, {answered} with status 200, {differences} differences",
        targets.len()
    );
    assert!(answered > targets.len() / 2);
    Ok(differences)
}

#[test]
#[ignore = "starts three deployments: ./test.sh soak parity"]
fn all_deployments_give_the_same_answers() -> Result {
    let (s3, memcached) = (free_address()?, free_port()?);
    let (Some(stores), Some(kafka), Some(_cache)) = (
        installed(Tool::Stores),
        vivace_kafka::testing::Cluster::start()?,
        Memcached::start(memcached)?,
    ) else {
        return Ok(());
    };
    let _s3 = Process::serve(&mut servers::s3(&stores, s3, 0), s3)?;
    let services = Services {
        kafka: kafka.address(),
        s3,
        memcached,
    };
    let all: Vec<_> = [ONE_PROCESS, REPLICAS, MICROSERVICES]
        .iter()
        .map(|targets| Deployment::start(targets, &services))
        .collect::<Result<_>>()?;

    // All spans are in one compaction window.
    let (first, drawn) = (
        (unix_nanos() / SECOND / 3600 - 1) * 3600 + 60,
        Rc::new(RefCell::default()),
    );
    let output = Rc::clone(&drawn);
    Sim::new(fuzz_seed(1)).run(move || {
        let targets = Vec::from_iter(
            (0..6 * REQUESTS_PER_PHASE).map(|_| draw::parity_request(TRACES, first)),
        );
        output.replace((draw::rounds(TRACES, first), targets));
        async { Ok(()) }
    })?;
    let ((rounds, targets), mut differences) = (drawn.take(), 0);
    let (arriving, last) = targets.split_at(5 * REQUESTS_PER_PHASE);
    let wait_for = |line| {
        eventually(Duration::from_secs(600), || {
            Ok(all[1..].iter().all(|one| one.has_logged(line)))
        })
    };
    for (spans, targets) in rounds.iter().zip(arriving.chunks(REQUESTS_PER_PHASE)) {
        for deployment in &all {
            spans
                .chunks(500)
                .try_for_each(|some| deployment.send(some))?;
        }
        differences += compare("arriving", &all, targets)?;
    }
    wait_for("blocks compacted")?;
    differences += compare("compacted", &all, last)?;
    for one in &all {
        let line = format!(
            "backend redact --server 127.0.0.1:{} --tenant a --query {{span.n=3}} --apply",
            one.servers[0].grpc
        );
        assert!(vivace(&line, &one.tokens[0])?.contains("traces match"));
    }
    // The caches have the results from before.
    differences += compare("hidden", &all, last)?;
    wait_for("block redacted")?;
    differences += compare("rewritten", &all, last)?;
    assert_eq!(differences, 0);
    Ok(())
}
