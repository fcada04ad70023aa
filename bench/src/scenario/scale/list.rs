//! The queries. `ORDER_ID` and `ORDER_NUMBER` stand for an order that exists, `ABSENT_ID` and `ABSENT_NUMBER` for one that does not.

use super::dataset::Dataset;
use crate::scenario::connection::escape;

/// Which endpoint a query goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// With its limit.
    Search(usize),
    /// 20 traces with `order=newest`.
    Newest,
    /// With its step in seconds.
    Metrics(u64),
    Tags,
    Values,
}

#[derive(Debug)]
pub struct Query {
    pub name: &'static str,
    pub kind: Kind,
    pub text: &'static str,
}

const fn query(name: &'static str, kind: Kind, text: &'static str) -> Query {
    Query { name, kind, text }
}

const SEARCH: Kind = Kind::Search(50);
const NEEDLE: Kind = Kind::Search(20);
/// Counts every span.
pub const RATE: &str = "{} | rate() by (resource.service.name)";
const P99: &str = "{} | quantile_over_time(duration, .99) by (name)";
const ERRORS: &str = "{ status = error } | count_over_time() by (name)";
const SUM: &str = "{} | sum_over_time(span.db.rows) by (span.db.system)";

/// The 31 queries whose geometric mean has a target.
#[rustfmt::skip]
pub const STANDARD: [Query; 31] = [
    query("service", SEARCH, r#"{ resource.service.name = "payment" }"#),
    query("status", SEARCH, "{ status = error }"),
    query("span name", SEARCH, r#"{ name = "POST /checkout" }"#),
    query("status code", SEARCH, "{ span.http.status_code = 503 }"),
    query("generic string", SEARCH, r#"{ span.db.sql.table = "stock" }"#),
    query("generic integer", SEARCH, "{ span.db.rows >= 496 }"),
    query("generic float", SEARCH, "{ span.model.score < 0.005 }"),
    query("regex", SEARCH, r#"{ span.db.statement =~ ".*id = 4711.*" }"#),
    query("duration", SEARCH, "{ duration > 900ms }"),
    query("conjunction", SEARCH, r#"{ resource.service.name = "frontend" && span.http.route = "/login" && status = error }"#),
    query("disjunction", SEARCH, "{ span.email.retry = 1 || span.order.amount < 11 }"),
    query("rare", SEARCH, r#"{ span.url.path = "/product/17" && duration > 300ms }"#),
    query("absent attribute", SEARCH, r#"{ span.coupon.code = "WINTER" }"#),
    query("unscoped", SEARCH, r#"{ .cluster = "us-2" && kind = internal }"#),
    query("descendant", SEARCH, r#"{ resource.service.name = "frontend" } >> { span.db.system = "postgresql" && status = error }"#),
    query("child", SEARCH, r#"{ resource.service.name = "checkout" } > { status = error }"#),
    query("two spansets", SEARCH, r#"{ resource.service.name = "accounting" } && { status = error }"#),
    query("count", SEARCH, "{ status = error } | count() >= 7"),
    query("average", SEARCH, "{ kind = server } | avg(duration) > 400ms"),
    query("grouping", SEARCH, "{} | by(resource.service.name) | count() >= 10"),
    query("select", SEARCH, "{ kind = producer } | select(span.messaging.operation, resource.k8s.pod.name)"),
    query("event", SEARCH, r#"{ event.exception.type = "TimeoutError" }"#),
    query("link", SEARCH, r#"{ link.link.kind = "follows_from" && duration > 55ms }"#),
    query("rate, 10 s", Kind::Metrics(10), RATE),
    query("quantiles by route, 10 s", Kind::Metrics(10), "{ kind = server } | quantile_over_time(duration, .5, .99) by (span.http.route)"),
    query("histogram, 10 s", Kind::Metrics(10), "{} | histogram_over_time(duration)"),
    query("sum, 10 s", Kind::Metrics(10), SUM),
    query("errors, 10 s", Kind::Metrics(10), ERRORS),
    query("tag names", Kind::Tags, ""),
    query("service values", Kind::Values, "resource.service.name"),
    query("generic values", Kind::Values, "span.db.sql.table"),
];

/// Rollups can answer steps of 60 s, and not those of 15 s.
#[rustfmt::skip]
pub const OTHERS: [Query; 17] = [
    query("service, 20 traces", Kind::Search(20), r#"{ resource.service.name = "payment" }"#),
    query("newest", Kind::Newest, "{}"),
    query("newest of a service", Kind::Newest, r#"{ resource.service.name = "payment" }"#),
    query("newest errors", Kind::Newest, "{ status = error }"),
    query("string needle", NEEDLE, r#"{ span.order.id = "ORDER_ID" }"#),
    query("absent string needle", NEEDLE, r#"{ span.order.id = "ABSENT_ID" }"#),
    query("integer needle", NEEDLE, "{ span.order.number = ORDER_NUMBER }"),
    query("absent integer needle", NEEDLE, "{ span.order.number = ABSENT_NUMBER }"),
    query("rate, 60 s", Kind::Metrics(60), RATE),
    query("p99, 60 s", Kind::Metrics(60), P99),
    query("errors, 60 s", Kind::Metrics(60), ERRORS),
    query("sum, 60 s", Kind::Metrics(60), SUM),
    query("rate, 15 s", Kind::Metrics(15), RATE),
    query("p99, 15 s", Kind::Metrics(15), P99),
    query("errors, 15 s", Kind::Metrics(15), ERRORS),
    query("critical time", Kind::Metrics(60), r#"{ rootName = "POST /checkout" && trace:duration > 100ms } | sum_over_time(span:criticalTime) by (resource.service.name, name)"#),
    query("descendant time", Kind::Metrics(60), r#"{ rootName = "POST /checkout" && trace:duration > 100ms } >> { rootName = "POST /checkout" } | sum_over_time(duration) by (resource.service.name, name)"#),
];

/// Searches that reach their limit at every size.
pub const LIMITED: &[&str] = &[
    "service",
    "status",
    "span name",
    "status code",
    "generic string",
    "service, 20 traces",
];
pub const TAGS: &[&str] = &["tag names", "service values", "generic values"];
pub const NEWEST: &[&str] = &["newest", "newest of a service", "newest errors"];
pub const NEEDLES: &[&str] = &[
    "string needle",
    "absent string needle",
    "integer needle",
    "absent integer needle",
];
pub const ROLLED_UP: &[&str] = &["rate, 60 s", "p99, 60 s", "errors, 60 s"];
pub const SCANNED: &[&str] = &["rate, 15 s", "p99, 15 s", "errors, 15 s"];
/// The comparison with ClickHouse that has a target.
pub const FIVE: &[&str] = &[
    "service, 20 traces",
    "service values",
    "rate, 60 s",
    "p99, 60 s",
    "sum, 60 s",
];
/// What runs at the sizes above the second. Behind the object store, all [`NEEDLES`] do too.
pub const LARGE: &[&str] = &[
    "service",
    "service values",
    "newest errors",
    "string needle",
    "rate, 60 s",
    "rate, 15 s",
];

pub fn all() -> impl Iterator<Item = &'static Query> {
    STANDARD.iter().chain(&OTHERS)
}

/// Replaces the placeholders of TraceQL or SQL.
pub fn with_orders(text: &str, dataset: &Dataset) -> String {
    let (present, absent) = (dataset.present_order(), dataset.absent_order());
    text.replace("ORDER_ID", &present.id)
        .replace("ORDER_NUMBER", &present.number.to_string())
        .replace("ABSENT_ID", &absent.id)
        .replace("ABSENT_NUMBER", &absent.number.to_string())
}

impl Query {
    /// Over the whole dataset.
    pub fn path(&self, dataset: &Dataset) -> String {
        let q = escape(&with_orders(self.text, dataset));
        let range = format!("start={}&end={}&stats=all", dataset.start, dataset.end);
        match self.kind {
            Kind::Search(limit) => format!("/api/search?q={q}&limit={limit}&{range}"),
            Kind::Newest => format!("/api/search?q={q}&limit=20&order=newest&{range}"),
            Kind::Metrics(step) => format!("/api/metrics/query_range?q={q}&step={step}s&{range}"),
            Kind::Tags => format!("/api/v2/search/tags?{range}"),
            Kind::Values => format!("/api/v2/search/tag/{q}/values?{range}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_means_one_query() {
        let groups = [
            LIMITED, TAGS, NEWEST, NEEDLES, ROLLED_UP, SCANNED, FIVE, LARGE,
        ];
        let in_sql = super::super::clickhouse::QUERIES.map(|(name, _)| name);
        let own = all().map(|query| query.name);
        for name in groups.concat().into_iter().chain(in_sql).chain(own) {
            assert_eq!(
                all().filter(|query| query.name == name).count(),
                1,
                "{name}"
            );
        }
        assert!(FIVE.iter().all(|name| in_sql.contains(name)));
    }
}
