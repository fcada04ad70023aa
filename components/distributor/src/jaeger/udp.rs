//! The protocol of Jaeger's agent: one `emitBatch` call in each UDP packet.
//!
//! One task empties the socket into a queue. Another writes what waits there, several packets at a time, so that the rate of packets
//! does not depend on how long a write takes to become durable.

use super::udp_metrics::{Loss, Packets};
use crate::intake::{Intake, RequestOrigin};
use crate::limits::{UDP_DRAIN, UDP_ERROR_PAUSE, UDP_MAX_PACKET_BYTES, UDP_WRITE_BYTES};
use crate::metrics;
use crate::refusal::Refusal;
use crate::source::ReceiverLabels;
use crate::translate::translate;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::rc::Rc;
use vivace_boxed::boxed;
use vivace_formats::Format;
use vivace_protocol::access::Grant;
use vivace_shards::event::Event;
use vivace_shards::http::{self, charged_bytes};
use vivace_shards::memory::{Kind, admits_ingest, try_charge};
use vivace_shards::net::UdpSocket;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{Class, breathe, spawn};

/// The kernel's count of drops is read after so many packets, and whenever the socket is empty.
const PACKETS_PER_DROP_COUNT: u32 = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UdpEncoding {
    Compact,
    Binary,
}

/// The settings of `thrift_compact` or `thrift_binary`. They hold for each shard.
#[derive(Clone, Debug)]
pub struct UdpReceiver {
    pub encoding: UdpEncoding,
    pub queue_size: usize,
    pub max_packet_bytes: usize,
    /// Writes under way at once.
    pub workers: usize,
}

/// The grant of a packet, by its sender and its size.
pub type Grants = Box<dyn Fn(IpAddr, u64) -> Result<Rc<Grant>, http::Rejection>>;

struct Packet {
    bytes: Bytes,
    sender: SocketAddr,
}

struct Running {
    settings: UdpReceiver,
    format: Format,
    source: ReceiverLabels,
    intake: Rc<dyn Intake>,
    grants: Grants,
    packets: Packets,
    queue: RefCell<VecDeque<Packet>>,
    /// Packets that have left the queue, and are neither stored nor counted as dropped.
    writing: Cell<usize>,
    /// The queue has grown, or the socket is closed.
    changed: Event,
    is_closed: Cell<bool>,
}

impl UdpReceiver {
    /// Receives until `stop`. Then it takes no new packets, and stores those that the socket and the queue still hold.
    #[boxed]
    pub async fn serve(
        self,
        socket: UdpSocket,
        intake: Rc<dyn Intake>,
        grants: Grants,
        stop: Signal,
    ) {
        let (format, source) = match self.encoding {
            UdpEncoding::Compact => (Format::JaegerAgentCompact, ReceiverLabels::JaegerCompact),
            UdpEncoding::Binary => (Format::JaegerAgentBinary, ReceiverLabels::JaegerBinary),
        };
        metrics::announce_sources(&[source]);
        let running = Rc::new(Running {
            settings: self,
            format,
            source,
            intake,
            grants,
            packets: Packets::register(source.labels()[1]),
            queue: RefCell::default(),
            writing: Cell::new(0),
            changed: Event::default(),
            is_closed: Cell::new(false),
        });
        let _reading = spawn(
            Class::Ingest,
            Rc::clone(&running).read(socket, stop.clone()),
        );
        let writing = spawn(Class::Ingest, Rc::clone(&running).write_all());
        stop.wait().await;
        if timeout(UDP_DRAIN, writing).await.is_err() {
            let left = running.queue.borrow().len() + running.writing.get();
            running
                .packets
                .lost(Loss::Shutdown, left, None, "timed out draining the queue");
        }
    }
}

impl Running {
    async fn read(self: Rc<Self>, socket: UdpSocket, stop: Signal) {
        // One byte more shows that a packet is too large.
        let mut buffer = vec![0; self.settings.max_packet_bytes.min(UDP_MAX_PACKET_BYTES) + 1];
        let (mut is_draining, mut read, mut dropped) = (false, 0u32, 0);
        loop {
            if !is_draining && stop.is_set() {
                is_draining = true;
                if let Err(error) = socket.stop_receiving() {
                    tracing::warn!(
                        %error,
                        "the Jaeger UDP receiver failed to stop receiving packets at shutdown"
                    );
                }
            }
            let received = socket.try_receive(&mut buffer);
            read = read.wrapping_add(1);
            if !matches!(received, Ok(Some(_))) || read.is_multiple_of(PACKETS_PER_DROP_COUNT) {
                self.count_kernel_drops(&socket, &mut dropped);
            }
            let waited = match received {
                Ok(Some((length, sender))) => {
                    self.enqueue(&buffer[..length], sender, is_draining);
                    breathe().await;
                    continue;
                }
                _ if is_draining => break,
                Ok(None) => match select(pin!(socket.readable()), pin!(stop.wait())).await {
                    Either::Left((readable, _)) => readable,
                    Either::Right(_) => Ok(()),
                },
                Err(error) => Err(error),
            };
            if let Err(error) = waited {
                tracing::warn!(
                    %error,
                    "the Jaeger UDP receiver failed to read from its socket; retrying"
                );
                sleep(UDP_ERROR_PAUSE).await;
            }
        }
        self.is_closed.set(true);
        self.changed.set();
    }

