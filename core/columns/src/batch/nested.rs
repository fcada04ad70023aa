//! The tree of each trace, with the numbers that the block writer would give it.

use vivace_block::nested::{Child, Nested, NestedSets};
use vivace_model::View;
use vivace_pause::Pacer;

use super::traces::Doubles;
use crate::bitmap::Bitmap;
use crate::cells::{known_kind, lasting};
use crate::tree::{CELLS_PER_TREE_SPAN, Tree, TreeColumn, TreeSpan};

/// By span; those of traces that are not in `keep` have no numbers. A span that is there twice has the numbers of the one that counts.
pub(super) async fn nested(
    view: &View<'_>,
    doubles: &Doubles,
    keep: Option<&Bitmap>,
    pause: &mut Pacer,
) -> Vec<Nested> {
    let mut all = vec![Nested::default(); view.span_count()];
    let mut places = Places::default();
    let mut sets = NestedSets::default();
    let (parents, kinds) = (view.parent_span_ids(), view.kinds());
    for (trace, (_, rows)) in view.trace_runs().enumerate() {
        if keep.is_some_and(|keep| !keep.contains(trace as u32)) {
            continue;
        }
        let count = rows.len();
        places.arrange(view, doubles.without(rows));
        let child = |place: u32| {
            let row = places.row(place);
            Child {
                parent_id: u64::from_be_bytes(parents.get(row)),
                kind: kinds.get(row),
            }
        };
        let times = |place: u32| {
            let span = view.span(places.row(place));
            (span.start_unix_nano(), span.duration_nano())
        };
        let nodes = sets.compute(&places.by_id, child, times);
        for (span, node) in places.spans.iter().zip(nodes) {
            if let Some(of_row) = all.get_mut(span.row as usize) {
                *of_row = *node;
            }
        }
        pause.after(count).await;
    }
    for &(double, kept) in doubles.rows() {
        let of_kept = all.get(kept as usize).copied().unwrap_or_default();
        if let Some(of_double) = all.get_mut(double as usize) {
            *of_double = of_kept;
        }
    }
    all
}

/// The same for the bits of a column that is computed from parent IDs.
pub(super) async fn of_tree(
    view: &View<'_>,
    doubles: &Doubles,
    column: TreeColumn,
    keep: Option<&Bitmap>,
    pause: &mut Pacer,
) -> Vec<u64> {
    let mut all = vec![0; view.span_count()];
    let (mut tree, mut counted) = (Tree::default(), Vec::<usize>::new());
    let (ids, parents, kinds) = (view.span_ids(), view.parent_span_ids(), view.kinds());
    let (starts, durations) = (view.start_unix_nanos(), view.duration_nanos());
    let keep = keep.filter(|_| !column.is_for_all());
    for (trace, (_, rows)) in view.trace_runs().enumerate() {
        if keep.is_some_and(|keep| !keep.contains(trace as u32)) {
            continue;
        }
        counted.clear();
        counted.extend(doubles.without(rows));
        tree.build(counted.iter().map(|&row| TreeSpan {
            id: u64::from_be_bytes(ids.get(row)),
            parent_id: u64::from_be_bytes(parents.get(row)),
            start: starts.get(row),
            duration: lasting(durations.get(row)),
            kind: known_kind(kinds.get(row)),
        }));
        let bits = tree.bits(column, |place| counted[place as usize] as u32);
        for (&row, &bits) in counted.iter().zip(bits) {
            all[row] = bits;
        }
        pause.after(counted.len() * CELLS_PER_TREE_SPAN).await;
    }
    for &(double, kept) in doubles.rows() {
        all[double as usize] = all[kept as usize];
    }
    all
}

/// The spans of the current trace by `Identity::order`, the order that the block writer numbers them in. Used again for every trace.
#[derive(Default)]
struct Places {
    /// Without doubles.
    spans: Vec<Placed>,
    /// Ids with places, sorted.
    by_id: Vec<(u64, u32)>,
}

struct Placed {
    start: u64,
    /// Big-endian.
    id: u64,
    row: u32,
}

impl Places {
    fn row(&self, place: u32) -> usize {
        (self.spans)
            .get(place as usize)
            .map_or(0, |span| span.row as usize)
    }

    fn arrange(&mut self, view: &View<'_>, rows: impl Iterator<Item = usize>) {
        let (starts, ids) = (view.start_unix_nanos(), view.span_ids());
        self.spans.clear();
        self.spans.extend(rows.map(|row| Placed {
            start: starts.get(row),
            id: u64::from_be_bytes(ids.get(row)),
            row: row as u32,
        }));
        let key = |span: &Placed| (span.start, span.id);
        if !self.spans.is_sorted_by(|a, b| key(a) < key(b)) {
            self.spans.sort_unstable_by_key(key);
            for alike in self.spans.chunk_by_mut(|a, b| key(a) == key(b)) {
                if alike.len() > 1 {
                    let order = |span: &Placed| view.identity(span.row as usize).order();
                    alike.sort_by_cached_key(|span| (order(span), span.row));
                }
            }
        }
        self.by_id.clear();
        (self.by_id).extend(
            self.spans
                .iter()
                .zip(0..)
                .map(|(span, place)| (span.id, place)),
        );
        if !self.by_id.is_sorted() {
            self.by_id.sort_unstable();
        }
    }
}
