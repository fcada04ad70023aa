//! Hashes the values of batches.

use std::collections::HashSet;

use foldhash::fast::RandomState;
use vivace_boxed::boxed;
use vivace_columns::{Level, kind, status};
use vivace_model::{AttributesView, Owner, SpanBatch, StringId, ValueType, ValueView, View};
use vivace_pause::{Pacer, Pause};
use vivace_traceql::Intrinsic;

use super::{BOUNDED_KEYS, BatchSummary, Block, Bounds, Key, bits_of, text_hash};

/// 16 bits a term: about one lookup in 700 has a false positive.
const TERMS_PER_BLOCK: usize = 16;

const VALUES_PER_PAUSE: usize = 8192;

const OWNERS: [(Owner, Level); 5] = [
    (Owner::Resource, Level::Resource),
    (Owner::Scope, Level::Scope),
    (Owner::Span, Level::Span),
    (Owner::Event, Level::Event),
    (Owner::Link, Level::Link),
];

/// Makes one summary after the other.
#[derive(Default)]
pub struct BatchSummaryBuilder {
    terms: HashSet<u64, RandomState>,
    bounds: Vec<Bounds>,
    times: Option<(u64, u64)>,
    /// By string of the current batch: its hash, and a bit for each level where it was met as a key.
    texts: Vec<(u64, u8)>,
}

impl BatchSummaryBuilder {
    #[boxed]
    pub async fn add(&mut self, batch: &SpanBatch, pause: Pause) {
        let (view, mut pacer) = (batch.view(), Pacer::new(pause, VALUES_PER_PAUSE));
        self.texts.clear();
        for id in 0..view.string_count() as u32 {
            let text = view.string(StringId(id));
            self.texts.push((text_hash(text.as_bytes()), 0));
            pacer.after(1 + text.len() / 64).await;
        }
        for row in 0..view.span_count() {
            self.add_span(&view, row);
            pacer.after(4).await;
        }
        for name in view.event_names().iter() {
            self.add_string(Key::of_intrinsic(Intrinsic::EventName), name.into());
            pacer.step().await;
        }
        for index in 0..view.scope_count() {
            let scope = view.scope(index);
            for (intrinsic, text) in [
                (Intrinsic::InstrumentationName, scope.name()),
                (Intrinsic::InstrumentationVersion, scope.version()),
            ] {
                self.add_value(Key::of_intrinsic(intrinsic), ValueView::String(text));
            }
            pacer.step().await;
        }
        for (owner, level) in OWNERS {
            self.add_attributes(&view, (owner, level), &mut pacer).await;
        }
    }

    /// The summary of the batches since the last one.
    #[boxed]
    pub async fn finish(&mut self, pause: Pause) -> BatchSummary {
        let mut pacer = Pacer::new(pause, VALUES_PER_PAUSE);
        let blocks = self.terms.len() / TERMS_PER_BLOCK + 1;
        let mut filter = vec![Block::default(); blocks];
        for term in self.terms.drain() {
            let (block, bits) = bits_of(term, blocks);
            std::iter::zip(&mut filter[block], bits).for_each(|(word, bits)| *word |= bits);
            pacer.step().await;
        }
        BatchSummary {
            filter: filter.into(),
            bounds: self.bounds.drain(..).collect(),
            times: self.times.take().unwrap_or((u64::MAX, 0)),
        }
    }

    fn add_span(&mut self, view: &View<'_>, row: usize) {
        let key = Key::of_intrinsic;
        self.add_string(key(Intrinsic::Name), view.names().get(row).into());
        let message = view.status_messages().get(row);
        self.add_string(key(Intrinsic::StatusMessage), message.into());
        let status = status(view.status_codes().get(row).cast_unsigned().into());
        let kind = kind(view.kinds().get(row).cast_unsigned().into());
        (self.terms).insert(key(Intrinsic::Status).term(status as u64));
        self.terms.insert(key(Intrinsic::Kind).term(kind as u64));
        let start = view.start_unix_nanos().get(row);
        let duration = view.duration_nanos().get(row);
        self.widen(key(Intrinsic::Duration), duration as f64);
        let (first, last) = self.times.unwrap_or((u64::MAX, 0));
        self.times = Some((first.min(start), last.max(start.saturating_add(duration))));
    }

