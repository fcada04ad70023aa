//! `/children` and `/spans`.

use vivace_shards::breathe;
use vivace_shards::memory::{Kind, try_charge};
use vivace_skeleton::limits::GROUP_BYTES_PER_CHILD;
use vivace_skeleton::{Group, Listed, Node, Row, Skeleton};

use super::details::{self, SHORTEST_VALUE_BYTES};
use super::json::Json;
use super::whole::WholeSpans;
use super::{Refusal, Trace};
use crate::params::skeleton::{
    ChildrenParams, Details, PageCursor, Paging, Selection, SpansParams,
};

pub(super) async fn children(
    json: &mut Json,
    skeleton: &Skeleton,
    params: &ChildrenParams,
) -> Result<(), Refusal> {
    let (parents, unknown) = skeleton
        .resolve(params.parent.as_slice(), true, breathe)
        .await;
    if let Some(parent) = unknown.first() {
        return Err(Refusal::unknown_span(*parent));
    }
    let (parents, paging) = (&parents[..], &params.paging);
    let mut folded = paging
        .cursor
        .as_ref()
        .map_or_else(Vec::new, |cursor| cursor.folded.clone());
    json.begin_list("groups");
    if paging.cursor.is_none() && params.group.is_none() && params.fold > 0 {
        let all = Listed::Children {
            parents,
            folded: &[],
        };
        let children = skeleton.page(all, None, 0, breathe).await.total;
        let _memory = try_charge((children * GROUP_BYTES_PER_CHILD) as u64, Kind::Lookup)?;
        for group in skeleton.groups(parents, params.fold, breathe).await {
            let before = json.len();
            write_group(json, skeleton, &group);
            if json.len() > paging.max_bytes / 2 {
                json.truncate(before);
                break;
            }
            folded.push(group.token);
        }
    }
    json.end_list();
    let listed = match params.group {
        Some(group) => Listed::Members { parents, group },
        None => Listed::Children {
            parents,
            folded: &folded,
        },
    };
    let mut page = Page::begin(json, skeleton, listed, paging, "childCount").await;
    while let Some(&node) = page.rest().first() {
        let before = json.len();
        json.row_object(&skeleton.row(node));
        if !page.keeps(json, before, true)? {
            break;
        }
        breathe().await;
    }
    page.finish(json, skeleton, folded);
    Ok(())
}

fn write_group(json: &mut Json, skeleton: &Skeleton, group: &Group) {
    let first = skeleton.row(group.first);
    json.begin_object(None);
    json.hex("group", group.token);
    json.text("service", first.service);
    json.text("name", first.name);
    json.plain("first", skeleton.reference(group.first));
    json.number("spanCount", group.spans);
    json.number("errorCount", group.errors);
    json.number("descendantCount", group.descendants);
    json.number("descendantErrorCount", group.failed_descendants);
    json.plain("startTimeUnixNano", group.start);
    json.plain("endTimeUnixNano", group.end);
    json.plain("durationNanos", group.duration);
    json.plain("minDurationNanos", group.min_duration);
    json.plain("maxDurationNanos", group.max_duration);
    json.end_object();
}

pub(super) async fn spans(
    json: &mut Json,
    trace: Trace<'_>,
    params: &SpansParams,
) -> Result<(), Refusal> {
    let (skeleton, named) = (trace.skeleton, named(json, trace.skeleton, params).await?);
    let listed = match params.selection {
        Selection::Named(_) => Listed::Spans(&named),
        Selection::All => Listed::All,
        Selection::Errors => Listed::Errors,
        Selection::Llm => Listed::Llm,
    };
    let mut page = Page::begin(json, skeleton, listed, &params.paging, "matchCount").await;
    let mut whole = WholeSpans::default();
    while let Some(&node) = page.rest().first() {
        let before = json.len();
        json.begin_object(None);
        if let Some(most) = params.ancestors {
            write_position(json, skeleton, node);
            write_ancestors(json, skeleton, node, most, params.paging.max_bytes / 2);
        }
        let row = skeleton.row(node);
        let is_whole = match &params.details {
            Some(details) => write_details(json, trace, &page, &mut whole, &row, details).await?,
            None => {
                json.row(&row);
                true
            }
        };
        json.end_object();
        if !page.keeps(json, before, is_whole)? {
            break;
        }
        breathe().await;
    }
    page.finish(json, skeleton, Vec::new());
    Ok(())
}

