//! A server on a loopback port, for tests of routes.

use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use http::{Request, Response};

use super::client::{Client, Version};
use super::{Router, ServerOptions, serve};
use crate::net::{ListenOptions, TcpListener};
use crate::{Class, Task, shutdown, spawn};

/// Serves a router on the current shard, real or simulated, until it is dropped. Its methods panic on errors.
pub struct TestServer {
    address: SocketAddr,
    _serving: Task<()>,
}

impl TestServer {
    /// Listens on a free port, with default options.
    pub fn start(router: Router) -> Self {
        let listener = TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default());
        let listener = listener.expect("a free port");
        let address = listener.local_addr().expect("a bound listener");
        let (router, options) = (Rc::new(router), ServerOptions::default());
        let serving = serve(listener, router, options, shutdown::signal());
        let serving = async { serving.await.expect("the server runs") };
        Self {
            address,
            _serving: spawn(Class::Query, serving),
        }
    }

    /// Sends one HTTP/1 request on a new connection.
    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Response<Bytes> {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body.into()).expect("a valid request");
        let client = Client::connect(self.address, Version::Http1).await;
        let client = client.expect("a connection");
        client.send(request).await.expect("a response")
    }
}
