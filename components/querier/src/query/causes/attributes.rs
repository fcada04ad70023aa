//! Reads the attributes of a sample of affected traces, and of others of their kind.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use vivace_causes::limits::PROFILES;
use vivace_causes::{Profile, SummaryDialect, ValueScope, sample_order};
use vivace_columns::{
    Bitmap, CellKind, Cells, Chunk, Column, Level, LoadError, NO_PARENT, Strings, elements_of,
};
use vivace_engine::traces_of;
use vivace_query_metrics::adjusted_count;
use vivace_sampling::POLICY_ATTRIBUTE;
use vivace_semconv::error::SpanError;
use vivace_semconv::keys::{
    DATABASE_STATEMENT, ERROR_MESSAGE, ERROR_TYPE, EXCEPTION_EVENT, OPENTRACING_ERROR_EVENT, URL,
};
use vivace_semconv::kind::{CLIENT, CONSUMER, SERVER};
use vivace_semconv::url_without_secrets;
use vivace_shards::breathe;
use vivace_traceql::Intrinsic;

use super::{Extent, Summarizing, matching};
use crate::query::walk::VisitError;

pub(super) const LEVELS: [Level; 2] = [Level::Span, Level::Resource];
const ID: Column = Column::Intrinsic(Intrinsic::SpanId);
const KIND: Column = Column::Intrinsic(Intrinsic::Kind);
const NAME: Column = Column::Intrinsic(Intrinsic::Name);
const STATUS_MESSAGE: Column = Column::Intrinsic(Intrinsic::StatusMessage);
/// Ancestors of a span that are followed, and the server and consumer spans among them that are read beside the root.
const DEPTH: usize = 256;
const REQUESTS_ABOVE: usize = 3;

fn service_column() -> Column {
    Column::Attribute(Level::Resource, "service.name".into())
}

fn event_column(key: &str) -> Column {
    Column::Attribute(Level::Event, key.into())
}

/// Returns the columns that are read beside the tables of [`LEVELS`].
pub(super) fn columns() -> Vec<Column> {
    let mut all = vec![
        ID,
        KIND,
        NAME,
        STATUS_MESSAGE,
        service_column(),
        Column::ParentRow,
        Column::TraceState,
    ];
    let keys = EXCEPTION_EVENT.into_iter().chain(OPENTRACING_ERROR_EVENT);
    all.extend(keys.map(event_column));
    all
}

/// A trace whose profile a comparison wants.
struct Pick {
    comparison: usize,
    order: u64,
    is_affected: bool,
    /// The rows of one matching span, of the requests above it, and of the root.
    path: Vec<u32>,
}

fn path(chunk: &dyn Chunk, trace: u32, matched: &Bitmap) -> Option<Vec<u32>> {
    let (ids, kinds, parents) = (
        chunk.cells(&ID)?,
        chunk.cells(&KIND)?,
        chunk.cells(&Column::ParentRow)?,
    );
    let rows = chunk
        .shape()
        .spans_of(trace)
        .filter(|row| matched.contains(*row));
    // Any of them, but the same wherever the trace is stored.
    let first = rows.min_by_key(|row| (ids.bits_of(*row), kinds.bits_of(*row)))?;
    let parent =
        |row: &u32| Some(parents.bits_of(*row) as u32).filter(|parent| *parent != NO_PARENT);
    let above = std::iter::successors(parent(&first), parent).take(DEPTH);
    let requests = above
        .clone()
        .filter(|row| matches!(kinds.bits_of(*row) as u8, SERVER | CONSUMER));
    let mut path = Vec::from_iter(
        [first]
            .into_iter()
            .chain(requests.take(REQUESTS_ABOVE))
            .chain(above.last()),
    );
    path.dedup();
    Some(path)
}

/// Loads all attributes of some spans and of their resources. Returns those that have a column of their own.
async fn load(chunk: &mut dyn Chunk, spans: &Bitmap) -> Result<Vec<Column>, LoadError> {
    let named = LEVELS.into_iter().flat_map(|level| chunk.named(level));
    let named = Vec::from_iter(named.flat_map(|field| Column::of_field(&field)));
    let traces = traces_of(chunk.shape(), spans);
    chunk.load_events().await?;
    chunk
        .load(&[columns(), named.clone()].concat(), Some(&traces))
        .await?;
    for level in LEVELS {
        chunk.load_selected_table(level, spans).await?;
    }
    Ok(named)
}

