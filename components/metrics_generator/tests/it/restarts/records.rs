//! What is written to the log.

use std::ops::RangeInclusive;

use vivace_protocol::record::{self, Header};
use vivace_shards::sim::Sim;

use super::log::{PARTITIONS, Written};
use super::tenants::TENANTS;
use crate::support::{NOW_MS, Span, batch};

const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const PRODUCER: i32 = 4;
const CONSUMER: i32 = 5;

/// Calls between services that begin within so many seconds. Of some only one side comes, or comes some time later, or comes
/// again. Some messages have two consumers, or one in another partition that links to the producer.
pub fn calls(
    sim: &Sim,
    traces: RangeInclusive<u8>,
    (from_ms, seconds): (i64, u64),
) -> Vec<Vec<Written>> {
    let mut partitions: Vec<Vec<Written>> = (0..PARTITIONS).map(|_| Vec::new()).collect();
    for trace in traces {
        let tenant = &TENANTS[sim.below(TENANTS.len() as u64) as usize];
        let partition = sim.below(PARTITIONS.into()) as usize;
        let began_ms = from_ms + sim.below(seconds * 1000) as i64;
        let span = |id: u8, parent, kind, service: &str| Span {
            trace,
            id,
            parent,
            kind,
            start_ms: began_ms - 500 - NOW_MS,
            millis: 100 + u64::from(id),
            resource: vec![("service.name", service.into())],
            attributes: match trace % 3 {
                0 => vec![("peer.service", "bank".into())],
                _ => Vec::new(),
            },
            ..Span::default()
        };
        let mut add = |partition: usize, span: Span, late_ms: u64| {
            let (spans, arrived_ms) = (vec![span], began_ms + late_ms as i64);
            let header = Header {
                tenant: tenant.name.to_owned(),
                received_unix_nano: arrived_ms as u64 * 1_000_000,
                skip_metrics_generation: false,
                is_sampled: false,
            };
            partitions[partition].push(Written {
                appended_ms: arrived_ms + sim.below(300) as i64,
                arrived_ms,
                offsets: 0..0,
                tenant: tenant.name,
                bytes: record::encode(&header, &batch(&spans)).concat().into(),
                spans,
            });
        };
        let is_message = trace % 4 == 0;
        let (caller, callee) = match is_message {
            true => (PRODUCER, CONSUMER),
            false => (CLIENT, SERVER),
        };
        add(partition, span(1, 0, caller, "shop"), 0);
        if sim.below(4) > 0 {
            add(partition, span(2, 1, callee, "bank"), sim.below(7000));
        }
        if is_message && sim.below(2) == 0 {
            add(partition, span(3, 1, callee, "mail"), sim.below(7000));
        }
        if is_message {
            let linking = Span {
                // One of three links to a span that never comes.
                links: vec![(trace, if sim.below(3) > 0 { 1 } else { 9 })],
                ..span(4, 0, callee, "audit")
            };
            add(
                sim.below(PARTITIONS.into()) as usize,
                linking,
                sim.below(7000),
            );
        }
        if sim.below(4) == 0 && tenant.knows_copies() {
            add(
                partition,
                span(1, 0, caller, "shop"),
                9000 + sim.below(15_000),
            );
        }
    }
    for records in &mut partitions {
        records.sort_by_key(|record| record.appended_ms);
    }
    partitions
}

/// Gives records offsets from `next` on, with gaps.
pub fn number(sim: &Sim, records: &mut [Written], mut next: u64) {
    for record in records {
        let gap = if sim.below(3) == 0 { sim.below(5) } else { 0 };
        record.offsets = next..next + 1 + gap;
        next = record.offsets.end;
    }
}

/// Leaves nothing of a record but its arrival time: its client asks for no metrics.
pub fn empty(record: &mut Written) {
    let header = Header {
        tenant: record.tenant.to_owned(),
        received_unix_nano: record.arrived_ms as u64 * 1_000_000,
        skip_metrics_generation: true,
        is_sampled: false,
    };
    let bytes = record::encode(&header, &batch(&record.spans));
    record.bytes = bytes.concat().into();
    record.spans.clear();
}
