//! UDP senders get no answer, so every packet that is lost is counted, and some are logged.

use crate::limits::LOST_PACKET_LINES_PER_SECOND;
use prometheus::IntCounter;
use std::cell::RefCell;
use std::fmt::Display;
use std::net::SocketAddr;
use vivace_limits::Throttle;
use vivace_shards::metrics::counter_vec;
use vivace_shards::time::Instant;

/// Why a packet was dropped.
#[derive(Clone, Copy)]
pub(super) enum Loss {
    Kernel,
    QueueFull,
    TooLarge,
    Malformed,
    Unauthorized,
    Memory,
    Refused,
    Shutdown,
}

/// In the order of [`Loss`].
const REASONS: [&str; 8] = [
    "kernel",
    "queue_full",
    "too_large",
    "malformed",
    "unauthorized",
    "memory",
    "refused",
    "shutdown",
];

pub(super) struct Packets {
    transport: &'static str,
    pub received: IntCounter,
    dropped: [IntCounter; REASONS.len()],
    lines: RefCell<Throttle>,
}

impl Packets {
    pub fn register(transport: &'static str) -> Self {
        let received = counter_vec(
            "vivace_receiver_udp_packets_total",
            "UDP packets read from the socket.",
            &["transport"],
        );
        let dropped = counter_vec(
            "vivace_receiver_udp_packets_dropped_total",
            "UDP packets whose spans were not stored, by reason. Those that the kernel dropped were never read.",
            &["transport", "reason"],
        );
        Self {
            transport,
            received: received.with_label_values(&[transport]),
            dropped: REASONS.map(|reason| dropped.with_label_values(&[transport, reason])),
            lines: RefCell::new(Throttle::per_second(LOST_PACKET_LINES_PER_SECOND)),
        }
    }

    pub fn lost(&self, loss: Loss, packets: usize, sender: Option<SocketAddr>, why: impl Display) {
        self.dropped[loss as usize].inc_by(packets as u64);
        if let Some(suppressed) = self.lines.borrow_mut().pass(Instant::now().as_nanos()) {
            let (transport, reason) = (self.transport, REASONS[loss as usize]);
            let sender = sender.map(tracing::field::display);
            tracing::warn!(
                transport,
                reason,
                packets,
                sender,
                error = %why,
                suppressed,
                "the Jaeger receiver dropped UDP packets"
            );
        }
    }
}
