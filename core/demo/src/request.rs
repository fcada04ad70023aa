//! The spans of one request. Times are in milliseconds since its start.

use fastrand::Rng;

use crate::span::{Attribute, Kind, Resource, Span, Value, text};

const REGIONS: [&str; 3] = ["eu-west-1", "us-east-1", "ap-south-1"];
/// Name, host and span name. The faulty version retries its charges at the first.
const PROVIDERS: [[&str; 3]; 3] = [
    [
        "acme-pay",
        "acme-pay.example",
        "POST acme-pay.example/charge",
    ],
    [
        "kiwi-pay",
        "kiwi-pay.example",
        "POST kiwi-pay.example/charge",
    ],
    [
        "nord-pay",
        "nord-pay.example",
        "POST nord-pay.example/charge",
    ],
];
const FAILED_CHARGES: f64 = 0.06;

/// Appends the spans of a request that begins at `start`, in nanoseconds since 1970.
pub fn generate(
    start: u64,
    is_faulty: bool,
    random: &mut Rng,
    ids: &mut Rng,
    spans: &mut Vec<Span>,
) {
    let mut request = Request {
        start,
        is_faulty,
        trace_id: ids.u128(1..).to_be_bytes(),
        region: REGIONS[random.usize(..REGIONS.len())],
        replica: random.u8(..3),
        customer: format!("c-{}", random.u32(1000..1400)),
        random,
        ids,
        spans,
    };
    match request.random.u8(..100) {
        0..30 => request.serve("GET /", Request::list_products),
        30..65 => request.serve("GET /products/{id}", Request::show_product),
        65..85 => request.serve("POST /checkout", Request::check_out),
        _ => request.serve("GET /orders", Request::list_orders),
    }
}

/// A span that has begun: its index, and how far its work has come.
struct Open {
    index: usize,
    now: f64,
    has_failed: bool,
}

struct Request<'a> {
    start: u64,
    is_faulty: bool,
    trace_id: [u8; 16],
    region: &'static str,
    replica: u8,
    customer: String,
    random: &'a mut Rng,
    ids: &'a mut Rng,
    spans: &'a mut Vec<Span>,
}

/// What the services do.
impl Request<'_> {
    fn serve(&mut self, name: &'static str, handler: fn(&mut Self, &mut Open)) {
        let (method, route) = name.split_once(' ').unwrap_or_default();
        let mut root = self.begin(None, "web", name, Kind::Server, 0.0);
        root.now += 1.0 + self.about(1.0);
        handler(self, &mut root);
        root.now += 1.0;
        let status = if root.has_failed { 502 } else { 200 };
        let attributes = vec![
            text("http.request.method", method),
            text("http.route", route),
            text("url.full", format!("https://shop.example{route}")),
            text("customer.id", self.customer.clone()),
            text(
                "user_agent.original",
                "Mozilla/5.0 (X11; Linux x86_64) Shop/7.2",
            ),
            ("http.response.status_code", Value::Int(status)),
        ];
        self.end(&root, attributes, "HTTP 502");
    }

    fn list_products(&mut self, web: &mut Open) {
        self.call(web, "catalog", "Catalog/List", &|this, catalog| {
            this.query(catalog, "SELECT * FROM products WHERE shelf = $1", 4.0);
            if this.random.f64() < 0.3 {
                this.query(catalog, "SELECT * FROM prices", 2.0);
            }
        });
    }

    fn show_product(&mut self, web: &mut Open) {
        self.list_products(web);
        self.call(web, "stock", "Stock/Get", &|this, stock| {
            stock.now += this.about(2.0);
        });
    }

    /// N+1 queries.
    fn list_orders(&mut self, web: &mut Open) {
        self.call(web, "orders", "Orders/List", &|this, orders| {
            this.query(orders, "SELECT id FROM orders WHERE customer = $1", 2.0);
            for _ in 0..this.random.u8(5..65) {
                this.query(
                    orders,
                    "SELECT * FROM order_lines WHERE \"order\" = $1",
                    1.6,
                );
            }
        });
    }

    fn check_out(&mut self, web: &mut Open) {
        let provider = PROVIDERS[self.random.usize(..PROVIDERS.len())];
        self.call(web, "checkout", "Checkout/Place", &|this, checkout| {
            let attributes = &mut this.spans[checkout.index].attributes;
            attributes.push(text("payment.provider", provider[0]));
            this.call(checkout, "cart", "Cart/Get", &|this, cart| {
                this.query(cart, "SELECT * FROM carts WHERE customer = $1", 3.0);
            });
            this.call(checkout, "payment", "Payment/Charge", &|this, payment| {
                this.charge(payment, provider);
            });
            if !checkout.has_failed {
                this.send_mail(checkout);
            }
        });
    }

    fn charge(&mut self, payment: &mut Open, [provider, host, name]: [&'static str; 3]) {
        let is_slow = self.is_faulty && provider == PROVIDERS[0][0];
        let mut charge = self.begin(Some(payment), "payment", name, Kind::Client, payment.now);
        charge.now += self.about(if is_slow { 1400.0 } else { 60.0 });
        charge.has_failed = self.random.f64() < FAILED_CHARGES;
        let status = if charge.has_failed { 504 } else { 200 };
        let attributes = vec![
            text("payment.provider", provider),
            text("server.address", host),
            text("http.request.method", "POST"),
            ("http.response.status_code", Value::Int(status)),
            ("retry.count", Value::Int(if is_slow { 3 } else { 0 })),
        ];
        let customer = &self.customer;
        let message = format!("{provider} did not answer in time for customer {customer}");
        self.end(&charge, attributes, &message);
        if charge.has_failed {
            let stack = format!(
                "TimeoutError: {message}\n    at charge (payment/charge.ts:41:11)\n    at async place (payment/server.ts:88:5)"
            );
            self.spans[charge.index].exception = Some(vec![
                text("exception.type", "TimeoutError"),
                text("exception.message", message),
                text("exception.stacktrace", stack),
            ]);
        }
        (payment.now, payment.has_failed) = (charge.now, charge.has_failed);
    }

    /// The request does not wait for the consumer.
    fn send_mail(&mut self, checkout: &mut Open) {
        let attributes = vec![
            text("messaging.system", "kafka"),
            text("messaging.destination.name", "mail"),
        ];
        let (name, now) = ("mail publish", checkout.now);
        let mut publish = self.begin(Some(checkout), "checkout", name, Kind::Producer, now);
        publish.now += 0.8;
        self.end(&publish, attributes.clone(), "");
        checkout.now = publish.now;
        let now = publish.now + self.about(20.0);
        let mut process = self.begin(Some(&publish), "mail", "mail process", Kind::Consumer, now);
        process.now += self.about(35.0);
        self.end(&process, attributes, "");
    }
}

