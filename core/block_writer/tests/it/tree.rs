//! What the naive model says of a trace as a whole: which spans it has, and whose children they are.

use std::cmp::Reverse;

use crate::support::{Any, Span};

/// Whether two spans of a trace are duplicates.
pub fn is_copy(one: &Span, other: &Span) -> bool {
    let key = |span: &Span| (span.span_id, span.kind, span.start, span.end);
    let contents = |span: &Span| {
        let lists = (
            span.attributes.clone(),
            span.events.clone(),
            span.links.clone(),
        );
        (parent(span), span.name.clone(), span.status.clone(), lists)
    };
    key(one) == key(other) && (one.start != 0 || contents(one) == contents(other))
}

/// The first of all duplicates, sorted by start, id, longest first, and kind.
pub fn distinct(spans: Vec<Span>) -> Vec<Span> {
    let mut kept: Vec<Span> = Vec::new();
    for span in spans {
        if !kept.iter().any(|other| is_copy(other, &span)) {
            kept.push(span);
        }
    }
    kept.sort_by_key(|span| (span.start, span.span_id, Reverse(span.end), span.kind));
    kept
}

pub fn parent(span: &Span) -> Option<[u8; 8]> {
    span.parent.filter(|id| *id != [0; 8])
}

/// A span that names itself is as one without a parent, unless one of another kind has its id.
fn has_parent(span: &Span, spans: &[Span]) -> bool {
    let shares = |other: &Span| other.span_id == span.span_id && other.kind != span.kind;
    parent(span).is_some_and(|id| id != span.span_id || spans.iter().any(shares))
}

/// The span that names the trace, of distinct ones.
pub fn root(spans: &[Span]) -> Option<&Span> {
    let roots = spans.iter().filter(|span| is_root(span, spans));
    roots.min_by_key(|span| span.start == 0)
}

fn is_root(span: &Span, spans: &[Span]) -> bool {
    let child_of = (
        "opentracing.ref_type".to_owned(),
        Any::String("child_of".to_owned()),
    );
    !has_parent(span, spans)
        && !span
            .links
            .iter()
            .any(|link| link.trace_id == span.trace_id && link.attributes.contains(&child_of))
}

#[derive(Clone, Copy, Default)]
pub struct Nested {
    pub left: i32,
    pub right: i32,
    pub parent: i32,
    pub children: i32,
}

pub fn nested_sets(spans: &[Span]) -> Vec<Nested> {
    let mut nested = vec![Nested::default(); spans.len()];
    let longest = |id: [u8; 8], kind: Option<i32>| {
        let fits = |at: &usize| {
            spans[*at].span_id == id && kind.is_none_or(|kind| spans[*at].kind == kind)
        };
        (0..spans.len()).filter(fits).min_by_key(|at| {
            let Span {
                start, end, kind, ..
            } = spans[*at];
            (start == 0, Reverse(end - start), start, kind)
        })
    };
    // A root is its own parent.
    let parent_of = |at: usize| {
        let span = &spans[at];
        if span.kind == 2
            && let Some(client) = longest(span.span_id, Some(3))
            && parent(&spans[client]) != Some(span.span_id)
            && parent(span).or(parent(&spans[client])).is_some()
        {
            return Some(client);
        }
        let Some(id) = parent(span) else {
            return Some(at);
        };
        let wanted = if span.kind == 2 { 3 } else { 2 };
        let found = longest(id, Some(wanted)).or(longest(id, None))?;
        let is_own = id == span.span_id && spans[found].kind == span.kind;
        Some(if is_own { at } else { found })
    };
    let is_root = |at: &usize| parent_of(*at) == Some(*at);
    let roots: Vec<_> = (0..spans.len()).filter(is_root).collect();
    if roots.is_empty() {
        return nested;
    }
    let of_child = |at: usize| parent_of(at).filter(|parent| *parent != at);
    let parents: Vec<_> = (0..spans.len()).map(of_child).collect();
    for parent in parents.iter().flatten() {
        nested[*parent].children += 1;
    }
    fn enter(at: usize, parents: &[Option<usize>], nested: &mut [Nested], counter: &mut i32) {
        nested[at].left = *counter;
        *counter += 1;
        for child in 0..parents.len() {
            if parents[child] == Some(at) {
                nested[child].parent = nested[at].left;
                enter(child, parents, nested, counter);
            }
        }
        nested[at].right = *counter;
        *counter += 1;
    }
    let mut counter = 1;
    for at in roots {
        nested[at].parent = -1;
        enter(at, &parents, &mut nested, &mut counter);
    }
    nested
}