    async fn add_attributes(
        &mut self,
        view: &View<'_>,
        (owner, level): (Owner, Level),
        pacer: &mut Pacer,
    ) {
        let attributes = view.owned_attributes(owner);
        let (starts, keys, values) = (attributes.starts(), attributes.keys(), attributes.values());
        for index in 0..attributes.owner_count() {
            let mut has_arrays = false;
            for at in starts.get(index) as usize..starts.get(index + 1) as usize {
                has_arrays |= self.add_attribute(level, keys.get(at), values.get(at));
                pacer.step().await;
            }
            if !has_arrays {
                continue;
            }
            for (name, value) in attributes_of(view, owner, index) {
                if let ValueView::Array(elements) = value {
                    let key = Key::of_attribute(level, text_hash(name.as_bytes()));
                    for element in elements {
                        self.add_value(key, element);
                        pacer.step().await;
                    }
                }
            }
        }
    }

    /// Takes a key and a value as a batch has them. True: it is an array, whose elements are still to be added.
    #[inline]
    fn add_attribute(&mut self, level: Level, key_and_type: u32, bits: u64) -> bool {
        let Some((name, levels)) = self.texts.get_mut(key_and_type as usize >> 4) else {
            return false;
        };
        let (key, level) = (Key::of_attribute(level, *name), 1 << level as u8);
        if *levels & level == 0 {
            *levels |= level;
            self.terms.insert(key.0);
        }
        match ValueType::from_code(key_and_type & 15) {
            Some(ValueType::String) => self.add_string(key, bits),
            Some(ValueType::Bool) => self.add_value(key, ValueView::Bool(bits != 0)),
            Some(ValueType::Int) => self.add_value(key, ValueView::Int(bits.cast_signed())),
            Some(ValueType::Double) => self.add_value(key, ValueView::Double(f64::from_bits(bits))),
            Some(ValueType::Array) => return true,
            _ => {}
        }
        false
    }

    #[inline]
    fn add_string(&mut self, key: Key, id: u64) {
        if let Some((hash, _)) = self.texts.get(id as usize) {
            self.terms.insert(key.term(*hash));
        }
    }

    #[inline]
    fn add_value(&mut self, key: Key, value: ValueView<'_>) {
        let bits = match value {
            ValueView::String(text) => text_hash(text.as_bytes()),
            ValueView::Bool(value) => value.into(),
            ValueView::Int(value) => {
                self.widen(key, value as f64);
                value.cast_unsigned()
            }
            ValueView::Double(value) => {
                self.widen(key, value);
                // Numbers are equal by value, whatever their types. Fractions are mostly measurements, and have only bounds.
                if value as i64 as f64 != value {
                    return;
                }
                (value as i64).cast_unsigned()
            }
            _ => return,
        };
        self.terms.insert(key.term(bits));
    }

    /// NaN lies within no bounds, and `min` and `max` pass it over.
    #[inline]
    fn widen(&mut self, key: Key, number: f64) {
        let has_room = self.bounds.len() < BOUNDED_KEYS;
        match self.bounds.iter_mut().find(|bounds| bounds.key == key) {
            Some(bounds) => {
                bounds.least = bounds.least.min(number);
                bounds.greatest = bounds.greatest.max(number);
            }
            None if has_room => self.bounds.push(Bounds {
                key,
                least: number,
                greatest: number,
            }),
            None => {}
        }
    }
}

fn attributes_of<'v>(view: &'v View<'v>, owner: Owner, index: usize) -> AttributesView<'v> {
    match owner {
        Owner::Resource => view.resource(index).attributes(),
        Owner::Scope => view.scope(index).attributes(),
        Owner::Span => view.span(index).attributes(),
        Owner::Event => view.event(index).attributes(),
        Owner::Link => view.link(index).attributes(),
    }
}
