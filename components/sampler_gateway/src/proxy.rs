//! Passes the requests of tenants without policies on to `adaptive_traces.forward.endpoint`.

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use vivace_distributor::{Accepted, Proxy, Refusal};
use vivace_otlp_client::Exporter;

pub struct OtlpProxy(pub Exporter);

impl Proxy for OtlpProxy {
    fn send<'a>(
        &'a self,
        tenant: &'a str,
        request: Bytes,
        skip_metrics_generation: bool,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        async move {
            match self.0.send(tenant, request, skip_metrics_generation).await {
                Ok(exported) => Ok(Accepted {
                    rejected_spans: exported.rejected_spans,
                    message: exported.message,
                    rejected_traces: exported.rejected_traces,
                }),
                Err(error) => {
                    Err(Refusal::new(error.code, error.message).with_retry(error.retry_after))
                }
            }
        }
        .boxed_local()
    }
}
