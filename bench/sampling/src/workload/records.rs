//! The adaptive log: delivered spans as records with OpenTelemetry's semantic attributes.

use std::fmt::Write as _;

use vivace_model::{
    BatchFull, EventRow, Owner, Partitions, SpanBatchBuilder, SpanRow, StringId, Value,
};

use super::topology::{Role, SERVICES, word};
use super::traces::Span;
use super::{NANOS, Partition, START, TENANT, Workload};

const RECORD_SPANS: usize = 2000;

pub fn service_name(service: usize) -> String {
    format!("service-{}", word(service))
}

pub struct Log<'w> {
    workload: &'w Workload,
    pub partitions: Vec<Partition>,
    builder: SpanBatchBuilder,
    /// Of every span.
    trace_state: &'static str,
    services: Vec<String>,
    /// By operation: the span name, and the value of its identifying attribute.
    names: Vec<(String, String)>,
}

impl<'w> Log<'w> {
    pub fn new(workload: &'w Workload, trace_state: &'static str) -> Self {
        let names = workload.topology.operations.iter().map(|operation| {
            let word = &operation.word;
            match operation.role {
                Role::HttpServer => (format!("GET /{word}/{{id}}"), format!("/{word}/{{id}}")),
                Role::RpcServer | Role::Call => (format!("shop.Api/{word}"), word.clone()),
                Role::PlainServer => (format!("GET /{word}/"), String::new()),
                Role::Consumer => (format!("process {word}"), word.clone()),
                Role::Query => (format!("{word} orders"), word.clone()),
            }
        });
        let partitions = 0..workload.options.partitions;
        Self {
            workload,
            partitions: partitions.map(|_| Partition::default()).collect(),
            builder: SpanBatchBuilder::new(),
            trace_state,
            services: (0..SERVICES).map(service_name).collect(),
            names: names.collect(),
        }
    }

    /// Appends the spans that arrive at a second since the start.
    pub fn append(&mut self, second: u32, spans: &[Span]) -> Result<(), BatchFull> {
        let Workload {
            options, topology, ..
        } = self.workload;
        let partitions = Partitions::new(options.partitions);
        let place = |(at, span): (usize, &Span)| {
            let service = topology.operations[usize::from(span.operation)].service;
            let sender = if options.by_service { service } else { 0 };
            let record = (partitions.of_trace(TENANT, span.trace), sender as u32);
            (record, u128::from_be_bytes(span.trace.0), span.start, at)
        };
        let mut order: Vec<_> = spans.iter().enumerate().map(place).collect();
        order.sort_unstable();
        let records = order.chunk_by(|a, b| a.0 == b.0);
        for rows in records.flat_map(|rows| rows.chunks(RECORD_SPANS)) {
            self.add_spans(rows.iter().map(|row| &spans[row.3]))?;
            if let Some(batch) = self.builder.finish() {
                self.partitions[rows[0].0.0 as usize].push(second, batch);
            }
        }
        Ok(())
    }

    fn add_spans<'s>(&mut self, spans: impl Iterator<Item = &'s Span>) -> Result<(), BatchFull> {
        let builder = &mut self.builder;
        let scope = builder.scope(StringId(0), StringId(0), 0, StringId(0))?;
        let trace_state = builder.intern(self.trace_state);
        let (mut resources, mut with_id) = ([None; SERVICES], String::new());
        for span in spans {
            let operation = &self.workload.topology.operations[usize::from(span.operation)];
            let resource = match resources[operation.service] {
                Some(resource) => resource,
                None => {
                    let service = &self.services[operation.service];
                    text(builder, Owner::Resource, "service.name", service);
                    *resources[operation.service].insert(builder.resource(0, StringId(0), &[])?)
                }
            };
            let (name, value) = &self.names[usize::from(span.operation)];
            let peer = span.peer.map(|peer| &self.services[usize::from(peer)]);
            let peer = peer.map_or("api.example.com", String::as_str);
            let (kind, attributes): (i32, &[(&str, &str)]) = match operation.role {
                Role::HttpServer => (2, &[("http.request.method", "GET"), ("http.route", value)]),
                Role::RpcServer => (2, &[("rpc.system", "grpc"), ("rpc.method", value)]),
                Role::PlainServer => (2, &[]),
                Role::Consumer => (5, &[("messaging.destination.name", value)]),
                Role::Query => (
                    3,
                    &[("db.system.name", "mysql"), ("db.operation.name", value)],
                ),
                Role::Call => (3, &[("rpc.method", value), ("peer.service", peer)]),
            };
            for (key, value) in attributes {
                text(builder, Owner::Span, key, value);
            }
            if operation.role == Role::HttpServer {
                let key = builder.intern("http.response.status_code");
                let status = if span.has_failed { 500 } else { 200 };
                builder.attribute(Owner::Span, key, Value::int(status));
            }
            let name = if operation.role == Role::PlainServer {
                with_id.clone_from(name);
                // Writing to a string cannot fail.
                let _ = write!(with_id, "{}", span.start % 999_983);
                builder.intern(&with_id)
            } else {
                builder.intern(name)
            };
            if let Some(exception) = span.exception {
                let class = format!("shop.{}Exception", word(exception.into()));
                text(builder, Owner::Event, "exception.type", &class);
                let name = builder.intern("exception");
                builder.event(EventRow {
                    time_unix_nano: START * NANOS + span.end,
                    name,
                    dropped_attributes_count: 0,
                });
            }
            builder.end_span(SpanRow {
                trace_id: span.trace,
                span_id: span.id,
                parent_span_id: span.parent,
                name,
                kind,
                start_unix_nano: START * NANOS + span.start,
                end_unix_nano: START * NANOS + span.end,
                status_code: if span.has_failed { 2 } else { 0 },
                status_message: StringId(0),
                trace_state,
                flags: 0,
                dropped_attributes_count: 0,
                dropped_events_count: 0,
                dropped_links_count: 0,
                resource,
                scope,
            })?;
        }
        Ok(())
    }
}

fn text(builder: &mut SpanBatchBuilder, owner: Owner, key: &str, value: &str) {
    let (key, value) = (builder.intern(key), builder.intern(value));
    builder.attribute(owner, key, Value::string(value));
}
