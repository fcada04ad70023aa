//! The process's settings in `adaptive_traces`. Policy sets are checked by `vivace-sampling`.

use super::fatal::{Found, is_header_name};
use crate::blocks::adaptive_traces::{AdaptiveKafka, Forward};
use crate::blocks::root::Config;
use crate::types::Duration;

const MAX_PARTITIONS: u32 = 4096;

pub(super) fn adaptive_traces(config: &Config, found: &mut Found) {
    let block = &config.adaptive_traces;
    found.add_if(
        !(1..=MAX_PARTITIONS).contains(&block.partitions),
        "adaptive_traces.partitions",
        format!("must be from 1 to {MAX_PARTITIONS}"),
    );
    found.add_if(
        !(1..=block.partitions.max(1)).contains(&block.replicas),
        "adaptive_traces.replicas",
        format!(
            "must be from 1 to adaptive_traces.partitions ({})",
            block.partitions
        ),
    );
    found.add_if(
        block.recent < Duration::ZERO,
        "adaptive_traces.recent",
        "must not be negative",
    );
    for (key, period) in [
        ("poll_interval", block.poll_interval),
        ("forward.timeout", block.forward.timeout),
    ] {
        found.add_if(
            period <= Duration::ZERO,
            &format!("adaptive_traces.{key}"),
            format!("{period} must be above 0"),
        );
    }
    found.add_if(
        config.adaptive_traces_path().trim_end_matches('/')
            == config.ingest_log_path().trim_end_matches('/'),
        "adaptive_traces.path",
        "must not be the directory of the ingest log",
    );
    let local = config.storage.trace.local.path.trim_end_matches('/');
    found.add_if(
        !local.is_empty() && config.adaptive_traces_path().trim_end_matches('/') == local,
        "adaptive_traces.path",
        "must not be the directory of the blocks",
    );
    found.add_if(
        forwards_to_itself(config),
        "adaptive_traces.forward.endpoint",
        "is a receiver of this process: kept spans would be sampled again for ever",
    );
    topics(&block.kafka, &config.ingest.kafka.topic, found);
    forward(&block.forward, found);
}

/// Only where that is certain.
fn forwards_to_itself(config: &Config) -> bool {
    let authority = config.adaptive_traces.forward.authority_and_path();
    let Some((host, port)) = authority.and_then(|(authority, _)| authority.rsplit_once(':')) else {
        return false;
    };
    let is_own = |endpoint: &str| {
        let (own_host, own_port) = endpoint.rsplit_once(':').unwrap_or_default();
        let takes_host = match own_host {
            "" | "0.0.0.0" | "[::]" | "localhost" => true,
            "127.0.0.1" => host != "[::1]",
            "[::1]" => matches!(host, "localhost" | "[::1]" | "[::]"),
            _ => false,
        };
        own_port == port && takes_host
    };
    let receivers = config.distributor.receivers.effective();
    (matches!(config.target.as_str(), "all" | "sampler-gateway")
        || config.is_scalable_single_binary())
        && matches!(
            host,
            "localhost" | "127.0.0.1" | "[::1]" | "0.0.0.0" | "[::]"
        )
        && (receivers.otlp_grpc().any(|own| is_own(&own.endpoint))
            || receivers.otlp_http().any(|own| is_own(&own.endpoint)))
}

fn topics(kafka: &AdaptiveKafka, ingest: &str, found: &mut Found) {
    let path = |key: &str| format!("adaptive_traces.kafka.{key}");
    for (key, topic) in [
        ("topic", &kafka.topic),
        ("decisions_topic", &kafka.decisions_topic),
    ] {
        if topic.is_empty() {
            found.add(&path(key), "must be set");
        } else if topic == ingest {
            found.add(
                &path(key),
                format!("{topic:?} must differ from ingest.kafka.topic"),
            );
        }
    }
    found.add_if(
        !kafka.topic.is_empty() && kafka.topic == kafka.decisions_topic,
        &path("decisions_topic"),
        format!(
            "{:?} must differ from adaptive_traces.kafka.topic",
            kafka.topic
        ),
    );
    found.add_if(
        kafka.consumer_group.is_empty(),
        &path("consumer_group"),
        "must be set",
    );
}

fn forward(forward: &Forward, found: &mut Found) {
    const ENDPOINT: &str = "adaptive_traces.forward.endpoint";
    for (name, value) in &forward.headers {
        let path = format!("adaptive_traces.forward.headers.{name}");
        found.add_if(
            name.is_empty() || !is_header_name(name),
            &path,
            "is not a valid header name",
        );
        found.add_if(
            value.reveal().chars().any(|c| c.is_control() && c != '\t'),
            &path,
            "the value must not contain line breaks or other control characters",
        );
    }
    if forward.endpoint.is_empty() {
        return;
    }
    // Messages leave the URL out: it may hold credentials.
    match forward.authority_and_path() {
        Some((authority, _)) if authority.contains('@') => found.add(
            ENDPOINT,
            "must not contain credentials; set an Authorization header in adaptive_traces.forward.headers",
        ),
        Some((authority, path)) if is_authority(authority) && !path.contains(char::is_whitespace) => {
            found.add_if(
                !forward.is_http() && !matches!(path, "" | "/"),
                ENDPOINT,
                "must not have a path when adaptive_traces.forward.protocol is grpc",
            );
        }
        _ => found.add(
            ENDPOINT,
            "must be a URL that starts with http:// or https://, such as http://distributor:4317",
        ),
    }
}

/// A host with an optional port.
fn is_authority(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };
    !host.is_empty()
        && host.bytes().all(|byte| byte.is_ascii_graphic())
        && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0))
}