    fn count_kernel_drops(&self, socket: &UdpSocket, known: &mut u32) {
        // Some sandboxes have no such count.
        let now = socket.dropped().unwrap_or(*known);
        let new = now.wrapping_sub(std::mem::replace(known, now));
        if new > 0 {
            let why = "the socket's buffer was full; raise socket_buffer_size";
            self.packets.lost(Loss::Kernel, new as usize, None, why);
        }
    }

    /// While draining, the socket's buffer bounds what comes.
    fn enqueue(&self, packet: &[u8], sender: SocketAddr, is_draining: bool) {
        self.packets.received.inc();
        let lost =
            |loss, why: std::fmt::Arguments<'_>| self.packets.lost(loss, 1, Some(sender), why);
        let UdpReceiver {
            queue_size,
            max_packet_bytes,
            ..
        } = self.settings;
        let mut queue = self.queue.borrow_mut();
        if packet.len() > max_packet_bytes {
            return lost(
                Loss::TooLarge,
                format_args!("the packet exceeds max_packet_size ({max_packet_bytes} bytes)"),
            );
        } else if queue.len() >= queue_size && !is_draining {
            return lost(
                Loss::QueueFull,
                format_args!("queue_size ({queue_size}) packets are waiting"),
            );
        }
        let charge = try_charge((packet.len() + size_of::<Packet>()) as u64, Kind::Ingest).ok();
        let Some(charge) = charge.filter(|_| admits_ingest()) else {
            return lost(Loss::Memory, format_args!("{}", Refusal::out_of_memory()));
        };
        let bytes = charged_bytes(packet.to_vec(), charge);
        queue.push_back(Packet { bytes, sender });
        self.changed.set();
    }

    async fn write_all(self: Rc<Self>) {
        let mut writes = FuturesUnordered::new();
        loop {
            while writes.len() < self.settings.workers && !self.queue.borrow().is_empty() {
                writes.push(self.write(self.take()));
            }
            match (writes.is_empty(), self.is_closed.get()) {
                (true, true) => return,
                (true, false) => self.changed.wait().await,
                (false, _) => {
                    select(writes.next(), pin!(self.changed.wait())).await;
                }
            }
        }
    }

    /// The packets of one write.
    fn take(&self) -> Vec<Packet> {
        let (mut queue, mut bytes) = (self.queue.borrow_mut(), 0);
        let fits = |packet: &&Packet| {
            bytes += packet.bytes.len() + size_of::<Packet>();
            bytes <= UDP_WRITE_BYTES
        };
        let count = queue.iter().take_while(fits).count().max(1);
        self.writing.update(|writing| writing + count);
        queue.drain(..count).collect()
    }

    /// Packets with the same grant become one request. A bad packet is left out of it.
    async fn write(&self, packets: Vec<Packet>) {
        let mut requests: Vec<(Rc<Grant>, Vec<Bytes>)> = Vec::new();
        for Packet { bytes, sender } in packets {
            let (grant, otlp) = match self.admit(bytes, sender).await {
                Ok(admitted) => admitted,
                Err((loss, refusal)) => {
                    self.writing.update(|writing| writing - 1);
                    self.packets.lost(loss, 1, Some(sender), refusal);
                    breathe().await;
                    continue;
                }
            };
            match requests.iter_mut().find(|(known, _)| *known == grant) {
                Some((_, parts)) => parts.push(otlp),
                None => requests.push((grant, vec![otlp])),
            }
        }
        for (grant, parts) in requests {
            let count = parts.len();
            if let Err((loss, refusal)) = self.store(&grant, parts).await {
                self.packets.lost(loss, count, None, refusal);
            }
            self.writing.update(|writing| writing - count);
        }
    }

    async fn admit(
        &self,
        packet: Bytes,
        sender: SocketAddr,
    ) -> Result<(Rc<Grant>, Bytes), (Loss, Refusal)> {
        let grant = (self.grants)(sender.ip(), packet.len() as u64);
        let grant = grant.map_err(|refusal| match refusal.status.as_u16() {
            429 => (Loss::Refused, (&refusal).into()),
            _ => (Loss::Unauthorized, (&refusal).into()),
        })?;
        match translate(self.format, packet, false).await {
            Ok(otlp) => Ok((grant, otlp)),
            Err(refusal) if refusal.is_retryable() => Err((Loss::Memory, refusal)),
            Err(refusal) => {
                metrics::malformed(self.source).inc();
                Err((Loss::Malformed, refusal))
            }
        }
    }

    async fn store(&self, grant: &Grant, parts: Vec<Bytes>) -> Result<(), (Loss, Refusal)> {
        let otlp = match <[Bytes; 1]>::try_from(parts) {
            Ok([only]) => only,
            // Protobuf messages merge by concatenation.
            Err(parts) => {
                let bytes = parts.iter().map(|part| part.len() as u64).sum();
                let charge = try_charge(bytes, Kind::Ingest);
                let charge = charge.map_err(|_| (Loss::Memory, Refusal::out_of_memory()))?;
                charged_bytes(parts.concat(), charge)
            }
        };
        let stored = self
            .intake
            .ingest(grant, otlp, RequestOrigin::new(self.source));
        stored
            .await
            .map(drop)
            .map_err(|refusal| (Loss::Refused, refusal))
    }
}
