//! The messaging edges that the table of edges cannot match: further consumers of one producer, and consumers that link to
//! their producers.
//!
//! Every producer goes into the tenant's [`MessageCache`]. A consumer looks its producers up there once all shards have read
//! past the end of its wait, so the result does not depend on which shard is faster.

use std::hash::{BuildHasher as _, DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::{FixedState, RandomState};
use hashbrown::HashMap;
use vivace_model::{SpanId, TraceId, View};

use super::calls::{Call, Calls};
use super::edges::{EdgeKey, Half, MessagingOperation, Side};
use super::message_cache::{
    Delivery, DeliveryEvent, MessageCache, Producer, ProducerLabels, Tables,
};
use super::pending::{Pending, PendingSpan};
use crate::counts::GraphCounts;
use crate::limits::{ARRIVALS_AHEAD_MS, CALLS_AT_ONCE, MAX_LINKS, MESSAGES_PER_ITEM};
use crate::registry::Registry;
use crate::settings::ServiceGraphSettings;
use crate::symbols::{Symbol, Symbols};

/// How far all shards of a process are, in arrival time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// All have read the records that arrived before.
    pub read_ms: i64,
    /// All have counted the spans whose wait ended before.
    pub resolved_ms: i64,
}

impl Watermark {
    /// There is no other shard to wait for.
    pub const ALONE: Self = Self {
        read_ms: i64::MAX,
        resolved_ms: i64::MAX,
    };
}

pub(super) struct Messaging {
    cache: Arc<MessageCache>,
    wait_ms: i64,
    capacity: usize,
    schema: u64,
    /// A `receive` span has waited here. Until then, a delivery that does not fit changes no count.
    has_receives: bool,
    /// Queued when they arrive, and when their edge expires: each queue is in the order of arrival.
    arrived: Pending,
    expired: Pending,
    /// Not in the cache yet.
    new_producers: Vec<(EdgeKey, i64, Producer)>,
    new_links: Vec<(EdgeKey, i64)>,
    new_deliveries: Vec<(Delivery, i64)>,
    /// Of the batch, by dimensions and service.
    labels: HashMap<Box<[Symbol]>, Arc<ProducerLabels>, RandomState>,
    // Buffers for one span.
    label_key: Vec<Symbol>,
    producers: Vec<EdgeKey>,
    own_dimensions: Vec<Symbol>,
    other_dimensions: Vec<Symbol>,
}

fn service_hash(half: &Half, symbols: &Symbols) -> u64 {
    FixedState::default().hash_one(symbols.text(half.service))
}

impl Messaging {
    pub fn new(settings: &ServiceGraphSettings, cache: Arc<MessageCache>) -> Self {
        let mut schema = DefaultHasher::new();
        settings.dimensions.hash(&mut schema);
        Self {
            cache,
            wait_ms: settings.wait_ms,
            capacity: settings.max_items.saturating_mul(MESSAGES_PER_ITEM),
            schema: schema.finish(),
            has_receives: false,
            arrived: Pending::default(),
            expired: Pending::default(),
            new_producers: Vec::new(),
            new_links: Vec::new(),
            new_deliveries: Vec::new(),
            labels: HashMap::default(),
            label_key: Vec::new(),
            producers: Vec::new(),
            own_dimensions: vec![0; settings.dimensions.len()],
            other_dimensions: vec![0; settings.dimensions.len()],
        }
    }

    /// Symbols of the batch before may be gone.
    pub fn begin(&mut self) {
        self.labels.clear();
    }

    pub fn add_producer(
        &mut self,
        key: EdgeKey,
        half: Half,
        dimensions: &[Symbol],
        symbols: &Symbols,
    ) {
        self.label_key.clear();
        self.label_key.extend_from_slice(dimensions);
        self.label_key.push(half.service);
        let labels = match self.labels.get(&self.label_key[..]) {
            Some(known) => Arc::clone(known),
            None => {
                let labels = Arc::new(ProducerLabels {
                    service: symbols.text(half.service),
                    schema: self.schema,
                    dimensions: dimensions.iter().map(|&one| symbols.text(one)).collect(),
                });
                let key = self.label_key[..].into();
                self.labels.insert(key, Arc::clone(&labels));
                labels
            }
        };
        self.new_producers
            .push((key, half.at_ms, Some((half, labels))));
    }

    pub fn add_filtered_producer(&mut self, key: EdgeKey, at_ms: i64) {
        self.new_producers.push((key, at_ms, None));
    }

