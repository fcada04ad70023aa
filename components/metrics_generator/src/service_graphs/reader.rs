//! What a span tells of its side of a call.

use vivace_model::{Owner, SpanId, StringId, ValueType};
use vivace_semconv::keys::{
    CLIENT_SERVICE_NAME, MESSAGING_OPERATION, NETWORK_PEER_PORT, SERVER_SERVICE_NAME,
};
use vivace_semconv::{RECEIVE_OPERATIONS, SERVICE_GRAPH_DATABASE_ADDRESS, SERVICE_GRAPH_PEER};

use super::edges::{EdgeKey, Half, MessagingOperation, Side};
use crate::settings::ServiceGraphSettings;
use crate::span_kinds::{CLIENT, CONSUMER, ERROR, PRODUCER, SERVER};
use crate::spans::{ABSENT, Batch, KeyIndex, Keys, MultiplierRun, Row, printable};
use crate::symbols::{Symbol, Symbols};

pub(super) struct Reader {
    service_name: KeyIndex,
    /// What names the other side, by `Side`.
    peer: [Vec<KeyIndex>; 2],
    operation: [KeyIndex; 3],
    /// What marks a call of a database, and names it if nothing better does.
    database: Vec<KeyIndex>,
    /// Better names of a database.
    addresses: [KeyIndex; 3],
    port: KeyIndex,
    dimensions: Vec<KeyIndex>,
    multiplier: MultiplierRun,
    text: String,
}

/// The side of a call that a span of this kind is, if any.
pub(super) fn side(kind: i32) -> Option<Side> {
    match kind {
        CLIENT | PRODUCER => Some(Side::Client),
        SERVER | CONSUMER => Some(Side::Server),
        _ => None,
    }
}

pub(super) fn is_messaging(batch: &Batch<'_>, row: Row) -> bool {
    matches!(batch.view.kinds().get(row.row), PRODUCER | CONSUMER)
}

/// What the two sides of a call have in common.
pub(super) fn key(batch: &Batch<'_>, row: Row, side: Side) -> EdgeKey {
    let own = SpanId(batch.view.span_ids().get(row.row));
    let parent = SpanId(batch.view.parent_span_ids().get(row.row));
    let root = side == Side::Server && parent.is_zero();
    EdgeKey {
        trace_id: row.trace_id,
        span_id: if root || side == Side::Client {
            own
        } else {
            parent
        },
        root,
    }
}

impl Reader {
    pub fn new(settings: &ServiceGraphSettings, keys: &mut Keys) -> Self {
        let mut all = |names: &[String]| names.iter().map(|name| keys.add(name)).collect();
        // A configured list applies to both sides as it stands.
        let is_default = settings.peer_attributes == SERVICE_GRAPH_PEER;
        let peer = [CLIENT_SERVICE_NAME, SERVER_SERVICE_NAME].map(|own_name| {
            let mut names = settings.peer_attributes.clone();
            names.retain(|name| !is_default || name != own_name);
            all(&names)
        });
        let database = all(&settings.database_attributes);
        let dimensions = all(&settings.dimensions);
        Self {
            peer,
            database,
            dimensions,
            service_name: keys.add("service.name"),
            operation: MESSAGING_OPERATION.map(|name| keys.add(name)),
            addresses: SERVICE_GRAPH_DATABASE_ADDRESS.map(|name| keys.add(name)),
            port: keys.add(NETWORK_PEER_PORT),
            multiplier: MultiplierRun::new(&settings.multiplier, keys),
            text: String::new(),
        }
    }

    /// The service of a span; None without the attribute.
    pub fn service(
        &self,
        batch: &mut Batch<'_>,
        row: Row,
        symbols: &mut Symbols,
    ) -> Option<Symbol> {
        let resource = batch.view.resource_indexes().get(row.row) as usize;
        self.value(batch, Owner::Resource, resource, self.service_name, symbols)
    }

