//! The target `gateway`: its reverse proxy, and its OTLP listeners.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_distributor::kafka_receiver::KafkaReceivers;
use vivace_distributor::{HttpReceiver, Intake};
use vivace_gateway_proxy::{ReverseProxy, Upstreams};
use vivace_protocol::access::Part;
use vivace_shards::grpc::Server;
use vivace_shards::http::Router;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, Class, spawn};

use super::servers::Servers;
use super::{RunningModule, Shard};
use crate::cluster::Cluster;
use crate::listeners::Surface;
use crate::modules::{Module, State};
use crate::{api, gate};

const MODULE: Module = Module::GatewayProxy;
/// How long a start waits for the addresses of the components. Without them it answers 503.
const RESOLVE_PATIENCE: Duration = Duration::from_secs(2);
const RESOLVE_STEP: Duration = Duration::from_millis(10);

/// A shard's reverse proxy, with the settings for OTLP on the ports of the server: those of the first receivers.
#[derive(Clone)]
pub struct GatewayProxy {
    pub forwarder: ReverseProxy,
    pub receiver: HttpReceiver,
    pub max_body_bytes: usize,
    pub max_message_bytes: usize,
    upstreams: Arc<Upstreams>,
}

impl GatewayProxy {
    pub fn new(shard: &Shard, cluster: &Cluster) -> Result<Self, BoxError> {
        let upstreams = cluster.upstreams.clone();
        let upstreams = upstreams.ok_or("internal error: this target has no upstreams")?;
        let usual = vivace_distributor::Config::default();
        let (mut receiver, mut max_body_bytes) = (usual.http, usual.http_max_body_bytes);
        let mut max_message_bytes = usual.grpc_max_message_bytes;
        for listener in shard.listeners.iter().rev() {
            match &listener.surface {
                Surface::OtlpHttp(http) => {
                    (receiver, max_body_bytes) = (http.receiver.clone(), http.max_body_bytes);
                }
                Surface::OtlpGrpc(largest) => max_message_bytes = *largest,
                _ => {}
            }
        }
        let keys = cluster.keys()?;
        Ok(Self {
            forwarder: ReverseProxy::new(&shard.config, &upstreams, keys, &receiver.traces_path),
            receiver,
            max_body_bytes,
            max_message_bytes,
            upstreams,
        })
    }
}

/// Opens the receivers. The first shard resolves the names of the components.
pub async fn start(
    shard: &Shard,
    proxy: &GatewayProxy,
    kafka: &Arc<KafkaReceivers>,
) -> Result<RunningModule, BoxError> {
    shard.set(MODULE, State::Starting);
    let (forwarder, upstreams) = (&proxy.forwarder, &proxy.upstreams);
    let mut resolving = None;
    if shard.id == 0 {
        let own = Arc::clone(upstreams);
        resolving = Some(spawn(Class::Background, async move { own.resolve().await }));
        let resolved = async {
            while !upstreams.are_resolved() {
                sleep(RESOLVE_STEP).await;
            }
        };
        let _ = timeout(RESOLVE_PATIENCE, resolved).await;
    }
    let mut servers = Servers::default();
    for listener in shard.listeners.iter() {
        let gate = Rc::new(gate::of(shard));
        let router = match &listener.surface {
            Surface::OtlpHttp(http) => {
                forwarder.otlp_router(&http.receiver, http.max_body_bytes, gate)?
            }
            Surface::OtlpGrpc(largest) => {
                let grpc = Server::new().health(shard.grpc_health.clone());
                let grpc = grpc.reflection(api::DESCRIPTORS)?;
                Router::new(gate).mount_grpc(forwarder.add_methods(grpc, Part::Receiver, *largest))
            }
            _ => continue,
        };
        servers.add(listener, router)?;
    }
    let intake: Rc<dyn Intake> = Rc::new(forwarder.clone());
    super::receivers::start(shard, &mut servers, kafka, &intake)?;
    shard.set(MODULE, State::Running);
    let running = RunningModule::new(MODULE, servers.stop()).with(resolving);
    Ok(running.stopped_together(|barriers| &barriers.ingest_stopped))
}