    /// Notes the spans that a consumer links to, other than its parent. Returns how many there are.
    pub fn add_links(&mut self, view: &View<'_>, row: usize, own: EdgeKey, at_ms: i64) -> usize {
        let links = view.span(row).links().take(MAX_LINKS).filter_map(|link| {
            let key = EdgeKey {
                trace_id: TraceId(link.trace_id().try_into().ok()?),
                span_id: SpanId(link.span_id().try_into().ok()?),
                root: false,
            };
            (key != own && !key.span_id.is_zero()).then_some(key)
        });
        self.producers.clear();
        self.producers.extend(links);
        self.producers.sort_unstable();
        self.producers.dedup();
        let new = self.producers.iter().map(|&key| (key, at_ms));
        self.new_links.extend(new);
        self.producers.len()
    }

    /// Adds a parent that no edge waits for to the spans of the last `add_links`.
    pub fn link_parent(&mut self, parent: EdgeKey, at_ms: i64) {
        self.producers.push(parent);
        self.new_links.push((parent, at_ms));
    }

    /// Notes that the consumer of the last `add_links` has got the messages of its links and of its parent.
    pub fn add_deliveries(&mut self, own: EdgeKey, half: &Half, symbols: &Symbols) {
        let event = if half.is_receive() {
            DeliveryEvent::Received
        } else {
            DeliveryEvent::Processed
        };
        let service = service_hash(half, symbols);
        let producers = self
            .producers
            .iter()
            .copied()
            .chain((!own.root).then_some(own));
        self.new_deliveries.extend(producers.map(|producer| {
            (
                Delivery {
                    producer,
                    service,
                    event,
                },
                half.at_ms,
            )
        }));
    }

    /// Notes that a `receive` span was counted as the child of its producer.
    pub fn add_counted(&mut self, producer: EdgeKey, half: &Half, symbols: &Symbols) {
        let service = service_hash(half, symbols);
        self.new_deliveries.push((
            Delivery {
                producer,
                service,
                event: DeliveryEvent::Counted,
            },
            half.at_ms,
        ));
    }

    /// Queues the consumer of the last `add_links`. False: there is no room.
    pub fn await_links(&mut self, span: PendingSpan, dimensions: &[Symbol]) -> bool {
        self.arrived
            .push(span, &self.producers, dimensions, self.capacity)
    }

    /// Queues a consumer whose parent another one waits for already. False: there is no room.
    pub fn await_parent(&mut self, span: PendingSpan, dimensions: &[Symbol]) -> bool {
        self.arrived
            .push(span, &[span.key], dimensions, self.capacity)
    }

    /// Queues the only span of an expired edge. False: there is no room.
    pub fn await_expired(&mut self, span: PendingSpan, dimensions: &[Symbol]) -> bool {
        self.expired
            .push(span, &[span.key], dimensions, self.capacity)
    }

    /// Shows other shards what was added.
    pub fn flush(&mut self, counts: &mut GraphCounts) {
        if self.new_producers.is_empty()
            && self.new_links.is_empty()
            && self.new_deliveries.is_empty()
        {
            return;
        }
        self.cache.update(|tables| {
            for (key, at_ms, producer) in self.new_producers.drain(..) {
                let fits = tables.producers.insert(key, at_ms, producer, self.capacity);
                counts.message_overflow += u64::from(!fits);
            }
            // A consumer has one for its parent and one for each link.
            let capacity = self.capacity.saturating_mul(2);
            for (delivery, at_ms) in self.new_deliveries.drain(..) {
                let fits = tables.deliveries.insert(delivery, at_ms, (), capacity);
                counts.message_overflow += u64::from(!fits && self.has_receives);
            }
            for (key, at_ms) in self.new_links.drain(..) {
                let fits = tables.linked.insert(key, at_ms, (), self.capacity);
                counts.message_overflow += u64::from(!fits);
            }
        });
    }

