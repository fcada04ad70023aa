//! The `OTEL_*` environment variables. As in OpenTelemetry's SDKs, a bad value causes a warning and never stops the process.

use std::collections::BTreeMap;
use std::time::Duration;

use vivace_config::blocks::adaptive_traces::{Forward, ForwardCompression, ForwardProtocol};
use vivace_config::types::{self, Secret};
use vivace_shards::http::percent_decode;

use crate::self_tracing::limits::NUMBER_MAX;
use crate::self_tracing::sampler::Sampler;

/// With any of these, Tempo exports through a Jaeger client.
const JAEGER_VARIABLES: [&str; 3] = [
    "JAEGER_AGENT_HOST",
    "JAEGER_ENDPOINT",
    "JAEGER_SAMPLER_MANAGER_HOST_PORT",
];

/// The defaults of the resource's attributes.
pub struct ResourceDefaults<'a> {
    pub target: &'a str,
    pub version: &'a str,
    pub host: &'a str,
}

/// How the process traces itself. Made once for all shards.
#[derive(Clone, Debug)]
pub struct SelfTracingSettings {
    pub(crate) endpoint: crate::ExporterSettings,
    pub(crate) resource: BTreeMap<String, String>,
    pub(crate) sampler: Sampler,
    pub(crate) delay: Duration,
    pub(crate) queue_spans: usize,
    pub(crate) batch_spans: usize,
}

impl SelfTracingSettings {
    /// None if tracing is off. Blocks while it reads certificates.
    pub fn from_environment(identity: &ResourceDefaults<'_>) -> Option<Self> {
        let mut environment = Environment {
            lookup: &|name| std::env::var(name).ok(),
            warnings: Vec::new(),
        };
        let settings = environment.settings(identity);
        for warning in environment.warnings {
            tracing::warn!(msg = warning);
        }
        settings
    }
}

struct Environment<'a> {
    lookup: &'a dyn Fn(&str) -> Option<String>,
    warnings: Vec<String>,
}