/// How that becomes spans.
impl Request<'_> {
    /// A duration around a median, at most 3.9 times as long.
    fn about(&mut self, median: f64) -> f64 {
        let bell = self.random.f64() + self.random.f64() + self.random.f64() - 1.5;
        median * (bell * 0.9).exp()
    }

    fn nanos(&self, time: f64) -> u64 {
        self.start + (time * 1e3) as u64 * 1000
    }

    fn begin(
        &mut self,
        parent: Option<&Open>,
        service: &'static str,
        name: &'static str,
        kind: Kind,
        now: f64,
    ) -> Open {
        let version = match service {
            "checkout" if self.is_faulty => "2.4.0",
            "checkout" => "2.3.1",
            _ => "1.9.2",
        };
        let start = self.nanos(now);
        let span = Span {
            resource: Resource {
                service,
                version,
                region: self.region,
                replica: self.replica,
            },
            trace_id: self.trace_id,
            id: self.ids.u64(1..).to_be_bytes(),
            parent_id: parent.map(|parent| self.spans[parent.index].id),
            name,
            kind,
            start,
            end: start,
            attributes: Vec::new(),
            error: None,
            exception: None,
        };
        self.spans.push(span);
        Open {
            index: self.spans.len() - 1,
            now,
            has_failed: false,
        }
    }

    /// `error` is its status message if it has failed.
    fn end(&mut self, open: &Open, attributes: Vec<Attribute>, error: &str) {
        let end = self.nanos(open.now);
        let span = &mut self.spans[open.index];
        span.end = end;
        span.attributes.extend(attributes);
        span.error = open.has_failed.then(|| error.to_owned());
    }

    /// A client span, and the server span that answers it. A failure reaches the caller.
    fn call(
        &mut self,
        caller: &mut Open,
        service: &'static str,
        name: &'static str,
        handler: &dyn Fn(&mut Self, &mut Open),
    ) {
        let own = self.spans[caller.index].resource.service;
        let mut client = self.begin(Some(caller), own, name, Kind::Client, caller.now);
        let mut server = self.begin(Some(&client), service, name, Kind::Server, client.now + 0.4);
        server.now += 0.6;
        handler(self, &mut server);
        server.now += 0.5;
        (client.now, client.has_failed) = (server.now + 0.3, server.has_failed);
        let grpc = || text("rpc.system", "grpc");
        let customer = text("customer.id", self.customer.clone());
        self.end(&server, vec![grpc(), customer], "payment failed");
        self.end(
            &client,
            vec![grpc(), text("peer.service", service)],
            "payment failed",
        );
        caller.now = client.now;
        caller.has_failed |= client.has_failed;
    }

    fn query(&mut self, caller: &mut Open, statement: &'static str, median: f64) {
        let (service, now) = (self.spans[caller.index].resource.service, caller.now + 0.1);
        let mut query = self.begin(Some(caller), service, "SELECT shop", Kind::Client, now);
        query.now += self.about(median);
        let attributes = vec![
            text("db.system", "postgresql"),
            text("db.name", service),
            text("db.statement", statement),
        ];
        self.end(&query, attributes, "");
        caller.now = query.now;
    }
}
