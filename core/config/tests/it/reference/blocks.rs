//! Groups of keys that occur in several places. The reference defines each once, and refers to it from those places.

use super::{Entry, MICROSERVICES, TEMPO, VIVACE};

/// A shared block has the keys that its two `places` have in common, as the first declares them. Its other places are found.
pub struct Block {
    pub name: &'static str,
    pub summary: &'static str,
    places: [&'static str; 2],
}

/// A block precedes those that it contains.
#[rustfmt::skip]
pub static BLOCKS: &[Block] = &[
    Block { name: "s3_config", summary: "An S3 bucket.",
        places: ["storage.trace.s3.", "overrides.user_configurable_overrides.client.s3."] },
    Block { name: "gcs_config", summary: "A Google Cloud Storage bucket.",
        places: ["storage.trace.gcs.", "overrides.user_configurable_overrides.client.gcs."] },
    Block { name: "azure_config", summary: "An Azure Blob Storage container.",
        places: ["storage.trace.azure.", "overrides.user_configurable_overrides.client.azure."] },
    Block { name: "memcached_config", summary: "A memcached client.",
        places: ["cache.caches[].memcached.", "storage.trace.memcached."] },
    Block { name: "redis_config", summary: "A Redis client.",
        places: ["cache.caches[].redis.", "storage.trace.redis."] },
    Block { name: "ring_config", summary: "Membership in a ring.",
        places: ["distributor.ring.", "live_store.ring."] },
    Block { name: "kvstore_config", summary: "The key-value store that holds a ring.",
        places: ["live_store.partition_ring.kvstore.", "distributor.ring.kvstore."] },
    Block { name: "grpc_client_config", summary: "A gRPC client of another component.",
        places: ["live_store_client.grpc_client_config.", "backend_scheduler_client.grpc_client_config."] },
    Block { name: "grpc_receiver_config", summary: "A receiver of spans over gRPC.",
        places: ["distributor.receivers.otlp.protocols.grpc.", "distributor.receivers.jaeger.protocols.grpc."] },
    Block { name: "http_receiver_config", summary: "A receiver of spans over HTTP.",
        places: ["distributor.receivers.otlp.protocols.http.", "distributor.receivers.zipkin."] },
    Block { name: "udp_receiver_config", summary: "A receiver of Jaeger spans over UDP.",
        places: ["distributor.receivers.jaeger.protocols.thrift_compact.", "distributor.receivers.jaeger.protocols.thrift_binary."] },
    Block { name: "filter_policy_config", summary: "A rule that selects the spans of a processor.",
        places: ["metrics_generator.processor.span_metrics.filter_policies[].", "metrics_generator.processor.service_graphs.filter_policies[]."] },
    Block { name: "span_match_config", summary: "Conditions on the attributes of a span.",
        places: ["metrics_generator.processor.span_metrics.filter_policies[].include.", "metrics_generator.processor.span_metrics.filter_policies[].exclude."] },
    Block { name: "client_tls_config", summary: "TLS of a client.",
        places: ["live_store_client.grpc_client_config.", "adaptive_traces.forward.tls."] },
    Block { name: "server_tls_config", summary: "TLS of a listener.",
        places: ["server.http_tls_config.", "server.grpc_tls_config."] },
    Block { name: "receiver_tls_config", summary: "TLS of a receiver.",
        places: ["distributor.receivers.otlp.protocols.grpc.tls.", "distributor.receivers.otlp.protocols.http.tls."] },
    Block { name: "kafka_receiver_tls_config", summary: "TLS of a Kafka receiver.",
        places: ["distributor.receivers.kafka.tls.", "distributor.receivers.kafka.auth.tls."] },
    Block { name: "remote_write_tls_config", summary: "TLS of a remote write or OAuth 2.0 client.",
        places: ["metrics_generator.storage.remote_write[].tls_config.", "metrics_generator.storage.remote_write[].oauth2.tls_config."] },
];

impl Block {
    /// The block's keys, with paths relative to it. That they need microservices is said of the place.
    pub fn keys(&self, all: &[Entry]) -> Vec<Entry> {
        let [first, second] = self.places;
        let shared = all.iter().filter_map(|entry| {
            let path = entry.path.strip_prefix(first)?;
            find(all, second, path)?;
            Some(Entry {
                path: path.to_owned(),
                status: entry.status.replace(MICROSERVICES, ""),
                ..entry.clone()
            })
        });
        shared.collect()
    }

    /// Replaces the block's `keys` by one entry wherever `entries` have them all. A key that differs from the block's stays.
    pub fn fold(&'static self, keys: &[Entry], entries: &mut Vec<Entry>) {
        let prefixes = entries
            .iter()
            .filter_map(|entry| entry.path.strip_suffix(keys[0].path.as_str()))
            .filter(|prefix| prefix.is_empty() || prefix.ends_with('.'));
        for prefix in prefixes.map(str::to_owned).collect::<Vec<_>>() {
            let Some((reference, covered)) = self.reference(keys, entries, &prefix) else {
                continue;
            };
            let first = entries.iter().position(|entry| covered.contains(entry));
            entries.retain(|entry| !covered.contains(entry));
            entries.insert(first.expect("a key is covered"), reference);
        }
    }

    /// The reference that stands for most of the entries under `prefix`, and those entries.
    fn reference(
        &'static self,
        keys: &[Entry],
        entries: &[Entry],
        prefix: &str,
    ) -> Option<(Entry, Vec<Entry>)> {
        let found = keys.iter().map(|key| find(entries, prefix, &key.path));
        let found: Vec<&Entry> = found.collect::<Option<_>>()?;
        let is_flattened = keys.iter().all(|key| key.path.starts_with("tls_"));
        let candidates = found.iter().map(|like| {
            let reference = Entry {
                path: format!("{prefix}{}*", if is_flattened { "tls_" } else { "" }),
                kind: String::new(),
                default: String::new(),
                status: like.status.clone(),
                description: if like.is_active() {
                    self.summary.to_owned()
                } else {
                    like.description.clone()
                },
                block: Some(self.name),
            };
            let pairs = found.iter().zip(keys);
            let covered = pairs.filter(|(entry, key)| ***entry == inherit(&reference, prefix, key));
            let covered: Vec<Entry> = covered.map(|(entry, _)| (*entry).clone()).collect();
            (reference, covered)
        });
        let best = candidates.max_by_key(|(_, covered)| covered.len());
        best.filter(|(_, covered)| covered.len() * 2 > keys.len())
    }
}

fn find<'e>(entries: &'e [Entry], prefix: &str, path: &str) -> Option<&'e Entry> {
    let is_it = |entry: &&Entry| entry.path.strip_prefix(prefix) == Some(path);
    entries.iter().find(is_it)
}

/// What a block's `key` means in the place of a `reference`, by the rule in the introduction.
pub fn inherit(reference: &Entry, prefix: &str, key: &Entry) -> Entry {
    let mut entry = if reference.is_active() {
        key
    } else {
        reference
    }
    .clone();
    entry.path = format!("{prefix}{}", key.path);
    entry.block = key.block;
    if entry.is_active() {
        let either = |word| reference.status.contains(word) || key.status.contains(word);
        entry.status = if either(VIVACE) { VIVACE } else { TEMPO }.to_owned();
        if either(MICROSERVICES) {
            entry.status.push_str(MICROSERVICES);
        }
    }
    entry
}
