//! Deduplicating, sorting and cutting a trace.
//!
//! The answer depends on which spans the fragments hold and on nothing else: not on the order of the
//! fragments, on how spans are spread over them, or on how often a span is there.

use std::cmp::Ordering;
use std::ops::Range;
use std::rc::Rc;

use prost::Message as _;
use std::collections::HashMap;
use vivace_boxed::boxed;
use vivace_model::limits::root_reserve;
use vivace_model::{Identity, SpanView, TraceId, View};
use vivace_pause::{Pacer, Pause, block_on, never};

use super::groups::Groups;
use super::shared_ids::SharedIds;
use super::{CombineOptions, Combined, Fragment, content};
use crate::pause::STEPS_PER_PAUSE;
use crate::tempopb::{ResourceSpans, ScopeSpans, Span};

/// Puts the spans of one trace together: each `Identity` once, sorted by start, below merged resources and
/// scopes.
///
/// Of duplicates with different content, the one whose bytes sort first is taken.
pub fn combine(fragments: &[Fragment], options: CombineOptions) -> Combined {
    block_on(combine_pausing(fragments, options, never))
}

/// [`combine`], calling `pause` every few spans: a large trace takes longer than one may keep a thread
/// that others wait for.
#[boxed]
pub async fn combine_pausing(
    fragments: &[Fragment],
    options: CombineOptions,
    pause: Pause,
) -> Combined {
    combine_part(fragments, None, options, pause).await
}

/// Changes a span, given its identity as it is stored, before its size counts.
pub type SpanEdit<'a> = dyn Fn(&Identity, &mut Span) + 'a;

/// What some spans of a trace do not tell about it.
#[derive(Clone, Copy)]
pub struct WholeTrace<'a> {
    pub shared_ids: &'a SharedIds,
    pub edit: &'a SpanEdit<'a>,
}

/// [`combine_pausing`] for spans that were chosen from a trace. None: the fragments have all of it.
#[boxed]
pub async fn combine_part(
    fragments: &[Fragment],
    whole: Option<WholeTrace<'_>>,
    options: CombineOptions,
    pause: Pause,
) -> Combined {
    let mut pause = Pacer::new(pause, STEPS_PER_PAUSE);
    let pieces: Vec<Piece> = distinct(fragments).map(Piece::new).collect();
    let mut rows = Vec::new();
    for (number, piece) in pieces.iter().enumerate() {
        for row in piece.rows.clone() {
            rows.push(piece.row(number, row));
            pause.step().await;
        }
    }
    let mut rows = deduplicate(rows, &pieces, &mut pause).await;
    let mut own_ids = SharedIds::default();
    if options.split_shared_ids {
        if whole.is_none() {
            own_ids = SharedIds::find(&rows, |row| row.span);
        }
        let adopt = |row: &mut Row, original: &Row| {
            row.start = original.start;
            row.original = Some((original.piece as u32, original.row as u32));
        };
        find_originals(&mut rows, |row| row.span, adopt);
    }
    let shared_ids = whole.map_or(&own_ids, |whole| whole.shared_ids);
    // A span without times follows its original. Contents break the remaining ties.
    rows.sort_unstable_by(|a, b| {
        let place = |row: &Row| (row.start, row.span.id);
        let rest = |row: &Row| (row.span.root_order(), row.span);
        place(a).cmp(&place(b)).then_with(|| rest(a).cmp(&rest(b)))
    });

    let assembly = Assembly {
        pieces: &pieces,
        shared_ids,
        edit: whole.map(|whole| whole.edit),
    };
    let (groups, spans) = assembly.cut(&rows, options.max_bytes, &mut pause).await;
    Combined {
        trace: groups.into_trace(),
        spans,
        left_out: rows.len() - spans,
        max_bytes: options.max_bytes,
    }
}

/// Makes the spans of an answer out of rows.
struct Assembly<'a, 'f> {
    pieces: &'a [Piece<'f>],
    shared_ids: &'a SharedIds,
    edit: Option<&'a SpanEdit<'a>>,
}

impl Assembly<'_, '_> {
    /// The first rows that fit, and their number. Where these have no root, the last ones make room for it.
    async fn cut(&self, rows: &[Row], max_bytes: u64, pause: &mut Pacer) -> (Groups, usize) {
        let (groups, spans) = self.fill(rows, max_bytes, pause).await;
        if spans == rows.len() {
            return (groups, spans);
        }
        let is_root = |row: &Row| {
            let span = self.pieces[row.piece].view.span(row.row);
            row.span.start != 0 && span.parent_span_id().is_none()
        };
        let mut alone = Groups::default();
        let root = rows.iter().position(is_root).filter(|at| *at >= spans);
        let root = root.filter(|at| self.push(&mut alone, &rows[*at], root_reserve(max_bytes)));
        let Some(root) = root else {
            return (groups, spans);
        };
        drop(groups);
        // 0 would be no limit.
        let room = max_bytes.saturating_sub(alone.encoded_bytes()).max(1);
        let (mut groups, spans) = self.fill(&rows[..spans], room, pause).await;
        let has_root = self.push(&mut groups, &rows[root], max_bytes);
        (groups, spans + usize::from(has_root))
    }

    async fn fill(&self, rows: &[Row], max_bytes: u64, pause: &mut Pacer) -> (Groups, usize) {
        let (mut groups, mut spans) = (Groups::default(), 0);
        while spans < rows.len() && self.push(&mut groups, &rows[spans], max_bytes) {
            spans += 1;
            pause.step().await;
        }
        (groups, spans)
    }

