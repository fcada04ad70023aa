//! Reads the spans of a chunk as `vivace_causes` takes them.

use vivace_causes::{Name, PLACE_ATTRIBUTES, Parent, Place, Recorder, Span, THROTTLING_CODES};
use vivace_columns::{
    Bitmap, CellKind, Cells, Chunk, Column, Level, Shape, Tree, TreeIds, TreeSpan, elements_of,
    known_kind,
};
use vivace_query_metrics::adjusted_count;
use vivace_sampling::operations::mask_ids;
use vivace_traceql::Intrinsic;

/// The span attributes that name a database, a queue or another peer without spans. The first that a span has counts.
const PEER_ATTRIBUTES: [&str; 10] = [
    "peer.service",
    "messaging.destination.name",
    "messaging.destination",
    "server.address",
    "db.namespace",
    "net.peer.name",
    "db.name",
    "db.system.name",
    "db.system",
    "messaging.system",
];
const NAME: Column = Column::Intrinsic(Intrinsic::Name);
const NUMBERS: [Column; 5] = [
    Column::TreeIds,
    Column::SpanStart,
    Column::Intrinsic(Intrinsic::Duration),
    Column::Intrinsic(Intrinsic::Kind),
    Column::Intrinsic(Intrinsic::Status),
];
/// OTLP's status code.
const ERROR: u64 = 2;
/// OTLP's kinds client and producer.
const OUTGOING: [u8; 2] = [3, 4];

/// The attributes that are read.
pub(in crate::query) struct SpanColumns {
    service: Column,
    place: Vec<Column>,
    peers: Vec<Column>,
    codes: Vec<Column>,
    /// Of places only the version is read, and neither peers, codes, self times nor critical times.
    pub is_timeline: bool,
}

impl SpanColumns {
    pub fn new(is_timeline: bool) -> Self {
        let columns = |level, keys: &[&str], of_timeline: usize| {
            let keys = keys
                .iter()
                .take(if is_timeline { of_timeline } else { keys.len() });
            keys.map(|&key| Column::Attribute(level, key.into()))
                .collect()
        };
        Self {
            service: Column::Attribute(Level::Resource, "service.name".into()),
            place: columns(Level::Resource, &PLACE_ATTRIBUTES, 1),
            peers: columns(Level::Span, &PEER_ATTRIBUTES, 0),
            codes: columns(Level::Span, &THROTTLING_CODES.map(|(key, _)| key), 0),
            is_timeline,
        }
    }

    pub fn all(&self) -> Vec<Column> {
        let mut all = vec![NAME, Column::TraceState, self.service.clone()];
        all.extend(NUMBERS);
        all.extend(
            self.place
                .iter()
                .chain(&self.peers)
                .chain(&self.codes)
                .cloned(),
        );
        all
    }
}

/// A column of texts, each converted when it is first met.
struct Texts<'c, T> {
    cells: &'c Cells,
    converted: Vec<Option<T>>,
    /// Of a sparse column: the first cell that is not before the last owner.
    next: usize,
}

impl<'c, T: Copy> Texts<'c, T> {
    /// None: nobody has a value.
    fn new(chunk: &'c dyn Chunk, column: &Column) -> Option<Self> {
        let cells = chunk.cells(column).filter(|cells| !cells.is_empty())?;
        Some(Self {
            cells,
            converted: vec![None; cells.strings.len()],
            next: 0,
        })
    }

    /// Quick if owners ascend.
    #[inline]
    fn cell_of(&mut self, owner: u32) -> Option<usize> {
        const NEAR: usize = 16;
        let cells = self.cells;
        let Some(at) = &cells.at else {
            return cells.cell_of(owner);
        };
        let (before, after) = at.split_at(self.next);
        let near = after.iter().take(NEAR).position(|other| *other >= owner);
        self.next = match near.filter(|_| before.last().is_none_or(|last| *last < owner)) {
            Some(near) => self.next + near,
            None => at.partition_point(|other| *other < owner),
        };
        (at.get(self.next) == Some(&owner)).then_some(self.next)
    }

    /// None: the owner has no text, or an empty one.
    #[inline]
    fn get(&mut self, owner: u32, convert: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let (cell, cells) = (self.cell_of(owner)?, self.cells);
        let first = match (cells.kind(cell), cells.bits[cell]) {
            (kind @ CellKind::Several, bits) => elements_of(kind, cells.array(bits)).next()?,
            one => one,
        };
        let (CellKind::String, number) = first else {
            return None;
        };
        let known = self.converted.get_mut(number as usize)?;
        if known.is_none() {
            let text = cells.strings.get(number);
            *known = (!text.is_empty()).then(|| convert(text));
        }
        *known
    }
}

#[inline]
fn name_of(
    texts: Option<&mut Texts<'_, Name>>,
    owner: u32,
    recorder: &mut Recorder,
) -> Option<Name> {
    texts?.get(owner, |text| recorder.name(&String::from_utf8_lossy(text)))
}

fn throttled(columns: &SpanColumns, chunk: &dyn Chunk) -> Bitmap {
    let mut spans = Bitmap::empty(chunk.shape().spans());
    for (column, (_, code)) in columns.codes.iter().zip(THROTTLING_CODES) {
        let Some(cells) = chunk.cells(column) else {
            continue;
        };
        for (cell, &bits) in cells.bits.iter().enumerate() {
            if bits == code && cells.kind(cell) == CellKind::Int {
                spans.insert(cells.at.as_ref().map_or(cell as u32, |at| at[cell]));
            }
        }
    }
    spans
}

