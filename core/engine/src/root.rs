//! What answers call a trace after.

use vivace_columns::{Bitmap, CellKind, Cells, Chunk, Column, Level, elements_of};
use vivace_model::Identity;
use vivace_traceql::Intrinsic;

use crate::error::EngineError;

/// The service of a root span whose resource does not name one, as OpenTelemetry's clients call it.
const UNKNOWN_SERVICE: &str = "unknown_service";

/// Service and name of a trace's root span. Both are empty where no root span is there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RootNames {
    pub service: Box<str>,
    pub name: Box<str>,
}

fn text(cells: Option<&Cells>, owner: u32) -> Box<str> {
    let Some(cells) = cells else {
        return Box::default();
    };
    let (kind, bits) = cells.get(owner);
    let value = match kind {
        CellKind::Several => elements_of(kind, cells.array(bits)).next(),
        kind => Some((kind, bits)),
    };
    match value {
        Some((CellKind::String, bits)) => String::from_utf8_lossy(cells.strings.get(bits)).into(),
        _ => Box::default(),
    }
}

/// The names of some traces, in their order.
pub async fn root_names(
    chunk: &mut dyn Chunk,
    traces: &[u32],
) -> Result<Vec<RootNames>, EngineError> {
    let columns = [Intrinsic::TraceRootService, Intrinsic::TraceRootName].map(Column::Intrinsic);
    let mut keep = Bitmap::empty(chunk.shape().traces());
    traces.iter().for_each(|trace| keep.insert(*trace));
    let loaded = chunk.load_picked(&columns, &keep).await;
    loaded.map_err(EngineError::Load)?;
    let [services, names] = columns.each_ref().map(|column| chunk.cells(column));
    let stored = traces.iter().map(|&trace| RootNames {
        service: text(services, trace),
        name: text(names, trace),
    });
    let mut all: Vec<RootNames> = stored.collect();
    let is_unnamed = |names: &RootNames| names.service.is_empty() && names.name.is_empty();
    let mut unnamed = Bitmap::empty(keep.len());
    for (&trace, _) in traces.iter().zip(&all).filter(|(_, one)| is_unnamed(one)) {
        unnamed.insert(trace);
    }
    if !unnamed.is_empty() {
        let spans = Spans::load(chunk, &unnamed).await?;
        for (&trace, names) in traces.iter().zip(&mut all) {
            if unnamed.contains(trace) {
                *names = spans.root_of(chunk, trace);
            }
        }
    }
    for names in &mut all {
        if names.service.is_empty() && !names.name.is_empty() {
            names.service = UNKNOWN_SERVICE.into();
        }
    }
    Ok(all)
}

/// Columns that tell the root of a trace of which no name is stored: it may have none, or name itself as its parent, which not every writer
/// of blocks takes for a root.
struct Spans([Column; 7]);

impl Spans {
    async fn load(chunk: &mut dyn Chunk, traces: &Bitmap) -> Result<Self, EngineError> {
        let columns = [
            Column::Intrinsic(Intrinsic::SpanId),
            Column::Intrinsic(Intrinsic::ParentId),
            Column::SpanStart,
            Column::Intrinsic(Intrinsic::Duration),
            Column::Intrinsic(Intrinsic::Kind),
            Column::Intrinsic(Intrinsic::Name),
            Column::Attribute(Level::Resource, "service.name".into()),
        ];
        let loaded = chunk.load_picked(&columns, traces).await;
        loaded.map_err(EngineError::Load)?;
        Ok(Self(columns))
    }

    fn root_of(&self, chunk: &dyn Chunk, trace: u32) -> RootNames {
        let [ids, parents, starts, durations, kinds, names, services] =
            self.0.each_ref().map(|column| chunk.cells(column));
        let number = |cells: Option<&Cells>, span| cells.map_or(0, |cells| cells.get(span).1);
        let spans = chunk.shape().spans_of(trace);
        let id_and_kind = |span| (number(ids, span), number(kinds, span));
        let mut all: Vec<(u64, u64)> = spans.clone().map(id_and_kind).collect();
        all.sort_unstable();
        all.dedup();
        let is_alone = |id: u64| {
            let first = all.partition_point(|other| other.0 < id);
            all.get(first + 1).is_none_or(|other| other.0 != id)
        };
        let is_root = |span: &u32| match (number(parents, *span), number(ids, *span)) {
            // One with a name would have been stored, unless a link says that it is a child.
            (0, _) => text(names, *span).is_empty(),
            (parent, id) => parent == id && is_alone(id),
        };
        let order = |span: &u32| {
            let (id, kind) = id_and_kind(*span);
            let times = (number(starts, *span), number(durations, *span));
            Identity::new(id, kind as i32, times, || 0).root_order()
        };
        let Some(root) = spans.filter(is_root).min_by_key(order) else {
            return RootNames::default();
        };
        let resource = chunk.shape().resource_of_span.get(root as usize);
        let service = resource.map_or_else(Default::default, |&resource| text(services, resource));
        RootNames {
            service: match service.is_empty() {
                true => UNKNOWN_SERVICE.into(),
                false => service,
            },
            name: text(names, root),
        }
    }
}
