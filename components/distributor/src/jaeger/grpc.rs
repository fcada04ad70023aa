//! `jaeger.api_v2.CollectorService/PostSpans`.

use crate::http::skips_metrics;
use crate::intake::{Intake, RequestOrigin};
use crate::metrics;
use crate::source::ReceiverLabels;
use crate::translate::{Failure, submit};
use bytes::Bytes;
use std::rc::Rc;
use vivace_formats::Format;
use vivace_protocol::access::{Grant, table};
use vivace_shards::grpc::{Call, Code, Server, Status};

/// The gRPC server of a Jaeger receiver.
pub fn grpc_server(max_message_bytes: usize, intake: Rc<dyn Intake>) -> Server {
    metrics::announce_sources(&[ReceiverLabels::JaegerGrpc]);
    let server = Server::new().max_recv_message_bytes(max_message_bytes);
    server.unary(table::JAEGER_GRPC, async move |call| {
        post_spans(&*intake, call).await
    })
}

async fn post_spans(intake: &dyn Intake, call: Call) -> Result<Bytes, Status> {
    let origin = RequestOrigin {
        skip_metrics_generation: skips_metrics(&call.metadata),
        pause: call.pause,
        ..RequestOrigin::new(ReceiverLabels::JaegerGrpc)
    };
    let grant = call.grant::<Grant>()?;
    intake
        .has_room(grant.tenant())
        .map_err(|refusal| refusal.to_grpc())?;
    let format = (Format::JaegerProtoRequest, false);
    match submit(intake, &grant, format, call.message, origin).await {
        // The answer has no field for a partial success.
        Ok(_) => Ok(Bytes::new()),
        // gRPC's code for a message that cannot be decoded.
        Err(Failure::Body(refusal)) => Err(Status::new(Code::Internal, refusal.message)),
        Err(Failure::Refused(refusal)) => Err(refusal.to_grpc()),
    }
}
