//! Jaeger's UDP receivers. The counters belong to the process, so each test has a transport or a reason of its own.

use super::support::on_a_shard;
use super::vectors::{JAEGER_COMPACT, hex, jaeger_binary};
use crate::jaeger::{Grants, UdpEncoding, UdpReceiver};
use crate::{Accepted, Intake, Refusal, RequestOrigin};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use vivace_protocol::access::Grant;
use vivace_protocol::otlp::walk::count_spans;
use vivace_shards::metrics::render;
use vivace_shards::net::UdpSocket;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{Class, Task, http, spawn};

/// Remembers the spans of each request, and answers once `durable` is set.
#[derive(Default)]
struct Log {
    requests: RefCell<Vec<u64>>,
    durable: Signal,
}

impl Intake for Log {
    fn has_room(&self, _: &str) -> Result<(), Refusal> {
        Ok(())
    }

    fn ingest<'a>(
        &'a self,
        grant: &'a Grant,
        otlp: Bytes,
        _: RequestOrigin,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        Box::pin(async move {
            if grant.tenant() == "refused" {
                return Err(Refusal::out_of_memory());
            }
            self.requests.borrow_mut().push(count_spans(&otlp));
            self.durable.wait().await;
            Ok(Accepted::default())
        })
    }
}

struct Rig {
    log: Rc<Log>,
    sender: std::net::UdpSocket,
    stop: Signal,
    serving: Task<()>,
}

impl Rig {
    /// The receiver runs from the caller's first wait on.
    fn start(receiver: UdpReceiver, buffer_bytes: usize, grants: Grants) -> Self {
        // An exclusive socket finds the port: with SO_REUSEPORT, port 0 may be one that another test has.
        let address = std::net::UdpSocket::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let socket = UdpSocket::bind(address, buffer_bytes).unwrap();
        let sender = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        sender.connect(address).unwrap();
        let (log, stop) = (Rc::new(Log::default()), Signal::new());
        let serving = spawn(
            Class::Ingest,
            receiver.serve(socket, log.clone(), grants, stop.clone()),
        );
        Self {
            log,
            sender,
            stop,
            serving,
        }
    }

    fn send(&self, packet: &[u8], times: usize) {
        for _ in 0..times {
            self.sender.send(packet).unwrap();
        }
    }

    /// The spans of each request.
    async fn finish(self) -> Vec<u64> {
        self.stop.trigger("stopping");
        self.log.durable.trigger("durable");
        self.serving.await;
        self.log.requests.take()
    }
}

fn receiver(encoding: UdpEncoding) -> UdpReceiver {
    UdpReceiver {
        encoding,
        queue_size: 5,
        max_packet_bytes: 1000,
        workers: 1,
    }
}

fn of_tenant(tenant: &'static str) -> Grants {
    Box::new(move |_, _| Ok(Rc::new(Grant::unauthenticated([tenant]))))
}

fn dropped(encoding: &str, reason: &str) -> u64 {
    let series = format!(
        "vivace_receiver_udp_packets_dropped_total{{reason=\"{reason}\",transport=\"udp_thrift_{encoding}\"}} "
    );
    let metrics = render();
    let value = metrics.lines().find_map(|line| line.strip_prefix(&series));
    value.unwrap().parse().unwrap()
}

async fn until(is_so: impl Fn() -> bool) {
    let waiting = async {
        while !is_so() {
            sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(Duration::from_secs(60), waiting).await.unwrap();
}

#[test]
fn bad_packets_are_counted_and_harm_no_others() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    on_a_shard(|| async {
        let rig = Rig::start(receiver(UdpEncoding::Compact), 0, of_tenant("a"));
        let good = hex(JAEGER_COMPACT);
        let emit_zipkin_batch = b"\x82\x81\x00\x0femitZipkinBatch\x19\x0c\x00";
        for packet in [
            &good[..],
            emit_zipkin_batch,
            &good[..40],
            &[],
            &[0x82; 1001],
            &good,
        ] {
            rig.send(packet, 1);
        }
        assert_eq!(rig.finish().await.iter().sum::<u64>(), 2);
        assert_eq!(
            (
                dropped("compact", "malformed"),
                dropped("compact", "too_large")
            ),
            (3, 1)
        );
    });
}

#[test]
fn a_full_queue_drops_and_a_stop_drains_queue_and_socket() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    on_a_shard(|| async {
        let (rig, packet) = (
            Rig::start(receiver(UdpEncoding::Binary), 0, of_tenant("a")),
            jaeger_binary(),
        );
        rig.send(&packet, 1);
        until(|| rig.log.requests.borrow().len() == 1).await;
        rig.send(&packet, 8);
        until(|| dropped("binary", "queue_full") == 3).await;
        // These are still in the socket at the stop.
        rig.send(&packet, 20);
        let requests = rig.finish().await;
        assert_eq!(requests.iter().sum::<u64>(), 1 + 5 + 20);
        assert!(
            requests[1] >= 5,
            "waiting packets share a write: {requests:?}"
        );
        assert_eq!(dropped("binary", "queue_full"), 3);
    });
}

#[test]
fn packets_that_the_kernel_drops_are_counted() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    on_a_shard(|| async {
        let rig = Rig::start(receiver(UdpEncoding::Compact), 4096, of_tenant("a"));
        rig.send(&hex(JAEGER_COMPACT), 100);
        let stored: u64 = rig.finish().await.iter().sum();
        assert!((1..100).contains(&stored), "{stored}");
        assert_eq!(stored + dropped("compact", "kernel"), 100);
    });
}

#[test]
fn packets_without_a_grant_and_refused_packets_are_counted() {
    if vivace_testkit::child::ran_in_own_process() {
        return;
    }
    on_a_shard(|| async {
        let forbidden: Grants =
            Box::new(|_, _| Err(http::Rejection::forbidden("missing_scope", "no")));
        for (grants, reason) in [
            (forbidden, "unauthorized"),
            (of_tenant("refused"), "refused"),
        ] {
            let rig = Rig::start(receiver(UdpEncoding::Binary), 0, grants);
            rig.send(&jaeger_binary(), 3);
            assert!(rig.finish().await.is_empty());
            assert_eq!(dropped("binary", reason), 3);
        }
    });
}
