//! What a gRPC handler gets.

use std::any::Any;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;

use super::status::Status;
use crate::http::gate;
use crate::time::Instant;

/// One call.
#[derive(Clone, Debug)]
pub struct Call {
    /// The full method, `/package.Service/Method`.
    pub method: Rc<str>,
    /// The request's headers, gRPC's own among them.
    pub metadata: HeaderMap,
    /// The request message, decompressed; empty for methods that read a stream.
    pub message: Bytes,
    /// When the client stops waiting. The handler is dropped then; it need not look.
    pub deadline: Option<Instant>,
    /// The client's address.
    pub peer: SocketAddr,
    /// See [`crate::http::RequestContext::pause`].
    pub pause: Duration,
    pub(super) grant: Option<Rc<dyn Any>>,
}

impl Call {
    /// What the gate has granted. A handler that needs a grant and has none refuses the call.
    pub fn grant<G: 'static>(&self) -> Result<Rc<G>, Status> {
        gate::grant(self.grant.as_ref()).map_err(|refusal| refusal.to_status())
    }

    /// The first value of a metadata key, if it is visible ASCII.
    pub fn metadata_str(&self, name: &str) -> Option<&str> {
        self.metadata
            .get(name)
            .and_then(|value| value.to_str().ok())
    }
}
