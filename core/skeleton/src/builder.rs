//! Collects the spans of a trace from chunks.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;

use foldhash::fast::RandomState;
use vivace_columns::{Bitmap, CellKind, Cells, Chunk, Column, Level, elements_of};
use vivace_model::View;
use vivace_traceql::{AllowedAttribute, Field, Intrinsic, Scope};

use crate::key::SpanKey;
use crate::llm::{INPUT_TOKENS, MODEL, OUTPUT_TOKENS, tokens};
use crate::skeleton::{Span, StoredUsage};
use crate::texts::Interner;

const SERVICE: &str = "service.name";

const INTRINSICS: [Column; 7] = [
    Column::Intrinsic(Intrinsic::SpanId),
    Column::Intrinsic(Intrinsic::ParentId),
    Column::SpanStart,
    Column::Intrinsic(Intrinsic::Duration),
    Column::Intrinsic(Intrinsic::Kind),
    Column::Intrinsic(Intrinsic::Status),
    Column::Intrinsic(Intrinsic::Name),
];

/// Where some spans are, and what the reader may see of them.
#[derive(Clone, Copy, Default)]
pub struct Origin<'o> {
    /// The caller's number for what has the spans. Rows return it.
    pub place: u16,
    /// Spans before sampling, or of another backend: a stored copy goes first.
    pub is_secondary: bool,
    /// The spans of the chunk that the reader may see. None: all.
    pub visible: Option<&'o Bitmap>,
    /// The other spans are added as outlines with only these attributes. None: they are left out.
    pub outlines: Option<&'o [AllowedAttribute]>,
    /// The batch of the chunk. Only there can spans without a start be told apart.
    pub batch: Option<&'o View<'o>>,
}

#[derive(Default)]
pub struct SkeletonBuilder {
    pub(crate) spans: Vec<Span>,
    pub(crate) usages: Vec<StoredUsage>,
    pub(crate) texts: Interner,
    /// The first span of the current tenant, and whether any of its spans is visible.
    tenant: (usize, bool),
}

/// A column of attributes that has values, and whether outlines have them.
struct Attribute<'c> {
    cells: &'c Cells,
    is_allowed: bool,
}

/// The numbers of a chunk's strings among the texts, by column.
type Known = HashMap<(*const Cells, u64), u32, RandomState>;

impl SkeletonBuilder {
    /// What [`SkeletonBuilder::add`] needs of a chunk.
    pub fn columns() -> &'static [Column] {
        static COLUMNS: LazyLock<Vec<Column>> = LazyLock::new(|| {
            let keys = [MODEL, INPUT_TOKENS, OUTPUT_TOKENS].concat().into_iter();
            let of_spans = keys.map(|key| Column::Attribute(Level::Span, key.into()));
            let service = Column::Attribute(Level::Resource, SERVICE.into());
            INTRINSICS
                .into_iter()
                .chain([service])
                .chain(of_spans)
                .collect()
        });
        &COLUMNS
    }

    /// Whether a chunk with loaded columns can be added only together with its batch.
    pub fn needs_batch(chunk: &dyn Chunk) -> bool {
        let starts = chunk.cells(&Column::SpanStart);
        starts.is_some_and(|starts| starts.bits.contains(&0))
    }

    /// Adds some spans of a chunk whose [columns](SkeletonBuilder::columns) are loaded.
    pub fn add(&mut self, chunk: &dyn Chunk, spans: Range<u32>, origin: Origin<'_>) {
        let [ids, parents, starts, durations, kinds, statuses, names] =
            INTRINSICS.map(|column| chunk.cells(&column));
        let attributes = |level, scope, keys: &[&str]| {
            let of_key = |&key: &&str| {
                let cells = chunk.cells(&Column::Attribute(level, key.into()))?;
                let mut allowed = origin.outlines.unwrap_or_default().iter();
                let is_allowed = allowed.any(|one| *one.field() == Field::attribute(scope, key));
                (!cells.is_empty()).then_some(Attribute { cells, is_allowed })
            };
            keys.iter().filter_map(of_key).collect::<Vec<_>>()
        };
        let services = attributes(Level::Resource, Scope::Resource, &[SERVICE]);
        let [models, inputs, outputs] = [MODEL, INPUT_TOKENS, OUTPUT_TOKENS]
            .map(|keys| attributes(Level::Span, Scope::Span, keys));
        let (shape, mut known) = (chunk.shape(), Known::default());
        for span in spans {
            let is_visible = origin.visible.is_none_or(|visible| visible.contains(span));
            if !is_visible && origin.outlines.is_none() {
                continue;
            }
            self.tenant.1 |= is_visible;
            let bits = |cells: Option<&Cells>| cells.map_or(0, |cells| cells.bits_of(span));
            let key = match (bits(starts), origin.batch) {
                // The contents of a hidden span must not show in its key.
                (0, Some(batch)) if is_visible => SpanKey::of_row(batch, span as usize),
                (start, _) => SpanKey::new(bits(ids), bits(kinds) as i32, start, bits(durations)),
            };
            let mut text = |cells: &Cells, owner| self.text(cells, owner, &mut known);
            let name = names.and_then(|names| text(names, span));
            let resource = shape.resource_of_span[span as usize];
            let service = shown(&services, is_visible).find_map(|cells| text(cells, resource));
            let model = shown(&models, is_visible).find_map(|cells| text(cells, span));
            let input = shown(&inputs, is_visible).find_map(|cells| tokens(cells, span));
            let output = shown(&outputs, is_visible).find_map(|cells| tokens(cells, span));
            let mut usage = 0;
            if model.is_some() || input.is_some() || output.is_some() {
                self.usages.push(StoredUsage {
                    model: model.unwrap_or(0),
                    tokens: [input.unwrap_or(0), output.unwrap_or(0)],
                });
                usage = self.usages.len() as u32;
            }
            let rank = u8::from(origin.is_secondary) + 2 * u8::from(!is_visible);
            self.spans.push(Span {
                start: key.start,
                id: key.id,
                rest: key.rest,
                parent_id: bits(parents),
                name: name.unwrap_or(0),
                service: service.unwrap_or(0),
                usage,
                place: origin.place,
                kind: key.kind,
                rank_and_status: rank << 2 | (bits(statuses) as u8 & 3),
            });
        }
    }

    /// None: the value is no text, or is empty. Of several values, the first counts.
    fn text(&mut self, cells: &Cells, owner: u32, known: &mut Known) -> Option<u32> {
        let (kind, bits) = match cells.get(owner) {
            (kind, bits) if kind.is_array() => elements_of(kind, cells.array(bits)).next()?,
            scalar => scalar,
        };
        if kind != CellKind::String {
            return None;
        }
        let number = known.entry((std::ptr::from_ref(cells), bits));
        let number = *number.or_insert_with(|| self.texts.intern(cells.strings.get(bits)));
        (number != 0).then_some(number)
    }

    /// Call it after the spans of each tenant: outlines are shown only if one of its spans is visible.
    pub fn end_tenant(&mut self) {
        if let (first, false) = self.tenant {
            self.spans.truncate(first);
        }
        self.tenant = (self.spans.len(), false);
    }

    /// Duplicates included.
    pub fn span_count(&self) -> usize {
        self.spans.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.spans.capacity() * size_of::<Span>()
            + self.usages.capacity() * size_of::<StoredUsage>()
            + self.texts.memory_bytes()
    }
}

fn shown<'a>(all: &'a [Attribute<'a>], is_visible: bool) -> impl Iterator<Item = &'a Cells> {
    let shown = all.iter().filter(move |one| is_visible || one.is_allowed);
    shown.map(|one| one.cells)
}
