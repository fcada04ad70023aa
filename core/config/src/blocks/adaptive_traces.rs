//! `adaptive_traces`: tail sampling. Vivace's own block.
//!
//! The keys of a policy set are only collected here; `vivace-sampling` checks them and knows their defaults.

use std::collections::BTreeMap;

use super::tls::ClientTls;
use crate::block::{block, choice};
use crate::effect::{own, unused, why};
use crate::field::{Field, Secrets};
use crate::types::{Document, Duration, Explicit, Secret, Size, mins, secs, to_json};
use crate::yaml::Node;

/// Keys of a policy set whose values are strings even if they look like numbers or booleans.
const TEXT_KEYS: &[&str] = &[
    "name",
    "id",
    "key",
    "values",
    "mode",
    "policy",
    "policy_order",
    "hash_salt",
    "labels",
    "query",
    "attributes",
    "span",
    "spanevent",
];

/// A policy set, or a single policy, as the JSON document that `vivace-sampling` reads.
pub fn policy_json(node: &Node) -> serde_json::Value {
    to_json(node, TEXT_KEYS)
}

block! {
    /// When traces are decided.
    pub struct Decision {
        /// How long after its first span a trace is decided. Unset means `tail_sampling.decision_wait` (30s in a pasted block
        /// without it), else 10s.
        wait: Explicit<Duration>;
    }
}

block! {
    /// Head sampling in the sampler gateway.
    pub struct Head {
        /// Percentage of traces that reach the policies. The others are dropped unseen, errors included. Unset means 100.
        percentage: Explicit<f64>;
    }
}

block! {
    /// Limits of everything that a tenant's policies keep.
    pub struct Budget {
        /// Mean rate of kept spans per second. Unset or 0 means no limit.
        kept_spans_per_second: Explicit<f64>;
        /// Mean rate of kept bytes per second. Unset or 0 means no limit.
        kept_bytes_per_second: Explicit<f64>;
    }
}

block! {
    /// Spans that arrive after the decision.
    pub struct Late {
        /// How long the decision to keep a trace applies to its late spans. Unset means 2h.
        retention: Explicit<Duration>;
    }
}

block! {
    /// A policy set. Keys that are not set come from `overrides.defaults.adaptive_traces`, then from `adaptive_traces`.
    pub struct SamplingSet {
        /// `false` stores all spans, without removing the policies. Unset means `true`.
        enabled: Explicit<bool>;
        /// Percentage of traces to keep, such as `5%`. Adds the policies `errors`, `anomalies`, `diversity` and `volumetric`.
        keep: Explicit<String>;
        /// List of sampling policies. With at least one, traces that no policy keeps are dropped.
        policies: Document;
        /// The `tail_sampling` block of an OpenTelemetry Collector, as an alternative to `policies`.
        tail_sampling: Document;
        /// Meaning of a top-level policy with `invert_match`: `veto` (collectors before 0.144) or `vote` (later ones).
        inverted: Explicit<String>;
        decision: Decision;
        head: Head;
        budget: Budget;
        late: Late;
        /// Source of a trace's randomness. `hash` suits trace IDs that are not random. Unset means `auto`, or `hash` with `keep`.
        randomness: Explicit<String>;
        /// Spans that get the attribute `at.policy`. `none` turns it off. Unset means `root`, or `none` with the gateway.
        annotate: Explicit<String>;
        /// `true` pins a dropped or undecided trace when it is looked up by ID. Unset means `false`.
        keep_on_read: Explicit<bool>;
        /// Salt of the trace ID hash. Unset means the collector's default.
        hash_salt: Explicit<String>;
    }
}

impl SamplingSet {
    /// The keys that are set, with their places in the text.
    pub fn node(&self) -> Node {
        let all = self.write(Secrets::Shown);
        let is_empty_section = |key: &str, value: &Node| {
            matches!(key, "decision" | "head" | "budget" | "late") && value.entries().is_empty()
        };
        let set = all.entries().iter();
        let set = set.filter(|entry| !is_empty_section(&entry.key, &entry.value));
        Node::map(set.map(|entry| (entry.key.clone(), entry.value.clone())))
    }

