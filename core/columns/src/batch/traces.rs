//! What a trace has once, as the block writer would write it: spans that are there twice count once.

use std::collections::HashMap;
use std::ops::Range;

use vivace_block::WellKnown;
use vivace_model::{StringId, TraceId, ValueType, View};
use vivace_pause::Pacer;

use super::text::find_string;
use crate::chunk::ServiceStats;

/// OTLP's status for errors.
const ERROR: i32 = 2;

/// A link with this attribute and value names a parent in the same trace: its span is no root.
pub(crate) const REFERENCE_TYPE: &str = "opentracing.ref_type";
pub(crate) const CHILD_OF: &str = "child_of";

/// Spans whose `Identity` an earlier row of the trace has, with that row.
#[derive(Debug, Default)]
pub(super) struct Doubles {
    /// Row that does not count, and the one that does; ascending.
    rows: Vec<(u32, u32)>,
}

impl Doubles {
    pub(super) async fn find(view: &View<'_>, pause: &mut Pacer) -> Self {
        let mut doubles = Self::default();
        let mut by_id = Vec::new();
        for (_, rows) in view.trace_runs() {
            let count = rows.len();
            if count > 1 {
                doubles.add(view, rows, &mut by_id);
            }
            pause.after(count).await;
        }
        doubles.rows.sort_unstable();
        doubles
    }

    fn add(&mut self, view: &View<'_>, rows: Range<usize>, by_id: &mut Vec<(u64, u32)>) {
        let ids = view.span_ids();
        by_id.clear();
        by_id.extend(rows.map(|row| (u64::from_be_bytes(ids.get(row)), row as u32)));
        by_id.sort_unstable();
        let mut identities = Vec::new();
        for same in by_id.chunk_by(|a, b| a.0 == b.0) {
            if same.len() == 1 {
                continue;
            }
            let of = |&(_, row): &(u64, u32)| (view.identity(row as usize), row);
            identities.clear();
            identities.extend(same.iter().map(of));
            identities.sort_unstable();
            for equal in identities.chunk_by(|a, b| a.0 == b.0) {
                if let Some((kept, doubles)) = equal.split_first() {
                    self.rows
                        .extend(doubles.iter().map(|double| (double.1, kept.1)));
                }
            }
        }
    }

    pub(super) fn rows(&self) -> &[(u32, u32)] {
        &self.rows
    }

    /// Those of some rows that count.
    pub(super) fn without(&self, rows: Range<usize>) -> impl Iterator<Item = usize> + '_ {
        let first = (self.rows).partition_point(|double| (double.0 as usize) < rows.start);
        let mut doubles = self.rows.get(first..).unwrap_or_default().iter().peekable();
        rows.filter(move |row| {
            doubles
                .next_if(|double| double.0 as usize == *row)
                .is_none()
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.rows.capacity() * size_of::<(u32, u32)>()
    }
}

/// Times and names of a trace (block-format.md §3.5).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TraceFacts {
    /// Earliest start that is not 0, which is no time.
    pub(crate) start: u64,
    /// Latest end.
    pub(crate) end: u64,
    /// String ids of the root, 0 without one.
    pub(crate) root_name: u32,
    pub(crate) root_service: u32,
}

/// By trace.
pub(super) async fn facts(
    view: &View<'_>,
    doubles: &Doubles,
    pause: &mut Pacer,
) -> Vec<TraceFacts> {
    let services = Services::new(view);
    let child_links = ChildLinks::find(view);
    let mut all = Vec::with_capacity(view.trace_count());
    for (id, rows) in view.trace_runs() {
        let count = rows.len();
        let context = (&services, &child_links);
        all.push(facts_of(view, id, rows, doubles, context));
        pause.after(count).await;
    }
    all
}

/// The same without the roots, which take much longer. Duplicates have the times of their originals.
pub(super) async fn times(view: &View<'_>, pause: &mut Pacer) -> Vec<TraceFacts> {
    let (starts, durations) = (view.start_unix_nanos(), view.duration_nanos());
    let ends = view.trace_starts().iter().skip(1);
    let (mut all, mut first) = (Vec::with_capacity(view.trace_count()), 0);
    for end in ends.map(|end| end as usize).chain([view.span_count()]) {
        let mut facts = TraceFacts::default();
        (first..end).for_each(|row| facts.add_times(starts.get(row), durations.get(row)));
        all.push(facts);
        pause.after(end - first).await;
        first = end;
    }
    all
}

impl TraceFacts {
    #[inline]
    fn add_times(&mut self, start: u64, duration: u64) {
        if self.start == 0 || (start != 0 && start < self.start) {
            self.start = start;
        }
        self.end = self.end.max(start.saturating_add(duration));
    }
}

fn facts_of(
    view: &View<'_>,
    id: TraceId,
    rows: Range<usize>,
    doubles: &Doubles,
    (services, child_links): (&Services<'_>, &ChildLinks<'_>),
) -> TraceFacts {
    let (starts, durations) = (view.start_unix_nanos(), view.duration_nanos());
    let (parents, ids) = (view.parent_span_ids(), view.span_ids());
    let mut facts = TraceFacts::default();
    let mut root = None;
    let mut shared = SharedIds::default();
    for row in doubles.without(rows.clone()) {
        facts.add_times(starts.get(row), durations.get(row));
        let (id_of_span, parent) = (ids.get(row), parents.get(row));
        // Some clients name a span that has no parent as its own.
        let is_root = parent == [0; 8]
            || parent == id_of_span
                && !shared.has(id_of_span, || doubles.without(rows.clone()), view);
        if !is_root {
            continue;
        }
        let key = view.identity(row).root_order();
        let is_first = root.is_none_or(|(other, _)| key < other);
        if is_first && !child_links.has(view, id, row) {
            root = Some((key, row));
        }
    }
    if let Some((_, row)) = root {
        facts.root_name = view.names().get(row);
        facts.root_service = services.first(view.resource_indexes().get(row) as usize);
    }
    facts
}