/// It looks only at the traces that are asked for, and builds the tree of each once.
pub(in crate::query) struct SpanReader<'c> {
    shape: &'c Shape,
    /// Of `NUMBERS`.
    numbers: [Option<&'c Cells>; 5],
    names: Option<Texts<'c, Name>>,
    weights: Option<Texts<'c, f64>>,
    services: Option<Texts<'c, Name>>,
    places: [Option<Texts<'c, Name>>; 3],
    peers: Vec<Texts<'c, Name>>,
    /// The spans with one of `THROTTLING_CODES`.
    throttled: Bitmap,
    /// The last resource, with its service and place.
    resource: Option<(u32, Name, Place)>,
    /// None: times are not needed.
    tree: Option<Tree>,
    masked: String,
}

impl<'c> SpanReader<'c> {
    /// Of the texts that may be converted.
    pub fn memory_bytes(columns: &SpanColumns, chunk: &dyn Chunk) -> usize {
        let texts = |column: &Column| {
            let cells = chunk.cells(column).filter(|cells| !cells.is_empty());
            cells.map_or(0, |cells| cells.strings.len())
        };
        let names: usize = columns.all().iter().map(texts).sum();
        // A weight takes twice as much as a name.
        (names + texts(&Column::TraceState)) * size_of::<Option<Name>>()
    }

    /// The columns must be loaded for the traces that will be read.
    pub fn new(columns: &SpanColumns, chunk: &'c dyn Chunk) -> Self {
        let names = |column: &Column| Texts::new(chunk, column);
        Self {
            shape: chunk.shape(),
            numbers: NUMBERS.map(|column| chunk.cells(&column)),
            names: names(&NAME),
            weights: Texts::new(chunk, &Column::TraceState),
            services: names(&columns.service),
            places: std::array::from_fn(|at| columns.place.get(at).and_then(names)),
            peers: columns.peers.iter().filter_map(names).collect(),
            throttled: throttled(columns, chunk),
            resource: None,
            tree: (!columns.is_timeline).then(Tree::default),
            masked: String::new(),
        }
    }

    /// Replaces `spans` by those of a trace, each once.
    pub fn read(&mut self, trace: u32, recorder: &mut Recorder, spans: &mut Vec<Span>) {
        let (rows, columns) = (self.shape.spans_of(trace), self.numbers);
        spans.clear();
        spans.resize(rows.len(), Span::default());
        let mut count = 0;
        for row in rows {
            let numbers = columns.map(|cells| cells.map_or(0, |cells| cells.bits_of(row)));
            let [ids, start, duration, kind, status] = numbers;
            let TreeIds { id, parent_id } = TreeIds::of_bits(ids);
            let slot = spans.get_mut((id as usize).wrapping_sub(1));
            let Some(span) = slot.filter(|span| span.id == 0) else {
                continue;
            };
            count += 1;
            let kind = known_kind(kind as i32) as u8;
            let (service, place) = self.resource_of(row, recorder);
            *span = Span {
                id: id.into(),
                parent: parent_id.checked_sub(1).map_or(Parent::Root, Parent::At),
                start,
                duration,
                self_time: 0,
                critical_time: 0,
                service,
                name: self.operation_of(row, recorder),
                kind,
                is_error: status == ERROR,
                is_throttled: self.throttled.contains(row),
                peer: self.peer_of(row, kind, recorder),
                place,
                weight: self.weight_of(row),
            };
        }
        spans.truncate(count);
        self.add_times(spans);
    }

    fn add_times(&mut self, spans: &mut [Span]) {
        let Some(tree) = &mut self.tree else { return };
        tree.build_numbered(spans.iter().map(|span| TreeSpan {
            id: span.id,
            parent_id: match span.parent {
                Parent::At(place) => u64::from(place) + 1,
                Parent::Root | Parent::Missing => 0,
            },
            start: span.start,
            duration: span.duration,
            kind: span.kind.into(),
        }));
        let count = spans.len() as u32;
        for (span, time) in spans.iter_mut().zip(tree.self_times()) {
            span.self_time = *time;
            if span.parent == Parent::At(count) {
                span.parent = Parent::Missing;
            }
        }
        for (span, time) in spans.iter_mut().zip(tree.critical_times()) {
            span.critical_time = *time;
        }
    }

    #[inline]
    fn resource_of(&mut self, row: u32, recorder: &mut Recorder) -> (Name, Place) {
        let resource = self.shape.resource_of_span[row as usize];
        if let Some((_, service, place)) = self.resource.filter(|last| last.0 == resource) {
            return (service, place);
        }
        let mut name = |texts: &mut Option<Texts<'c, Name>>| {
            name_of(texts.as_mut(), resource, recorder).unwrap_or_default()
        };
        let service = name(&mut self.services);
        let place = self.places.each_mut().map(name);
        self.resource = Some((resource, service, place));
        (service, place)
    }

    #[inline]
    fn operation_of(&mut self, row: u32, recorder: &mut Recorder) -> Name {
        let masked = &mut self.masked;
        let convert = |text: &[u8]| {
            mask_ids(&String::from_utf8_lossy(text), masked);
            recorder.name(masked)
        };
        let names = self.names.as_mut();
        (names.and_then(|names| names.get(row, convert))).unwrap_or_default()
    }

    #[inline]
    fn peer_of(&mut self, row: u32, kind: u8, recorder: &mut Recorder) -> Name {
        if !OUTGOING.contains(&kind) {
            return Name::default();
        }
        let mut peers = self.peers.iter_mut();
        (peers.find_map(|texts| name_of(Some(texts), row, recorder))).unwrap_or_default()
    }

    #[inline]
    fn weight_of(&mut self, row: u32) -> f64 {
        let convert = |state: &[u8]| adjusted_count(state).unwrap_or(1.0);
        let weights = self.weights.as_mut();
        (weights.and_then(|weights| weights.get(row, convert))).unwrap_or(1.0)
    }
}
