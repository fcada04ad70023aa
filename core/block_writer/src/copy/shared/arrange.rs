//! The row of a shared trace: its spans, each once, below its resources and scopes.

use vivace_block::nested::{Child, NestedSets};
use vivace_block_reader::{Group, Stretch};
use vivace_model::Identity;
use vivace_pause::Pacer;

use super::contents::{Contents, contents};
use super::contexts::Contexts;
use super::found::{Found, WithContexts, find};
use super::links::{Children, children};
use super::{NO_NAME, Part, Root, Row, Service, Shared, Trace, Unit};
use crate::copy::{CopiedRow, Layout};
use crate::error::CopyError;
use crate::trace::{Gathered, Groups, Placed};

/// What is needed for one trace after the other.
struct Arranger<'a> {
    found: &'a [Found],
    contexts: &'a Contexts,
    children: &'a Children,
    contents: &'a Contents,
    gathered: Gathered,
    groups: Groups,
    nested: NestedSets,
}

impl Shared {
    /// Finds the traces that several of the rows have, which stand in the order of their ids, and arranges them.
    pub(in crate::copy) async fn read(
        sources: &mut [Stretch<'_>],
        rows: &[CopiedRow],
        layout: &Layout,
        pause: &mut Pacer,
    ) -> Result<(Self, Vec<Row>), CopyError> {
        let mut shared = Self::default();
        let mut rows = shared.find(rows);
        if shared.is_empty() {
            return Ok((shared, rows));
        }
        shared.names.reserve_now(1);
        let none = shared.names.number(b"");
        debug_assert_eq!(none, NO_NAME);
        let mut orders = std::mem::take(&mut shared.orders);
        let contexts = Contexts::read(
            sources,
            &shared.parts,
            layout,
            &mut shared.names,
            &mut orders,
            pause,
        );
        let contexts = contexts.await?;
        shared.orders = orders;
        let schema = &layout.schema;
        let found = find(sources, &mut shared.parts, &contexts, schema, pause).await?;
        let children = children(sources, &shared.traces, &shared.parts, schema, pause).await?;
        let contents = contents(sources, &shared.parts, &found, schema, pause).await?;
        let mut arranger = Arranger {
            found: &found,
            contexts: &contexts,
            children: &children,
            contents: &contents,
            gathered: Gathered::default(),
            groups: Groups::default(),
            nested: NestedSets::default(),
        };
        let mut traces = std::mem::take(&mut shared.traces);
        for trace in &mut traces {
            arranger.arrange(trace, &mut shared, pause).await;
        }
        shared.traces = traces;
        for row in &mut rows {
            // Without a span there is nothing to merge.
            if let Row::Shared(trace) = *row
                && shared
                    .units(Group::Spans, trace)
                    .is_some_and(<[Unit]>::is_empty)
            {
                let Part {
                    source, row: first, ..
                } = shared.parts(trace)[0];
                *row = Row::Copied { source, row: first };
            }
        }
        shared.has_others = vec![false; sources.len()];
        for row in &rows {
            if let Row::Copied { source, .. } = row {
                shared.has_others[*source as usize] = true;
            }
        }
        Ok((shared, rows))
    }
}

impl Arranger<'_> {
    async fn arrange(&mut self, trace: &mut Trace, out: &mut Shared, pause: &mut Pacer) {
        let found = self.found;
        self.gathered.spans.clear();
        let (first, behind) = trace.parts;
        for part in first..behind {
            let source = out.parts[part as usize].source;
            let from = out.parts[part as usize].first;
            let next = out.parts.get(part as usize + 1);
            let to = next.map_or(found.len() as u32, |next| next.first);
            let spans = (from..to).map(|row| {
                let found = &found[row as usize];
                Placed {
                    start: found.start,
                    id: found.id,
                    kind: found.kind,
                    batch: source,
                    row,
                }
            });
            self.gathered.spans.extend(spans);
        }
        let contents = self.contents;
        let times = |span: &Placed| (span.start, found[span.row as usize].duration);
        out.duplicates += self.gathered.arrange(&|span| {
            Identity::new(span.id, span.kind, times(span), || contents[&span.row])
        });
        // Of a large trace each step takes a while.
        let count = self.gathered.spans.len() / 4;
        pause.after(count).await;
        let contexts = self.contexts;
        let with = WithContexts { found, contexts };
        self.groups.form(&self.gathered.spans, &with);
        pause.after(count).await;
        let spans = &self.gathered.spans;
        let child = |place: u32| {
            let placed = &spans[place as usize];
            Child {
                parent_id: found[placed.row as usize].parent,
                kind: placed.kind,
            }
        };
        let times_at = |place: u32| times(&spans[place as usize]);
        self.nested.compute(&self.gathered.by_id, child, times_at);
        pause.after(count).await;
        self.describe(trace);
        self.take(trace, out);
        pause.after(count).await;
    }

    /// Start, end and root.
    fn describe(&self, trace: &mut Trace) {
        let mut root_start = 0;
        for span in &self.gathered.spans {
            let found = &self.found[span.row as usize];
            // 0 is no time.
            if trace.start == 0 || (span.start != 0 && span.start < trace.start) {
                trace.start = span.start;
            }
            trace.end = trace.end.max(span.start.saturating_add(found.duration));
            let is_alone = || self.gathered.is_alone(span.id.to_be_bytes());
            // Some clients name a span that has no parent as its own.
            let is_root = found.parent == 0 || found.parent == span.id && is_alone();
            // The first of several in the order of starts. Those without times come last.
            if is_root
                && (trace.root.is_none() || root_start == 0 && span.start != 0)
                && !self.children.contains(&(span.batch, found.slot))
            {
                root_start = span.start;
                trace.root = Some(Root {
                    unit: Unit::new(span.batch, found.slot, 0),
                    service_name: self.contexts.first_service(found.resource),
                    name: NO_NAME,
                });
            }
        }
    }

    /// Adds what the row is made of.
    fn take(&self, trace: &mut Trace, out: &mut Shared) {
        let sizes = |out: &Shared| [out.resources.len(), out.scopes.len(), out.spans.len()];
        let before = sizes(out);
        let (mut rep, mut at) = (0, 0);
        for of_resource in self.groups.groups.chunk_by(|a, b| a.rank == b.rank) {
            let resource = of_resource[0].resource;
            out.resources
                .push(self.contexts.resources.unit(resource, rep));
            out.services.push(Service {
                name: self.contexts.services[resource as usize],
                spans: of_resource.iter().map(|group| group.spans).sum(),
                errors: 0,
            });
            for group in of_resource {
                let scope = self.contexts.scopes.unit(group.scope, rep);
                out.scopes.push(scope);
                out.span_counts.push(group.spans);
                // What stands alone keeps the order of its attributes.
                if of_resource.len() == 1 {
                    out.forget_order(scope);
                }
                for place in &self.groups.order[at..at + group.spans as usize] {
                    let placed = &self.gathered.spans[*place as usize];
                    let slot = self.found[placed.row as usize].slot;
                    out.spans.push(Unit::new(placed.batch, slot, rep));
                    out.nested.push(self.nested.nodes()[*place as usize]);
                    rep = 3;
                }
                at += group.spans as usize;
                rep = 2;
            }
            rep = 1;
        }
        let after = sizes(out);
        let [resources, scopes, spans] =
            std::array::from_fn(|list| (before[list] as u32, after[list] as u32));
        (trace.resources, trace.scopes, trace.spans) = (resources, scopes, spans);
    }
}
