//! Answering other processes.

use std::ops::RangeInclusive;
use std::pin::pin;

use bytes::Bytes;
use futures_util::future::{Either, select};

use crate::grpc::{Call, Code, Server, Status};
use crate::limits::{PEER_MESSAGE_BYTES, PEER_RESPONSE_BYTES, PEER_STOP_GRACE};
use crate::time;

/// The gRPC method that is asked.
pub const METHOD: &str = "/vivace.Peer/Ask";

/// A gRPC server that answers what a [`super::Connection`] asks; other methods may be added to it. `answer` gets whole messages whose first
/// byte is one of `versions`. Its future is dropped when nobody waits for the answer any more.
pub fn server<H>(versions: RangeInclusive<u8>, answer: H) -> Server
where
    H: AsyncFn(Bytes) -> Result<Bytes, Status> + 'static,
{
    let server = Server::new()
        .max_recv_message_bytes(PEER_MESSAGE_BYTES)
        .max_send_message_bytes(PEER_RESPONSE_BYTES);
    add(server, versions, answer)
}

/// Adds to a gRPC server what [`server`] has. It should take and send messages as large.
pub fn add<H>(server: Server, versions: RangeInclusive<u8>, answer: H) -> Server
where
    H: AsyncFn(Bytes) -> Result<Bytes, Status> + 'static,
{
    let stopping = server.stop_signal();
    server.unary(METHOD, async move |call: Call| {
        check_version(&call.message, &versions)?;
        let mut stopping = stopping.clone();
        if *stopping.borrow() {
            return Err(is_stopping());
        }
        let stopped = async {
            // An error means that the server is gone, which is an end as well.
            let _ = stopping.wait_for(|stopping| *stopping).await;
            time::sleep(PEER_STOP_GRACE).await;
        };
        match select(pin!(answer(call.message)), pin!(stopped)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(((), _)) => Err(is_stopping()),
        }
    })
}

fn check_version(message: &[u8], known: &RangeInclusive<u8>) -> Result<(), Status> {
    match message.first() {
        Some(version) if known.contains(version) => Ok(()),
        Some(version) => Err(Status::new(
            Code::Unimplemented,
            format!(
                "unsupported message version {version}; this build supports versions {} to {}",
                known.start(),
                known.end()
            ),
        )),
        None => Err(Status::new(
            Code::InvalidArgument,
            "empty message: the version prefix is missing",
        )),
    }
}

fn is_stopping() -> Status {
    Status::new(Code::Unavailable, "the server is stopping")
}