/// Ids that spans of several kinds have in a trace, looked for when they are first asked for.
#[derive(Default)]
struct SharedIds(Option<Vec<[u8; 8]>>);

impl SharedIds {
    fn has<I: Iterator<Item = usize>>(
        &mut self,
        id: [u8; 8],
        rows: impl FnOnce() -> I,
        view: &View<'_>,
    ) -> bool {
        let shared = self.0.get_or_insert_with(|| {
            let (ids, kinds) = (view.span_ids(), view.kinds());
            let mut all: Vec<_> = rows().map(|row| (ids.get(row), kinds.get(row))).collect();
            all.sort_unstable();
            all.dedup();
            let same = all.windows(2).filter(|pair| pair[0].0 == pair[1].0);
            same.map(|pair| pair[0].0).collect()
        });
        shared.binary_search(&id).is_ok()
    }
}

/// Links that say that their span is a child.
struct ChildLinks<'v> {
    attributes: vivace_model::OwnedAttributes<'v>,
    /// Key with type, and value; None: no link has them.
    wanted: Option<(u32, u64)>,
}

impl<'v> ChildLinks<'v> {
    fn find(view: &View<'v>) -> Self {
        let attributes = view.owned_attributes(vivace_model::Owner::Link);
        let find = || {
            let key = find_string(view, REFERENCE_TYPE)?;
            Some((
                key << 4 | ValueType::String as u32,
                find_string(view, CHILD_OF)?.into(),
            ))
        };
        let has_attributes = !attributes.keys().is_empty();
        Self {
            attributes,
            wanted: if has_attributes { find() } else { None },
        }
    }

    /// Whether the span has one into its own trace.
    fn has(&self, view: &View<'_>, id: TraceId, row: usize) -> bool {
        let Some(wanted) = self.wanted else {
            return false;
        };
        let (starts, of_link) = (view.link_starts(), self.attributes.starts());
        let (keys, values) = (self.attributes.keys(), self.attributes.values());
        let links = starts.get(row) as usize..starts.get(row + 1) as usize;
        links.into_iter().any(|link| {
            let mut places = of_link.get(link) as usize..of_link.get(link + 1) as usize;
            view.link(link).trace_id() == id.0
                && places.any(|place| (keys.get(place), values.get(place)) == wanted)
        })
    }
}

/// Service names of resources.
struct Services<'v> {
    attributes: vivace_model::OwnedAttributes<'v>,
    /// String id of the key.
    key: Option<u32>,
}

impl<'v> Services<'v> {
    fn new(view: &View<'v>) -> Self {
        Self {
            attributes: view.owned_attributes(vivace_model::Owner::Resource),
            key: find_string(view, WellKnown::ServiceName.attribute()),
        }
    }

    /// Types and bits of all values of the key.
    fn of(&self, resource: usize) -> impl DoubleEndedIterator<Item = (u32, u64)> {
        let starts = self.attributes.starts();
        let places = starts.get(resource) as usize..starts.get(resource + 1) as usize;
        let (keys, values) = (self.attributes.keys(), self.attributes.values());
        let key = self.key;
        places
            .filter(move |place| Some(keys.get(*place) >> 4) == key)
            .map(move |place| (keys.get(place) & 15, values.get(place)))
    }

    /// String id of the first text.
    fn first(&self, resource: usize) -> u32 {
        self.of(resource).find_map(text).unwrap_or(0)
    }

    /// String id of the last text: that is the one which stands in a block's column of its own.
    fn last(&self, resource: usize) -> u32 {
        self.of(resource).rev().find_map(text).unwrap_or(0)
    }
}

/// String id of a value that is a text and not empty.
fn text((kind, bits): (u32, u64)) -> Option<u32> {
    (kind == ValueType::String as u32 && bits != 0).then_some(bits as u32)
}

/// Spans and errors of a trace by service, sorted by service (block-format.md §3.7).
pub(super) async fn service_stats(
    view: &View<'_>,
    rows: Range<usize>,
    doubles: &Doubles,
    pause: &mut Pacer,
) -> Vec<ServiceStats> {
    let (resources, statuses) = (view.resource_indexes(), view.status_codes());
    let count = rows.len();
    let mut by_resource: HashMap<u32, (u32, u32)> = HashMap::new();
    for row in doubles.without(rows) {
        let (spans, errors) = by_resource.entry(resources.get(row)).or_default();
        *spans += 1;
        *errors += u32::from(statuses.get(row) == ERROR);
    }
    let services = Services::new(view);
    let mut by_service: HashMap<u32, (u32, u32)> = HashMap::new();
    for (resource, (spans, errors)) in by_resource {
        let service = services.last(resource as usize);
        let sums = by_service.entry(service).or_default();
        sums.0 += spans;
        sums.1 += errors;
    }
    pause.after(count).await;
    let stats = by_service
        .into_iter()
        .map(|(service, (spans, errors))| ServiceStats {
            service: view.string(StringId(service)).into(),
            spans,
            errors,
        });
    let mut stats: Vec<_> = stats.collect();
    stats.sort_unstable_by(|a, b| a.service.cmp(&b.service));
    stats
}
