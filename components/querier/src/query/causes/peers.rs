//! Reads whom the spans of a chunk call, and which of them tell of overload.

use vivace_causes::{Name, Recorder, Span, SummaryDialect};
use vivace_columns::{Bitmap, CellKind, Chunk, Column, Level, Strings, elements_of};
use vivace_semconv::keys::{
    CALLEE, DATABASE_SYSTEM, HOST, MESSAGING_DESTINATION, MESSAGING_DESTINATION_TEMPLATE,
    MESSAGING_GENERATED_DESTINATION, MESSAGING_SYSTEM, RABBITMQ_ROUTING_KEY, RPC_SERVICE,
    SERVER_PORT, SOCKET_ADDRESS, SOCKET_PORT, URL,
};
use vivace_semconv::{PEER_NAME, is_ambiguous_name, overloads, url_host, url_port};
use vivace_traceql::Intrinsic;

use super::texts::{Texts, name_of};

const SCOPE: Column = Column::Intrinsic(Intrinsic::InstrumentationName);

pub(super) fn attribute(key: &str) -> Column {
    Column::Attribute(Level::Span, key.into())
}

/// Returns the columns that [`PeerReader::database`] reads.
pub(super) fn database_columns() -> [Column; 2] {
    DATABASE_SYSTEM.map(attribute)
}

/// Returns all columns that this module reads.
pub(super) fn peer_columns() -> Vec<Column> {
    let keys = PEER_NAME
        .concat()
        .into_iter()
        .chain(URL)
        .chain(SERVER_PORT)
        .chain(SOCKET_ADDRESS)
        .chain(SOCKET_PORT)
        .chain([RPC_SERVICE, MESSAGING_DESTINATION_TEMPLATE])
        .chain(RABBITMQ_ROUTING_KEY)
        .chain(MESSAGING_GENERATED_DESTINATION)
        .chain(overloads().map(|(key, _)| key));
    keys.map(attribute).chain([SCOPE]).collect()
}

/// Tests the kind and the bits of a value, whose text is among these strings.
type ValueTest<'t> = &'t dyn Fn((CellKind, u64), &Strings) -> bool;

/// Returns whether a value is neither 0 nor false.
pub(super) fn is_set((kind, bits): (CellKind, u64), strings: &Strings) -> bool {
    match kind {
        CellKind::String => !matches!(
            strings.get(bits),
            b"" | b"0" | b"false" | b"False" | b"None"
        ),
        CellKind::Bool | CellKind::Int | CellKind::Float => bits != 0,
        _ => false,
    }
}

/// Returns the spans in which one of these attributes, or an element of it, passes a test.
pub(super) fn spans_with(chunk: &dyn Chunk, keys: &[&str], test: ValueTest<'_>) -> Bitmap {
    let mut spans = Bitmap::empty(chunk.shape().spans());
    for cells in keys.iter().filter_map(|key| chunk.cells(&attribute(key))) {
        let passes = |value: (CellKind, u64)| test(value, &cells.strings);
        for (cell, &bits) in cells.bits.iter().enumerate() {
            let kind = cells.kind(cell);
            if passes((kind, bits))
                || kind.is_array() && elements_of(kind, cells.array(bits)).any(passes)
            {
                spans.insert(cells.at.as_ref().map_or(cell as u32, |at| at[cell]));
            }
        }
    }
    spans
}

/// Returns the spans whose status code means overload.
pub(super) fn throttled(chunk: &dyn Chunk) -> Bitmap {
    let mut spans = Bitmap::empty(chunk.shape().spans());
    for (key, code) in overloads() {
        spans.or(&spans_with(
            chunk,
            &[key],
            &|(kind, bits), strings| match kind {
                CellKind::Int => bits == u64::from(code.number),
                CellKind::Float => bits == f64::from(code.number).to_bits(),
                CellKind::String => code.is_text(strings.get(bits)),
                _ => false,
            },
        ));
    }
    spans
}

