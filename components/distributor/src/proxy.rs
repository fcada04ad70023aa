//! Requests that go unchanged to another OTLP endpoint, instead of to the partitions.

use std::rc::Rc;

use bytes::Bytes;
use vivace_otlp_client::Exporter;
use vivace_protocol::otlp::reports_trace_limit;

use crate::{Accepted, PartitionSink, Refusal};

/// Where a request goes. It is chosen once for each request.
#[derive(Clone)]
pub enum PushRoute {
    Partitions(Rc<dyn PartitionSink>),
    Proxy(Rc<Exporter>),
}

/// Resolves to what the endpoint has answered.
pub(crate) async fn send(
    exporter: &Exporter,
    tenant: &str,
    request: Bytes,
    skip_metrics_generation: bool,
) -> Result<Accepted, Refusal> {
    match exporter
        .send(tenant, request, skip_metrics_generation)
        .await
    {
        Ok(exported) => Ok(Accepted {
            rejected_spans: exported.rejected_spans,
            is_at_trace_limit: reports_trace_limit(&exported.message),
            message: exported.message,
            rejected_traces: exported.rejected_traces,
        }),
        Err(error) => Err(Refusal::new(error.code, error.message)
            .with_kind(error.kind)
            .with_retry(error.retry_after)),
    }
}
