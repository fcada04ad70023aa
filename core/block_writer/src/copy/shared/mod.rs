//! Traces that several sources have: which spans, resources and scopes of whom become one row, in which order.
//!
//! Only what decides this is read before leaves are filled. What follows from the spans of a row together (numbers of the tree, counts,
//! names) is computed here and takes the place of what the sources have.

mod arrange;
mod contents;
mod contexts;
mod found;
mod links;
mod made;
mod prints;
mod rows;
mod texts;

use hashbrown::HashMap;
use vivace_block::nested::Nested;
use vivace_block::schema::{AttributeOwner, Column as Meaning};
use vivace_block_reader::{Column, Group, Values};
use vivace_model::TraceId;

use super::group::Columns;
use crate::column::Entries;
use crate::table::ERROR;

pub(super) use rows::{Part, Row};

/// By slot of a group: slots before what hangs below it, and how many of them have an owner.
pub(super) type Starts = Vec<(u32, u32)>;

/// The shared traces of some rows.
#[derive(Default)]
pub(super) struct Shared {
    traces: Vec<Trace>,
    parts: Vec<Part>,
    resources: Vec<Unit>,
    scopes: Vec<Unit>,
    spans: Vec<Unit>,
    /// By resource.
    services: Vec<Service>,
    /// By scope.
    span_counts: Vec<u32>,
    /// By span.
    nested: Vec<Nested>,
    names: Entries,
    orders: Orders,
    /// By source: whether it has rows that are taken over as they are.
    has_others: Vec<bool>,
    /// Spans that were there several times.
    pub(super) duplicates: u64,
}

/// A resource, scope or span with what hangs below it, as it is taken over from a source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unit {
    pub(super) slot: u32,
    /// The repetition level that it gets is in the lowest two bits.
    source: u32,
}

#[derive(Default)]
struct Trace {
    id: TraceId,
    /// Each in the list that has this name in `Shared`.
    parts: (u32, u32),
    resources: (u32, u32),
    scopes: (u32, u32),
    spans: (u32, u32),
    start: u64,
    end: u64,
    root: Option<Root>,
}

/// The span that a trace is named after.
struct Root {
    unit: Unit,
    service_name: u32,
    name: u32,
}

/// The empty text among the names.
const NO_NAME: u32 = 0;

/// What statistics say of a resource.
struct Service {
    name: u32,
    spans: u32,
    errors: u32,
}

/// Slots of attributes in the order of their keys, by what has them: kind, source and slot. Those that stand so are left out.
type Orders = HashMap<(AttributeOwner, u32, u32), Vec<u32>, foldhash::fast::RandomState>;

impl Unit {
    fn new(source: u32, slot: u32, rep: u8) -> Self {
        Self {
            slot,
            source: source << 2 | u32::from(rep),
        }
    }

    #[inline]
    pub(super) fn source(self) -> usize {
        (self.source >> 2) as usize
    }

    #[inline]
    pub(super) fn rep(self) -> u8 {
        (self.source & 3) as u8
    }
}

fn of<T>(all: &[T], (from, to): (u32, u32)) -> &[T] {
    &all[from as usize..to as usize]
}

impl Shared {
    pub(super) fn is_empty(&self) -> bool {
        self.traces.is_empty()
    }

    /// The rows that a trace is made of.
    pub(super) fn parts(&self, trace: u32) -> &[Part] {
        of(&self.parts, self.traces[trace as usize].parts)
    }

    /// What of a trace is taken over into a group. None: all of it is made anew.
    pub(super) fn units(&self, group: Group, trace: u32) -> Option<&[Unit]> {
        let trace = &self.traces[trace as usize];
        match unit_level(group)? {
            1 => Some(of(&self.resources, trace.resources)),
            2 => Some(of(&self.scopes, trace.scopes)),
            _ => Some(of(&self.spans, trace.spans)),
        }
    }

    /// The order that the attributes of a unit get, if it is another one than in the source.
    #[inline]
    pub(super) fn order(&self, group: Group, unit: Unit) -> Option<&[u32]> {
        let Group::Attributes(owner) = group else {
            return None;
        };
        if self.orders.is_empty() {
            return None;
        }
        let key = (owner, unit.source() as u32, unit.slot);
        self.orders.get(&key).map(Vec::as_slice)
    }

