//! Resources and scopes of all batches, equal ones once. Compared once for each that a batch has, not for each span.

use std::hash::{BuildHasher, Hash, Hasher};

use foldhash::HashMap;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use vivace_model::{ScopeView, ValueView};
use vivace_pause::Pacer;

use super::attribute::{Attribute, Scalar};
use super::gather::Placed;
use super::group::ContextsOf;
use super::order::KeyOrder;
use super::source::Source;
use crate::limits::FINGERPRINTED_RESOURCES;
use crate::pool::{Pool, Text};

/// A resource as it is stored.
pub(crate) struct Resource<'b> {
    /// Number of the first resource that differs in the dropped count at most: below one row they are one.
    pub(crate) alike: u32,
    /// By key; equal keys in the order in which they came.
    pub(crate) attributes: Vec<Attribute<'b>>,
    pub(crate) dropped_attributes: u32,
    /// The first `service.name` that is a text and not empty.
    pub(crate) service_name: Text,
    /// Which of the attributes stands in the leaf of service names: the last such text, but no empty one beside others, since there it
    /// means that there is none.
    pub(crate) named: Option<(usize, Text)>,
}

/// An instrumentation scope as it is stored.
pub(crate) struct Scope<'b> {
    /// Number of the first scope that differs in dropped count and order of attributes at most.
    pub(crate) alike: u32,
    pub(crate) name: Text,
    pub(crate) version: Text,
    /// By key.
    pub(crate) sorted: Vec<Attribute<'b>>,
    /// As they came.
    pub(crate) unsorted: Vec<Attribute<'b>>,
    pub(crate) dropped_attributes: u32,
}

/// All resources and scopes, and which of them spans have.
pub(crate) struct Contexts<'b> {
    pub(crate) resources: Vec<Resource<'b>>,
    pub(crate) scopes: Vec<Scope<'b>>,
    batches: Vec<Batch<'b>>,
}

/// The number in `Contexts` of each resource and scope of a batch.
struct Batch<'b> {
    resources: Vec<u32>,
    scopes: Vec<u32>,
    resource_of: vivace_model::Column<'b, u32>,
    scope_of: vivace_model::Column<'b, u32>,
}

/// Finds equal resources and scopes.
#[derive(Default)]
struct Index {
    state: RandomState,
    resources: HashTable<Known>,
    alike_resources: HashTable<Known>,
    scopes: HashTable<Known>,
    alike_scopes: HashTable<Known>,
}

#[derive(Clone, Copy)]
struct Known {
    hash: u64,
    number: u32,
}

impl<'b> Contexts<'b> {
    pub(crate) async fn find(
        sources: &[Source<'b>],
        pool: &Pool<'b>,
        service_name: Text,
        pause: &mut Pacer,
    ) -> Self {
        let mut found = Self {
            resources: Vec::new(),
            scopes: Vec::new(),
            batches: Vec::with_capacity(sources.len()),
        };
        let mut known = Index::default();
        let mut order = KeyOrder::default();
        // Most resources come in many batches. Only the first copy is decoded and sorted.
        let (mut by_fingerprint, mut words) = (HashMap::<Box<[u64]>, u32>::default(), Vec::new());
        for source in sources {
            let view = source.view;
            let mut batch = Batch {
                resources: Vec::with_capacity(view.resource_count()),
                scopes: Vec::with_capacity(view.scope_count()),
                resource_of: view.resource_indexes(),
                scope_of: view.scope_indexes(),
            };
            for index in 0..view.resource_count() {
                words.clear();
                words.push(view.resource(index).dropped_attributes_count().into());
                let fingerprint = source
                    .resource(index)
                    .fingerprint(pool, &mut words)
                    .map(|()| &words[..]);
                let seen = fingerprint.and_then(|words| by_fingerprint.get(words).copied());
                batch.resources.push(seen.unwrap_or_else(|| {
                    let resource = Resource::new(source, index, pool, service_name, &mut order);
                    let number = found.add_resource(resource, &mut known);
                    if by_fingerprint.len() < FINGERPRINTED_RESOURCES {
                        by_fingerprint.extend(fingerprint.map(|words| (words.into(), number)));
                    }
                    number
                }));
                pause.step().await;
            }
            for index in 0..view.scope_count() {
                let scope = Scope::new(source, index, pool, &mut order);
                batch.scopes.push(found.add_scope(scope, &mut known));
                pause.step().await;
            }
            found.batches.push(batch);
        }
        found
    }

    fn add_resource(&mut self, mut resource: Resource<'b>, known: &mut Index) -> u32 {
        let hash = known.state.hash_one(Hashed(&resource.attributes));
        let all = &self.resources;
        let alike = |other: &Resource<'_>| other.attributes == resource.attributes;
        let dropped = resource.dropped_attributes;
        let same = |other: &Resource<'_>| other.dropped_attributes == dropped && alike(other);
        let number = number_of(&mut known.resources, all, hash, same);
        if number as usize == all.len() {
            resource.alike = number_of(&mut known.alike_resources, all, hash, alike);
            self.resources.push(resource);
        }
        number
    }

    fn add_scope(&mut self, mut scope: Scope<'b>, known: &mut Index) -> u32 {
        let hashed = (scope.name, scope.version, Hashed(&scope.sorted));
        let hash = known.state.hash_one(hashed);
        let all = &self.scopes;
        let alike = |other: &Scope<'_>| {
            (other.name, other.version) == (scope.name, scope.version)
                && other.sorted == scope.sorted
        };
        let dropped = scope.dropped_attributes;
        let same = |other: &Scope<'_>| {
            other.dropped_attributes == dropped && other.unsorted == scope.unsorted && alike(other)
        };
        let number = number_of(&mut known.scopes, all, hash, same);
        if number as usize == all.len() {
            scope.alike = number_of(&mut known.alike_scopes, all, hash, alike);
            self.scopes.push(scope);
        }
        number
    }
}

