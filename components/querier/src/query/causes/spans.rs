//! Reads the spans of a chunk as `vivace_causes` takes them.

use vivace_causes::{
    INSTANCE_ATTRIBUTE, Name, PLACE_ATTRIBUTES, Parent, Place, Recorder, Span, SummaryDialect,
};
use vivace_columns::{
    Bitmap, CellKind, Cells, Chunk, Column, Level, LoadError, Shape, Tree, TreeIds, TreeSpan,
    known_kind,
};
use vivace_query_metrics::adjusted_count;
use vivace_sampling::operations::mask_ids;
use vivace_semconv::kind::{CLIENT, CONSUMER, INTERNAL, PRODUCER, SERVER};
use vivace_semconv::{RESPONSE_WRITER_ATTRIBUTE, RESPONSE_WRITER_NAMES};
use vivace_traceql::Intrinsic;

use super::messaging::{MessagingMarks, messaging_columns, operation_columns};
use super::peers::{PeerReader, database_columns, peer_columns, throttled};
use super::texts::{Texts, name_of};

const KIND: Column = Column::Intrinsic(Intrinsic::Kind);
const NAME: Column = Column::Intrinsic(Intrinsic::Name);
const NUMBERS: [Column; 5] = [
    Column::TreeIds,
    Column::SpanStart,
    Column::Intrinsic(Intrinsic::Duration),
    KIND,
    Column::Intrinsic(Intrinsic::Status),
];
/// OTLP's status code.
const ERROR: u64 = 2;

fn response_writer_column() -> Column {
    Column::Attribute(Level::Span, RESPONSE_WRITER_ATTRIBUTE[0].into())
}

/// The attributes that are read.
pub(super) struct SpanColumns {
    service: Column,
    place: Vec<Column>,
    peers: Vec<Column>,
    /// Of places only the version is read, and neither peers, codes, self times nor critical times.
    pub is_timeline: bool,
}

impl SpanColumns {
    pub fn new(is_timeline: bool) -> Self {
        let place = PLACE_ATTRIBUTES
            .iter()
            .chain([&INSTANCE_ATTRIBUTE])
            .take(if is_timeline { 1 } else { usize::MAX });
        Self {
            service: Column::Attribute(Level::Resource, "service.name".into()),
            place: place
                .map(|&key| Column::Attribute(Level::Resource, key.into()))
                .collect(),
            peers: if is_timeline {
                [&database_columns()[..], &operation_columns()].concat()
            } else {
                [
                    peer_columns(),
                    messaging_columns(),
                    vec![response_writer_column()],
                ]
                .concat()
            },
            is_timeline,
        }
    }

    /// Loads the columns for some traces.
    pub async fn load(&self, chunk: &mut dyn Chunk, traces: &Bitmap) -> Result<(), LoadError> {
        let (all, keep) = (self.all(), (!traces.is_full()).then_some(traces));
        if !self.is_timeline {
            return chunk.load(&all, keep).await;
        }
        chunk
            .load(&all[..all.len() - self.peers.len()], keep)
            .await?;
        // Span attributes are costly, and a timeline needs them only for traces that may be lone database commands or polls.
        let (shape, kinds) = (chunk.shape(), chunk.cells(&KIND));
        let is_client =
            |row: u32| kinds.is_some_and(|kinds| kinds.bits_of(row) == u64::from(CLIENT));
        let lone = Bitmap::from_fn(shape.traces(), |trace| {
            traces.contains(trace) && shape.spans_of(trace).all(is_client)
        });
        match lone.is_empty() {
            true => Ok(()),
            false => chunk.load(&self.peers, Some(&lone)).await,
        }
    }

    /// Returns those that [`SpanReader::operation`] and [`SpanReader::span`] read.
    pub fn of_single_spans(&self) -> Vec<Column> {
        let mut all = self.all();
        all.retain(|column| *column != Column::TreeIds && !self.peers.contains(column));
        all
    }

    /// Returns all columns that may be read, those of peers last.
    pub fn all(&self) -> Vec<Column> {
        let mut all = vec![NAME, Column::TraceState, self.service.clone()];
        all.extend(NUMBERS);
        all.extend(self.place.iter().chain(&self.peers).cloned());
        all
    }
}

