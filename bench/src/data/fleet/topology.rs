//! Who calls whom, and with which attributes. They follow the semantic conventions, and each service adds four of its own.

use std::collections::HashMap;

use super::{Attribute, Operation, Random};

pub const SERVICES: u64 = 60;
/// Of each service.
pub const PODS: u64 = 6;
/// The first services start all traces, and nobody calls them.
const ENTRIES: u64 = 4;

const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
const PRODUCER: u8 = 4;

/// A span of a call tree.
#[derive(Debug)]
pub struct Node {
    pub operation: usize,
    pub parent: Option<usize>,
    /// The least and the most of its parent's time that it takes.
    pub share: (f64, f64),
}

/// A span's kind, name and attributes.
type Work = (u8, String, String);

#[derive(Default)]
struct Builder {
    operations: Vec<Operation>,
    known: HashMap<(u64, Work), usize>,
    nodes: Vec<Node>,
}

/// Operations, and call trees of them.
pub fn shapes(random: &mut Random, count: usize) -> (Vec<Operation>, Vec<Vec<Node>>) {
    let (mut builder, mut shapes) = (Builder::default(), Vec::new());
    for _ in 0..count {
        let endpoint = (random.below(ENTRIES), random.below(8));
        builder.serve(random, endpoint, None, 0);
        shapes.push(std::mem::take(&mut builder.nodes));
    }
    (builder.operations, shapes)
}

impl Builder {
    fn serve(&mut self, random: &mut Random, to: (u64, u64), parent: Option<usize>, depth: u8) {
        let (service, endpoint) = to;
        let server = Some(self.add(service, parent, call(service, endpoint, SERVER)));
        for _ in 0..=random.below(5) {
            let (percent, n) = (random.below(100), random.below(3));
            if percent < 36 && depth < 3 && service < 50 {
                let first = ENTRIES.max(service + 1);
                let callee = first + random.below(SERVICES.min(service + 26) - first);
                let client = self.add(service, server, call(callee, n, CLIENT));
                self.serve(random, (callee, n), Some(client), depth + 1);
            } else {
                self.add(service, server, leaf(service, n, percent));
            }
        }
    }

    fn add(&mut self, service: u64, parent: Option<usize>, work: Work) -> usize {
        let share = match work.0 {
            SERVER => (0.8, 0.98),
            _ => (0.05, 0.6),
        };
        let known = self.known.entry((service, work));
        let operation = *known.or_insert_with_key(|(_, work)| {
            let both = [false, true].map(|is_failed| operation(service, work, is_failed));
            self.operations.extend(both);
            self.operations.len() - 2
        });
        self.nodes.push(Node {
            operation,
            parent,
            share,
        });
        self.nodes.len() - 1
    }
}

fn operation(service: u64, work: &Work, is_failed: bool) -> Operation {
    let ((kind, name, mut list), mut exception) = (work.clone(), String::new());
    if kind == SERVER {
        list += "; customer.id=c-<~5000>; customer.plan=plan-<~4>";
    }
    if kind == SERVER && service < ENTRIES {
        list += "; user.id=u-<1000000>; order.id=o-<10000000000>; order.number=<10000000000>";
    }
    if service.is_multiple_of(3) {
        list += "; thread.id=<64>";
    }
    if is_failed {
        let class = format!("type=Error{}", service % 9);
        let message = match kind {
            CLIENT => "read timed out after <100000> ms",
            SERVER => "cannot serve request <100000>",
            _ => "invalid state <100000>",
        };
        list = list.replace("status_code=200", "status_code=503") + "; error." + &class;
        exception =
            format!("exception.{class}; exception.message={message}; exception.stacktrace=");
        exception.extend((0..14).map(|n| {
            let line = n * 17 + name.len();
            format!("  at com.example.s{service}.Layer{n}.call(Layer{n}.java:{line})\n")
        }));
    }
    Operation {
        service,
        name,
        kind,
        is_failed,
        attributes: Attribute::list(9, &list),
        exception: Attribute::list(3, &exception),
    }
}

