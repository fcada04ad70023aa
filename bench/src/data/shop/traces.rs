//! What the shop does for a request.

use super::Value::{Array, Bool, Double, Int, Text};
use super::services::{PODS, Scope, Service};
use super::{CHUNK_SPANS, Order, Random, Span, TRACE_NANOS_MOST, Window};

const MILLISECOND: u64 = 1_000_000;
/// Spans of the largest trace.
const TRACE_SPANS_MOST: u64 = 25;
const USERS: u64 = 1_000_000;

const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
const PRODUCER: u8 = 4;
const CONSUMER: u8 = 5;
const OK: u8 = 1;
const ERROR: u8 = 2;

const CHECKOUT: &str = "POST /checkout";
const ADS: &str = "GET /api/ads";
const PRODUCT: &str = "GET /product/{id}";
const PAGES: [&str; 7] = [
    "GET /",
    PRODUCT,
    "GET /cart",
    CHECKOUT,
    "POST /login",
    "GET /api/recommendations",
    ADS,
];
const AGENTS: [&str; 3] = ["Mozilla/5.0", "okhttp/5.1", "curl/8.14"];
const EXCEPTIONS: [&str; 3] = ["io.EOF", "TimeoutError", "java.lang.IllegalStateException"];
const OPERATIONS: [&str; 4] = ["SELECT", "INSERT", "UPDATE", "DELETE"];
const TABLES: [&str; 4] = ["orders", "products", "customers", "stock"];

/// Page requests while the largest trace still fits, then health checks until the chunk is full.
pub(super) fn generate(seed: u64, chunk: u64, window: Window, each: &mut dyn FnMut(&Span<'_>)) {
    let mut random = Random::new(seed ^ chunk.wrapping_mul(0xd6e8_feb8_6659_fd93));
    let (mut left, mut number) = (CHUNK_SPANS, 0);
    while left > 0 {
        let mut trace = Trace {
            order: Order::of(seed, chunk, number),
            pods: random.next_u64(),
            random: &mut random,
            each: &mut *each,
            spans: 0,
        };
        let client = trace.client(window);
        match (number, left) {
            (0, _) => trace.page(client, CHECKOUT),
            (_, TRACE_SPANS_MOST..) => {
                let page = trace.random.pick(&PAGES);
                trace.page(client, page);
            }
            _ => _ = trace.http(client, "GET /healthz"),
        }
        (left, number) = (left - trace.spans, number + 1);
    }
}

/// Where and when a span runs, and under which span.
#[derive(Clone, Copy)]
struct Place {
    parent: u64,
    service: Service,
    start: u64,
    nanos: u64,
}

impl Place {
    /// The part that begins after `from` percent of the time and takes `length` percent.
    fn part(self, from: u64, length: u64) -> Self {
        Self {
            start: self.start + self.nanos * from / 100,
            nanos: (self.nanos * length / 100).max(1),
            ..self
        }
    }
}

struct Trace<'a> {
    random: &'a mut Random,
    each: &'a mut dyn FnMut(&Span<'_>),
    order: Order,
    /// Five bits for each service choose its pod.
    pods: u64,
    spans: u64,
}

