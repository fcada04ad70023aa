//! The receivers that translate to OTLP, in a distributor or in a gateway.

use std::rc::Rc;
use std::sync::Arc;

use vivace_distributor::kafka_receiver::KafkaReceivers;
use vivace_distributor::{Intake, jaeger, zipkin};
use vivace_shards::BoxError;
use vivace_shards::http::Router;
use vivace_shards::net::UdpSocket;

use super::Shard;
use super::servers::Servers;
use crate::gate;
use crate::listeners::{ListenError, Surface};

pub fn start(
    shard: &Shard,
    servers: &mut Servers,
    kafka: &Arc<KafkaReceivers>,
    intake: &Rc<dyn Intake>,
) -> Result<(), BoxError> {
    for listener in shard.listeners.iter() {
        let (intake, gate) = (Rc::clone(intake), Rc::new(gate::of(shard)));
        let router = match &listener.surface {
            Surface::JaegerGrpc(largest) => {
                let grpc = jaeger::grpc_server(*largest, intake);
                Router::new(gate).mount_grpc(grpc.health(shard.grpc_health.clone()))
            }
            Surface::JaegerHttp(http) => {
                jaeger::router(&http.receiver, http.max_body_bytes, intake, gate)?
            }
            Surface::Zipkin(http, parses_tags) => zipkin::router(
                &http.receiver,
                http.max_body_bytes,
                *parses_tags,
                intake,
                gate,
            )?,
            Surface::JaegerUdp(encoding, udp) => {
                let (name, address) = (listener.name, listener.address);
                let wanted = udp.socket_buffer_size as usize;
                let socket = UdpSocket::bind(address, wanted);
                let socket = socket.map_err(|source| ListenError::Bind {
                    name,
                    address,
                    source,
                })?;
                let got = socket.buffer_bytes()?;
                if shard.id == 0 && got < wanted {
                    tracing::warn!(
                        name,
                        wanted,
                        got,
                        "net.core.rmem_max caps socket_buffer_size of a UDP receiver; raise the sysctl, or bursts of packets may be dropped"
                    );
                }
                let receiver = jaeger::UdpReceiver {
                    encoding: *encoding,
                    queue_size: udp.queue_size as usize,
                    max_packet_bytes: udp.max_packet_size as usize,
                    workers: udp.workers as usize,
                };
                let (authority, policy) = (Rc::clone(&shard.authority), udp.access_policy.clone());
                let grants =
                    move |sender, bytes| authority.grant_of_policy(&policy, None, sender, bytes);
                servers.run(|stop| receiver.serve(socket, intake, Box::new(grants), stop));
                continue;
            }
            _ => continue,
        };
        servers.add(listener, router)?;
    }
    let (kafka, intake) = (Arc::clone(kafka), Rc::clone(intake));
    let authority = Rc::clone(&shard.authority);
    servers.run(async move |stop| {
        kafka.serve(intake, authority, stop).await;
    });
    Ok(())
}
