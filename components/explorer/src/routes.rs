//! The web page, and what it has to know of the server beyond the API (`ui/*.json`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderValue, Method, StatusCode, header};
use serde::Serialize;
use vivace_config::Config;
use vivace_distributor::{REFUSED_SIGNALS, ReceiverLabels};
use vivace_policy_store::PolicyStore;
use vivace_protocol::access::Grant;
use vivace_shards::http::{
    Methods, RequestContext, Response, ResponseBody, Route, Router, TemplateError, response,
};
use vivace_shards::metrics;
use vivace_storage::Blocklist;
use vivace_tenants::SharedLimits;

// Metrics that the page shows.
const BACKLOG: &str = "vivace_block_builder_backlog_bytes";
const DISCARDED: &str = "tempo_discarded_spans_total";
const ACCEPTED: &str = "tempo_receiver_accepted_spans";
const REFUSED: &str = "tempo_receiver_refused_spans";
const QUEUED: &str = "tempo_query_frontend_queue_length";
const RESIDENT: &str = "process_resident_memory_bytes";
const TRUNCATED: &str = "tempo_distributor_attributes_truncated_total";
const NAMES: [&str; 8] = [
    BACKLOG,
    DISCARDED,
    ACCEPTED,
    REFUSED,
    QUEUED,
    RESIDENT,
    TRUNCATED,
    REFUSED_SIGNALS,
];

/// What the page is told of the process that serves it.
pub struct ServerInfo {
    pub config: Arc<Config>,
    pub limits: Arc<SharedLimits>,
    pub policies: PolicyStore,
    pub blocklist: Arc<Blocklist>,
    pub receives_spans: bool,
    /// The name and address of each listener for spans.
    pub receivers: Vec<(&'static str, SocketAddr)>,
    /// 0: unknown.
    pub memory_limit_bytes: u64,
    /// The version of Tempo whose behaviour the process has.
    pub version: &'static str,
    pub vivace_version: &'static str,
    pub revision: &'static str,
    /// Returns why the process is not ready; empty if it is.
    pub not_ready: Box<dyn Fn() -> String>,
}

/// Adds the page at `<http_api_prefix>/ui/`. `/` leads browsers there; others get what any unknown path does.
pub fn add_routes(router: Router, process: ServerInfo) -> Result<Router, TemplateError> {
    let process = Rc::new(process);
    let prefix = process.config.http_api_prefix.trim_matches('/');
    let below = if prefix.is_empty() {
        String::new()
    } else {
        format!("{prefix}/")
    };
    let get = || Methods::only(&[Method::GET, Method::HEAD]);
    // All are relative, so that they hold behind any proxy.
    let (page, from_root) = (format!("/{below}ui/"), format!("{below}ui/"));
    let data = |name: &str, answer: fn(&ServerInfo, &RequestContext) -> Response| {
        let process = Rc::clone(&process);
        let handler = async move |request: RequestContext| answer(&process, &request);
        Route::new(get(), &format!("{page}{name}"), handler)
    };
    let file = async |request: RequestContext| {
        let path = request.params.get("path").unwrap_or_default();
        crate::answer(path, &request.headers).map(ResponseBody::from)
    };
    let routes = [
        Route::new(get(), "/", async move |request: RequestContext| {
            let accept = request.header("accept").unwrap_or_default();
            match accept.contains("text/html") {
                true => moved(&from_root),
                false => response::not_found(),
            }
        })?,
        Route::new(get(), page.trim_end_matches('/'), async |_| moved("ui/"))?,
        data("login.json", |process, _| json(&Login::of(process)))?,
        data("settings.json", |process, _| json(&Settings::of(process)))?,
        data("tenants.json", tenants)?,
        data("server.json", |process, _| json(&Server::of(process)))?,
        // The files are compressed already.
        Route::new(get(), &page, file)?.compress(false),
        Route::new(get(), &format!("{page}{{*path}}"), file)?.compress(false),
    ];
    let mut router = router;
    for route in routes {
        router = router.add_route(route.label("ui"));
    }
    Ok(router)
}

fn moved(to: &str) -> Response {
    let mut response = response::empty(StatusCode::FOUND);
    // Paths of the configuration: a server with others would not have started.
    if let Ok(to) = HeaderValue::from_str(to) {
        response.headers_mut().insert(header::LOCATION, to);
    }
    response
}

fn json(value: &impl Serialize) -> Response {
    let mut answer = match serde_json::to_vec(value) {
        Ok(json) => response::with_type(StatusCode::OK, "application/json", json),
        Err(error) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    };
    let headers = answer.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    answer
}

/// For anybody. With the prefix the page finds `/auth/config` and `/whoami`.
#[derive(Serialize)]
struct Login<'p> {
    gateway_enabled: bool,
    http_api_prefix: &'p str,
}

