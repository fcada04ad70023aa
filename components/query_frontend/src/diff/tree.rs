//! The spans of a trace as a tree.

use std::collections::HashMap;

use vivace_protocol::tempopb::{Span, Trace, span_kind_name, status_code_name};
use vivace_shards::breathe;

use crate::limits::SPANS_PER_BREATH;

const ERROR: i32 = 2;

/// A span, and where it stands. Spans are named by their numbers.
pub struct Node<'t> {
    pub service: &'t str,
    pub span: &'t Span,
    pub parent: Option<usize>,
    /// By start.
    pub children: Vec<usize>,
    /// Its place among its parent's children, or among the roots.
    pub index: usize,
}

impl Node<'_> {
    pub fn nanos(&self) -> u64 {
        let Span {
            start_time_unix_nano: start,
            end_time_unix_nano: end,
            ..
        } = self.span;
        end.saturating_sub(*start)
    }

    pub fn kind(&self) -> &'static str {
        span_kind_name(self.span.kind).unwrap_or("SPAN_KIND_UNSPECIFIED")
    }

    fn code(&self) -> i32 {
        self.span.status.as_ref().map_or(0, |status| status.code)
    }

    pub fn status(&self) -> &'static str {
        status_code_name(self.code()).unwrap_or("STATUS_CODE_UNSET")
    }

    pub fn has_failed(&self) -> bool {
        self.code() == ERROR
    }
}

#[derive(Default)]
pub struct Tree<'t> {
    pub nodes: Vec<Node<'t>>,
    /// By start. Spans whose parent is missing are roots, and one of each circle of parents.
    pub roots: Vec<usize>,
}

impl<'t> Tree<'t> {
    pub async fn new(trace: &'t Trace) -> Self {
        let mut tree = Self::default();
        let mut by_id = HashMap::new();
        for resource_spans in &trace.resource_spans {
            let service = service_of(resource_spans.resource.as_ref());
            for span in resource_spans.scope_spans.iter().flat_map(|one| &one.spans) {
                by_id
                    .entry(span.span_id.as_slice())
                    .or_insert(tree.nodes.len());
                tree.nodes.push(Node {
                    service,
                    span,
                    parent: None,
                    children: Vec::new(),
                    index: 0,
                });
                if tree.nodes.len() % SPANS_PER_BREATH == 0 {
                    breathe().await;
                }
            }
        }
        for number in 0..tree.nodes.len() {
            let parent = by_id.get(tree.nodes[number].span.parent_span_id.as_slice());
            match parent.filter(|parent| **parent != number) {
                Some(&parent) => {
                    tree.nodes[number].parent = Some(parent);
                    tree.nodes[parent].children.push(number);
                }
                None => tree.roots.push(number),
            }
        }
        breathe().await;
        tree.cut_circles();
        tree.sort().await;
        tree
    }

    /// What no root leads to hangs in a circle: one span of each becomes a root.
    fn cut_circles(&mut self) {
        let mut reached = vec![false; self.nodes.len()];
        let mut next = self.roots.clone();
        let mut first = 0;
        loop {
            while let Some(number) = next.pop() {
                if !std::mem::replace(&mut reached[number], true) {
                    next.extend(&self.nodes[number].children);
                }
            }
            let Some(cut) = (first..reached.len()).find(|number| !reached[*number]) else {
                return;
            };
            first = cut;
            if let Some(parent) = self.nodes[cut].parent.take() {
                self.nodes[parent].children.retain(|child| *child != cut);
            }
            self.roots.push(cut);
            next.push(cut);
        }
    }

    async fn sort(&mut self) {
        for number in 0..=self.nodes.len() {
            let mut siblings = match self.nodes.get_mut(number) {
                Some(node) => std::mem::take(&mut node.children),
                None => std::mem::take(&mut self.roots),
            };
            siblings.sort_by_key(|one| {
                let Span {
                    start_time_unix_nano,
                    span_id,
                    ..
                } = self.nodes[*one].span;
                (*start_time_unix_nano, span_id)
            });
            for (index, sibling) in siblings.iter().enumerate() {
                self.nodes[*sibling].index = index;
            }
            match self.nodes.get_mut(number) {
                Some(node) => node.children = siblings,
                None => self.roots = siblings,
            }
            if number % SPANS_PER_BREATH == 0 {
                breathe().await;
            }
        }
    }

    /// A span and everything below it, parents first.
    pub fn below(&self, span: usize) -> impl Iterator<Item = usize> {
        let mut next = vec![span];
        std::iter::from_fn(move || {
            let number = next.pop()?;
            next.extend(self.nodes[number].children.iter().rev());
            Some(number)
        })
    }

    /// The places of a span and of those above it, the root first.
    pub fn path(&self, span: usize) -> Vec<usize> {
        let above = std::iter::successors(Some(span), |one| self.nodes[*one].parent);
        let mut path: Vec<usize> = above.map(|one| self.nodes[one].index).collect();
        path.reverse();
        path
    }
}

fn service_of(resource: Option<&vivace_protocol::tempopb::Resource>) -> &str {
    use vivace_protocol::tempopb::otlp::Value;
    let attributes = resource.map_or(&[][..], |resource| &resource.attributes);
    let name = attributes.iter().find(|one| one.key == "service.name");
    match name.and_then(|name| name.value.as_ref()?.value.as_ref()) {
        Some(Value::String(name)) => name,
        _ => "",
    }
}