/// It looks only at the traces that are asked for, and builds the tree of each once.
pub(super) struct SpanReader<'c> {
    shape: &'c Shape,
    /// Of `NUMBERS`.
    numbers: [Option<&'c Cells>; 5],
    names: Option<Texts<'c, Name>>,
    weights: Option<Texts<'c, f64>>,
    services: Option<Texts<'c, Name>>,
    places: [Option<Texts<'c, Name>>; 3],
    instances: Option<Texts<'c, Name>>,
    peers: PeerReader<'c>,
    messaging: MessagingMarks,
    /// The spans whose status code means overload.
    throttled: Bitmap,
    response_writers: Option<&'c Cells>,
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
        // A weight takes twice as much as a name, and a system is converted twice.
        let systems: usize = database_columns().iter().map(texts).sum();
        (names + systems + texts(&Column::TraceState)) * size_of::<Option<Name>>()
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
            instances: columns.place.get(PLACE_ATTRIBUTES.len()).and_then(names),
            peers: PeerReader::new(chunk),
            messaging: MessagingMarks::new(chunk),
            throttled: if columns.is_timeline {
                Bitmap::empty(chunk.shape().spans())
            } else {
                throttled(chunk)
            },
            response_writers: chunk.cells(&response_writer_column()),
            resource: None,
            tree: (!columns.is_timeline).then(Tree::default),
            masked: String::new(),
        }
    }

    /// Returns the service, the name and the kind of a span.
    #[inline]
    pub fn operation(&mut self, row: u32, recorder: &mut Recorder) -> (Name, Name, u8) {
        let [_, _, _, kinds, _] = self.numbers;
        (
            name_of(
                self.services.as_mut(),
                self.shape.resource_of_span[row as usize],
                recorder,
            )
            .unwrap_or_default(),
            self.operation_of(row, recorder),
            known_kind(kinds.map_or(0, |kinds| kinds.bits_of(row)) as i32) as u8,
        )
    }

    /// Returns a span without its peer and its place in the tree.
    #[inline]
    pub fn span(&mut self, row: u32, recorder: &mut Recorder) -> Span {
        let [_, columns @ ..] = self.numbers;
        let [start, duration, kind, status] =
            columns.map(|cells| cells.map_or(0, |cells| cells.bits_of(row)));
        let (service, place) = self.resource_of(row, recorder);
        Span {
            start,
            duration,
            service,
            name: self.operation_of(row, recorder),
            kind: known_kind(kind as i32) as u8,
            is_error: status == ERROR,
            is_throttled: self.throttled.contains(row),
            place,
            weight: self.weight_of(row),
            ..Span::default()
        }
    }

    /// Replaces `spans` by those of a trace, each once.
    pub fn read(&mut self, trace: u32, recorder: &mut Recorder, spans: &mut Vec<Span>) {
        let rows = self.shape.spans_of(trace);
        spans.clear();
        spans.resize(rows.len(), Span::default());
        let mut count = 0;
        let is_since_05 = recorder.dialect >= SummaryDialect::Release05;
        for row in rows {
            let TreeIds { id, parent_id } =
                TreeIds::of_bits(self.numbers[0].map_or(0, |cells| cells.bits_of(row)));
            let slot = spans.get_mut((id as usize).wrapping_sub(1));
            let Some(span) = slot.filter(|span| span.id == 0) else {
                continue;
            };
            count += 1;
            *span = Span {
                id: id.into(),
                parent: parent_id.checked_sub(1).map_or(Parent::Root, Parent::At),
                ..self.span(row, recorder)
            };
            if is_since_05 && span.kind != SERVER && self.tree.is_some() {
                self.messaging.mark(row, span);
            }
            match span.kind {
                CONSUMER if is_since_05 && self.tree.is_some() => {
                    span.peer = self.peers.peer(row, None, recorder).unwrap_or_default()
                }
                CLIENT | PRODUCER => self.read_peer(row, span, recorder),
                INTERNAL if recorder.opens_connection(span) => self.read_peer(row, span, recorder),
                INTERNAL
                    if span.is_error
                        && self.tree.is_some()
                        && recorder.dialect != SummaryDialect::Release03 =>
                {
                    span.writes_response = RESPONSE_WRITER_NAMES
                        .iter()
                        .any(|end| recorder.text(span.name).ends_with(end))
                        || self
                            .response_writers
                            .is_some_and(|cells| cells.get(row).0 != CellKind::Nil);
                }
                _ => {}
            }
        }
        spans.truncate(count);
        // A timeline has the attributes of these traces alone.
        if is_since_05
            && self.tree.is_none()
            && spans.iter().all(|span| span.kind == CLIENT)
            && self
                .shape
                .spans_of(trace)
                .any(|row| self.messaging.receives.contains(row))
        {
            spans.iter_mut().for_each(|span| span.is_receive = true);
        }
        recorder.adopt_orphaned_connects(spans);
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
        let mut place = self.places.each_mut().map(name);
        if let [.., pod] = &mut place
            && *pod == Name::default()
            && recorder.dialect >= SummaryDialect::Release05
            && let Some(instances) = &mut self.instances
        {
            *pod = instances
                .get(resource, |id| {
                    recorder.instance_name(&String::from_utf8_lossy(id))
                })
                .unwrap_or_default();
        }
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
    fn read_peer(&mut self, row: u32, span: &mut Span, recorder: &mut Recorder) {
        let is_timeline = self.tree.is_none();
        if is_timeline && span.parent != Parent::Root {
            return;
        }
        let database = self.peers.database(row, recorder);
        span.database = database.unwrap_or_default();
        if is_timeline {
            return;
        }
        span.peer = self.peers.peer(row, database, recorder).unwrap_or_default();
        if span.kind == PRODUCER && recorder.dialect >= SummaryDialect::Release05 {
            self.peers.name_destination_after_span(span, recorder);
        }
        if database.is_some() {
            span.scope = self
                .peers
                .scope_name(self.shape.scope_of_span[row as usize], recorder);
        }
    }

    #[inline]
    fn weight_of(&mut self, row: u32) -> f64 {
        let convert = |state: &[u8]| adjusted_count(state).unwrap_or(1.0);
        let weights = self.weights.as_mut();
        (weights.and_then(|weights| weights.get(row, convert))).unwrap_or(1.0)
    }
}