impl ContextsOf for Contexts<'_> {
    #[inline]
    fn of(&self, span: &Placed) -> (u32, u32) {
        let batch = &self.batches[span.batch as usize];
        let row = span.row as usize;
        (
            batch.resources[batch.resource_of.get(row) as usize],
            batch.scopes[batch.scope_of.get(row) as usize],
        )
    }

    fn alike(&self, (resource, scope): (u32, u32)) -> (u32, u32) {
        (
            self.resources[resource as usize].alike,
            self.scopes[scope as usize].alike,
        )
    }
}

impl<'b> Resource<'b> {
    fn new(
        source: &Source<'b>,
        index: usize,
        pool: &Pool<'b>,
        service_name: Text,
        order: &mut KeyOrder,
    ) -> Self {
        let attributes = order.sorted(&source.resource(index).collect(), pool);
        let text = |(at, one): (usize, &Attribute<'_>)| match one.scalar {
            Scalar::Text(text) if one.key == service_name => Some((at, text)),
            _ => None,
        };
        let mut texts = attributes.iter().enumerate().filter_map(text);
        let mut names = texts.clone().filter(|(_, text)| *text != Text::EMPTY);
        let first = names.next();
        let named = names.next_back().or(first).or(texts.next_back());
        Self {
            alike: 0,
            attributes,
            dropped_attributes: source.view.resource(index).dropped_attributes_count(),
            service_name: first.map_or(Text::EMPTY, |(_, text)| text),
            named,
        }
    }
}

impl<'b> Scope<'b> {
    fn new(source: &Source<'b>, index: usize, pool: &Pool<'b>, order: &mut KeyOrder) -> Self {
        let unsorted = source.scope(index).collect();
        let sorted = order.sorted(&unsorted, pool);
        let view: ScopeView<'b> = source.view.scope(index);
        Self {
            alike: 0,
            name: pool.find(view.name()),
            version: pool.find(view.version()),
            sorted,
            unsorted,
            dropped_attributes: view.dropped_attributes_count(),
        }
    }
}

fn number_of<T>(
    known: &mut HashTable<Known>,
    all: &[T],
    hash: u64,
    equal: impl Fn(&T) -> bool,
) -> u32 {
    let same = |one: &Known| one.hash == hash && equal(&all[one.number as usize]);
    match known.entry(hash, same, |one| one.hash) {
        Entry::Occupied(one) => one.get().number,
        Entry::Vacant(place) => {
            let number = all.len() as u32;
            place.insert(Known { hash, number });
            number
        }
    }
}

/// Equal lists of attributes have equal hashes.
struct Hashed<'a, 'b>(&'a [Attribute<'b>]);

impl Hash for Hashed<'_, '_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for Attribute { key, scalar, other } in self.0 {
            key.hash(state);
            scalar.hash(state);
            match other {
                ValueView::Bytes(bytes) => bytes.hash(state),
                ValueView::Array(list) => list.len().hash(state),
                ValueView::KvList(list) => list.len().hash(state),
                _ => {}
            }
        }
    }
}