/// Gets a key, the text of a value, and whether that is a string.
type Sink<'s> = &'s mut dyn FnMut(&[u8], &[u8], bool);

struct ProfileReader<'c> {
    chunk: &'c dyn Chunk,
    named: Vec<(&'c str, &'c Cells)>,
    number: String,
    service: Column,
}

impl<'c> ProfileReader<'c> {
    fn new(chunk: &'c dyn Chunk, named: &'c [Column]) -> Self {
        let named = named.iter().filter_map(|column| match column {
            Column::Attribute(_, key) => Some((&**key, chunk.cells(column)?)),
            _ => None,
        });
        Self {
            chunk,
            named: named.collect(),
            number: String::new(),
            service: service_column(),
        }
    }

    /// Passes on each string, integer and boolean of an owner, also those in arrays.
    fn attributes(&mut self, level: Level, owner: u32, sink: Sink<'_>) {
        let mut pass = |key: &[u8],
                        (kind, bits): (CellKind, u64),
                        array: &[u64],
                        strings: &Strings| {
            for (kind, bits) in elements_of(kind, array).chain([(kind, bits)]) {
                match kind {
                    CellKind::String => sink(key, strings.get(bits), true),
                    CellKind::Bool => sink(key, if bits == 0 { b"false" } else { b"true" }, false),
                    // TraceQL has no literal for the least one.
                    CellKind::Int if bits.cast_signed() != i64::MIN => {
                        self.number.clear();
                        let _ = write!(self.number, "{}", bits.cast_signed());
                        sink(key, self.number.as_bytes(), false);
                    }
                    _ => {}
                }
            }
        };
        for (key, cells) in self.named.iter().filter(|(_, cells)| cells.level == level) {
            let cell = cells.get(owner);
            pass(key.as_bytes(), cell, cells.array(cell.1), &cells.strings);
        }
        let Some(table) = self.chunk.table(level) else {
            return;
        };
        for at in table.owners.partition_point(|other| *other < owner)
            ..table.owners.partition_point(|other| *other <= owner)
        {
            let bits = table.bits[at];
            pass(
                table.key_strings.get(table.keys[at].into()),
                (table.kinds[at], bits),
                table.array(bits),
                &table.strings,
            );
        }
    }

    fn text(&self, column: &Column, owner: u32) -> Option<&'c [u8]> {
        let cells = self.chunk.cells(column)?;
        let (CellKind::String, bits) = cells.get(owner) else {
            return None;
        };
        Some(cells.strings.get(bits)).filter(|text| !text.is_empty())
    }

    /// Returns the type of a span's error, and the first line of its message. Without a type, the status message follows. That alone
    /// is no exception.
    fn exception(&mut self, row: u32) -> Option<String> {
        let string = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
        let mut attributes = BTreeMap::new();
        self.attributes(Level::Span, row, &mut |key, text, _| {
            let mut known = ERROR_TYPE.into_iter().chain(ERROR_MESSAGE);
            let known = known.find(|known| known.as_bytes() == key);
            attributes.extend(known.map(|key| (key, string(text))));
        });
        let reader = &*self;
        let events = self
            .chunk
            .events()
            .into_iter()
            .flat_map(|all| all.of_span(row));
        let events = Vec::from_iter(
            events.map(|event| move |key: &str| reader.text(&event_column(key), event).map(string)),
        );
        let status = string(self.text(&STATUS_MESSAGE, row).unwrap_or_default());
        let error = SpanError::of(&status, |key| attributes.get(key).cloned(), &events);
        let [message, first_line] =
            [&error.message, &status].map(|text| text.lines().next().unwrap_or_default());
        match (&*error.type_name, message) {
            ("", _) if error.message == status && events.is_empty() => None,
            ("", _) if !message.contains(first_line) => Some(format!("{message}: {first_line}")),
            ("", text) | (text, "") => Some(text.to_owned()),
            (type_name, _) => Some(format!("{type_name}: {message}")),
        }
    }

    fn read(&mut self, pick: &Pick, dialect: SummaryDialect) -> Profile {
        let is_since_05 = dialect >= SummaryDialect::Release05;
        let is_client = self
            .chunk
            .cells(&KIND)
            .is_some_and(|kinds| kinds.bits_of(pick.path[0]) == u64::from(CLIENT));
        let mut url = None;
        let (own, mut statement) = (pick.path[0], Vec::new());
        let weight = self
            .text(&Column::TraceState, own)
            .and_then(adjusted_count)
            .unwrap_or(1.0);
        let mut profile = Profile::new(pick.order, pick.is_affected, weight);
        for &row in &pick.path {
            if let Some(name) = self.text(&NAME, row) {
                profile.add(ValueScope::Name, b"", name, true);
            }
            self.attributes(Level::Span, row, &mut |key, text, is_string| {
                // It tells why the sampler has kept the trace.
                if key != POLICY_ATTRIBUTE.as_bytes() {
                    profile.add(ValueScope::Span, key, text, is_string);
                }
                if pick.is_affected
                    && row == own
                    && *text > *statement
                    && DATABASE_STATEMENT
                        .iter()
                        .any(|known| known.as_bytes() == key)
                {
                    statement = text.to_vec();
                }
                if pick.is_affected
                    && is_since_05
                    && is_client
                    && row == own
                    && URL.iter().any(|known| known.as_bytes() == key)
                {
                    url = url
                        .take()
                        .max(url_without_secrets(&String::from_utf8_lossy(text)));
                }
            });
        }
        for row in [own, pick.path[pick.path.len() - 1]] {
            let resource = self.chunk.shape().resource_of_span[row as usize];
            let service = self
                .text(&self.service, resource)
                .filter(|_| is_since_05)
                .unwrap_or_default();
            self.attributes(Level::Resource, resource, &mut |key, text, is_string| {
                profile.add_of_resource(service, key, text, is_string)
            });
        }
        if pick.is_affected {
            profile.describe(
                &url.filter(|_| statement.is_empty())
                    .unwrap_or_else(|| String::from_utf8_lossy(&statement).into()),
                &self.exception(own).unwrap_or_default(),
            );
        }
        profile
    }
}

