//! OTLP exports of metrics and logs. They are refused with a status that exporters do not retry, before any credential is checked.

use crate::refusal::Refusal;
use prometheus::IntCounter;
use vivace_shards::grpc::{Code, Server};
use vivace_shards::metrics::counter_vec;

/// The counter of such exports, with the label `signal`.
pub const REFUSED_SIGNALS: &str = "vivace_receiver_refused_signal_requests_total";

/// Each signal with its gRPC method.
const SIGNALS: [(&str, &str); 2] = [
    (
        "metrics",
        "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
    ),
    (
        "logs",
        "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
    ),
];

const ADVICE: &str = "Set OTEL_METRICS_EXPORTER=none and OTEL_LOGS_EXPORTER=none, or send those signals to another backend. \
    In a Collector, use this exporter in the traces pipeline only";

/// Python's HTTP exporter logs only the status line.
pub(crate) const REASON: &str = "Not Found (Vivace accepts only traces: set OTEL_METRICS_EXPORTER=none and OTEL_LOGS_EXPORTER=none)";

fn requests(signal: &str) -> IntCounter {
    let help = "OTLP exports of metrics and logs, which are refused.";
    counter_vec(REFUSED_SIGNALS, help, &["signal"]).with_label_values(&[signal])
}

/// Both series exist from the first scrape on.
pub(crate) fn announce() {
    for (signal, _) in SIGNALS {
        requests(signal);
    }
}

/// The signal of an OTLP/HTTP path, with any prefix.
pub(crate) fn of_path(path: &str) -> Option<&'static str> {
    let (_, last) = path.rsplit_once("/v1/")?;
    let mut signals = SIGNALS.into_iter().map(|(signal, _)| signal);
    signals.find(|signal| *signal == last)
}

/// Counts an export, and logs the first: some exporters show no error.
pub(crate) fn refuse(signal: &str) -> Refusal {
    let message = format!("Vivace accepts only traces, not {signal}. {ADVICE}");
    let requests = requests(signal);
    if requests.get() == 0 {
        tracing::warn!(
            msg = "refused an OTLP export that is not traces; further ones are counted, but not logged",
            signal,
            error = message
        );
    }
    requests.inc();
    Refusal::new(Code::Unimplemented, message)
}

/// For a gRPC server that receives OTLP traces.
pub fn refuse_other_signals(server: Server) -> Server {
    announce();
    server.explain_unknown(|path| {
        let (signal, _) = SIGNALS.iter().find(|(_, method)| *method == path)?;
        Some(refuse(signal).to_grpc())
    })
}
