//! Every HTTP route and gRPC method of every target. A router refuses a route that is not here.

use super::endpoint::Form::{Api, Grpc, Root};
use super::endpoint::{Endpoint, Form, Need, Part, Tenants};

/// OTLP/HTTP, whatever `traces_url_path` says.
pub const OTLP_HTTP: &str = "/v1/traces";
pub const OTLP_GRPC: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
pub const JAEGER_GRPC: &str = "/jaeger.api_v2.CollectorService/PostSpans";
/// `/api/traces` on the port of Jaeger's `thrift_http`. The name keeps it apart from the query API.
pub const JAEGER_HTTP: &str = "/thrift/api/traces";
/// Every path and method on the port of a Zipkin receiver.
pub const ZIPKIN: &str = "/api/v2/spans";

type Methods = &'static [&'static str];

const ANY: Methods = &[];
const GET: Methods = &["GET"];
const POST: Methods = &["POST"];
const PAGE: Methods = &["GET", "HEAD"];
const LIST: Methods = &["GET", "POST"];
const ITEM: Methods = &["GET", "PUT", "DELETE"];
const HOOK: Methods = &["GET", "POST", "DELETE"];

#[rustfmt::skip]
pub static ENDPOINTS: &[Endpoint] = &[
    own(Root, POST, OTLP_HTTP, Need::TracesWrite).of(Part::Receiver, Tenants::One),
    own(Grpc, POST, OTLP_GRPC, Need::TracesWrite).of(Part::Receiver, Tenants::One),
    // A gateway translates these itself, and forwards OTLP.
    own(Grpc, POST, JAEGER_GRPC, Need::TracesWrite).of(Part::Own, Tenants::One),
    own(Root, POST, JAEGER_HTTP, Need::TracesWrite).of(Part::Own, Tenants::One),
    own(Root, POST, ZIPKIN, Need::TracesWrite).of(Part::Own, Tenants::One),

    query(Api, ANY, "/api/traces/{traceID}"),
    query(Api, ANY, "/api/v2/traces/{traceID}"),
    query(Api, ANY, "/api/v2/traces/{traceID}/summary"),
    query(Api, ANY, "/api/v2/traces/{traceID}/children"),
    query(Api, ANY, "/api/v2/traces/{traceID}/spans"),
    query(Api, POST, "/api/v2/traces/diff"),
    query(Api, ANY, "/api/search"),
    query(Api, ANY, "/api/search/tags"),
    query(Api, ANY, "/api/v2/search/tags"),
    query(Api, ANY, "/api/search/tag/{*tagName}/values"),
    query(Api, ANY, "/api/v2/search/tag/{*tagName}/values"),
    query(Api, ANY, "/api/metrics/query_range"),
    query(Api, ANY, "/api/metrics/query"),
    query(Api, ANY, "/api/causes"),query(Api, ANY, "/api/causes/attributes"),
    query(Api, ANY, "/api/mcp"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/Search"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/SearchTags"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/SearchTagsV2"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/SearchTagValues"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/SearchTagValuesV2"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/MetricsQueryRange"),
    query(Grpc, POST, "/tempopb.StreamingQuerier/MetricsQueryInstant"),
    query(Api, ANY, "/api/echo").of(Part::QueryFrontend, Tenants::None),
    query(Api, GET, "/api/status/buildinfo").of(Part::Own, Tenants::None),

    query(Api, GET, "/jaeger/api/services"),
    query(Api, GET, "/jaeger/api/services/{*service}/operations"),
    query(Api, GET, "/jaeger/api/operations"),
    query(Api, GET, "/jaeger/api/traces"),
    query(Api, GET, "/jaeger/api/traces/{traceID}"),
    query(Api, GET, "/jaeger/api/dependencies"),
    query(Api, GET, "/jaeger/api/metrics/{name}"),
    query(Api, POST, "/jaeger/api/archive/{traceID}"),
    query(Api, POST, "/jaeger/api/transform"),
    query(Api, GET, "/jaeger/api/v3/services"),
    query(Api, GET, "/jaeger/api/v3/operations"),
    query(Api, LIST, "/jaeger/api/v3/traces"),
    query(Api, GET, "/jaeger/api/v3/traces/{traceID}"),
    query(Api, LIST, "/jaeger/api/v3/trace-summaries"),
    // Some releases of Grafana's Jaeger data source drop the path of their URL when they search.
    query(Api, GET, "/api/traces"),
    query(Grpc, POST, "/jaeger.api_v3.QueryService/GetTrace"),
    query(Grpc, POST, "/jaeger.api_v3.QueryService/FindTraces"),
    query(Grpc, POST, "/jaeger.api_v3.QueryService/FindTraceSummaries"),
    query(Grpc, POST, "/jaeger.api_v3.QueryService/GetServices"),
    query(Grpc, POST, "/jaeger.api_v3.QueryService/GetOperations"),

    sampling(LIST, "/adaptive-traces/api/v1/policies"),
    sampling(ITEM, "/adaptive-traces/api/v1/policies/{id}"),
    sampling(ITEM, "/adaptive-traces/api/v1/policy-set"),
    sampling(GET, "/adaptive-traces/api/v1/policy-set/versions"),
    sampling(POST, "/adaptive-traces/api/v1/policy-set/rollback"),
    sampling(&["GET", "PUT"], "/adaptive-traces/api/v1/config"),
    sampling(GET, "/adaptive-traces/api/v1/decisions/{id}"),
    sampling(POST, "/adaptive-traces/api/v1/decisions/{id}/pin"),
    sampling(GET, "/adaptive-traces/api/v1/anomalies"),
    sampling(POST, "/adaptive-traces/api/v1/anomalies/{id}/close"),
    // It changes nothing, but its conditions can probe the contents of spans: the read scope is not enough.
    sampling(POST, "/adaptive-traces/api/v1/preview"),
    sampling(GET, "/adaptive-traces/api/v1/recommendations"),
    sampling(POST, "/adaptive-traces/api/v1/recommendations/{id}/apply"),
    sampling(POST, "/adaptive-traces/api/v1/recommendations/{id}/dismiss"),
    sampling(GET, "/adaptive-traces/api/v1/stats"),

    own(Api, &["GET", "POST", "PATCH", "DELETE"], "/api/overrides", Need::OverridesWrite).of(Part::QueryFrontend, Tenants::One),

    own(Grpc, POST, "/tempopb.BackendScheduler/SubmitRedaction", Need::TracesDelete).of(Part::BackendScheduler, Tenants::One),

    explorer(Root, "/", Need::Open),
    explorer(Api, "/ui", Need::Open),
    explorer(Api, "/ui/", Need::Open),
    explorer(Api, "/ui/login.json", Need::Open),
    query(Api, PAGE, "/ui/settings.json").of(Part::QueryFrontend, Tenants::None),
    query(Api, PAGE, "/ui/tenants.json"),
    explorer(Api, "/ui/server.json", Need::Operator),
    explorer(Api, "/ui/{*path}", Need::Open),

    gateway(LIST, "/admin/api/v3/accesspolicies", Need::Admin),
    gateway(ITEM, "/admin/api/v3/accesspolicies/{name}", Need::Admin),
    gateway(LIST, "/admin/api/v3/tokens", Need::Admin),
    gateway(ITEM, "/admin/api/v3/tokens/{name}", Need::Admin),
    gateway(POST, "/admin/api/v3/tokens/{name}/rotate", Need::Admin),
    gateway(LIST, "/admin/api/v3/tenants", Need::Admin),
    gateway(ITEM, "/admin/api/v3/tenants/{name}", Need::Admin),
    gateway(GET, "/whoami", Need::Identity),
    gateway(GET, "/auth/config", Need::Open),
    gateway(POST, "/auth/token", Need::Open),

    own(Root, ANY, "/ready", Need::Open),
    own(Grpc, POST, "/grpc.health.v1.Health/Check", Need::Open),
    own(Grpc, POST, "/grpc.health.v1.Health/Watch", Need::Open),

    operator(GET, "/metrics").internal(),
    operator(HOOK, "/live-store/prepare-partition-downscale").internal(),
    operator(HOOK, "/live-store/prepare-downscale").internal(),
    operator(ANY, "/status"),
    operator(ANY, "/status/{endpoint}"),
    operator(GET, "/status/backendscheduler").of(Part::BackendScheduler, Tenants::None),
    operator(POST, "/backend-scheduler/flush").of(Part::BackendScheduler, Tenants::None),
    operator(GET, "/status/queries").of(Part::QueryFrontend, Tenants::None),
    operator(&["DELETE"], "/status/queries/{id}").of(Part::QueryFrontend, Tenants::None),
    operator(GET, "/status/overrides"),
    operator(GET, "/status/overrides/{tenant}"),
    operator(GET, "/debug/pprof/profile"),
    operator(GET, "/usage_metrics").internal(),
    operator(ANY, "/memberlist"),
    operator(LIST, "/live-store/ring"),
    operator(LIST, "/partition-ring"),
    operator(LIST, "/distributor/ring"),
    operator(LIST, "/backend-worker/ring"),
    own(Api, ANY, "/status/usage-stats", Need::Operator),
    own(Grpc, POST, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Need::Operator),
    own(Grpc, POST, "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Need::Operator),

    own(Grpc, POST, "/vivace.Peer/Ask", Need::Peer),
    own(Grpc, POST, "/vivace.QueryFrontend/Join", Need::Peer),
    own(Grpc, POST, "/tempopb.BackendScheduler/Next", Need::Peer),
    own(Grpc, POST, "/tempopb.BackendScheduler/UpdateJob", Need::Peer),
    own(Grpc, POST, "/vivace.BackendScheduler/NextCompaction", Need::Peer),
    own(Grpc, POST, "/vivace.BackendScheduler/Heartbeat", Need::Peer),
];

const fn own(form: Form, methods: Methods, path: &'static str, need: Need) -> Endpoint {
    Endpoint {
        path,
        form,
        methods,
        need,
        tenants: Tenants::None,
        part: Part::Own,
        filters: false,
        is_internal: false,
    }
}

const fn query(form: Form, methods: Methods, path: &'static str) -> Endpoint {
    Endpoint {
        filters: true,
        ..own(form, methods, path, Need::TracesRead).of(Part::QueryFrontend, Tenants::Several)
    }
}

const fn sampling(methods: Methods, path: &'static str) -> Endpoint {
    own(Api, methods, path, Need::SamplingAdmin).of(Part::QueryFrontend, Tenants::One)
}

const fn explorer(form: Form, path: &'static str, need: Need) -> Endpoint {
    own(form, PAGE, path, need).of(Part::QueryFrontend, Tenants::None)
}

const fn gateway(methods: Methods, path: &'static str, need: Need) -> Endpoint {
    own(Root, methods, path, need).of(Part::Gateway, Tenants::None)
}

const fn operator(methods: Methods, path: &'static str) -> Endpoint {
    own(Root, methods, path, Need::Operator)
}

impl Endpoint {
    const fn of(mut self, part: Part, tenants: Tenants) -> Self {
        (self.part, self.tenants) = (part, tenants);
        self
    }

    const fn internal(mut self) -> Self {
        self.is_internal = true;
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn paths_are_unique_and_peer_methods_are_never_forwarded() {
        for prefix in ["", "/tempo/"] {
            let paths: BTreeSet<_> = ENDPOINTS.iter().map(|one| one.path_below(prefix)).collect();
            assert_eq!(paths.len(), ENDPOINTS.len());
            assert!(paths.contains("/ready"));
            assert_eq!(paths.contains("/tempo/api/search"), !prefix.is_empty());
        }
        let mut peers = ENDPOINTS.iter().filter(|one| one.need == Need::Peer);
        assert!(peers.all(|one| one.part == Part::Own && one.form == Grpc));
    }
}
