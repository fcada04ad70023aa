//! Pages for operators and probes (http-api.md §9).

mod cluster;
mod html;
pub mod jobs;
mod overrides;
mod pages;
mod rings;
mod table;

use std::sync::Arc;

use http::{Method, StatusCode};
use vivace_gateway::AUDIT_TARGET_HEADER;
use vivace_query_frontend::add_status_routes;
use vivace_shards::http::{Methods, RequestContext, Response, Router, response};

pub use cluster::add_downscale;
pub use table::ascii_table;

use crate::cluster::Cluster;
use crate::modules::Module;
use crate::process::Process;
use crate::target::Target;
use crate::version;

type RingPage = fn(&Process, &RequestContext) -> Response;

/// The pages of rings that this configuration has, with the names of their routes in metrics.
fn ring_pages(process: &Process) -> Vec<(&'static str, &'static str, RingPage)> {
    let mut pages: Vec<(_, _, RingPage)> = vec![
        ("/live-store/ring", "live_store_ring", rings::live_store),
        ("/partition-ring", "partition_ring", rings::partitions),
    ];
    if rings::has_distributors(&process.config) {
        pages.push(("/distributor/ring", "distributor_ring", rings::distributor));
    }
    if rings::has_workers(&process.config) {
        let name = "backend_worker_ring";
        pages.push(("/backend-worker/ring", name, rings::backend_worker));
    }
    pages
}

/// Adds the pages to a router.
pub fn add_routes(router: Router, process: &Arc<Process>) -> Router {
    let prefix = process
        .config
        .http_api_prefix
        .trim_end_matches('/')
        .to_owned();
    let get = || Methods::only(&[Method::GET]);
    let (ready_of, all_of, one_of) = (
        Arc::clone(process),
        Arc::clone(process),
        Arc::clone(process),
    );
    let (tenants_of, tenant_of) = (Arc::clone(process), Arc::clone(process));
    let jobs_of = Arc::clone(process);
    // A gateway forwards this page.
    let router = match process.target {
        Target::Gateway => router,
        _ => router.route(
            get(),
            "/status/backendscheduler",
            "status_backendscheduler",
            async move |request: RequestContext| jobs::scheduler(&jobs_of, &request).await,
        ),
    };
    let router = match process.target.has(Module::QueryFrontend) {
        true => add_status_routes(router, &process.queries.scheduler, AUDIT_TARGET_HEADER),
        false => router,
    };
    let mut router = router
        .route(Methods::Any, "/ready", "ready", async move |_| {
            ready(&ready_of)
        })
        .route(Methods::Any, "/status", "status", async move |_| {
            pages::all(&all_of)
        })
        .route(
            Methods::Any,
            "/status/{endpoint}",
            "status_endpoint",
            async move |request: RequestContext| pages::one(&one_of, &request).await,
        )
        .route(
            get(),
            "/status/overrides",
            "status_overrides",
            async move |request: RequestContext| overrides::tenants(&tenants_of, &request),
        )
        .route(
            get(),
            "/status/overrides/{tenant}",
            "status_overrides_tenant",
            async move |request: RequestContext| overrides::tenant(&tenant_of, &request),
        )
        .route(
            Methods::Any,
            &format!("{prefix}/status/usage-stats"),
            "status_usage_stats",
            async |_| response::text(StatusCode::OK, "usage-stats is not enabled\n"),
        )
        .route(
            get(),
            &format!("{prefix}/api/status/buildinfo"),
            "api_status_buildinfo",
            async |_| {
                response::with_type(
                    StatusCode::OK,
                    "application/json",
                    version::build_info_json(),
                )
            },
        );
    let rings = process.cluster.as_ref().map(Cluster::rings);
    if let Some(Ok(rings)) = &rings {
        router = cluster::add_routes(router, process, rings);
    } else {
        router = router.route(Methods::Any, "/memberlist", "memberlist", async |_| {
            response::text(StatusCode::OK, "This instance doesn't use memberlist.\n")
        });
    }
    // Those of a single process.
    let own = match rings {
        None => ring_pages(process),
        Some(_) => Vec::new(),
    };
    for (path, name, page) in own {
        let (methods, process) = (
            Methods::only(&[Method::GET, Method::POST]),
            Arc::clone(process),
        );
        let answer = async move |request: RequestContext| page(&process, &request);
        router = router.route(methods, path, name, answer);
    }
    if process.config.server.register_instrumentation {
        let process = Arc::clone(process);
        let is_stopping = move || process.modules.is_stopping();
        router = vivace_profiler::add_route(add_metrics(router), is_stopping);
    }
    router
}

/// Adds `/metrics`.
pub fn add_metrics(router: Router) -> Router {
    let get = Methods::only(&[Method::GET]);
    router.route(get, "/metrics", "metrics", async |_| {
        response::with_type(
            StatusCode::OK,
            "text/plain; version=0.0.4; charset=utf-8",
            vivace_tenants::render_metrics(),
        )
    })
}

/// `/ready` (observability.md §5.1).
pub fn ready(process: &Process) -> Response {
    match process.modules.readiness() {
        Ok(text) => response::text(StatusCode::OK, text),
        Err(text) => response::text(StatusCode::SERVICE_UNAVAILABLE, text),
    }
}