impl Environment<'_> {
    /// An empty variable is not set.
    fn get(&self, name: &str) -> Option<String> {
        let value = (self.lookup)(name)?;
        Some(value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// The name of an exporter variable: the one for traces if that is set, else the one for all signals.
    fn otlp(&self, suffix: &str) -> String {
        let specific = format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}");
        match self.get(&specific) {
            Some(_) => specific,
            None => format!("OTEL_EXPORTER_OTLP_{suffix}"),
        }
    }

    fn is_true(&self, name: &str) -> bool {
        (self.get(name)).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// None if it is not set, or after a warning.
    fn parsed<T>(
        &mut self,
        name: &str,
        wanted: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        let text = self.get(name)?;
        let value = parse(&text.to_ascii_lowercase());
        if value.is_none() {
            (self.warnings).push(format!("ignoring {name}={text}: it must be {wanted}"));
        }
        value
    }

    fn number(&mut self, name: &str, default: u64) -> u64 {
        let parse = |text: &str| text.parse().ok().filter(|n| (1..=NUMBER_MAX).contains(n));
        (self.parsed(name, "a positive integer", parse)).unwrap_or(default)
    }

    /// `key=value,…`, percent-encoded. Warnings do not quote it, since it may hold credentials.
    fn pairs(&mut self, name: &str) -> BTreeMap<String, String> {
        let (text, mut pairs) = (self.get(name).unwrap_or_default(), BTreeMap::new());
        for entry in text.split(',').filter(|entry| !entry.trim().is_empty()) {
            match entry
                .split_once('=')
                .filter(|(key, _)| !key.trim().is_empty())
            {
                Some((key, value)) => {
                    pairs.insert(key.trim().to_owned(), percent_decode(value.trim()).into());
                }
                None => (self.warnings)
                    .push(format!("ignoring an entry of {name} that is not key=value")),
            }
        }
        pairs
    }

    fn settings(&mut self, identity: &ResourceDefaults<'_>) -> Option<SelfTracingSettings> {
        if !self.is_on() {
            return None;
        }
        let endpoint = crate::ExporterSettings::new(&self.forward()).unwrap_or_else(|error| {
            let (key, why) = (error.key, error.why);
            let warning =
                format!("own traces are not exported: OTEL_EXPORTER_OTLP_*: {key}: {why}");
            self.warnings.push(warning);
            None
        })?;
        let is_w3c = |name: &str| matches!(name.trim(), "tracecontext" | "baggage");
        let only_w3c = |list: &str| list.split(',').all(is_w3c).then_some(());
        self.parsed("OTEL_PROPAGATORS", "tracecontext", only_w3c);
        let queue_spans = self.number("OTEL_BSP_MAX_QUEUE_SIZE", 2048) as usize;
        let batch_spans = self.number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 512) as usize;
        Some(SelfTracingSettings {
            endpoint,
            resource: self.resource(identity),
            sampler: self.sampler(),
            delay: Duration::from_millis(self.number("OTEL_BSP_SCHEDULE_DELAY", 5000)),
            queue_spans,
            batch_spans: batch_spans.min(queue_spans),
        })
    }

    fn is_on(&mut self) -> bool {
        if let Some(name) = JAEGER_VARIABLES
            .iter()
            .find(|name| self.get(name).is_some())
        {
            let hint = "own traces are exported only over OTLP; set OTEL_EXPORTER_OTLP_ENDPOINT";
            self.warnings.push(format!("ignoring {name}: {hint}"));
        }
        // Whoever has chosen another exporter has not asked to send queries to the OTLP endpoint.
        let chosen = self.get("OTEL_TRACES_EXPORTER").map(|list| {
            let is_otlp = |name: &str| name.trim().eq_ignore_ascii_case("otlp");
            let has_otlp = list.split(',').any(is_otlp);
            if !has_otlp && !list.eq_ignore_ascii_case("none") {
                let why = format!("OTEL_TRACES_EXPORTER={list}: only otlp is supported");
                (self.warnings).push(format!("own traces are not exported: {why}"));
            }
            has_otlp
        });
        let has_endpoint = self.get(&self.otlp("ENDPOINT")).is_some();
        chosen.unwrap_or(has_endpoint) && !self.is_true("OTEL_SDK_DISABLED")
    }

    fn forward(&mut self) -> Forward {
        let mut forward = Forward::default();
        let protocol =
            self.parsed(
                &self.otlp("PROTOCOL"),
                "grpc or http/protobuf",
                |name| match name {
                    "grpc" => Some(ForwardProtocol::Grpc),
                    "http/protobuf" => Some(ForwardProtocol::Http),
                    _ => None,
                },
            );
        forward.protocol = protocol.unwrap_or(ForwardProtocol::Http);
        forward.endpoint = self.endpoint(forward.protocol == ForwardProtocol::Grpc);
        let compression =
            self.parsed(
                &self.otlp("COMPRESSION"),
                "gzip, zstd or none",
                |name| match name {
                    "gzip" => Some(ForwardCompression::Gzip),
                    "zstd" => Some(ForwardCompression::Zstd),
                    "none" => Some(ForwardCompression::None),
                    _ => None,
                },
            );
        forward.compression = compression.unwrap_or(ForwardCompression::None);
        let millis = self.number(&self.otlp("TIMEOUT"), 10_000);
        forward.timeout = types::Duration::from_nanos(millis.cast_signed() * 1_000_000);
        let headers = self.pairs(&self.otlp("HEADERS")).into_iter();
        forward.headers = headers
            .map(|(name, value)| (name, Secret::new(value)))
            .collect();
        // The variables for all signals may be meant for the endpoint of another one.
        if forward.endpoint.to_ascii_lowercase().starts_with("http://") {
            return forward;
        }
        let path = |suffix| self.get(&self.otlp(suffix)).unwrap_or_default();
        forward.tls.tls_ca_path = path("CERTIFICATE");
        forward.tls.tls_cert_path = path("CLIENT_CERTIFICATE");
        forward.tls.tls_key_path = path("CLIENT_KEY");
        forward
    }

    fn endpoint(&self, is_grpc: bool) -> String {
        let name = self.otlp("ENDPOINT");
        let port = if is_grpc { 4317 } else { 4318 };
        let mut url = (self.get(&name)).unwrap_or_else(|| format!("http://localhost:{port}"));
        if !url.contains("://") {
            let is_plain = self.is_true(&self.otlp("INSECURE"));
            url.insert_str(0, if is_plain { "http://" } else { "https://" });
        }
        // The variable for all signals is a base URL; the one for traces is complete.
        match is_grpc || name.contains("_TRACES_") {
            true => url,
            false => format!("{}/v1/traces", url.trim_end_matches('/')),
        }
    }

    fn resource(&mut self, identity: &ResourceDefaults<'_>) -> BTreeMap<String, String> {
        let mut resource = self.pairs("OTEL_RESOURCE_ATTRIBUTES");
        let name = self.get("OTEL_SERVICE_NAME");
        resource.extend(name.map(|name| ("service.name".to_owned(), name)));
        for (key, value) in [
            ("service.name", &*format!("tempo-{}", identity.target)),
            ("service.version", identity.version),
            ("host.name", identity.host),
        ] {
            resource.entry(key.to_owned()).or_insert(value.to_owned());
        }
        resource
    }

    fn sampler(&mut self) -> Sampler {
        let wanted = "always_on, always_off or traceidratio, optionally after parentbased_";
        let chosen = self.parsed("OTEL_TRACES_SAMPLER", wanted, |name| {
            let root = name.strip_prefix("parentbased_");
            let fixed = match root.unwrap_or(name) {
                "always_on" => Some(1.0),
                "always_off" => Some(0.0),
                "traceidratio" => None,
                _ => return None,
            };
            Some((root.is_some(), fixed))
        });
        let (follows_parent, fixed) = chosen.unwrap_or((true, Some(1.0)));
        let parse = |text: &str| {
            text.parse()
                .ok()
                .filter(|ratio| (0.0..=1.0).contains(ratio))
        };
        let ratio =
            fixed.or_else(|| self.parsed("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1", parse));
        Sampler {
            follows_parent,
            ratio: ratio.unwrap_or(1.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: ResourceDefaults<'_> = ResourceDefaults {
        target: "querier",
        version: "1",
        host: "node",
    };

    /// `variables`: `NAME=value` without `OTEL_`, separated by spaces. Returns the warnings too.
    fn with<T>(variables: &str, read: impl Fn(&mut Environment<'_>) -> T) -> (T, Vec<String>) {
        let lookup = |name: &str| {
            let start = format!("{}=", name.trim_start_matches("OTEL_"));
            let mut values = variables
                .split(' ')
                .filter_map(|one| one.strip_prefix(&start));
            values.next().map(str::to_owned)
        };
        let mut environment = Environment {
            lookup: &lookup,
            warnings: Vec::new(),
        };
        (read(&mut environment), environment.warnings)
    }

    #[test]
    fn tracing_is_off_unless_a_variable_asks_for_it() {
        for (variables, is_on, warnings) in [
            ("", false, 0),
            ("SERVICE_NAME=x EXPORTER_OTLP_ENDPOINT=", false, 0),
            ("TRACES_EXPORTER=otlp", true, 0),
            ("EXPORTER_OTLP_ENDPOINT=http://a:1", true, 0),
            ("EXPORTER_OTLP_TRACES_ENDPOINT=http://a:1", true, 0),
            (
                "EXPORTER_OTLP_ENDPOINT=http://a:1 TRACES_EXPORTER=none",
                false,
                0,
            ),
            (
                "EXPORTER_OTLP_ENDPOINT=http://a:1 SDK_DISABLED=TRUE",
                false,
                0,
            ),
            ("TRACES_EXPORTER=console", false, 1),
            ("TRACES_EXPORTER=console,OTLP", true, 0),
            (
                "EXPORTER_OTLP_ENDPOINT=http://a:1 TRACES_EXPORTER=console",
                false,
                1,
            ),
            (
                "EXPORTER_OTLP_ENDPOINT=http://a:1 EXPORTER_OTLP_CERTIFICATE=/no/such/file",
                true,
                0,
            ),
            ("JAEGER_AGENT_HOST=a", false, 1),
            ("EXPORTER_OTLP_ENDPOINT=ftp://a", false, 1),
        ] {
            let (settings, said) = with(variables, |one| one.settings(&IDENTITY));
            assert_eq!(
                (settings.is_some(), said.len()),
                (is_on, warnings),
                "{variables}"
            );
        }
    }

    #[test]
    fn endpoints_follow_the_specification() {
        for (variables, url) in [
            ("", "http://localhost:4318/v1/traces"),
            ("PROTOCOL=grpc", "http://localhost:4317"),
            ("ENDPOINT=https://a/otlp/", "https://a/otlp/v1/traces"),
            (
                "ENDPOINT=http://a TRACES_ENDPOINT=http://b/in",
                "http://b/in",
            ),
            ("ENDPOINT=a:4317 TRACES_PROTOCOL=grpc", "https://a:4317"),
            (
                "ENDPOINT=a:4317 PROTOCOL=grpc INSECURE=true",
                "http://a:4317",
            ),
        ] {
            let named = variables
                .split(' ')
                .map(|one| format!("EXPORTER_OTLP_{one}"));
            let (forward, _) = with(&named.collect::<Vec<_>>().join(" "), |one| one.forward());
            assert_eq!(forward.endpoint, url);
        }
    }

    #[test]
    fn headers_are_decoded_and_never_quoted() {
        let variables = "EXPORTER_OTLP_HEADERS=Authorization=Basic%20a+b==,hunter2";
        let (forward, warnings) = with(variables, |one| one.forward());
        assert_eq!(forward.headers["Authorization"].reveal(), "Basic a+b==");
        assert!(warnings.len() == 1 && !warnings[0].contains("hunter2"));
    }

    #[test]
    fn the_environment_overrides_the_resource() {
        let name =
            |variables| with(variables, |one| one.resource(&IDENTITY)).0["service.name"].clone();
        assert_eq!(name(""), "tempo-querier");
        assert_eq!(name("RESOURCE_ATTRIBUTES=service.name=a%2Cb"), "a,b");
        assert_eq!(
            name("RESOURCE_ATTRIBUTES=service.name=a SERVICE_NAME=b"),
            "b"
        );
    }

    #[test]
    fn bad_samplers_fall_back_with_a_warning() {
        for (name, argument, expected) in [
            ("", "0.5", (true, 1.0, 0)),
            ("always_off", "", (false, 0.0, 0)),
            ("parentbased_traceidratio", "0.5", (true, 0.5, 0)),
            ("traceidratio", "NaN", (false, 1.0, 1)),
            ("jaeger_remote", "", (true, 1.0, 1)),
        ] {
            let variables = format!("TRACES_SAMPLER={name} TRACES_SAMPLER_ARG={argument}");
            let (sampler, warnings) = with(&variables, |one| one.sampler());
            assert_eq!(
                (sampler.follows_parent, sampler.ratio, warnings.len()),
                expected
            );
        }
    }
}
