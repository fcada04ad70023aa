//! The processor `service-graphs`: who calls whom, how often, how fast and with what success.

mod calls;
mod edges;
mod filtered;
mod message_cache;
mod messaging;
mod pending;
mod reader;

use std::sync::Arc;

use self::calls::{Call, Calls};
use self::edges::{EdgeKey, Edges, Half, Side};
use self::filtered::FilteredSides;
pub use self::message_cache::MessageCache;
use self::messaging::Messaging;
pub use self::messaging::Watermark;
use self::pending::PendingSpan;
use self::reader::{Reader, is_messaging, key, side};
use crate::counts::GraphCounts;
use crate::limits::{ARRIVALS_AHEAD_MS, CALLS_AT_ONCE};
use crate::registry::Registry;
use crate::settings::ServiceGraphSettings;
use crate::spans::{Batch, FilterRun, Keys, Row};
use crate::symbols::{Symbol, Symbols};

/// Up to when everything is in samples already, while records are read again after a restart.
#[derive(Clone, Copy, Debug)]
pub struct CountedUntil {
    /// The end of edges.
    pub clock_ms: i64,
    /// The end of spans that wait for all shards.
    pub watermark_ms: i64,
}

pub(crate) struct ServiceGraphs {
    wait_ms: i64,
    reader: Reader,
    filter: FilterRun,
    edges: Edges,
    filtered: FilteredSides,
    messaging: Messaging,
    calls: Calls,
    /// Dimensions of a call that never waits, and those of a side that has none.
    own: Vec<Symbol>,
    none: Vec<Symbol>,
    /// Since the last time that somebody took them.
    pub counts: GraphCounts,
    counted: Option<CountedUntil>,
}

impl ServiceGraphs {
    pub fn new(
        settings: &ServiceGraphSettings,
        cache: Arc<MessageCache>,
        keys: &mut Keys,
        registry: &mut Registry,
    ) -> Self {
        let dimensions = settings.dimensions.len();
        Self {
            wait_ms: settings.wait_ms,
            reader: Reader::new(settings, keys),
            filter: FilterRun::new(&settings.filter, keys),
            edges: Edges::new(settings.max_items, dimensions),
            filtered: FilteredSides::new(settings.max_items),
            messaging: Messaging::new(settings, cache),
            calls: Calls::new(settings, registry),
            own: vec![0; dimensions],
            none: vec![0; dimensions],
            counts: GraphCounts::default(),
            counted: None,
        }
    }

    /// The next spans are in samples already, with all that happened until then. None: they are not.
    pub fn set_counted(&mut self, until: Option<CountedUntil>) {
        self.counted = until;
    }

    /// Some span waits for other shards.
    pub fn has_pending(&self) -> bool {
        self.messaging.has_pending()
    }

    /// Symbols that this processor holds.
    pub fn symbols(&self) -> impl Iterator<Item = Symbol> {
        let waiting = self.edges.symbols().chain(self.messaging.symbols());
        waiting.chain(self.calls.symbols())
    }

    pub fn heap_bytes(&self) -> usize {
        self.edges.heap_bytes() + self.filtered.heap_bytes() + self.messaging.heap_bytes()
    }

    pub fn begin(&mut self, batch: &Batch<'_>) {
        self.filter.begin(batch);
        self.messaging.begin();
    }

    pub fn push(&mut self, batch: &mut Batch<'_>, rows: &[Row], registry: &mut Registry) {
        for &row in rows {
            let Some(side) = side(batch.view.kinds().get(row.row)) else {
                continue;
            };
            let symbols = &mut registry.symbols;
            let Some(service) = self.reader.service(batch, row, symbols) else {
                continue;
            };
            let key = key(batch, row, side);
            if !self.filter.keeps(batch, row) {
                self.counts.filtered += 1;
                self.leave_out(key, side, batch.at_ms);
                match (is_messaging(batch, row), side) {
                    (true, Side::Client) => self.messaging.add_filtered_producer(key, batch.at_ms),
                    (true, Side::Server) => {
                        _ = self
                            .messaging
                            .add_links(batch.view, row.row, key, batch.at_ms)
                    }
                    (false, _) => {}
                }
            } else if self.filtered.contains(key, side.other()) {
                self.counts.dropped_edges += 1;
                // It may have other consumers, or links.
                if service != 0 && is_messaging(batch, row) {
                    let half = self.reader.half(batch, row, (side, service), symbols);
                    self.add_message(batch, row, (key, side, half), symbols);
                }
            } else {
                self.meet(batch, row, (key, side, service), registry);
            }
        }
        self.messaging.flush(&mut self.counts);
    }