impl<'p> Login<'p> {
    fn of(process: &'p ServerInfo) -> Self {
        Self {
            gateway_enabled: process.config.gateway.enabled,
            http_api_prefix: process.config.http_api_prefix.trim_end_matches('/'),
        }
    }
}

/// For every reader: configuration only, and nothing that depends on spans.
#[derive(Serialize)]
struct Settings<'p> {
    #[serde(flatten)]
    login: Login<'p>,
    multitenancy_enabled: bool,
    query_end_cutoff_seconds: f64,
    limits: Limits,
    log_link: &'p str,
    links: Vec<Link<'p>>,
}

#[derive(Serialize)]
struct Link<'p> {
    name: &'p str,
    url: &'p str,
}

impl<'p> Settings<'p> {
    fn of(process: &'p ServerInfo) -> Self {
        let config = &process.config;
        let frontend = &config.query_frontend;
        Self {
            login: Login::of(process),
            multitenancy_enabled: config.is_multitenant(),
            query_end_cutoff_seconds: frontend.query_end_cutoff.as_std().as_secs_f64(),
            limits: Limits {
                search_max_duration_seconds: frontend.search.max_duration.as_std().as_secs_f64(),
                metrics_max_duration_seconds: frontend.metrics.max_duration.as_std().as_secs_f64(),
                max_attribute_bytes: config.distributor.max_attribute_bytes,
            },
            log_link: &config.explorer.log_link,
            // A block scalar ends with a line break.
            links: (config.explorer.links.iter())
                .map(|link| Link {
                    name: &link.name,
                    url: link.url.trim_end(),
                })
                .collect(),
        }
    }
}

/// How to read the answers for one tenant of a request.
#[derive(Serialize)]
struct Tenant<'g> {
    name: &'g str,
    /// The reader has a label policy in it.
    restricted: bool,
    /// Its TraceQL metrics use sampling weights by default.
    sampled: bool,
    max_attribute_bytes: u64,
    /// The first whose pattern matches a key applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attribute_limits: Vec<KeyLimit<'g>>,
}

#[derive(Serialize)]
struct KeyLimit<'g> {
    key: &'g str,
    max_bytes: u64,
}

fn tenants(process: &ServerInfo, request: &RequestContext) -> Response {
    let grant = match request.grant::<Grant>() {
        Ok(grant) => grant,
        Err(refusal) => return refusal.to_response(),
    };
    let resolver = process.limits.current();
    let tenants = grant.callers.iter().map(|caller| Tenant {
        name: &caller.tenant,
        restricted: caller.policy.is_restricted(),
        sampled: process.policies.has_or_had(&caller.tenant),
        max_attribute_bytes: resolver.limits(&caller.tenant).max_attribute_bytes,
        attribute_limits: (resolver.limits(&caller.tenant).attribute_limits.iter())
            .flat_map(|rule| {
                let max_bytes = rule.max_bytes;
                rule.keys.iter().map(move |key| KeyLimit { key, max_bytes })
            })
            .collect(),
    });
    json(&tenants.collect::<Vec<_>>())
}

/// For operators. README.md says what each key means. None: this process does not know.
#[derive(Serialize)]
struct Server<'p> {
    #[serde(flatten)]
    settings: Settings<'p>,
    version: &'static str,
    vivace_version: &'static str,
    revision: &'static str,
    not_ready: String,
    receivers: Vec<Receiver>,
    discarded_spans: Vec<Discarded>,
    refused_signals: Option<Vec<RefusedSignal>>,
    truncated_attributes: Option<f64>,
    ingest: Ingest,
    queries: Queries,
    blocks: Blocks,
    memory: Memory,
}

#[derive(Serialize)]
struct Limits {
    search_max_duration_seconds: f64,
    metrics_max_duration_seconds: f64,
    max_attribute_bytes: u64,
}

#[derive(Serialize)]
struct Receiver {
    name: String,
    endpoint: String,
    accepted_spans: f64,
    refused_spans: f64,
}

#[derive(Serialize)]
struct Discarded {
    reason: String,
    spans: f64,
}

#[derive(Serialize)]
struct RefusedSignal {
    signal: String,
    requests: u64,
}

#[derive(Serialize)]
struct Ingest {
    lag_seconds: Option<f64>,
    backlog_bytes: Option<f64>,
}

#[derive(Serialize)]
struct Queries {
    queue_length: Option<f64>,
}

#[derive(Serialize)]
struct Blocks {
    count: usize,
    bytes: u64,
    oldest_unix_seconds: Option<i64>,
}

#[derive(Serialize)]
struct Memory {
    used_bytes: Option<f64>,
    limit_bytes: Option<u64>,
}