    /// The keys that are set, as a JSON object.
    pub fn document(&self) -> serde_json::Value {
        policy_json(&self.node())
    }

    /// Whether no key is set.
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

block! {
    /// The topics of sampling, on the brokers of `ingest.kafka`.
    pub struct AdaptiveKafka {
        /// Topic for spans that wait for a decision.
        topic: String = "vivace-adaptive".into();
        /// Topic for sampling decisions.
        decisions_topic: String = "vivace-adaptive-decisions".into();
        /// Consumer group in which samplers commit their offsets.
        consumer_group: String = "sampler".into();
    }
}

choice! {
    /// The OTLP transport of forwarded spans.
    pub enum ForwardProtocol {
        Unset = "",
        Grpc = "grpc",
        Http = "http",
    }
}

choice! {
    /// The compression of forwarded spans.
    pub enum ForwardCompression {
        None = "none",
        Gzip = "gzip",
        Zstd = "zstd",
    }
}

block! {
    /// An OTLP backend that gets the kept spans.
    pub struct Forward {
        /// URL of an OTLP endpoint that gets kept spans and the requests of tenants without policies, such as
        /// `http://distributor:4317`. `https` enables TLS. Empty means that they are written to the ingest log.
        endpoint: String;
        /// OTLP transport. Empty means `http` if the endpoint has port 4318 or a path, else `grpc`.
        protocol: ForwardProtocol;
        /// Headers added to every request.
        headers: BTreeMap<String, Secret>;
        tls: ClientTls;
        /// Compression of exported spans.
        compression: ForwardCompression;
        /// Timeout of one request.
        timeout: Duration = secs(10);
        /// The endpoint is Vivace's distributors, with `distributor.trust_sampler_header`: kept spans are marked as sampled.
        vivace: bool;
    }
}

impl Forward {
    /// The endpoint's authority (host and port) and what follows it. None unless the scheme is `http` or `https`.
    pub(crate) fn authority_and_path(&self) -> Option<(&str, &str)> {
        let url = self.endpoint.as_str();
        let rest = url
            .strip_prefix("http://")
            .or(url.strip_prefix("https://"))?;
        Some(rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len())))
    }

    /// Whether spans are sent as OTLP/HTTP, not as OTLP/gRPC.
    pub fn is_http(&self) -> bool {
        match self.protocol {
            ForwardProtocol::Grpc => false,
            ForwardProtocol::Http => true,
            ForwardProtocol::Unset => self.authority_and_path().is_some_and(|(authority, path)| {
                authority.ends_with(":4318") || !matches!(path, "" | "/")
            }),
        }
    }
}

block! {
    /// Tail sampling: the default policy set of all tenants, and the settings of sampler gateways and samplers.
    pub struct AdaptiveTraces {
        #[effect(own())]
        [inline] set: SamplingSet;
        /// Number of Kafka partitions that traces are spread over, at most 4096. Monolithic mode uses as many as its ingest log.
        #[effect(own())]
        #[effect(unused(why::NO_KAFKA).monolithic())]
        partitions: u32 = 12;
        /// Number of samplers. Partition p belongs to the sampler with the ordinal p mod `replicas`.
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        replicas: u32 = 1;
        /// Instance ID of a sampler, which ends with its ordinal. Empty means the hostname.
        #[effect(own())]
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        instance_id: String;
        /// Directory of the spans that wait for a decision, and of the decisions. Empty means `adaptive-traces` in
        /// `ingest_log.embedded.path` if that is set, else in `storage.trace.wal.path`.
        #[effect(own())]
        path: String;
        /// How long dropped traces can be found by ID, and brought back by a late span.
        #[effect(own())]
        recent: Duration = mins(5);
        /// Maximum size of recent spans on disk. 0 means no limit but the disk, or an eighth of a volume that they share with a
        /// bucket that has a limit by size.
        #[effect(own())]
        recent_bytes: Size;
        /// How often policies that were set through the API are read from object storage.
        #[effect(own())]
        poll_interval: Duration = secs(5);
        #[effect(own())]
        #[effect(unused(why::NO_KAFKA).monolithic())]
        kafka: AdaptiveKafka;
        #[effect(own())]
        forward: Forward;
    }
}
