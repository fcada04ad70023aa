//! The operation of each span: service, normalized name and kind, as a stable key; see README.md.

mod mask;
mod name;
mod random;
mod traceql;

use std::hash::BuildHasher as _;

use foldhash::quality::RandomState;
use vivace_model::{AttributesView, Owner, StringId, ValueView, View};
use xxhash_rust::xxh64::xxh64;

use crate::operations::name::{Form, Parts, truncate};

pub use crate::operations::mask::mask_ids;
pub use crate::operations::name::{MAX_NAME_BYTES, Source};
pub use crate::operations::traceql::quoted;

/// OTLP's status code of a failed span.
const STATUS_ERROR: i32 = 2;

/// Entries that scratch space is kept for after a larger batch.
const RETAINED: usize = 4096;

const CACHED_NAMES: usize = 2048;

/// One span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// The key of its [`Operation`], the same in every process and release.
    pub operation: u64,
    /// [`service_key`].
    pub service: u64,
    pub duration_nanos: u64,
    /// OTLP's number; 0 for one that OTLP does not define.
    pub kind: u8,
    pub is_error: bool,
    /// It has no parent.
    pub is_root: bool,
}

/// The names behind [`Call::operation`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Operation {
    pub service: String,
    /// Normalized: `*` stands for an ID.
    pub name: String,
    pub kind: u8,
    /// No part of the key: spans can get one name in different ways.
    pub source: Source,
}

impl Operation {
    /// Allocates, so call it once for a key.
    pub fn of(view: &View<'_>, row: usize) -> Self {
        let span = view.span(row);
        let (mut parts, kind) = (Parts::of(span.name()), kind_of(span.kind()));
        let mut source = Source::Name;
        if let Some((attribute, target)) = name::target(view, row, parts.form, kind)
            && view.string(target) != parts.rest
        {
            (source, parts.rest) = (attribute, view.string(target));
        }
        Self {
            service: service_name(view, span.resource_index()).to_owned(),
            name: parts.text(),
            kind,
            source,
        }
    }

    /// As TraceQL spells it.
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            1 => "internal",
            2 => "server",
            3 => "client",
            4 => "producer",
            5 => "consumer",
            _ => "unspecified",
        }
    }
}

/// What a text is as a span name or a route.
#[derive(Clone, Copy)]
struct Hashed {
    /// Of the text as it is, with a secret seed.
    text: u64,
    method: u64,
    rest: u64,
    form: Form,
}

/// Scratch space for reading batches.
#[derive(Default)]
pub struct Operations {
    calls: Vec<Call>,
    /// By resource.
    services: Vec<u64>,
    /// Recent texts, since masking one takes much longer than hashing it.
    cache: Vec<Option<Hashed>>,
    hasher: RandomState,
}

impl Operations {
    /// One call for each row of the batch.
    pub fn read(&mut self, view: &View<'_>) -> &[Call] {
        reset(&mut self.calls, view.span_count());
        reset(&mut self.services, view.resource_count());
        self.cache.resize(CACHED_NAMES, None);
        let resources = 0..view.resource_count();
        self.services
            .extend(resources.map(|index| service_key(service_name(view, index))));

        let (names, resources, kinds) = (view.names(), view.resource_indexes(), view.kinds());
        let (statuses, durations) = (view.status_codes(), view.duration_nanos());
        let parents = view.parent_span_ids();
        for row in 0..view.span_count() {
            let kind = kind_of(kinds.get(row));
            let mut name = self.hash(view, StringId(names.get(row)));
            if let Some((_, target)) = name::target(view, row, name.form, kind) {
                let hashed = self.hash(view, target);
                name.rest = match hashed.method {
                    0 => hashed.rest,
                    _ => mask::hash(truncate(view.string(target))),
                };
            }
            let service = self.services.get(resources.get(row) as usize);
            let service = service.copied().unwrap_or_default();
            self.calls.push(Call {
                operation: operation_key(service, mix(name.method, name.rest), kind),
                service,
                duration_nanos: durations.get(row),
                kind,
                is_error: statuses.get(row) == STATUS_ERROR,
                is_root: parents.get(row) == [0; 8],
            });
        }
        &self.calls
    }

    /// Those of the last [`Operations::read`].
    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    #[inline]
    fn hash(&mut self, view: &View<'_>, id: StringId) -> Hashed {
        let name = view.string(id);
        let text = self.hasher.hash_one(name.as_bytes());
        match &mut self.cache[text as usize % CACHED_NAMES] {
            Some(known) if known.text == text => *known,
            slot => {
                let parts = Parts::of(name);
                *slot.insert(Hashed {
                    text,
                    method: parts.method_key(),
                    rest: mask::hash(truncate(parts.rest)),
                    form: parts.form,
                })
            }
        }
    }
}

fn reset<T>(scratch: &mut Vec<T>, needed: usize) {
    scratch.clear();
    scratch.shrink_to(RETAINED.max(needed.saturating_mul(2)));
    scratch.reserve(needed);
}

fn kind_of(kind: i32) -> u8 {
    u8::try_from(kind)
        .ok()
        .filter(|kind| *kind <= 5)
        .unwrap_or(0)
}

/// `service.name` of a resource, or the empty string.
pub fn service_name<'a>(view: &'a View<'a>, resource: usize) -> &'a str {
    let mut attributes = name::texts(view, Owner::Resource, resource);
    let found = attributes.find(|(key, _)| *key == b"service.name");
    found.map_or("", |(_, value)| truncate(view.string(value)))
}

/// The first [`MAX_NAME_BYTES`] of a string attribute.
pub fn text_of<'a>(attributes: AttributesView<'a>, key: &str) -> Option<&'a str> {
    match attributes.get(key)? {
        ValueView::String(text) => Some(truncate(text)),
        _ => None,
    }
}

pub fn service_key(name: &str) -> u64 {
    xxh64(name.as_bytes(), 0)
}

/// A stable key of an ordered pair of keys.
#[inline]
pub fn mix(first: u64, second: u64) -> u64 {
    let mut mixed = first.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) ^ second;
    mixed = (mixed ^ (mixed >> 32)).wrapping_mul(0xd6e8_feb8_6659_fd93);
    mixed ^ (mixed >> 32)
}

#[inline]
fn operation_key(service: u64, name: u64, kind: u8) -> u64 {
    mix(service.wrapping_add(kind.into()), name)
}