/// The columns that name peers. Each list is in order of precedence, without the columns that the chunk lacks.
pub(super) struct PeerReader<'c> {
    /// Each name with whether it is ambiguous, and whether the column has hosts.
    names: Vec<(Texts<'c, (Name, bool)>, bool)>,
    /// How many of them, at the start, name a service.
    callee_columns: usize,
    /// The host and the port of each URL.
    urls: Vec<Texts<'c, (Name, Option<u16>)>>,
    ports: Vec<Texts<'c, ()>>,
    socket_addresses: Vec<Texts<'c, Name>>,
    socket_ports: Vec<Texts<'c, ()>>,
    rpc_services: Option<Texts<'c, Name>>,
    templates: Option<Texts<'c, Name>>,
    routing_keys: Vec<Texts<'c, Name>>,
    /// Whether each destination is RabbitMQ's default exchange.
    exchanges: Vec<Texts<'c, bool>>,
    /// The spans whose destination has a generated name.
    generated: Bitmap,
    databases: Vec<Texts<'c, Name>>,
    brokers: Vec<Texts<'c, Name>>,
    scopes: Option<Texts<'c, Name>>,
    /// A buffer for a name that is put together.
    qualified: String,
}

fn columns<'c, T: Copy>(chunk: &'c dyn Chunk, keys: &[&str]) -> Vec<Texts<'c, T>> {
    keys.iter()
        .filter_map(|key| Texts::new(chunk, &attribute(key)))
        .collect()
}

