//! Who belongs to whom in a chunk.

use std::ops::Range;

use crate::bitmap::Bitmap;
use crate::column::Level;

/// Traces with their spans, spans with their resource and scope. Spans are numbered in the order of the chunk, trace after trace.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    /// The first span of each trace, and the number of spans.
    pub trace_starts: Vec<u32>,
    /// By span.
    pub resource_of_span: Vec<u32>,
    /// By span.
    pub scope_of_span: Vec<u32>,
    pub resources: u32,
    pub scopes: u32,
}

impl Shape {
    #[inline]
    pub fn traces(&self) -> u32 {
        self.trace_starts.len().saturating_sub(1) as u32
    }

    #[inline]
    pub fn spans(&self) -> u32 {
        self.trace_starts.last().copied().unwrap_or(0)
    }

    /// The spans of a trace.
    #[inline]
    pub fn spans_of(&self, trace: u32) -> Range<u32> {
        let start = self.trace_starts.get(trace as usize).copied();
        let end = self.trace_starts.get(trace as usize + 1).copied();
        start.unwrap_or(0)..end.unwrap_or(0)
    }

    /// The spans of some traces.
    pub fn spans_of_all(&self, traces: &Bitmap) -> Bitmap {
        if traces.is_full() {
            return Bitmap::full(self.spans());
        }
        let mut spans = Bitmap::empty(self.spans());
        traces
            .iter()
            .for_each(|trace| spans.insert_range(self.spans_of(trace)));
        spans
    }

    /// The traces that have any of some spans, ascending. Others cost next to nothing.
    #[inline]
    pub fn traces_with<'s>(&'s self, spans: &'s Bitmap) -> impl Iterator<Item = u32> + 's {
        let mut next = 0;
        std::iter::from_fn(move || {
            let &[start, end] = self.trace_starts.get(next..)?.first_chunk()?;
            if start < end && spans.contains(start) {
                next += 1;
                return Some(next as u32 - 1);
            }
            let span = spans.next_from(start)?;
            next += 1 + leading(&self.trace_starts[next + 1..], |start| *start <= span);
            (next < self.trace_starts.len()).then(|| next as u32 - 1)
        })
    }

    /// The trace of each span.
    pub fn trace_of_span(&self) -> Vec<u32> {
        let mut of_span = Vec::with_capacity(self.spans() as usize);
        for trace in 0..self.traces() {
            of_span.resize(self.spans_of(trace).end as usize, trace);
        }
        of_span
    }

    /// Owners of a level; None for events and links, which `Members` count.
    pub fn owners(&self, level: Level) -> Option<u32> {
        match level {
            Level::Trace => Some(self.traces()),
            Level::Resource => Some(self.resources),
            Level::Scope => Some(self.scopes),
            Level::Span => Some(self.spans()),
            Level::Event | Level::Link => None,
        }
    }
}

/// Events or links of spans, numbered in the order of the chunk.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// The first of each span, and the number of all.
    pub starts: Vec<u32>,
}

impl Members {
    pub fn count(&self) -> u32 {
        self.starts.last().copied().unwrap_or(0)
    }

    /// The spans that have any.
    pub fn spans(&self) -> Bitmap {
        let ends = self.starts.get(1..).unwrap_or_default();
        let pairs = self.starts.iter().zip(ends);
        let has_any: Vec<u8> = pairs.map(|(start, end)| u8::from(start != end)).collect();
        Bitmap::equal(&has_any, 1)
    }

    #[inline]
    pub fn of_span(&self, span: u32) -> Range<u32> {
        let start = self.starts.get(span as usize).copied();
        let end = self.starts.get(span as usize + 1).copied();
        start.unwrap_or(0)..end.unwrap_or(0)
    }
}

/// `partition_point` where the point is mostly near the beginning.
#[inline]
pub fn leading<T>(values: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    const NEAR: usize = 8;
    if let Some(near) = values.iter().take(NEAR).position(|value| !is_before(value)) {
        return near;
    }
    let mut end = 4 * NEAR;
    while values.get(end).is_some_and(&is_before) {
        end *= 4;
    }
    values[..end.min(values.len())].partition_point(is_before)
}