    /// Takes a filtered span's call out, also when the other side comes later.
    fn leave_out(&mut self, key: EdgeKey, side: Side, at_ms: i64) {
        if key.root {
            return;
        }
        if let Some(id) = self.edges.find(&key)
            && self.edges.edge(id).halves[side as usize].is_none()
        {
            self.edges.close(id);
            self.counts.dropped_edges += 1;
        }
        if !self.filtered.add(key, side, at_ms) {
            self.counts.filtered_overflow += 1;
        }
    }

    /// Counts the call if both sides are known now; else the span waits.
    fn meet(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        (key, side, service): (EdgeKey, Side, Symbol),
        registry: &mut Registry,
    ) {
        let symbols = &mut registry.symbols;
        let mut half = self.reader.half(batch, row, (side, service), symbols);
        let known = self.edges.find(&key);
        if side == Side::Client
            && service != 0
            && let Some(database) = self.reader.database(batch, row, symbols)
        {
            self.reader.dimensions(batch, row, symbols, &mut self.own);
            match known {
                Some(id) => _ = self.edges.close(id),
                None => self.counts.edges += 1,
            }
            let call = Call {
                trace_id: row.trace_id,
                client: service,
                server: database,
                connection_type: self.calls.words.database,
                virtual_node: 0,
                halves: [Some(half); 2],
                client_dimensions: &self.own,
                server_dimensions: &self.none,
            };
            return self.calls.count(&call, registry);
        }
        let is_message = half.messaging && service != 0;
        if is_message && self.add_message(batch, row, (key, side, half), symbols) {
            if key.root {
                return;
            }
            half.has_links = true;
        }
        if half.is_receive() && service != 0 {
            match side {
                Side::Client => self.add_receiving_client(batch, row, half, symbols),
                // The service itself has asked for messages: no user has called it.
                Side::Server if key.root && half.peer == 0 => return,
                Side::Server => {}
            }
        }
        let id = match known {
            Some(id) => id,
            None => match self.edges.open(key, batch.at_ms) {
                Some(id) => {
                    self.counts.edges += 1;
                    let is_counted = self.end_is_counted(batch.at_ms, is_message && !key.root);
                    self.edges.edge(id).end_is_counted = is_counted;
                    id
                }
                None => {
                    self.counts.dropped_spans += 1;
                    return;
                }
            },
        };
        let own = &mut self.edges.edge(id).halves[side as usize];
        if own.is_some() {
            return self.meet_again(batch, row, (key, side, half), symbols);
        }
        *own = Some(half);
        let dimensions = self.edges.dimensions(id, side);
        self.reader.dimensions(batch, row, symbols, dimensions);
        if let [Some(client), Some(server)] = self.edges.edge(id).halves
            && client.service != 0
            && server.service != 0
        {
            let edge = self.edges.close(id);
            if client.is_receive() && server.messaging && client.service == server.service {
                return;
            }
            if server.is_receive() {
                self.messaging.add_counted(key, &server, symbols);
            }
            let [client_dimensions, server_dimensions] = self.edges.both_dimensions(id);
            let call = Call {
                trace_id: key.trace_id,
                client: client.service,
                server: server.service,
                connection_type: match client.messaging || server.messaging {
                    true => self.calls.words.messaging,
                    false => 0,
                },
                virtual_node: 0,
                halves: edge.halves,
                client_dimensions,
                server_dimensions,
            };
            self.calls.count(&call, registry);
        }
    }

    /// The side of the span's edge is taken. A producer may have many consumers; a client's counterpart is its first server.
    #[cold]
    fn meet_again(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        (key, side, half): (EdgeKey, Side, Half),
        symbols: &mut Symbols,
    ) {
        if side == Side::Server && half.messaging && half.service != 0 {
            self.reader.dimensions(batch, row, symbols, &mut self.own);
            let span = self.pending(key, side, half);
            if self.messaging.await_parent(span, &self.own) {
                self.counts.edges += 1;
                return;
            }
            self.counts.message_overflow += 1;
        }
        let mut halves = [None; 2];
        halves[side as usize] = Some(half);
        self.counts.expire(halves);
    }

