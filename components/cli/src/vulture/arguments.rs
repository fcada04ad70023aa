//! The arguments of `vivace vulture`. tempo-vulture's flags are aliases.

use std::time::Duration;

use clap::{ArgAction, Parser};
use humantime::parse_duration;
use reqwest::Url;
use vivace_api_client::Credentials;

use crate::push::{GRPC_PORT, Protocol};
use crate::server::parse_url;

/// Writes traces, reads them back by ID, search and metrics queries, and exports what was lost.
///
///   vivace vulture --server http://vivace:3200 --push-url http://vivace:4317
///   vivace vulture --validation-mode
///
/// It takes tempo-vulture's flags, with one dash or two, and exports its metrics.
#[derive(Debug, Parser)]
#[command(
    name = "vivace vulture",
    verbatim_doc_comment,
    args_override_self = true
)]
pub struct Arguments {
    /// The HTTP address of the query API, with its http_api_prefix.
    #[arg(long, visible_alias = "tempo-query-url", default_value = "http://localhost:3200", value_name = "URL", value_parser = parse_url)]
    pub server: Url,
    /// The address of the OTLP receiver. Required unless --server is the default; then it is http://localhost:4318.
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    push_url: Option<Url>,
    /// The OTLP transport (default: grpc for port 4317 and for --tempo-push-url, else http).
    #[arg(long)]
    protocol: Option<Protocol>,
    /// The address of an OTLP/gRPC receiver; its default port is 4317.
    #[arg(long, value_name = "URL", conflicts_with = "push_url")]
    tempo_push_url: Option<String>,
    /// Push with TLS, whatever the scheme of the URL.
    #[arg(long, num_args = 0..=1, require_equals = true, default_value_t = false, default_missing_value = "true", action = ArgAction::Set, value_name = "BOOL")]
    tempo_push_tls: bool,
    /// The tenant, sent as X-Scope-OrgID.
    #[arg(long, visible_alias = "tempo-org-id")]
    pub tenant: Option<String>,
    #[command(flatten)]
    pub credentials: Credentials,

    /// The time between traces.
    #[arg(long, visible_alias = "tempo-write-backoff-duration", default_value = "15s", value_name = "DURATION", value_parser = positive)]
    pub write_interval: Duration,
    /// Every fourth trace gets the second half of its spans this much later; 0 turns that off.
    #[arg(long, visible_alias = "tempo-long-write-backoff-duration", default_value = "1m", value_name = "DURATION", value_parser = parse_duration)]
    pub long_write_delay: Duration,
    /// The time between lookups by ID; 0 turns them off.
    #[arg(long, visible_alias = "tempo-read-backoff-duration", default_value = "30s", value_name = "DURATION", value_parser = parse_duration)]
    pub read_interval: Duration,
    /// The time between searches; 0 turns them off.
    #[arg(long, visible_alias = "tempo-search-backoff-duration", default_value = "1m", value_name = "DURATION", value_parser = parse_duration)]
    pub search_interval: Duration,
    /// The time between metrics queries; 0 turns them off.
    #[arg(long, visible_alias = "tempo-metrics-backoff-duration", default_value = "1m", value_name = "DURATION", value_parser = parse_duration)]
    pub metrics_interval: Duration,
    /// How long the server may take to show acknowledged spans. It must exceed query_end_cutoff and a sampler's decision wait.
    #[arg(long, default_value = "45s", value_name = "DURATION", value_parser = parse_duration)]
    pub read_delay: Duration,
    /// The server's block retention. Older traces are not checked.
    #[arg(long, visible_alias = "tempo-retention-duration", default_value = "336h", value_name = "DURATION", value_parser = positive)]
    pub retention: Duration,
    /// Every other check picks a trace younger than this.
    #[arg(long, visible_alias = "tempo-recent-traces-backoff-duration", default_value = "14m", value_name = "DURATION", value_parser = parse_duration)]
    pub recent: Duration,
    /// Has no effect: live data is always checked.
    #[arg(long = "tempo-query-livestore", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    _tempo_query_livestore: Option<bool>,
    /// With its time of writing, this determines a trace (default: random).
    #[arg(long)]
    pub seed: Option<u64>,