impl Summarizing<'_> {
    async fn pick(
        &mut self,
        chunk: &mut dyn Chunk,
        traces: &Bitmap,
        extents: &[Extent],
    ) -> Result<Vec<Pick>, VisitError> {
        let mut picks = Vec::new();
        for (comparison, [all, affected]) in self.plan.comparisons.iter().enumerate() {
            let (all, mut affected) = (
                matching(all, chunk, traces).await?,
                matching(affected, chunk, traces).await?,
            );
            let mut sides = [&all, &affected].map(|spans| traces_of(chunk.shape(), spans));
            let [others, own] = &mut sides;
            others.and(traces);
            own.and(others);
            others.subtract(own);
            // Both sides are read from spans of the same kind.
            affected.and(&all);
            for (side, matched) in sides.iter().enumerate() {
                let is_affected = side == 1;
                let profiles = self.recorder.profiles(comparison);
                let ordered = matched
                    .iter()
                    .map(|trace| (sample_order(extents[trace as usize].id), trace));
                let mut wanted = Vec::from_iter(
                    ordered.filter(|(order, _)| profiles.wants(*order, is_affected)),
                );
                wanted.sort_unstable();
                wanted.truncate(PROFILES[side]);
                if !wanted.is_empty() {
                    chunk
                        .load(&[ID, KIND, Column::ParentRow], None)
                        .await
                        .map_err(VisitError::load)?;
                }
                picks.extend(wanted.into_iter().filter_map(|(order, trace)| {
                    Some(Pick {
                        comparison,
                        order,
                        is_affected,
                        path: path(chunk, trace, &affected).or_else(|| path(chunk, trace, &all))?,
                    })
                }));
            }
        }
        Ok(picks)
    }

    pub(super) async fn record_attributes(
        &mut self,
        chunk: &mut dyn Chunk,
        traces: &Bitmap,
        extents: &[Extent],
    ) -> Result<(), VisitError> {
        let picks = self.pick(chunk, traces, extents).await?;
        if picks.is_empty() {
            return Ok(());
        }
        let mut spans = Bitmap::empty(chunk.shape().spans());
        picks
            .iter()
            .flat_map(|pick| &pick.path)
            .for_each(|row| spans.insert(*row));
        let named = load(chunk, &spans).await.map_err(VisitError::load)?;
        let mut reader = ProfileReader::new(&*chunk, &named);
        for some in picks.chunks(32) {
            for pick in some {
                self.recorder
                    .profiles(pick.comparison)
                    .add(reader.read(pick, self.plan.question.dialect));
            }
            self.charge(0)?;
            breathe().await;
        }
        Ok(())
    }
}