    fn value(
        &self,
        batch: &mut Batch<'_>,
        owner: Owner,
        index: usize,
        key: KeyIndex,
        symbols: &mut Symbols,
    ) -> Option<Symbol> {
        let attributes = batch.view.owned_attributes(owner);
        let raw = printable(&attributes, index, batch.keys.id(key))?;
        Some(batch.texts.value(batch.view, (owner, index), raw, symbols))
    }

    /// The first of these attributes that the span has with a text.
    fn first(
        &self,
        batch: &mut Batch<'_>,
        row: Row,
        keys: &[KeyIndex],
        symbols: &mut Symbols,
    ) -> Option<(usize, Symbol)> {
        let mut keys = keys.iter().enumerate();
        keys.find_map(|(at, &key)| {
            if batch.keys.id(key) == ABSENT {
                return None;
            }
            let value = self.value(batch, Owner::Span, row.row, key, symbols);
            value
                .filter(|&symbol| symbol != 0)
                .map(|symbol| (at, symbol))
        })
    }

    #[inline]
    fn operation(&self, batch: &Batch<'_>, row: Row) -> MessagingOperation {
        let receive = match batch.view.kinds().get(row.row) {
            CLIENT => MessagingOperation::ClientReceive,
            CONSUMER => MessagingOperation::Receive,
            _ => return MessagingOperation::Other,
        };
        let attributes = batch.view.owned_attributes(Owner::Span);
        let found = self
            .operation
            .iter()
            .find_map(|&key| printable(&attributes, row.row, batch.keys.id(key)));
        let text = found
            .filter(|raw| raw.kind == ValueType::String as u32)
            .map(|raw| batch.view.string(StringId(raw.bits as u32)));
        match text {
            Some(text) if RECEIVE_OPERATIONS.contains(&text) => receive,
            _ => MessagingOperation::Other,
        }
    }

    pub fn half(
        &self,
        batch: &mut Batch<'_>,
        row: Row,
        (side, service): (Side, Symbol),
        symbols: &mut Symbols,
    ) -> Half {
        let view = batch.view;
        let start = view.start_unix_nanos().get(row.row);
        let nanos = view.duration_nanos().get(row.row);
        let peer = self.first(batch, row, &self.peer[side as usize], symbols);
        Half {
            service,
            peer: peer.map_or(0, |peer| peer.1),
            nanos,
            met_nanos: match side {
                Side::Client => start.saturating_add(nanos),
                Side::Server => start,
            },
            failed: view.status_codes().get(row.row) == ERROR,
            messaging: is_messaging(batch, row),
            operation: self.operation(batch, row),
            has_links: false,
            weight: self.multiplier.of(batch, row),
            at_ms: batch.at_ms,
        }
    }

    /// The database that a client's span calls, if it does.
    pub fn database(
        &mut self,
        batch: &mut Batch<'_>,
        row: Row,
        symbols: &mut Symbols,
    ) -> Option<Symbol> {
        let (_, own) = self.first(batch, row, &self.database, symbols)?;
        let Some((at, address)) = self.first(batch, row, &self.addresses, symbols) else {
            return Some(own);
        };
        // Only the last one has a port of its own.
        if at + 1 < self.addresses.len() {
            return Some(address);
        }
        let Some((_, port)) = self.first(batch, row, &[self.port], symbols) else {
            return Some(address);
        };
        self.text.clear();
        self.text.push_str(&symbols.text(address));
        self.text.push(':');
        self.text.push_str(&symbols.text(port));
        Some(symbols.intern(&self.text))
    }

    /// Fills in the dimensions of a span: each from its resource, else from itself.
    pub fn dimensions(
        &self,
        batch: &mut Batch<'_>,
        row: Row,
        symbols: &mut Symbols,
        out: &mut [Symbol],
    ) {
        let resource = batch.view.resource_indexes().get(row.row) as usize;
        for (&key, out) in self.dimensions.iter().zip(out) {
            let found = self
                .value(batch, Owner::Resource, resource, key, symbols)
                .or_else(|| self.value(batch, Owner::Span, row.row, key, symbols));
            *out = found.unwrap_or(0);
        }
    }
}