    /// What stands for a leaf until it is completed, by source: nothing is read where all of it will be replaced.
    pub(super) fn blanks(&self, meaning: Meaning, starts: &[Starts]) -> Columns {
        let is_made = matches!(
            meaning,
            Meaning::ScopeSpanCount
                | Meaning::ParentId
                | Meaning::NestedSetLeft
                | Meaning::NestedSetRight
                | Meaning::ChildCount
        );
        if !is_made {
            return Columns::new();
        }
        let blank = |(starts, has_others): (&Starts, &bool)| {
            let (_, owners) = starts.last().copied().unwrap_or_default();
            (!has_others).then(|| Column {
                presence: Vec::new(),
                more: Vec::new(),
                values: Values::I32(vec![0; owners as usize]),
                dictionary: None,
            })
        };
        starts.iter().zip(&self.has_others).map(blank).collect()
    }

    /// The attributes of a scope stay as they are.
    fn forget_order(&mut self, scope: Unit) {
        if !self.orders.is_empty() {
            let key = (AttributeOwner::Scope, scope.source() as u32, scope.slot);
            self.orders.remove(&key);
        }
    }

    /// The leaves of spans are filled.
    pub(super) fn pass_spans(&mut self) {
        self.nested = Vec::new();
    }

    /// Notes what the row says of a leaf, and puts what is computed in the place of what the sources have.
    pub(super) fn complete(
        &mut self,
        meaning: Meaning,
        columns: &mut [Option<Column>],
        starts: &[Starts],
    ) {
        match meaning {
            Meaning::SpanName => self.note_names(columns, starts),
            Meaning::StatusCode => self.count_errors(columns, starts),
            Meaning::ScopeSpanCount => {
                let counts = self.span_counts.iter().map(|count| count.cast_signed());
                replace(columns, starts, &self.scopes, counts);
            }
            Meaning::ParentId => self.replace_nested(columns, starts, |node| node.parent),
            Meaning::NestedSetLeft => self.replace_nested(columns, starts, |node| node.left),
            Meaning::NestedSetRight => self.replace_nested(columns, starts, |node| node.right),
            Meaning::ChildCount => self.replace_nested(columns, starts, |node| node.children),
            _ => {}
        }
    }

    fn replace_nested(
        &self,
        columns: &mut [Option<Column>],
        starts: &[Starts],
        number: impl Fn(&Nested) -> i32,
    ) {
        replace(columns, starts, &self.spans, self.nested.iter().map(number));
    }

    fn note_names(&mut self, columns: &[Option<Column>], starts: &[Starts]) {
        for root in self.traces.iter_mut().filter_map(|one| one.root.as_mut()) {
            if let Some(column) = &columns[root.unit.source()] {
                self.names.reserve_now(1);
                let name = column.text(owner(starts, root.unit));
                root.name = self.names.number(name);
            }
        }
    }

    fn count_errors(&mut self, columns: &[Option<Column>], starts: &[Starts]) {
        let mut spans = self.spans.iter();
        for service in &mut self.services {
            let is_error = |unit: &&Unit| match &columns[unit.source()] {
                Some(column) => column.values.int(owner(starts, **unit)) == Some(ERROR.into()),
                None => false,
            };
            let of_service = spans.by_ref().take(service.spans as usize);
            service.errors = of_service.filter(is_error).count() as u32;
        }
    }
}

/// The level of the resources, scopes or spans that are taken over with what a group has of them.
pub(super) fn unit_level(group: Group) -> Option<u8> {
    match group {
        Group::Row | Group::Stats => None,
        Group::Resources | Group::Attributes(AttributeOwner::Resource) => Some(1),
        Group::Scopes | Group::Attributes(AttributeOwner::Scope) => Some(2),
        _ => Some(3),
    }
}

/// Which value of a leaf is the unit's, where each has one.
#[inline]
fn owner(starts: &[Starts], unit: Unit) -> usize {
    starts[unit.source()][unit.slot as usize].1 as usize
}

fn replace(
    columns: &mut [Option<Column>],
    starts: &[Starts],
    units: &[Unit],
    numbers: impl Iterator<Item = i32>,
) {
    for (unit, number) in units.iter().zip(numbers) {
        if let Some(column) = &mut columns[unit.source()]
            && let Values::I32(values) = &mut column.values
        {
            values[owner(starts, *unit)] = number;
        }
    }
}
