//! A leaf: values of the current page above a chunk of finished ones.

use std::ops::Range;

use parquet::basic::Encoding;
use vivace_pause::Pacer;

use super::bounds::Order;
use super::chunk::{Chunk, Finished, PageFacts};
use super::compressor::long_window;
use super::levels::{Below, Levels, Shape};
use super::press::{Kind, Press};
use super::values::{Values, empty};
use crate::EncodeError;
use crate::pool::Pool;

pub(crate) struct Leaf<V> {
    pub(crate) values: V,
    chunk: Chunk,
}

/// Where leaves below a place have values, one entry a slot of the place.
#[derive(Default)]
pub(crate) struct Presence {
    shapes: Vec<Shape>,
    /// Slots with several values, and how many more than one.
    more: Vec<(u32, u32)>,
    extra: usize,
}

impl Presence {
    #[inline]
    pub(crate) fn push(&mut self, shape: Shape) {
        self.shapes.push(shape);
    }

    /// The slot pushed last has `count` values more.
    pub(crate) fn more(&mut self, count: usize) {
        let slot = self.shapes.len() as u32 - 1;
        self.more.push((slot, count as u32));
        self.extra += count;
    }

    /// Appends some slots of the current page again.
    pub(crate) fn repeat(&mut self, slots: Range<usize>) {
        let distance = (self.shapes.len() - slots.start) as u32;
        let index = |slot: usize| self.more.partition_point(|more| (more.0 as usize) < slot);
        for at in index(slots.start)..index(slots.end) {
            let (slot, count) = self.more[at];
            self.more.push((slot + distance, count));
            self.extra += count as usize;
        }
        self.shapes.extend_from_within(slots);
    }

    /// Slots of which `shapes` says what they have.
    #[inline]
    pub(crate) fn extend(&mut self, shapes: &[Shape]) {
        match shapes {
            [shape] => self.shapes.push(*shape),
            _ => self.shapes.extend_from_slice(shapes),
        }
    }

    /// Which of the slots from `before` on have several values, and how many more than one.
    pub(crate) fn extend_more(&mut self, before: usize, more: impl Iterator<Item = (u32, u32)>) {
        for (slot, count) in more {
            self.more.push((before as u32 + slot, count));
            self.extra += count as usize;
        }
    }

    /// Slots without a value, up to so many in all.
    #[inline]
    pub(crate) fn fill_up(&mut self, slots: usize) {
        if self.shapes.len() < slots {
            self.shapes.resize(slots, 0);
        }
    }

    /// Adds the slot with this number. Those that it skips have no value.
    #[inline]
    pub(crate) fn push_at(&mut self, slot: usize, shape: Shape) {
        // A copy of a fixed size needs no call.
        while self.shapes.len() <= slot {
            self.shapes.extend_from_slice(&[0; 32]);
        }
        self.shapes.truncate(slot + 1);
        self.shapes[slot] = shape;
    }

    /// Values beyond the first of their slots.
    pub(crate) fn extra(&self) -> usize {
        self.extra
    }

    pub(crate) fn clear(&mut self) {
        empty(&mut self.shapes);
        self.more.clear();
        self.extra = 0;
    }

    pub(crate) fn below(&self, shape: Shape, repeated: bool) -> Below<'_> {
        Below {
            shapes: &self.shapes,
            shape,
            more: &self.more,
            repeated,
        }
    }
}

/// What every end of a page needs.
pub(crate) struct PageEnd<'p, 'b> {
    pub(crate) press: &'p mut Press,
    pub(crate) pool: &'p Pool<'b>,
    pub(crate) pause: &'p mut Pacer,
    /// Rows of the page.
    pub(crate) rows: u32,
    /// Spans, resources, scopes, events or links after which their page ends.
    pub(crate) owners: usize,
}

impl<V: Values> Leaf<V> {
    pub(crate) fn new(position: usize, values: V) -> Self {
        Self {
            values,
            chunk: Chunk::new(position, V::ORDER),
        }
    }

    /// What is kept of the chunk under construction.
    pub(crate) fn kept_bytes(&self) -> usize {
        self.chunk.kept_bytes() + self.values.kept_bytes()
    }

    /// Ends the page of a required leaf.
    pub(crate) async fn end_page(
        &mut self,
        levels: &mut Levels,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        levels.append(end.press, end.pause).await?;
        self.add(levels.len(), end).await
    }

    /// Ends the page of an optional or repeated leaf.
    pub(crate) async fn end_page_below(
        &mut self,
        levels: &mut Levels,
        below: Below<'_>,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<(), EncodeError> {
        let present = self.values.len();
        let slots = levels
            .append_below(below, present, end.press, end.pause)
            .await?;
        self.add(slots, end).await
    }

    async fn add(&mut self, slots: usize, end: &mut PageEnd<'_, '_>) -> Result<(), EncodeError> {
        self.values.prepare(end.pool, end.pause).await;
        let encoding: Encoding = self.values.encode(end.pool, &mut end.press.body);
        end.pause.now().await;
        let facts = PageFacts {
            bytes: 0,
            rows: end.rows,
            slots: slots as u32,
            values: self.values.len() as u32,
            bounds: self.values.bounds(end.pool),
            nan_count: self.values.nan_count(),
        };
        end.pause.now().await;
        let kind = Kind::Data {
            slots: slots as u32,
            encoding,
            stream: self.values.stream(),
            is_noise: self.values.is_noise(),
        };
        end.press.long_window = self.values.long_window();
        self.values.clear();
        self.chunk
            .add(facts, kind, encoding, end.press, end.pause)
            .await
    }

    /// Takes the chunk of the row group.
    pub(crate) async fn take(
        &mut self,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<Finished, EncodeError> {
        let body = &mut end.press.body;
        let entries = (self.values).take_dictionary(end.pool, body, end.pause);
        let entries = entries.await;
        if entries.is_some() && V::ORDER == Order::Bytes {
            end.press.long_window = long_window(lengths(&end.press.body));
        }
        self.chunk.take(entries, end.press, end.pause).await
    }
}

/// Of the texts of a dictionary page.
fn lengths(mut page: &[u8]) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let (length, rest) = page.split_first_chunk::<4>()?;
        let length = u32::from_le_bytes(*length) as usize;
        page = rest.get(length..)?;
        Some(length)
    })
}