impl Trace<'_> {
    /// Durations are log-normal, with a median of 67 ms; two in a thousand exceed 900 ms.
    fn client(&mut self, window: Window) -> Place {
        let radius = (-2.0 * (1.0 - self.random.unit()).ln()).sqrt();
        let normal = radius * (std::f64::consts::TAU * self.random.unit()).cos();
        let nanos = ((4.2 + 0.9 * normal).exp() * MILLISECOND as f64) as u64;
        Place {
            parent: 0,
            service: Service::Frontend,
            start: window.from + self.random.below((window.to - window.from).max(1)),
            nanos: nanos.min(TRACE_NANOS_MOST / 2),
        }
    }

    fn page(&mut self, client: Place, page: &'static str) {
        let root = self.http(client, page);
        let catalog = self.call(root.part(5, 33), Service::Catalog, "Catalog/List", 30);
        for query in 0..=self.random.below(4) {
            let system = self.random.pick(&["postgresql", "mysql"]);
            self.sql(catalog.part(5 + query * 20, 5), system);
        }
        if self.random.chance(600) {
            self.call(root.part(10, 3), Service::Currency, "Currency/Convert", 0);
        }
        if self.random.chance(500) {
            let (service, method) = (Service::Recommendation, "Recommendation/List");
            let server = self.call(root.part(12, 25), service, method, 50);
            self.predict(server.part(10, 70));
        }
        match page {
            CHECKOUT => self.checkout(root),
            ADS => _ = self.call(root.part(50, 10), Service::Ads, "Ads/Select", 10),
            _ => {}
        }
    }

    fn checkout(&mut self, root: Place) {
        let order = self.call(root.part(40, 50), Service::Checkout, "Checkout/Place", 80);
        self.call(order.part(0, 15), Service::Cart, "Cart/Get", 0);
        let payment = self.call(order.part(15, 50), Service::Payment, "Payment/Charge", 100);
        self.sql(payment.part(15, 35), "postgresql");
        self.call(order.part(65, 13), Service::Shipping, "Shipping/Ship", 0);
        let message = self.publish(order.part(78, 5));
        self.consume(message, Service::Accounting);
        self.consume(message, Service::Fraud);
        self.email(order.part(80, 20));
    }

    /// Emits a span, and returns the place for its children.
    fn emit(&mut self, span: Span<'_>) -> Place {
        let exception = [
            ("exception.type", Text(self.random.pick(&EXCEPTIONS))),
            ("exception.message", Text(span.status_message)),
            ("exception.escaped", Bool(false)),
        ];
        let (status, event) = match span.status_message {
            "" if self.random.chance(300) => (OK, span.event),
            "" => (0, span.event),
            _ => (ERROR, Some(("exception", &exception[..]))),
        };
        (self.each)(&Span {
            status,
            event,
            ..span
        });
        self.spans += 1;
        Place {
            parent: span.id,
            service: span.service,
            start: span.start,
            nanos: span.nanos,
        }
    }

    /// A span without attributes. Giving it a status message makes it fail.
    fn span<'s>(&mut self, at: Place, scope: Scope, kind: u8, name: &'s str) -> Span<'s> {
        Span {
            trace_id: self.order.trace_id,
            id: self.random.next_u64().max(1),
            parent: at.parent,
            service: at.service,
            pod: (self.pods >> (at.service as usize * 5) & 31) as usize % PODS,
            scope,
            name,
            kind,
            start: at.start,
            nanos: at.nanos,
            status: 0,
            status_message: "",
            attributes: &[],
            event: None,
            link: None,
        }
    }

    fn http(&mut self, at: Place, name: &'static str) -> Place {
        let span = self.span(at, Scope::Http, SERVER, name);
        let random = &mut *self.random;
        let (method, route) = name.split_once(' ').unwrap_or_default();
        let path = match name {
            PRODUCT => format!("/product/{}", random.below(400)),
            _ => route.to_owned(),
        };
        let (code, status_message) = match random.below(100) {
            0..3 => (503, "service unavailable"),
            3..9 => (500, "internal server error"),
            9..17 => (404, ""),
            17..22 => (302, ""),
            22..30 => (201, ""),
            _ => (200, ""),
        };
        let user = format!("user-{}", random.skewed(USERS));
        let attributes = &[
            ("http.request.method", Text(method)),
            ("http.method", Text(method)),
            ("http.route", Text(route)),
            ("http.response.status_code", Int(code)),
            ("http.status_code", Int(code)),
            ("http.request.body.size", Int(random.below(8_192))),
            ("url.path", Text(&path)),
            ("user.id", Text(&user)),
            ("user_agent.original", Text(random.pick(&AGENTS))),
            ("network.protocol.version", Text(random.pick(&["1.1", "2"]))),
            ("server.address", Text("www.shop.example")),
            ("server.port", Int(443)),
        ];
        self.emit(Span {
            attributes,
            status_message,
            ..span
        })
    }

    /// The client and server spans of a gRPC call, of which `failures` in a thousand fail.
    fn call(&mut self, at: Place, service: Service, name: &'static str, failures: u64) -> Place {
        let (code, status_message) = match self.random.chance(failures) {
            true => (14, "unavailable"),
            false => (0, ""),
        };
        let (rpc_service, method) = name.split_once('/').unwrap_or_default();
        let attributes = &[
            ("rpc.system", Text("grpc")),
            ("rpc.service", Text(rpc_service)),
            ("rpc.method", Text(method)),
            ("rpc.grpc.status_code", Int(code)),
            ("net.peer.name", Text(service.name())),
        ];
        let mut side = |at, kind| {
            let span = self.span(at, Scope::Grpc, kind, name);
            self.emit(Span {
                attributes,
                status_message,
                ..span
            })
        };
        let client = side(at, CLIENT).part(5, 90);
        side(Place { service, ..client }, SERVER)
    }

    fn sql(&mut self, at: Place, system: &str) {
        let random = &mut *self.random;
        let (operation, table) = (random.pick(&OPERATIONS), random.pick(&TABLES));
        let name = [operation, table].join(" ");
        let statement = format!("{name} WHERE id = {}", random.below(1_000_000));
        let hit_ratio = random.below(10_000) as f64 / 1e4;
        let attributes = &[
            ("db.system", Text(system)),
            ("db.name", Text("shop")),
            ("db.operation", Text(operation)),
            ("db.sql.table", Text(table)),
            ("db.statement", Text(&statement)),
            ("db.rows", Int(random.below(500))),
            ("db.cache_hit_ratio", Double(hit_ratio)),
            ("net.peer.port", Int(5_432)),
        ];
        let status_message = if random.chance(20) { "deadlock" } else { "" };
        let span = self.span(at, Scope::Sql, CLIENT, &name);
        self.emit(Span {
            attributes,
            status_message,
            ..span
        });
    }

    fn predict(&mut self, at: Place) {
        let span = self.span(at, Scope::Application, INTERNAL, "predict");
        let random = &mut *self.random;
        let features = [Int(1), Int(4), Int(random.below(9))];
        let tags = [["cpu", "gpu"], ["control", "experiment"]];
        let tags = [Text(random.pick(&tags[0])), Text(random.pick(&tags[1]))];
        let attributes = &[
            ("model.name", Text(random.pick(&["ranker", "neighbours"]))),
            ("model.score", Double(random.unit())),
            ("model.features", Array(&features)),
            ("model.tags", Array(&tags)),
            ("model.warm", Bool(random.chance(500))),
        ];
        let fetched = [
            ("feature.count", Int(random.below(100))),
            ("feature.store", Text("redis")),
        ];
        self.emit(Span {
            attributes,
            event: Some(("features fetched", &fetched)),
            ..span
        });
    }

    fn publish(&mut self, at: Place) -> Place {
        let span = self.span(at, Scope::Kafka, PRODUCER, "publish orders");
        let id = self.order.id.clone();
        let attributes = &[
            ("messaging.system", Text("kafka")),
            ("messaging.destination.name", Text("orders")),
            ("messaging.operation", Text("publish")),
            ("order.id", Text(&id)),
            ("order.number", Int(self.order.number)),
        ];
        self.emit(Span { attributes, ..span })
    }

    fn consume(&mut self, message: Place, service: Service) {
        let at = Place {
            service,
            start: message.start + message.nanos + self.random.below(400 * MILLISECOND),
            nanos: MILLISECOND + self.random.below(59 * MILLISECOND),
            ..message
        };
        let span = self.span(at, Scope::Kafka, CONSUMER, "process orders");
        let id = self.order.id.clone();
        let amount = (100 + self.order.number % 89_900) as f64 / 100.0;
        let attributes = &[
            ("messaging.system", Text("kafka")),
            ("messaging.destination.name", Text("orders")),
            ("messaging.operation", Text("process")),
            ("messaging.kafka.partition", Int(self.order.number % 12)),
            ("order.id", Text(&id)),
            ("order.amount", Double(amount)),
        ];
        self.emit(Span {
            attributes,
            link: Some(message.parent),
            ..span
        });
    }

    fn email(&mut self, at: Place) {
        let service = Service::Email;
        let at = Place { service, ..at };
        let span = self.span(at, Scope::Application, INTERNAL, "send confirmation");
        let attributes = &[
            ("email.template", Text(self.random.pick(&["html", "plain"]))),
            ("email.retry", Int(self.random.below(3))),
        ];
        self.emit(Span { attributes, ..span });
    }
}
