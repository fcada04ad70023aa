//! Trace by ID for a restricted reader: fragments are built again without what is hidden, before anything else looks at them.

use vivace_columns::BatchChunk;
use vivace_model::{
    AttributesView, BatchFull, Owner, SpanBatchBuilder, SpanRow, SpanView, StringId, Value,
    ValueView,
};
use vivace_protocol::internal::{Mask, RedactionMode, Restriction};
use vivace_protocol::trace::Fragment;
use vivace_shards::breathe;
use vivace_shards::memory::{Charge, Kind, charge};
use vivace_traceql::{AllowedAttribute, Field, Intrinsic, Scope};

use crate::source::TraceSourceError;

/// The attribute that marks the outline of a hidden span.
const REDACTED: &str = "access.redacted";

/// Spans that are copied between two pauses.
const SPANS_PER_BREATH: usize = 512;

/// Takes the fragments of one trace of one tenant, and gives back what the reader may see.
pub(crate) struct Redactor<'r> {
    restriction: &'r Restriction,
    mask: Mask,
    has_visible: bool,
    outlines: Vec<Fragment>,
    /// Of the fragments that were built since the outlines were taken.
    memory: Charge,
}

impl<'r> Redactor<'r> {
    pub fn new(restriction: &'r Restriction) -> Result<Self, TraceSourceError> {
        Ok(Self {
            restriction,
            mask: Mask::new(restriction).map_err(failed)?,
            has_visible: false,
            outlines: Vec::new(),
            memory: charge(0, Kind::Lookup),
        })
    }

    /// The visible spans, in batches that have nothing else.
    pub async fn visible(
        &mut self,
        stored: Vec<Fragment>,
    ) -> Result<Vec<Fragment>, TraceSourceError> {
        let (mut visible, mut builder) = (Vec::new(), SpanBatchBuilder::new());
        for Fragment { batch, rows } in stored {
            let mut chunk = BatchChunk::new(&batch, breathe);
            let shown = self.mask.visible(&mut chunk, breathe).await;
            let shown = shown.map_err(failed)?;
            let (shown, hidden): (Vec<usize>, Vec<usize>) =
                rows.partition(|row| shown.contains(*row as u32));
            let view = batch.view();
            for rows in shown.chunks(SPANS_PER_BREATH) {
                let rows = rows.iter().map(|&row| row..row + 1);
                builder.append_row_ranges(&view, rows).map_err(failed)?;
                breathe().await;
            }
            visible.extend(self.finish(&mut builder)?);
            if self.restriction.mode == RedactionMode::Attributes {
                let allowed = &self.restriction.allowed_attributes;
                for row in hidden {
                    outline(&view.span(row), allowed, &mut builder).map_err(failed)?;
                    breathe().await;
                }
                let outlines = self.finish(&mut builder)?;
                self.outlines.extend(outlines);
            }
            breathe().await;
        }
        self.has_visible |= !visible.is_empty();
        Ok(visible)
    }

    /// What the mode shows of the hidden spans so far. Whoever keeps these or the visible ones has to charge them from now on.
    pub fn take_outlines(&mut self) -> Vec<Fragment> {
        self.memory.shrink_to(0);
        std::mem::take(&mut self.outlines)
    }

    /// Outlines are shown only if the trace has a visible span.
    pub fn has_visible(&self) -> bool {
        self.has_visible
    }

    fn finish(
        &mut self,
        builder: &mut SpanBatchBuilder,
    ) -> Result<Option<Fragment>, TraceSourceError> {
        let rows = 0..builder.span_count();
        let Some(batch) = builder.finish() else {
            return Ok(None);
        };
        let charged = self.memory.try_grow(batch.as_bytes().len() as u64);
        charged.map_err(vivace_messages::no_memory_for_trace)?;
        Ok(Some(Fragment { batch, rows }))
    }
}

fn failed(error: impl std::fmt::Display) -> TraceSourceError {
    TraceSourceError::Failed(format!("failed to apply the label policy: {error}"))
}

/// Adds what is left of a hidden span.
fn outline(
    span: &SpanView<'_>,
    allowed: &[AllowedAttribute],
    builder: &mut SpanBatchBuilder,
) -> Result<(), BatchFull> {
    let is_allowed = |field: Field| allowed.iter().any(|one| *one.field() == field);
    let copy = |builder: &mut SpanBatchBuilder, owner, scope, all: AttributesView<'_>| {
        for (key, value) in all.filter(|_| !allowed.is_empty()) {
            if is_allowed(Field::attribute(scope, key)) {
                let (key, value) = (builder.intern(key), copied(value, builder));
                builder.attribute(owner, key, value);
            }
        }
    };
    let empty = StringId::default();
    let of_resource = span.resource().attributes();
    copy(builder, Owner::Resource, Scope::Resource, of_resource);
    let resource = builder.resource(0, empty, &[])?;
    let scope = builder.scope(empty, empty, 0, empty)?;
    copy(builder, Owner::Span, Scope::Span, span.attributes());
    let marker = builder.intern(REDACTED);
    builder.attribute(Owner::Span, marker, Value::bool(true));
    let status_message = match is_allowed(Field::Intrinsic(Intrinsic::StatusMessage)) {
        true => builder.intern(span.status_message()),
        false => empty,
    };
    let name = builder.intern(span.name());
    builder.end_span(SpanRow {
        trace_id: span.trace_id(),
        span_id: span.span_id(),
        parent_span_id: span.parent_span_id(),
        name,
        kind: span.kind(),
        start_unix_nano: span.start_unix_nano(),
        end_unix_nano: span.end_unix_nano(),
        status_code: span.status_code(),
        status_message,
        trace_state: empty,
        flags: 0,
        dropped_attributes_count: 0,
        dropped_events_count: 0,
        dropped_links_count: 0,
        resource,
        scope,
    })
}

/// Recurses as deep as the value, which its batch bounds.
fn copied(value: ValueView<'_>, builder: &mut SpanBatchBuilder) -> Value {
    match value {
        ValueView::Empty => Value::EMPTY,
        ValueView::String(text) => Value::string(builder.intern(text)),
        ValueView::Bool(value) => Value::bool(value),
        ValueView::Int(value) => Value::int(value),
        ValueView::Double(value) => Value::double(value),
        ValueView::Bytes(bytes) => builder.bytes(bytes),
        ValueView::Array(list) => {
            let mark = builder.begin_list();
            for element in list {
                let element = copied(element, builder);
                builder.element(StringId::default(), element);
            }
            builder.end_array(mark).unwrap_or(Value::EMPTY)
        }
        ValueView::KvList(list) => {
            let mark = builder.begin_list();
            for (key, element) in list {
                let (key, element) = (builder.intern(key), copied(element, builder));
                builder.element(key, element);
            }
            builder.end_kvlist(mark).unwrap_or(Value::EMPTY)
        }
    }
}
