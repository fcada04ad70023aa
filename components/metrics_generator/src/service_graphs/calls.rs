//! The series of calls.

use std::sync::Arc;

use super::edges::{EdgeKey, Half};
use crate::counts::GraphCounts;
use crate::labels::{Label, sanitized};
use crate::registry::{Family, FamilyId, Metric, MetricKind, Registry};
use crate::settings::ServiceGraphSettings;
use crate::symbols::{Symbol, Symbols};

use vivace_model::TraceId;

/// Texts that are labels of many calls.
pub(super) struct Words {
    pub messaging: Symbol,
    pub database: Symbol,
    pub virtual_node: Symbol,
    pub client: Symbol,
    pub server: Symbol,
    pub user: Symbol,
}

impl Words {
    fn new(symbols: &mut Symbols) -> Self {
        Self {
            messaging: symbols.intern("messaging_system"),
            database: symbols.intern("database"),
            virtual_node: symbols.intern("virtual_node"),
            client: symbols.intern("client"),
            server: symbols.intern("server"),
            user: symbols.intern("user"),
        }
    }

    fn all(&self) -> [Symbol; 6] {
        [
            self.messaging,
            self.database,
            self.virtual_node,
            self.client,
            self.server,
            self.user,
        ]
    }
}

/// A call whose two ends have names.
pub(super) struct Call<'a> {
    pub trace_id: TraceId,
    pub client: Symbol,
    pub server: Symbol,
    /// 0: the usual kind of call.
    pub connection_type: Symbol,
    /// The end that sends no spans, or 0.
    pub virtual_node: Symbol,
    /// What the client and the server told; one of them may be missing.
    pub halves: [Option<Half>; 2],
    pub client_dimensions: &'a [Symbol],
    pub server_dimensions: &'a [Symbol],
}

/// Symbols of a key before the dimensions.
const FIXED: usize = 4;
const FIXED_NAMES: [&str; FIXED] = ["client", "server", "connection_type", "virtual_node"];

pub(super) struct Calls {
    family: FamilyId,
    total: Option<usize>,
    failed: Option<usize>,
    server_seconds: Option<usize>,
    client_seconds: Option<usize>,
    messaging_seconds: Option<usize>,
    info: Option<usize>,
    prefixes: bool,
    virtual_node_label: bool,
    names: Vec<Arc<str>>,
    pub words: Words,
    key: Vec<Symbol>,
}

impl Calls {
    pub fn new(settings: &ServiceGraphSettings, registry: &mut Registry) -> Self {
        let mut metrics = Vec::new();
        let mut metric = |on: bool, name: &str, kind: MetricKind| {
            on.then(|| {
                metrics.push(Metric::new(&format!("traces_service_graph_{name}"), kind));
                metrics.len() - 1
            })
        };
        let histogram = || MetricKind::Histogram(settings.histogram.clone());
        let (request, latency) = (settings.request, settings.latency);
        let messaging = latency && settings.messaging_latency;
        let total = metric(request, "request_total", MetricKind::Counter);
        let failed = metric(request, "request_failed_total", MetricKind::Counter);
        let server_seconds = metric(latency, "request_server_seconds", histogram());
        let client_seconds = metric(latency, "request_client_seconds", histogram());
        let messaging_seconds = metric(messaging, "request_messaging_system_seconds", histogram());
        let info = metric(
            settings.connection_info,
            "connection_info",
            MetricKind::Info,
        );

        let prefixes: &[&str] = if settings.prefixes {
            &["client_", "server_"]
        } else {
            &[""]
        };
        let dimensions = prefixes.iter().flat_map(|prefix| {
            let own = settings.dimensions.iter();
            own.map(move |name| sanitized(&format!("{prefix}{name}")))
        });
        let names = FIXED_NAMES.iter().map(|name| (*name).to_owned());
        let names: Vec<Arc<str>> = names.chain(dimensions).map(Arc::from).collect();
        let family = Family {
            name: "service-graphs",
            metrics,
        };
        Self {
            family: registry.family(family, names.len()),
            total,
            failed,
            server_seconds,
            client_seconds,
            messaging_seconds,
            info,
            prefixes: settings.prefixes,
            virtual_node_label: settings.virtual_node_label,
            words: Words::new(&mut registry.symbols),
            key: Vec::with_capacity(names.len()),
            names,
        }
    }

