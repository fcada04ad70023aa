//! OTLP/gRPC: `opentelemetry.proto.collector.trace.v1.TraceService/Export`.

use crate::http::{is_sampled, skips_metrics, source_of};
use crate::service::{Arrival, DistributorService};
use crate::source::ReceiverLabels;
use bytes::Bytes;
use vivace_protocol::access::{Grant, table};
use vivace_shards::grpc::{Call, Server, Status};
use vivace_shards::time::Instant;

/// The method's full path.
pub(crate) const EXPORT: &str = table::OTLP_GRPC;

/// The gRPC server of the OTLP listener, with the configured message limit.
pub fn grpc_server(service: &DistributorService) -> Server {
    let server = Server::new().max_recv_message_bytes(service.inner.config.grpc_max_message_bytes);
    add_methods(server, service)
}

/// Adds OTLP's export to a gRPC server.
pub fn add_methods(server: Server, service: &DistributorService) -> Server {
    let service = service.clone();
    crate::refuse_other_signals(server)
        .unary(EXPORT, async move |call| export(&service, call).await)
}

async fn export(service: &DistributorService, call: Call) -> Result<Bytes, Status> {
    let at = Instant::now();
    let grant = call.grant::<Grant>()?;
    let tenant = grant.tenant();
    service.has_room(tenant).map_err(|e| e.to_grpc())?;
    let arrival = Arrival {
        source: source_of(&grant, &call.metadata, ReceiverLabels::OtlpGrpc),
        at,
        pause: call.pause,
        skip_metrics_generation: skips_metrics(&call.metadata),
        is_sampled: is_sampled(service, &call.metadata),
        write_attributes: grant.write_attributes.as_ref(),
    };
    match service.export(tenant, call.message, arrival).await {
        Ok(accepted) => Ok(accepted.to_protobuf().into()),
        Err(refusal) => Err(refusal.to_grpc()),
    }
}
