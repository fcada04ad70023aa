//! Reads the spans of a chunk as `vivace_causes` takes them.

use vivace_causes::{Name, PLACE_ATTRIBUTES, Parent, Place, Recorder, Span};
use vivace_columns::{
    Bitmap, CellKind, Cells, Chunk, Column, Level, Shape, elements_of, known_kind,
};
use vivace_query_metrics::adjusted_count;
use vivace_sampling::operations::mask_ids;
use vivace_shards::breathe;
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
const NUMBERS: [Column; 9] = [
    Column::Intrinsic(Intrinsic::SpanId),
    Column::Intrinsic(Intrinsic::ParentId),
    Column::ParentRow,
    Column::SpanStart,
    Column::Intrinsic(Intrinsic::Duration),
    Column::Intrinsic(Intrinsic::SelfTime),
    Column::Intrinsic(Intrinsic::CriticalTime),
    Column::Intrinsic(Intrinsic::Kind),
    Column::Intrinsic(Intrinsic::Status),
];
/// OTLP's status code.
const ERROR: u64 = 2;

/// The attributes that are read.
pub(super) struct SpanColumns {
    service: Column,
    place: [Column; 3],
    peers: [Column; 10],
}

impl SpanColumns {
    pub fn new() -> Self {
        let of_resource = |key: &str| Column::Attribute(Level::Resource, key.into());
        Self {
            service: of_resource("service.name"),
            place: PLACE_ATTRIBUTES.map(of_resource),
            peers: PEER_ATTRIBUTES.map(|key| Column::Attribute(Level::Span, key.into())),
        }
    }

    pub fn all(&self) -> Vec<Column> {
        let mut all = vec![NAME, Column::TraceState, self.service.clone()];
        all.extend(NUMBERS);
        all.extend(self.place.iter().chain(&self.peers).cloned());
        all
    }
}

/// What follows from the texts of a span.
#[derive(Clone, Copy)]
struct Texts {
    name: Name,
    peer: Name,
    weight: f64,
}

pub(super) struct SpanReader<'c> {
    shape: &'c Shape,
    /// Of `NUMBERS`.
    numbers: [Option<&'c Cells>; 9],
    /// The service and the place of each resource.
    resources: Vec<(Name, Place)>,
    texts: Vec<Texts>,
}

/// Calls `put` for each of some owners that has a text which is not empty. Each text of a dictionary is converted once.
async fn each_text<T: Copy>(
    cells: Option<&Cells>,
    owners: &Bitmap,
    mut convert: impl FnMut(&[u8]) -> T,
    mut put: impl FnMut(usize, T),
) {
    const CELLS_PER_BREATH: usize = 4096;
    let Some(cells) = cells.filter(|cells| !cells.is_empty()) else {
        return;
    };
    let mut converted: Vec<Option<T>> = vec![None; cells.strings.len()];
    for (cell, &bits) in cells.bits.iter().enumerate() {
        if cell % CELLS_PER_BREATH == CELLS_PER_BREATH - 1 {
            breathe().await;
        }
        let owner = cells.owner(cell);
        if owner >= owners.len() || !owners.contains(owner) {
            continue;
        }
        let first = match cells.kind(cell) {
            kind @ CellKind::Several => elements_of(kind, cells.array(bits)).next(),
            kind => Some((kind, bits)),
        };
        let Some((CellKind::String, number)) = first else {
            continue;
        };
        let Some(known) = converted.get_mut(number as usize) else {
            continue;
        };
        if known.is_none() {
            let text = cells.strings.get(number);
            *known = (!text.is_empty()).then(|| convert(text));
        }
        if let Some(value) = *known {
            put(owner as usize, value);
        }
    }
}

impl<'c> SpanReader<'c> {
    /// With the texts that are converted meanwhile.
    pub fn memory_bytes(shape: &Shape) -> usize {
        shape.spans() as usize * 2 * size_of::<Texts>()
            + shape.resources as usize * size_of::<(Name, Place)>()
    }

    /// The columns must be loaded for `traces`.
    pub async fn new(
        columns: &SpanColumns,
        chunk: &'c dyn Chunk,
        traces: &Bitmap,
        recorder: &mut Recorder,
    ) -> Self {
        let shape = chunk.shape();
        let spans = shape.spans_of_all(traces);
        let blank = Texts {
            name: Name::default(),
            peer: Name::default(),
            weight: 1.0,
        };
        let mut texts = vec![blank; shape.spans() as usize];
        let mut masked = String::new();
        let operation = |text: &[u8]| {
            mask_ids(&String::from_utf8_lossy(text), &mut masked);
            recorder.name(&masked)
        };
        each_text(chunk.cells(&NAME), &spans, operation, |at, name| {
            texts[at].name = name
        })
        .await;
        let states = chunk.cells(&Column::TraceState);
        let weight = |state: &[u8]| adjusted_count(state).unwrap_or(1.0);
        each_text(states, &spans, weight, |at, weight| {
            texts[at].weight = weight
        })
        .await;

        let mut name = |text: &[u8]| recorder.name(&String::from_utf8_lossy(text));
        for column in columns.peers.iter().rev() {
            each_text(chunk.cells(column), &spans, &mut name, |at, peer| {
                texts[at].peer = peer
            })
            .await;
        }
        let mut resources = vec![<(Name, Place)>::default(); shape.resources as usize];
        let mut used = Bitmap::empty(shape.resources);
        for span in spans.iter() {
            used.insert(shape.resource_of_span[span as usize]);
        }
        let services = chunk.cells(&columns.service);
        each_text(services, &used, &mut name, |at, service| {
            resources[at].0 = service
        })
        .await;
        for (number, column) in columns.place.iter().enumerate() {
            let put = |at: usize, value| resources[at].1[number] = value;
            each_text(chunk.cells(column), &used, &mut name, put).await;
        }
        Self {
            shape,
            numbers: NUMBERS.map(|column| chunk.cells(&column)),
            resources,
            texts,
        }
    }

    /// Replaces `spans` by those of a trace.
    pub fn read(&self, trace: u32, spans: &mut Vec<Span>) {
        let rows = self.shape.spans_of(trace);
        let within = u64::from(rows.start)..u64::from(rows.end);
        spans.clear();
        spans.extend(rows.map(|row| {
            let mut numbers = [0; 9];
            for (number, cells) in numbers.iter_mut().zip(&self.numbers) {
                *number = cells.map_or(0, |cells| cells.bits_of(row));
            }
            let [
                id,
                parent_id,
                parent,
                start,
                duration,
                self_time,
                critical_time,
                kind,
                status,
            ] = numbers;
            let resource = self.shape.resource_of_span[row as usize];
            let (service, place) = self.resources[resource as usize];
            let Texts { name, peer, weight } = self.texts[row as usize];
            Span {
                id,
                parent: if within.contains(&parent) {
                    Parent::At((parent - within.start) as u32)
                } else if parent_id == 0 || parent_id == id {
                    Parent::Root
                } else {
                    Parent::Missing
                },
                start,
                duration,
                self_time,
                critical_time,
                service,
                name,
                kind: known_kind(kind as i32) as u8,
                is_error: status == ERROR,
                peer,
                place,
                weight,
            }
        }));
    }
}