    /// Counts some spans whose wait is over on all shards, then evicts what none of them needs. False: that was all.
    pub fn resolve_some(
        &mut self,
        (now_ms, watermark): (i64, Watermark),
        calls: &mut Calls,
        registry: &mut Registry,
        counts: &mut GraphCounts,
    ) -> bool {
        let then_ms = now_ms.min(watermark.read_ms).saturating_sub(self.wait_ms);
        let waiting = then_ms.saturating_add(1)..=now_ms.saturating_add(ARRIVALS_AHEAD_MS);
        let is_due = |queue: &Pending| queue.first_ms().is_some_and(|ms| !waiting.contains(&ms));
        if !is_due(&self.arrived) && !is_due(&self.expired) {
            // A span is needed by those that arrive within the wait, until their own wait ends.
            let kept_ms = self.wait_ms.saturating_mul(2);
            let before = |ms: i64| now_ms.min(ms).saturating_sub(kept_ms);
            let until_ms = (before(watermark.resolved_ms), before(watermark.read_ms));
            return self.cache.evict_some(until_ms, self.capacity);
        }
        let cache = Arc::clone(&self.cache);
        let tables = cache.read();
        let mut lookups = 0;
        while lookups < CALLS_AT_ONCE {
            let queues = [&mut self.arrived, &mut self.expired];
            let queue = queues.into_iter().find(|queue| is_due(queue));
            let span = queue.and_then(|own| own.pop(&mut self.producers, &mut self.own_dimensions));
            let Some(span) = span else {
                break;
            };
            lookups += self.producers.len();
            self.has_receives |= span.half.is_receive();
            if span.is_counted {
                continue;
            }
            let is_matched = match span.side {
                Side::Client => {
                    let link = tables.linked.near(&span.key, span.half.at_ms, self.wait_ms);
                    link.is_some()
                }
                Side::Server => self.count_messages(&span, &tables, calls, registry, counts),
            };
            if !is_matched {
                let mut halves = [None; 2];
                halves[span.side as usize] = Some(span.half);
                self.other_dimensions.fill(0);
                let mut dimensions = [&self.other_dimensions[..]; 2];
                dimensions[span.side as usize] = &self.own_dimensions;
                calls.count_unmatched(span.key, halves, dimensions, registry, counts);
            }
        }
        true
    }

    /// Counts an edge from each producer of a consumer that was just taken from its queue. False: none was found.
    fn count_messages(
        &mut self,
        span: &PendingSpan,
        tables: &Tables,
        calls: &mut Calls,
        registry: &mut Registry,
        counts: &mut GraphCounts,
    ) -> bool {
        let (mut is_found, service) = (false, service_hash(&span.half, &registry.symbols));
        let preferred: &[DeliveryEvent] = match span.half.operation {
            MessagingOperation::Other => &[DeliveryEvent::Counted],
            MessagingOperation::Receive => &[DeliveryEvent::Processed],
            MessagingOperation::ClientReceive => {
                &[DeliveryEvent::Processed, DeliveryEvent::Received]
            }
        };
        for key in &self.producers {
            let Some(producer) = tables.producers.near(key, span.half.at_ms, self.wait_ms) else {
                continue;
            };
            is_found = true;
            let Some((half, labels)) = producer else {
                counts.dropped_edges += 1;
                continue;
            };
            // Another span counts instead, if it came in time to meet the producer.
            let mut others = preferred.iter().filter_map(|&event| {
                tables.deliveries.arrival_ms(&Delivery {
                    producer: *key,
                    service,
                    event,
                })
            });
            let is_in_time = |other_ms: i64| {
                [half.at_ms, span.half.at_ms]
                    .iter()
                    .all(|ms| ms.abs_diff(other_ms) < self.wait_ms.unsigned_abs())
            };
            if others.any(is_in_time) {
                continue;
            }
            self.other_dimensions.fill(0);
            if labels.schema == self.schema {
                for (symbol, text) in self.other_dimensions.iter_mut().zip(&labels.dimensions) {
                    *symbol = registry.symbols.intern(text);
                }
            }
            let call = Call {
                trace_id: span.key.trace_id,
                client: registry.symbols.intern(&labels.service),
                server: span.half.service,
                connection_type: calls.words.messaging,
                virtual_node: 0,
                halves: [Some(*half), Some(span.half)],
                client_dimensions: &self.other_dimensions,
                server_dimensions: &self.own_dimensions,
            };
            calls.count(&call, registry);
        }
        is_found
    }

    pub fn has_pending(&self) -> bool {
        self.arrived
            .first_ms()
            .or(self.expired.first_ms())
            .is_some()
    }

    pub fn symbols(&self) -> impl Iterator<Item = Symbol> {
        self.arrived.symbols().chain(self.expired.symbols())
    }

    /// With this shard's share of the cache.
    pub fn heap_bytes(&self) -> usize {
        // A generator holds the cache twice: here, and for its next settings.
        let shards = Arc::strong_count(&self.cache).div_ceil(2);
        self.arrived.heap_bytes() + self.expired.heap_bytes() + self.cache.heap_bytes() / shards
    }
}
