//! Proxies requests to another OTLP endpoint.

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use vivace_otlp_client::Exporter;
use vivace_protocol::otlp::reports_trace_limit;

use crate::{Accepted, Proxy, Refusal};

impl Proxy for Exporter {
    fn send<'a>(
        &'a self,
        tenant: &'a str,
        request: Bytes,
        skip_metrics_generation: bool,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        Box::pin(async move {
            match Exporter::send(self, tenant, request, skip_metrics_generation).await {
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
        })
    }
}