/// One side of a call to endpoint `n` of service `s`.
#[rustfmt::skip]
fn call(s: u64, n: u64, kind: u8) -> Work {
    let (host, route) = (format!("svc-{s:02}.internal"), format!("/api/r{s}/e{n}"));
    if s % 2 == 1 && s >= ENTRIES {
        return (kind, format!("Service{s}/Method{n}"), format!(
            "rpc.system=grpc; rpc.service=Service{s}; rpc.method=Method{n}; rpc.grpc.status_code=0; server.address={host}; server.port=9000"));
    }
    let side = match kind {
        CLIENT => format!("url.full=http://{host}:8080{route}/<~100000>"),
        _ => format!(
            "http.route={route}/{{id}}; url.path={route}/<~100000>; url.scheme=http; client.address=192.0.2.1<100>; \
             network.peer.port=<65536>; user_agent.original=Mozilla/5.0 (X11, Linux x86_64) Browser/1<~40>.0"),
    };
    (kind, format!("GET {route}/{{id}}"), format!(
        "http.request.method=GET; http.response.status_code=200; server.address={host}; server.port=8080; network.protocol.version=1.1; {side}"))
}

/// Statement `n`, step `n` or the message of service `s`.
#[rustfmt::skip]
fn leaf(s: u64, n: u64, percent: u64) -> Work {
    let (database, owners) = (s % 8, if n == 0 { 1_000_000 } else { 8 });
    match percent {
        0..70 => (CLIENT, format!("SELECT t{s}_{n}"), format!(
            "db.system.name=postgresql; db.namespace=db{s}; db.collection.name=t{s}_{n}; db.operation.name=SELECT; \
             server.address=pg-{database}.internal; server.port=5432; db.response.returned_rows=<~2000>; \
             db.query.text=SELECT id, name, state, updated_at FROM t{s}_{n} WHERE owner = <{owners}> ORDER BY id")),
        70..94 => (INTERNAL, format!("step{n}"), format!(
            "code.function.name=com.example.s{s}.Work.step{n}; app.s{s}.mode=mode-<~5>; app.s{s}.items=<~300>; \
             app.s{s}.variant=variant-<2>; app.s{s}.key=key-<~10000>")),
        _ => (PRODUCER, format!("send events-{s}"), format!(
            "messaging.system=kafka; messaging.destination.name=events-{s}; messaging.operation.type=send; \
             messaging.destination.partition.id=p<10>")),
    }
}

/// A pod of service `s`. The first is a canary.
pub(super) fn resource(random: &mut Random, s: u64, pod: u64) -> Vec<Attribute> {
    let mut id = || format!("{:016x}{:016x}", random.next_u64(), random.next_u64());
    let (instance, uid, container) = (id(), id(), id() + &id());
    let (team, cluster, zone, node) = (s % 7, pod % 2, pod % 3, random.below(40));
    let (patch, runtime, sdk) = (usize::from(pod == 0), s % 3, s % 4);
    let environment = ["production", "canary"][patch];
    let language = ["java", "go", "python"][runtime as usize];
    let list = format!(
        "service.name=svc-{s:02}; service.namespace=team-{team}; service.version=1.{s}.{patch}; service.instance.id={instance}; \
         deployment.environment.name={environment}; k8s.cluster.name=cluster-{cluster}; k8s.namespace.name=team-{team}; \
         k8s.deployment.name=svc-{s:02}; k8s.pod.name=svc-{s:02}-{pod}; k8s.pod.uid={uid}; k8s.node.name=node-{node}; \
         k8s.container.name=app; container.id={container}; cloud.region=region-1; cloud.availability_zone=zone-{zone}; \
         host.arch=amd64; os.type=linux; process.runtime.version=2{runtime}.0.1; telemetry.sdk.name=opentelemetry; \
         telemetry.sdk.language={language}; telemetry.sdk.version=1.4{sdk}.0"
    );
    Attribute::list(1, &list)
}