    fn push(&self, groups: &mut Groups, row: &Row, max_bytes: u64) -> bool {
        let piece = &self.pieces[row.piece];
        let place = groups.place(row.piece, &piece.view, row.row);
        let mut span = piece.span(row.row);
        if let Some((piece, row)) = row.original {
            let original = self.pieces[piece as usize].view.span(row as usize);
            complete(&mut span, original);
        }
        self.shared_ids.apply(&row.span, &mut span);
        if let Some(edit) = self.edit {
            edit(&row.span, &mut span);
        }
        groups.push(&place, span, max_bytes)
    }
}

/// The fragments without those that are equal to another. Several stores that hold the same record send
/// the same bytes, and then there is no need to look at the spans.
fn distinct(fragments: &[Fragment]) -> impl Iterator<Item = &Fragment> {
    let mut seen: HashMap<_, Vec<&Fragment>> = HashMap::new();
    fragments.iter().filter(move |this| {
        let bytes = this.batch.as_bytes();
        let alike = seen.entry((bytes.len(), this.rows.clone())).or_default();
        let is_new = alike.iter().all(|other| other.batch.as_bytes() != bytes);
        if is_new {
            alike.push(this);
        }
        is_new
    })
}

/// A fragment, opened.
struct Piece<'f> {
    view: View<'f>,
    rows: Range<usize>,
    trace_id: TraceId,
}

impl<'f> Piece<'f> {
    fn new(fragment: &'f Fragment) -> Self {
        let view = fragment.batch.view();
        Self {
            trace_id: view.trace_id(fragment.rows.start),
            rows: fragment.rows.clone(),
            view,
        }
    }

    fn row(&self, piece: usize, row: usize) -> Row {
        let span = self.view.identity(row);
        Row {
            span,
            start: span.start,
            original: None,
            piece,
            row,
        }
    }

    fn span(&self, row: usize) -> Span {
        content::span(self.trace_id, &self.view.span(row))
    }
}

/// A span where it lies, with what it is sorted by.
#[derive(Clone, Copy)]
struct Row {
    span: Identity,
    /// That of the original, if there is one.
    start: u64,
    /// Of a span without times: piece and row of the span that it adds to.
    original: Option<(u32, u32)>,
    piece: usize,
    row: usize,
}

/// Zipkin clients add tags to a finished span in a report without times. Its original is the longest span with its ID, of its
/// kind if there is one. The spans are sorted by identity; `adopt` gets each such report, and its original.
pub fn find_originals<T: Copy>(
    spans: &mut [T],
    identity: impl Fn(&T) -> Identity,
    adopt: impl Fn(&mut T, &T),
) {
    for same_id in spans.chunk_by_mut(|a, b| identity(a).id == identity(b).id) {
        let longest = |spans: &[T]| {
            let timed = spans.iter().filter(|span| identity(span).start != 0);
            timed.max_by_key(|span| identity(span).duration).copied()
        };
        let of_any_kind = longest(same_id);
        for same_kind in same_id.chunk_by_mut(|a, b| identity(a).kind == identity(b).kind) {
            let Some(original) = longest(same_kind).or(of_any_kind) else {
                continue;
            };
            for span in same_kind
                .iter_mut()
                .filter(|span| identity(span).start == 0)
            {
                adopt(span, &original);
            }
        }
    }
}

/// Without these, viewers would start the trace in 1970 and name it after the late report.
fn complete(span: &mut Span, original: SpanView<'_>) {
    span.start_time_unix_nano = original.start_unix_nano();
    span.end_time_unix_nano = original.end_unix_nano();
    if span.name.is_empty() {
        span.name = original.name().to_owned();
    }
}

/// Leaves one row for each identity, sorted by it.
async fn deduplicate(mut rows: Vec<Row>, pieces: &[Piece<'_>], pause: &mut Pacer) -> Vec<Row> {
    rows.sort_unstable_by_key(|row| row.span);
    let mut judge = Judge {
        pieces,
        contexts: HashMap::new(),
    };
    let mut kept: Vec<Row> = Vec::with_capacity(rows.len());
    for row in rows {
        match kept.last_mut() {
            Some(last) if last.span == row.span => {
                if judge.is_before(&row, last) {
                    *last = row;
                }
            }
            _ => kept.push(row),
        }
        pause.step().await;
    }
    kept
}

/// Decides between duplicates.
struct Judge<'p, 'f> {
    pieces: &'p [Piece<'f>],
    /// Encoded resource and scope by piece, and their numbers there.
    contexts: HashMap<(usize, usize, usize), Rc<[u8]>>,
}

impl Judge<'_, '_> {
    fn is_before(&mut self, a: &Row, b: &Row) -> bool {
        let span = |row: &Row| self.pieces[row.piece].span(row.row).encode_to_vec();
        match span(a).cmp(&span(b)) {
            Ordering::Equal => self.context(a) < self.context(b),
            order => order == Ordering::Less,
        }
    }

    fn context(&mut self, row: &Row) -> Rc<[u8]> {
        let view = &self.pieces[row.piece].view;
        let span = view.span(row.row);
        let key = (row.piece, span.resource_index(), span.scope_index());
        let context = self.contexts.entry(key).or_insert_with(|| {
            let (resource, scope) = (span.resource(), span.scope());
            let group = ResourceSpans {
                resource: Some(content::resource(&resource)),
                scope_spans: vec![ScopeSpans {
                    scope: Some(content::scope(&scope)),
                    spans: Vec::new(),
                    schema_url: scope.schema_url().to_owned(),
                }],
                schema_url: resource.schema_url().to_owned(),
            };
            group.encode_to_vec().into()
        });
        Rc::clone(context)
    }
}