impl<'p> Server<'p> {
    fn of(process: &'p ServerInfo) -> Self {
        let samples = Samples::gather();
        let discarded = samples.by(DISCARDED, "reason");
        let discarded = discarded.into_iter().filter(|(_, spans)| *spans > 0.0);
        // Metrics, then logs.
        let signals = samples.by(REFUSED_SIGNALS, "signal").into_iter().rev();
        let signals = signals.map(|(signal, requests)| RefusedSignal {
            signal,
            requests: requests as u64,
        });
        Self {
            settings: Settings::of(process),
            version: process.version,
            vivace_version: process.vivace_version,
            revision: process.revision,
            not_ready: (process.not_ready)(),
            receivers: receivers(process, &samples),
            discarded_spans: discarded
                .map(|(reason, spans)| Discarded { reason, spans })
                .collect(),
            refused_signals: (process.receives_spans)
                .then(|| signals.filter(|one| one.requests > 0).collect()),
            truncated_attributes: process
                .receives_spans
                .then(|| samples.sum(TRUNCATED).unwrap_or_default()),
            ingest: Ingest {
                lag_seconds: None,
                backlog_bytes: samples.sum(BACKLOG),
            },
            queries: Queries {
                queue_length: samples.sum(QUEUED),
            },
            blocks: Blocks::of(process),
            memory: Memory {
                used_bytes: samples.sum(RESIDENT),
                limit_bytes: Some(process.memory_limit_bytes).filter(|bytes| *bytes > 0),
            },
        }
    }
}

fn receivers(process: &ServerInfo, samples: &Samples) -> Vec<Receiver> {
    let receivers = process.receivers.iter().map(|(listener, address)| {
        let sources = ReceiverLabels::ALL
            .iter()
            .filter(|one| one.listener() == *listener);
        let spans = |name| sources.clone().map(|one| samples.of(name, *one)).sum();
        Receiver {
            name: listener.replacen('_', " ", 1),
            endpoint: address.to_string(),
            accepted_spans: spans(ACCEPTED),
            refused_spans: spans(REFUSED),
        }
    });
    receivers.collect()
}

impl Blocks {
    fn of(process: &ServerInfo) -> Self {
        let mut all = Self {
            count: 0,
            bytes: 0,
            oldest_unix_seconds: None,
        };
        for tenant in process.blocklist.tenants() {
            for meta in &process.blocklist.snapshot(&tenant).live {
                all.count += 1;
                all.bytes += meta.size;
                let start = meta.start_time.timestamp();
                let oldest = all.oldest_unix_seconds.get_or_insert(start);
                *oldest = start.min(*oldest);
            }
        }
        all
    }
}

type Labels = BTreeMap<String, String>;

/// Counters and gauges of the process: labels and value of each series, by name.
struct Samples(BTreeMap<String, Vec<(Labels, f64)>>);

impl Samples {
    fn gather() -> Self {
        let families = metrics::registry().gather();
        let wanted = families.iter().filter(|one| NAMES.contains(&one.name()));
        let series = wanted.map(|family| {
            let values = family.get_metric().iter().map(|metric| {
                let labels = metric.get_label().iter();
                let labels = labels.map(|one| (one.name().to_owned(), one.value().to_owned()));
                // It is one of the two, and the other is 0.
                let value = metric.get_counter().get_value() + metric.get_gauge().get_value();
                (labels.collect(), value)
            });
            (family.name().to_owned(), values.collect())
        });
        Self(series.collect())
    }

    /// None: there is no such metric here.
    fn sum(&self, name: &str) -> Option<f64> {
        let series = self.0.get(name)?;
        Some(series.iter().map(|(_, value)| value).sum())
    }

    /// Of a metric with the labels `receiver` and `transport`.
    fn of(&self, name: &str, source: ReceiverLabels) -> f64 {
        let mut series = self.0.get(name).into_iter().flatten();
        let found = series.find(|(labels, _)| labels.values().eq(source.labels()));
        found.map_or(0.0, |(_, value)| *value)
    }

    /// The sums for each value of a label.
    fn by(&self, name: &str, label: &str) -> BTreeMap<String, f64> {
        let mut sums = BTreeMap::new();
        for (labels, value) in self.0.get(name).into_iter().flatten() {
            if let Some(of) = labels.get(label) {
                *sums.entry(of.clone()).or_default() += value;
            }
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_summed_by_label() {
        let series = |transport: &str, value| {
            let label = ("transport".to_owned(), transport.to_owned());
            (BTreeMap::from([label]), value)
        };
        let all = vec![
            series("http", 1.0),
            series("grpc", 2.0),
            series("http", 4.0),
        ];
        let samples = Samples(BTreeMap::from([("spans".to_owned(), all)]));
        assert_eq!(samples.sum("spans"), Some(7.0));
        assert_eq!(samples.sum("others"), None);
        let expected = BTreeMap::from([("grpc".to_owned(), 2.0), ("http".to_owned(), 5.0)]);
        assert_eq!(samples.by("spans", "transport"), expected);
    }
}
