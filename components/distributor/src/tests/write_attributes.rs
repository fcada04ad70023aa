//! A writer whose access policy sets resource attributes, on both transports and both routes.

use super::support::{Sink, on_a_shard, span};
use crate::grpc::EXPORT;
use crate::{Config, DistributorLimits, DistributorService, PushRoute, SharedDistributorState};
use bytes::Bytes;
use prost::Message;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use vivace_config::blocks::adaptive_traces::Forward;
use vivace_otlp_client::{Exporter, ExporterSettings};
use vivace_pause::never;
use vivace_protocol::access::Grant;
use vivace_protocol::otlp::{WriteAttributes, write_request};
use vivace_protocol::tempopb::{
    AnyValue, ExportTraceServiceRequest, KeyValue, Resource, ResourceSpans, ScopeSpans, Value,
};
use vivace_shards::grpc::client::{CallOptions, Client as GrpcClient};
use vivace_shards::grpc::{Call, Server};
use vivace_shards::http::client::{Client, Version};
use vivace_shards::http::{Asking, Check, Gate, Pass, Router, ServerOptions, serve};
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

fn listen(router: Router) -> SocketAddr {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into(), ListenOptions::default()).unwrap();
    let (address, options) = (listener.local_addr().unwrap(), ServerOptions::default());
    let serving = serve(listener, Rc::new(router), options, shutdown::signal());
    spawn(Class::Ingest, serving).detach();
    address
}

/// The route to an OTLP endpoint that collects its requests.
fn upstream(arrived: Rc<RefCell<Vec<Bytes>>>) -> PushRoute {
    let export = async move |call: Call| {
        arrived.borrow_mut().push(call.message);
        Ok(Bytes::new())
    };
    let address = listen(Router::open().mount_grpc(Server::new().unary(EXPORT, export)));
    let forward = Forward {
        endpoint: format!("http://{address}"),
        ..Forward::default()
    };
    let settings = ExporterSettings::new(&forward).unwrap().unwrap();
    PushRoute::Proxy(Rc::new(Exporter::new(settings, true)))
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
async fn pose(route: PushRoute, spans: usize) {
    let limits = |_: &str| DistributorLimits::default();
    let shared = SharedDistributorState::new(1, "a");
    let service =
        DistributorService::new(Config::default(), shared, limits, move |_| route.clone());
    let router = crate::router(&service, Rc::new(Cart)).unwrap();
    let address = listen(router.mount_grpc(crate::grpc_server(&service)));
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
        let (sink, proxied) = (Rc::new(Sink::default()), Rc::new(RefCell::default()));
        let proxy = upstream(Rc::clone(&proxied));
        pose(PushRoute::Partitions(sink.clone()), 1).await;
        pose(proxy.clone(), 1).await;
        // Large enough to be rewritten beside the shard.
        pose(proxy, 6000).await;
        let mut arrived = proxied.take();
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
