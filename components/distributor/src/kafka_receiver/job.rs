//! A record on its way from the consumer's thread to a shard, and the result on its way back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use rdkafka::Message as _;
use rdkafka::message::BorrowedMessage;
use vivace_kafka::KafkaConnection;
use vivace_model::TraceId;
use vivace_protocol::otlp::WriteAttributes;

use crate::kafka_receiver::limits::{HEADER_VALUE_BYTES, RECORD_OVERHEAD_BYTES};

const TENANT_HEADER: &[u8] = b"X-Scope-OrgID";

/// A copy of a Kafka record.
#[derive(Default)]
pub struct Record {
    pub offset: i64,
    pub value: Bytes,
    /// None unless it has exactly one tenant header.
    pub tenant: Option<String>,
    /// Of the extracted headers.
    pub attributes: Option<WriteAttributes>,
    /// The traces that are left to write, once `max_traces_per_user` has rejected a part of it.
    pub remaining: Option<Arc<BTreeSet<TraceId>>>,
}

impl Record {
    /// `extracted`: names of headers, each with the key of its attribute.
    pub fn of(message: &BorrowedMessage<'_>, extracted: &[(String, String)]) -> Self {
        let (mut tenant, mut tenants, mut attributes) = (None, 0, BTreeMap::new());
        KafkaConnection::headers(message, |name, value| {
            if name.eq_ignore_ascii_case(TENANT_HEADER) {
                tenants += 1;
                tenant = Some(String::from_utf8_lossy(value).into_owned());
            }
            let wanted = extracted.iter().find(|(own, _)| own.as_bytes() == name);
            if let Some((_, key)) = wanted.filter(|_| !value.is_empty()) {
                attributes.entry(key.clone()).or_insert_with(|| {
                    let text = String::from_utf8_lossy(value);
                    text[..text.floor_char_boundary(HEADER_VALUE_BYTES)].to_owned()
                });
            }
        });
        Self {
            offset: message.offset(),
            value: Bytes::copy_from_slice(message.payload().unwrap_or_default()),
            tenant: tenant.filter(|_| tenants == 1),
            // Fails only without any: the keys were checked at the start.
            attributes: WriteAttributes::new(attributes).ok(),
            remaining: None,
        }
    }

    /// What it counts against the limits of bytes.
    pub fn size(&self) -> usize {
        let attributes = self.attributes.iter().flat_map(WriteAttributes::iter);
        let attributes: usize = attributes.map(|(key, value)| key.len() + value.len()).sum();
        let tenant = self.tenant.as_ref().map_or(0, String::len);
        RECORD_OVERHEAD_BYTES + self.value.len() + tenant + attributes
    }
}

/// Why a record's spans are not durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It can be accepted later.
    Backpressure(String),
    /// It is not in the receiver's encoding, or has no valid span.
    Undecodable(String),
    /// Its tenant is missing or not allowed, or it is larger than the tenant's limits allow.
    Refused(String),
}

/// Names a record among those of all partitions.
#[derive(Clone, Copy)]
pub struct Ticket {
    /// Differs each time a partition is assigned.
    pub assignment: u64,
    pub sequence: u64,
}

/// What the consumer's thread waits for.
pub enum Event {
    /// Kafka or a shard has news.
    Wake,
    Finished(Ticket, Record, Result<(), Failure>),
}

/// Reports its result when it is dropped, so a task that is canceled leaves no record in flight.
pub struct Job {
    pub ticket: Ticket,
    pub record: Record,
    pub result: Option<Result<(), Failure>>,
    pub events: flume::Sender<Event>,
}

impl Drop for Job {
    fn drop(&mut self) {
        let canceled = || Err(Failure::Backpressure("the write was canceled".to_owned()));
        let result = self.result.take().unwrap_or_else(canceled);
        let record = std::mem::take(&mut self.record);
        // Fails once the consumer has stopped, which then has not committed the record.
        let _ = (self.events).send(Event::Finished(self.ticket, record, result));
    }
}
