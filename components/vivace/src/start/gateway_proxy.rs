//! The target `gateway`: its forwarder, and its OTLP listeners.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use vivace_distributor::{HttpReceiver, Intake};
use vivace_gateway_proxy::ReverseProxy;
use vivace_protocol::access::Part;
use vivace_shards::grpc::Server;
use vivace_shards::http::Router;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, Class, spawn};

use super::servers::Servers;
use super::{Role, Shard};
use crate::listeners::Surface;
use crate::modules::State;
use crate::process::Process;
use crate::{api, gate};

const MODULE: &str = "forwarder";
/// How long a start waits for the addresses of the components. Without them it answers 503.
const RESOLVE_PATIENCE: Duration = Duration::from_secs(2);
const RESOLVE_STEP: Duration = Duration::from_millis(10);

/// A shard's forwarder, with the settings for OTLP on the ports of the server: those of the first receivers.
#[derive(Clone)]
pub struct Forwarding {
    pub forwarder: ReverseProxy,
    pub receiver: HttpReceiver,
    pub max_body_bytes: usize,
    pub max_message_bytes: usize,
}

impl Forwarding {
    /// None for other targets.
    pub fn new(process: &Process) -> Result<Option<Self>, BoxError> {
        let cluster = process.cluster.as_ref();
        let Some(upstreams) = cluster.and_then(|cluster| cluster.upstreams.as_ref()) else {
            return Ok(None);
        };
        let usual = vivace_distributor::Config::default();
        let (mut receiver, mut max_body_bytes) = (usual.http, usual.http_max_body_bytes);
        let mut max_message_bytes = usual.grpc_max_message_bytes;
        for listener in process.listeners.iter().rev() {
            match &listener.surface {
                Surface::OtlpHttp(http) => {
                    (receiver, max_body_bytes) = (http.receiver.clone(), http.max_body_bytes);
                }
                Surface::OtlpGrpc(largest) => max_message_bytes = *largest,
                _ => {}
            }
        }
        let keys = process.cluster()?.keys()?;
        Ok(Some(Self {
            forwarder: ReverseProxy::new(&process.config, upstreams, keys, &receiver.traces_path),
            receiver,
            max_body_bytes,
            max_message_bytes,
        }))
    }
}

/// Opens the receivers. The first shard resolves the names of the components.
pub async fn start(shard: &Shard, forwarder: &ReverseProxy) -> Result<Role, BoxError> {
    shard.set(MODULE, State::Starting);
    let process = &shard.process;
    let mut resolving = None;
    if let (0, Some(upstreams)) = (shard.id, &process.cluster()?.upstreams) {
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
    for listener in &process.listeners {
        let gate = Rc::new(gate::of(shard));
        let router = match &listener.surface {
            Surface::OtlpHttp(http) => {
                forwarder.otlp_router(&http.receiver, http.max_body_bytes, gate)?
            }
            Surface::OtlpGrpc(largest) => {
                let grpc = Server::new().health(process.health.clone());
                let grpc = grpc.reflection(api::DESCRIPTORS)?;
                Router::new(gate).mount_grpc(forwarder.add_methods(grpc, Part::Receiver, *largest))
            }
            _ => continue,
        };
        servers.add(listener, router)?;
    }
    let intake: Rc<dyn Intake> = Rc::new(forwarder.clone());
    super::receivers::start(shard, &mut servers, &intake)?;
    shard.set(MODULE, State::Running);
    let role = Role::new(MODULE, servers.stop()).with(resolving);
    Ok(role.stopped_together(|process| &process.ingest_stopped))
}