fn first_name(columns: &mut [Texts<'_, Name>], row: u32, recorder: &mut Recorder) -> Option<Name> {
    columns
        .iter_mut()
        .find_map(|texts| name_of(Some(texts), row, recorder))
}

impl<'c> PeerReader<'c> {
    pub fn new(chunk: &'c dyn Chunk) -> Self {
        Self {
            names: PEER_NAME
                .concat()
                .iter()
                .filter_map(|key| Some((Texts::new(chunk, &attribute(key))?, HOST.contains(key))))
                .collect(),
            callee_columns: columns::<()>(chunk, &CALLEE).len(),
            ports: columns(chunk, &SERVER_PORT),
            templates: Texts::new(chunk, &attribute(MESSAGING_DESTINATION_TEMPLATE)),
            socket_addresses: columns(chunk, &SOCKET_ADDRESS),
            socket_ports: columns(chunk, &SOCKET_PORT),
            rpc_services: Texts::new(chunk, &attribute(RPC_SERVICE)),
            routing_keys: columns(chunk, &RABBITMQ_ROUTING_KEY),
            exchanges: columns(chunk, &MESSAGING_DESTINATION),
            generated: spans_with(chunk, &MESSAGING_GENERATED_DESTINATION, &is_set),
            urls: columns(chunk, &URL),
            databases: columns(chunk, &DATABASE_SYSTEM),
            brokers: columns(chunk, &MESSAGING_SYSTEM),
            scopes: Texts::new(chunk, &SCOPE),
            qualified: String::new(),
        }
    }

    /// Returns the system of the database that a client span calls.
    #[inline]
    pub fn database(&mut self, row: u32, recorder: &mut Recorder) -> Option<Name> {
        first_name(&mut self.databases, row, recorder)
    }

    pub fn scope_name(&mut self, scope: u32, recorder: &mut Recorder) -> Name {
        name_of(self.scopes.as_mut(), scope, recorder).unwrap_or_default()
    }

    /// Returns the name of what a client or producer span calls, or of the queue of a consumer.
    #[inline]
    pub fn peer(
        &mut self,
        row: u32,
        database: Option<Name>,
        recorder: &mut Recorder,
    ) -> Option<Name> {
        let is_since_05 = recorder.dialect >= SummaryDialect::Release05;
        if is_since_05
            && let Some(name) = self
                .generated_destination(row, recorder)
                .or_else(|| self.queue_of_default_exchange(row, recorder))
        {
            return Some(name);
        }
        let (mut name, port) = match self.named(row, recorder) {
            Some(((name, is_ambiguous), is_host)) => {
                let port = is_host.then(|| self.ports.iter_mut().find_map(|ports| ports.port(row)));
                (
                    if is_ambiguous {
                        self.with_system(name, row, database, recorder)
                    } else {
                        name
                    },
                    port.flatten(),
                )
            }
            None => {
                let mut address = |url: &[u8]| {
                    let url = String::from_utf8_lossy(url);
                    (
                        recorder.name(url_host(&url).unwrap_or_default()),
                        url_port(&url),
                    )
                };
                self.urls
                    .iter_mut()
                    .find_map(|texts| texts.get(row, &mut address))
                    .or_else(|| is_since_05.then(|| self.without_host(row, recorder))?)?
            }
        };
        if let Some(port) = port.filter(|_| is_since_05) {
            name = recorder.name_with_port(name, port);
        }
        Some(name)
    }

    /// pika calls every destination `(temporary)`, and has the real one only in the name of its producer span.
    pub fn name_destination_after_span(&mut self, producer: &mut Span, recorder: &mut Recorder) {
        if recorder.text(producer.peer) == "(temporary)"
            && let Some(destination) = recorder.text(producer.name).strip_suffix(" send")
        {
            destination.clone_into(&mut self.qualified);
            producer.peer = recorder.name(&self.qualified);
        }
    }

    /// Returns the IP address and the port of a call that has no host or URL, or else the service of its RPC.
    fn without_host(&mut self, row: u32, recorder: &mut Recorder) -> Option<(Name, Option<u16>)> {
        let Some(address) = first_name(&mut self.socket_addresses, row, recorder) else {
            return Some((name_of(self.rpc_services.as_mut(), row, recorder)?, None));
        };
        let mut ports = self.socket_ports.iter_mut().chain(&mut self.ports);
        Some((address, ports.find_map(|ports| ports.port(row))))
    }

    /// Returns the template or the broker of a destination whose own name says nothing.
    fn generated_destination(&mut self, row: u32, recorder: &mut Recorder) -> Option<Name> {
        name_of(self.templates.as_mut(), row, recorder).or_else(|| {
            self.generated
                .contains(row)
                .then(|| first_name(&mut self.brokers, row, recorder))?
        })
    }

    fn queue_of_default_exchange(&mut self, row: u32, recorder: &mut Recorder) -> Option<Name> {
        if self.routing_keys.is_empty() {
            return None;
        }
        match self.is_default_exchange(row) {
            Some(false) => None,
            Some(true) | None => first_name(&mut self.routing_keys, row, recorder),
        }
    }

    /// None: the span has no destination.
    fn is_default_exchange(&mut self, row: u32) -> Option<bool> {
        let is_default = |name: &[u8]| matches!(name, b"<default>" | b"amq.default");
        let mut destinations = self.exchanges.iter_mut();
        destinations.find_map(|texts| texts.get(row, is_default))
    }

    /// Returns the first of `names` that a span has. A destination comes before a service, which for Spring is the whole broker.
    #[inline]
    fn named(&mut self, row: u32, recorder: &mut Recorder) -> Option<((Name, bool), bool)> {
        let skips_callee = self.callee_columns > 0
            && recorder.dialect >= SummaryDialect::Release05
            && self.is_default_exchange(row).is_some();
        let mut convert = |text: &[u8]| {
            let text = String::from_utf8_lossy(text);
            (recorder.name(&text), is_ambiguous_name(&text))
        };
        self.names
            .iter_mut()
            .skip(if skips_callee { self.callee_columns } else { 0 })
            .find_map(|(texts, is_host)| Some((texts.get(row, &mut convert)?, *is_host)))
    }

    fn with_system(
        &mut self,
        name: Name,
        row: u32,
        database: Option<Name>,
        recorder: &mut Recorder,
    ) -> Name {
        let system = database.or_else(|| first_name(&mut self.brokers, row, recorder));
        let Some(system) = system.filter(|system| *system != name) else {
            return name;
        };
        self.qualified.clear();
        self.qualified
            .extend([recorder.text(system), " ", recorder.text(name)]);
        recorder.name(&self.qualified)
    }
}