/// The spans that are asked for by name. Lists those that are not there.
async fn named(
    json: &mut Json,
    skeleton: &Skeleton,
    params: &SpansParams,
) -> Result<Vec<Node>, Refusal> {
    let Selection::Named(references) = &params.selection else {
        return Ok(Vec::new());
    };
    let (nodes, unknown) = skeleton.resolve(references, false, breathe).await;
    if let Some(first) = unknown.first() {
        if nodes.is_empty() {
            return Err(Refusal::unknown_span(*first));
        }
        json.begin_list("notFound");
        unknown
            .iter()
            .for_each(|one| json.raw(None, &format!("\"{one}\"")));
        json.end_list();
    }
    Ok(nodes)
}

/// Writes the members of the page's next span. The first one of a page is made to fit. False: something is omitted.
async fn write_details(
    json: &mut Json,
    trace: Trace<'_>,
    page: &Page<'_>,
    whole: &mut WholeSpans,
    row: &Row<'_>,
    details: &Details,
) -> Result<bool, Refusal> {
    let (batch, at) = whole.first_of(trace, page.rest()).await?;
    let (view, before) = (batch.view(), json.len());
    let mut value_bytes = details.max_value_bytes;
    loop {
        let is_whole = details::write(json, row, view.span(at), details, value_bytes, page.end);
        if is_whole || page.written > 0 || value_bytes <= SHORTEST_VALUE_BYTES {
            return Ok(is_whole);
        }
        json.truncate(before);
        value_bytes = (value_bytes.min(page.end) / 2).max(SHORTEST_VALUE_BYTES);
        breathe().await;
    }
}

/// Where a span is among its siblings.
fn write_position(json: &mut Json, skeleton: &Skeleton, node: Node) {
    let row = skeleton.row(node);
    let cursor = PageCursor {
        span_count: skeleton.span_count(),
        from: skeleton.reference(node),
        folded: Vec::new(),
    };
    json.number("depth", row.depth);
    json.hex("group", row.group);
    json.plain("cursor", cursor);
}

/// The nearest ancestors, as many as fit into `bytes`, from the top down.
fn write_ancestors(json: &mut Json, skeleton: &Skeleton, node: Node, most: usize, bytes: usize) {
    let (mut rows, mut used) = (Vec::new(), 0);
    let upwards = std::iter::successors(skeleton.parent(node), |node| skeleton.parent(*node));
    for ancestor in upwards.take(most) {
        let mut row = Json::default();
        row.begin_object(None);
        write_position(&mut row, skeleton, ancestor);
        row.row(&skeleton.row(ancestor));
        row.end_object();
        used += row.len() + 1;
        if used > bytes {
            break;
        }
        rows.push(row);
    }
    json.begin_list("ancestors");
    rows.iter()
        .rev()
        .for_each(|row| json.raw(None, row.as_str()));
    json.end_list();
}

/// The list `spans` of an answer, while it is written.
struct Page<'p> {
    paging: &'p Paging,
    /// With the first of the next page.
    nodes: Vec<Node>,
    written: usize,
    /// The length that the JSON may have after the last span.
    end: usize,
}

impl<'p> Page<'p> {
    /// `total`: the member that has the length of the whole list.
    async fn begin(
        json: &mut Json,
        skeleton: &Skeleton,
        listed: Listed<'_>,
        paging: &'p Paging,
        total: &str,
    ) -> Self {
        let cursor = paging.cursor.as_ref();
        let from = cursor.map(|cursor| cursor.from);
        let page = skeleton.page(listed, from, paging.limit, breathe).await;
        json.number(total, page.total);
        if cursor.is_some_and(|cursor| cursor.span_count != skeleton.span_count()) {
            json.number("changed", true);
        }
        json.begin_list("spans");
        Self {
            paging,
            nodes: page.nodes,
            written: 0,
            end: paging.max_bytes - PageCursor::MAX_BYTES,
        }
    }

    /// Those that are still to be written.
    fn rest(&self) -> &[Node] {
        &self.nodes[self.written..self.nodes.len().min(self.paging.limit)]
    }

    /// Counts the span that was written since the JSON had the length `before`, or takes it back if it does not fit.
    fn keeps(&mut self, json: &mut Json, before: usize, is_whole: bool) -> Result<bool, Refusal> {
        json.charge()?;
        let is_kept = self.written == 0 || is_whole && json.len() <= self.end;
        match is_kept {
            true => self.written += 1,
            false => json.truncate(before),
        }
        Ok(is_kept)
    }

    fn finish(self, json: &mut Json, skeleton: &Skeleton, folded: Vec<u64>) {
        json.end_list();
        if let Some(&next) = self.nodes.get(self.written) {
            let first = self.paging.cursor.as_ref();
            let cursor = PageCursor {
                span_count: first.map_or(skeleton.span_count(), |cursor| cursor.span_count),
                from: skeleton.reference(next),
                folded,
            };
            json.plain("nextCursor", cursor);
        }
    }
}