    /// Makes a producer known to all shards, or lets a consumer wait for the spans that it links to. True: it waits.
    #[inline(never)]
    fn add_message(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        (key, side, half): (EdgeKey, Side, Half),
        symbols: &mut Symbols,
    ) -> bool {
        if side == Side::Client {
            self.reader.dimensions(batch, row, symbols, &mut self.own);
            self.messaging.add_producer(key, half, &self.own, symbols);
            return false;
        }
        let links = self
            .messaging
            .add_links(batch.view, row.row, key, batch.at_ms);
        self.messaging.add_deliveries(key, &half, symbols);
        self.await_producers(batch, row, (key, half, links), symbols)
    }

    /// A `receive` span of kind client calls its broker, and is also a consumer of its links and its parent.
    #[inline(never)]
    fn add_receiving_client(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        half: Half,
        symbols: &mut Symbols,
    ) {
        let key = key(batch, row, Side::Server);
        let links = self
            .messaging
            .add_links(batch.view, row.row, key, batch.at_ms);
        if !key.root {
            self.messaging.link_parent(key, batch.at_ms);
        }
        // Its edge as a client decides whether it is unmatched.
        let half = Half {
            messaging: true,
            has_links: true,
            ..half
        };
        self.await_producers(
            batch,
            row,
            (key, half, links + usize::from(!key.root)),
            symbols,
        );
    }

    /// Queues a consumer for the spans that were just noted as its links. True: it waits.
    fn await_producers(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        (key, half, links): (EdgeKey, Half, usize),
        symbols: &mut Symbols,
    ) -> bool {
        if links == 0 {
            return false;
        }
        self.reader.dimensions(batch, row, symbols, &mut self.own);
        let span = self.pending(key, Side::Server, half);
        let waits = self.messaging.await_links(span, &self.own);
        match waits {
            true => self.counts.edges += links as u64,
            false => self.counts.message_overflow += 1,
        }
        waits
    }

    fn pending(&self, key: EdgeKey, side: Side, half: Half) -> PendingSpan {
        PendingSpan {
            key,
            side,
            half,
            is_counted: self.end_is_counted(half.at_ms, true),
        }
    }

    /// Whether the end of a wait that began then was counted before a restart.
    #[inline]
    fn end_is_counted(&self, at_ms: i64, waits_for_all: bool) -> bool {
        self.counted.is_some_and(|until| {
            let until_ms = match waits_for_all {
                true => until.watermark_ms,
                false => until.clock_ms,
            };
            at_ms.saturating_add(self.wait_ms) <= until_ms
        })
    }

    /// Ends the wait of some calls whose first side came long enough before this time. False: there are no more.
    pub fn expire_some(
        &mut self,
        now_ms: i64,
        watermark: Watermark,
        registry: &mut Registry,
    ) -> bool {
        let then_ms = now_ms.saturating_sub(self.wait_ms);
        let waiting = then_ms.saturating_add(1)..=now_ms.saturating_add(ARRIVALS_AHEAD_MS);
        self.filtered.forget_outside(&waiting);
        let (calls, counts) = (&mut self.calls, &mut self.counts);
        for _ in 0..CALLS_AT_ONCE {
            let Some(id) = self.edges.oldest_outside(&waiting) else {
                return self
                    .messaging
                    .resolve_some((now_ms, watermark), calls, registry, counts);
            };
            let edge = self.edges.close(id);
            if edge.end_is_counted {
                continue;
            }
            let dimensions = self.edges.both_dimensions(id);
            let only = match edge.halves {
                [Some(half), None] => Some((Side::Client, half)),
                [None, Some(half)] if !edge.key.root => Some((Side::Server, half)),
                _ => None,
            };
            // A consumer may link to this producer; another consumer may have completed this one's edge.
            if let Some((side, half)) = only.filter(|(_, half)| half.messaging && half.service != 0)
            {
                let span = PendingSpan {
                    key: edge.key,
                    side,
                    half,
                    is_counted: false,
                };
                if self
                    .messaging
                    .await_expired(span, dimensions[side as usize])
                {
                    continue;
                }
                counts.message_overflow += 1;
            }
            calls.count_unmatched(edge.key, edge.halves, dimensions, registry, counts);
        }
        true
    }
}

impl GraphCounts {
    /// Counts an edge by the kind of the span that it has; with two, by the client's.
    fn expire(&mut self, halves: [Option<Half>; 2]) {
        *match halves.map(|half| half.map(|half| half.messaging)) {
            [Some(false), _] => &mut self.expired_clients,
            [Some(true), _] => &mut self.expired_producers,
            [None, Some(true)] => &mut self.expired_consumers,
            [None, _] => &mut self.expired_servers,
        } += 1;
    }
}