    /// Symbols that must stay.
    pub fn symbols(&self) -> impl Iterator<Item = Symbol> {
        self.words.all().into_iter()
    }

    /// Counts an edge whose other side did not come: with a virtual node if it has one, else as expired.
    pub fn count_unmatched(
        &mut self,
        key: EdgeKey,
        halves: [Option<Half>; 2],
        [client_dimensions, server_dimensions]: [&[Symbol]; 2],
        registry: &mut Registry,
        counts: &mut GraphCounts,
    ) {
        let words = &self.words;
        let [client, server] = halves.map(|half| half.map_or(0, |half| half.service));
        let mut peers = halves.iter().flatten().map(|half| half.peer);
        let peer = peers.find(|&peer| peer != 0);
        let (client, server, virtual_node) = match (client, server, peer) {
            _ if halves[1].is_some_and(|half| half.has_links) => return,
            (0, 1.., peer) if key.root => (peer.unwrap_or(words.user), server, words.client),
            (1.., 0, Some(peer)) => (client, peer, words.server),
            _ => return counts.expire(halves),
        };
        let call = Call {
            trace_id: key.trace_id,
            client,
            server,
            connection_type: words.virtual_node,
            virtual_node,
            halves,
            client_dimensions,
            server_dimensions,
        };
        self.count(&call, registry);
    }

    pub fn count(&mut self, call: &Call<'_>, registry: &mut Registry) {
        let virtual_node = if self.virtual_node_label {
            call.virtual_node
        } else {
            0
        };
        self.key.clear();
        self.key
            .extend([call.client, call.server, call.connection_type, virtual_node]);
        let (client, server) = (call.client_dimensions, call.server_dimensions);
        if self.prefixes {
            self.key.extend_from_slice(client);
            self.key.extend_from_slice(server);
        } else {
            // One label for both: the server's, if it has the attribute.
            let both = client.iter().zip(server);
            self.key
                .extend(both.map(|(&client, &server)| if server == 0 { client } else { server }));
        }
        let halves = call.halves.iter().flatten();
        let at_ms = halves.clone().map(|half| half.at_ms).max().unwrap_or(0);
        let weight = halves.clone().map(|half| half.weight).max();
        let weight = weight.unwrap_or_default();
        let (key, names) = (&self.key, &self.names);
        let entry = registry.entry(self.family, key, at_ms, |key, symbols| {
            // Of equal names the last one wins, so the dimensions go first.
            let all = names.iter().zip(key).rev();
            let label = |(name, &symbol): (&Arc<str>, &Symbol)| -> Label {
                (Arc::clone(name), symbols.text(symbol))
            };
            all.map(label)
                .filter(|(_, value)| !value.is_empty())
                .collect()
        });
        let store = registry.store(self.family);
        if let Some(metric) = self.total {
            store.add(entry, metric, weight);
        }
        if let Some(metric) = self.failed
            && halves.clone().any(|half| half.failed)
        {
            store.add(entry, metric, weight);
        }
        let exemplar = (at_ms, call.trace_id);
        let [client, server] = call.halves;
        // A virtual node gets the time of the side that has a span.
        let nanos = |half: Option<Half>| half.or(client).or(server).map_or(0, |half| half.nanos);
        if let Some(metric) = self.server_seconds {
            store.observe(entry, metric, nanos(server), weight, exemplar);
        }
        if let Some(metric) = self.client_seconds {
            store.observe(entry, metric, nanos(client), weight, exemplar);
        }
        if let (Some(metric), Some(client), Some(server)) = (self.messaging_seconds, client, server)
            && call.connection_type == self.words.messaging
            && server.met_nanos > client.met_nanos
        {
            let waited = server.met_nanos - client.met_nanos;
            store.observe(entry, metric, waited, weight, exemplar);
        }
        if let Some(metric) = self.info {
            store.inform(entry, metric);
        }
    }
}