    /// Where the metrics are served.
    #[arg(long, default_value = ":8080", value_name = "[HOST]:PORT")]
    pub prometheus_listen_address: String,
    /// The path of the metrics.
    #[arg(long, default_value = "/metrics", value_name = "PATH")]
    pub prometheus_path: String,

    /// Write and check a few traces, then exit: with 0 if all checks passed, else with 1.
    #[arg(long, num_args = 0..=1, require_equals = true, default_value_t = false, default_missing_value = "true", action = ArgAction::Set, value_name = "BOOL")]
    pub validation_mode: bool,
    /// The number of traces in validation mode.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub validation_cycles: u32,
    /// How long validation may take.
    #[arg(long, default_value = "5m", value_name = "DURATION", value_parser = positive)]
    pub validation_timeout: Duration,
}

fn positive(text: &str) -> Result<Duration, String> {
    match parse_duration(text).map_err(|error| error.to_string())? {
        Duration::ZERO => Err("must be more than 0".to_owned()),
        duration => Ok(duration),
    }
}

/// Go programs take long flags with one dash.
pub fn with_two_dashes(argument: &str) -> String {
    match argument.as_bytes() {
        [b'-', b'a'..=b'z', _, ..] => format!("-{argument}"),
        _ => argument.to_owned(),
    }
}

impl Arguments {
    pub fn receiver(&self) -> Result<(Url, Option<Protocol>), String> {
        let (mut url, protocol) = match (&self.push_url, &self.tempo_push_url) {
            (Some(url), _) => (url.clone(), self.protocol),
            (_, Some(text)) => (grpc_url(text)?, self.protocol.or(Some(Protocol::Grpc))),
            _ if self.server.as_str() == "http://localhost:3200/" => {
                let port = if self.protocol == Some(Protocol::Grpc) {
                    GRPC_PORT
                } else {
                    4318
                };
                (
                    parse_url(&format!("http://localhost:{port}"))?,
                    self.protocol,
                )
            }
            _ => return Err("--push-url is required with --server".to_owned()),
        };
        if self.tempo_push_tls {
            // Both schemes are valid for any URL that has one of them.
            let _ = url.set_scheme("https");
        }
        Ok((url, protocol))
    }
}

fn grpc_url(text: &str) -> Result<Url, String> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
    let address = rest.split('/').next().unwrap_or_default();
    let has_port = address
        .rsplit_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let port = if has_port {
        String::new()
    } else {
        format!(":{GRPC_PORT}")
    };
    parse_url(&format!("{scheme}://{address}{port}"))
        .map_err(|error| format!("--tempo-push-url: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Arguments {
        Arguments::try_parse_from(format!("vulture {line}").split(' ').map(with_two_dashes))
            .unwrap()
    }

    #[test]
    fn the_flags_of_tempo_vulture_are_accepted() {
        let all = parse(
            "-tempo-query-url=http://q:3200 -tempo-push-url http://d -tempo-push-tls=true -tempo-org-id= -tempo-query-livestore \
             -tempo-write-backoff-duration=1s --tempo-long-write-backoff-duration=2s -tempo-read-backoff-duration=3s \
             -tempo-search-backoff-duration=0s -tempo-metrics-backoff-duration=0 -tempo-retention-duration=24h0m0s \
             -tempo-recent-traces-backoff-duration=1.5m -prometheus-listen-address=:80 -prometheus-path=/m \
             -validation-mode=false -validation-cycles=5 -validation-timeout=10m",
        );
        assert_eq!(
            all.receiver(),
            Ok((parse_url("https://d:4317").unwrap(), Some(Protocol::Grpc)))
        );
        assert_eq!(
            (
                all.retention.as_secs(),
                all.recent.as_secs(),
                all.validation_mode
            ),
            (86_400, 90, false)
        );
        assert_eq!(
            parse("-tempo-push-url=d:80").receiver().unwrap().0.as_str(),
            "http://d/"
        );
        assert!(parse("--server=http://q:3200").receiver().is_err());
    }
}
