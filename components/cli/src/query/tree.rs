//! The spans of a trace in the order of a waterfall. Nothing recurses, so a trace may have any depth.

use std::collections::HashMap;

use vivace_protocol::tempopb::{KeyValue, Span, Trace, Value};
use vivace_sort::ColdSort;

pub struct Tree<'t> {
    /// Each span once: parents before their children, siblings by start time.
    pub rows: Vec<Row<'t>>,
}

#[derive(Clone, Copy)]
pub struct Row<'t> {
    pub span: &'t Span,
    pub resource: &'t [KeyValue],
    pub service: &'t str,
    pub depth: usize,
    pub is_last_child: bool,
    /// It is shown as a root although it has a parent ID: the parent is missing, or its own descendant.
    pub is_orphan: bool,
}

impl<'t> Tree<'t> {
    pub fn new(trace: &'t Trace) -> Self {
        let mut spans = Vec::new();
        for group in &trace.resource_spans {
            let resource = group
                .resource
                .as_ref()
                .map_or(&[][..], |resource| &resource.attributes);
            let service = service_of(resource);
            let row = |span| Row {
                span,
                resource,
                service,
                depth: 0,
                is_last_child: true,
                is_orphan: false,
            };
            spans.extend(
                group
                    .scope_spans
                    .iter()
                    .flat_map(|scope| &scope.spans)
                    .map(row),
            );
        }
        spans.cold_sort_by_key(|row| (row.span.start_time_unix_nano, &row.span.span_id));
        let by_id: HashMap<&[u8], usize> = spans
            .iter()
            .enumerate()
            .rev()
            .map(|(index, row)| (&row.span.span_id[..], index))
            .collect();
        let parent = |index: usize| by_id.get(&spans[index].span.parent_span_id[..]).copied();
        let mut children = vec![Vec::new(); spans.len()];
        for index in 0..spans.len() {
            if let Some(parent) = parent(index) {
                children[parent].push(index);
            }
        }

        let (mut rows, mut is_shown) = (Vec::with_capacity(spans.len()), vec![false; spans.len()]);
        let mut is_climbed = is_shown.clone();
        let roots = (0..spans.len()).filter(|index| parent(*index).is_none());
        for mut root in roots.chain(0..spans.len()) {
            if is_shown[root] {
                continue;
            }
            // What no root leads to is in a cycle or below one. The climb ends in the cycle.
            while let Some(above) = parent(root).filter(|_| !is_climbed[root]) {
                is_climbed[root] = true;
                root = above;
            }
            let mut stack = vec![(root, 0, true)];
            while let Some((index, depth, is_last_child)) = stack.pop() {
                is_shown[index] = true;
                let is_orphan = depth == 0
                    && spans[index]
                        .span
                        .parent_span_id
                        .iter()
                        .any(|byte| *byte != 0);
                rows.push(Row {
                    depth,
                    is_last_child,
                    is_orphan,
                    ..spans[index]
                });
                let below = children[index].iter().rev().filter(|child| **child != root);
                stack.extend(
                    below
                        .enumerate()
                        .map(|(from_last, child)| (*child, depth + 1, from_last == 0)),
                );
            }
        }
        Self { rows }
    }
}

fn service_of(resource: &[KeyValue]) -> &str {
    let found = resource
        .iter()
        .find(|attribute| attribute.key == "service.name");
    match found.and_then(|attribute| attribute.value.as_ref()?.value.as_ref()) {
        Some(Value::String(name)) => name,
        _ => "unknown_service",
    }
}

#[cfg(test)]
pub mod tests {
    use vivace_protocol::tempopb::{ResourceSpans, ScopeSpans};

    use super::*;

    /// Of pairs of a span ID and a parent ID. Each span starts at its ID.
    pub fn trace(spans: impl IntoIterator<Item = (u64, u64)>) -> Trace {
        let span = |(id, parent): (u64, u64)| Span {
            span_id: id.to_be_bytes().into(),
            parent_span_id: parent.to_be_bytes().into(),
            name: format!("span {id}"),
            start_time_unix_nano: id,
            end_time_unix_nano: id + 10,
            ..Span::default()
        };
        let scope = ScopeSpans {
            spans: spans.into_iter().map(span).collect(),
            ..ScopeSpans::default()
        };
        let group = ResourceSpans {
            scope_spans: vec![scope],
            ..ResourceSpans::default()
        };
        Trace {
            resource_spans: vec![group],
        }
    }

    #[test]
    fn orphans_and_cycles_are_shown_as_roots() {
        let trace = trace([
            (3, 1),
            (2, 1),
            (1, 0),
            (4, 99),
            (5, 7),
            (6, 7),
            (7, 6),
            (8, 8),
        ]);
        let rows = Tree::new(&trace).rows;
        let rows: Vec<_> = rows
            .iter()
            .map(|row| (row.span.span_id[7], row.depth, row.is_orphan))
            .collect();
        let expected = [
            (1, 0, false),
            (2, 1, false),
            (3, 1, false),
            (4, 0, true),
            (7, 0, true),
            (5, 1, false),
            (6, 1, false),
            (8, 0, true),
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn every_span_is_shown_once_whatever_the_parents() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let trace = trace(
                (0..20)
                    .map(|_| (random.u64(1..20), random.u64(..22)))
                    .collect::<Vec<_>>(),
            );
            let rows = Tree::new(&trace).rows;
            let distinct: std::collections::HashSet<_> = rows
                .iter()
                .map(|row| std::ptr::from_ref(row.span))
                .collect();
            assert_eq!((rows.len(), distinct.len()), (20, 20));
        }
    }
}
