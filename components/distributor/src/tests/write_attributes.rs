//! A writer whose access policy sets resource attributes, on both transports and both routes.

use super::support::{Sink, on_a_shard, span};
use crate::grpc::EXPORT;
use crate::{Accepted, Config, Proxy, Refusal, Route, Service, Shared, TenantLimits};
use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, ready};
use prost::Message;
use std::cell::RefCell;
use std::rc::Rc;
use vivace_pause::never;
use vivace_protocol::access::Grant;
use vivace_protocol::otlp::{WriteAttributes, write_request};
use vivace_protocol::tempopb::{
    AnyValue, ExportTraceServiceRequest, KeyValue, Resource, ResourceSpans, ScopeSpans, Value,
};
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::{Asking, Check, Gate, Pass, ServerOptions, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::{Class, shutdown, spawn};

/// Lets everybody write as the team `cart`.
struct Cart;

impl Gate for Cart {
    fn endpoint(&self, _: &str) -> Option<usize> {
        Some(0)
    }

    fn check<'a>(&'a self, _: usize, _: &'a Asking<'a>) -> Check<'a> {
        let forced = WriteAttributes::new([("team".into(), "cart".into())].into());
        Check::Now(Ok(Pass::of(Rc::new(Grant {
            write_attributes: Some(forced.unwrap()),
            ..Grant::unauthenticated(["a"])
        }))))
    }
}

#[derive(Default)]
struct Upstream(RefCell<Vec<Bytes>>);

impl Proxy for Upstream {
    fn send<'a>(
        &'a self,
        _: &'a str,
        request: Bytes,
        _: bool,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        self.0.borrow_mut().push(request);
        Box::pin(ready(Ok(Accepted::default())))
    }
}

fn resource(team: &str) -> Option<Resource> {
    let team = KeyValue {
        key: "team".into(),
        value: Some(AnyValue {
            value: Some(Value::String(team.into())),
        }),
    };
    Some(Resource {
        attributes: vec![team],
        ..Resource::default()
    })
}

/// Posts as the team `pay`, over HTTP and gRPC.
async fn pose(route: Route, spans: usize) {
    let limits = |_: &str| TenantLimits::default();
    let shared = Shared::new(1, "a");
    let service = Service::new(Config::default(), shared, limits, move |_| route.clone());
    let router = crate::router(&service, Rc::new(Cart)).unwrap();
    let router = Rc::new(router.mount_grpc(crate::grpc_server(&service)));
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default()).unwrap();
    let (address, options) = (listener.local_addr().unwrap(), ServerOptions::default());
    let serving = serve(listener, router, options, shutdown::signal());
    spawn(Class::Ingest, serving).detach();
    let resource_spans = vec![ResourceSpans {
        resource: resource("pay"),
        scope_spans: vec![ScopeSpans {
            spans: vec![span(1, 1); spans],
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    }];
    let body = Bytes::from(ExportTraceServiceRequest { resource_spans }.encode_to_vec());
    let client = Client::connect(address, Version::Http1).await.unwrap();
    let post = http::Request::post("/v1/traces").header("content-type", "application/x-protobuf");
    let answer = client.send(post.body(body.clone()).unwrap()).await;
    assert_eq!(answer.unwrap().status(), 200);
    let client = GrpcClient::new(Client::connect(address, Version::Http2).await.unwrap());
    let options = CallOptions::default();
    client.unary(EXPORT, body, &options).await.unwrap();
}

#[test]
fn a_writer_cannot_pose_as_another_team() {
    on_a_shard(|| async {
        let (sink, upstream) = (Rc::new(Sink::default()), Rc::new(Upstream::default()));
        pose(Route::Partitions(sink.clone()), 1).await;
        pose(Route::Proxy(upstream.clone()), 1).await;
        // Large enough to be rewritten beside the shard.
        pose(Route::Proxy(upstream.clone()), 6000).await;
        let mut arrived = upstream.0.take();
        for push in sink.pushed.take() {
            let stored = write_request(&push.batch.view(), 0..1, never).await;
            arrived.push(stored.into());
        }
        assert_eq!(arrived.len(), 6);
        for request in arrived {
            let request = ExportTraceServiceRequest::decode(request).unwrap();
            assert_eq!(request.resource_spans[0].resource, resource("cart"));
        }
    });
}
