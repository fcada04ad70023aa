//! What is remembered of a trace until it is decided.

use crate::coin::Upstream;

/// All that the policies need to know of a trace, in 56 bytes however large it is. It has a meaning only for the `Rules` that
/// made it, and for others compiled from the same set at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// By filter: some span has passed it, or it has failed. Not a `u128`, whose alignment would add padding.
    pub(crate) bits: [u64; 2],
    /// Unix nanoseconds.
    pub(crate) first_start: u64,
    pub(crate) last_end: u64,
    pub(crate) upstream: Upstream,
    pub(crate) spans: u32,
    pub(crate) bytes: u32,
}

const _: () = assert!(size_of::<Summary>() == 56);

impl Summary {
    /// Stops at `u32::MAX`.
    pub fn spans(&self) -> u32 {
        self.spans
    }

    /// The size as OTLP if the set limits bytes. Otherwise an estimate that costs nothing: the spans' part of their batches.
    /// Stops at `u32::MAX`.
    pub fn bytes(&self) -> u32 {
        self.bytes
    }

    /// For a trace that was measured in other batches than those that were observed.
    pub fn set_bytes(&mut self, bytes: u32) {
        self.bytes = bytes;
    }

    /// From the first start to the last end.
    pub fn duration_nanos(&self) -> u64 {
        self.last_end.saturating_sub(self.first_start)
    }

    #[inline]
    pub(crate) fn has(&self, bit: u8) -> bool {
        self.bits[usize::from(bit >> 6 & 1)] >> (bit & 63) & 1 != 0
    }

    #[inline]
    pub(crate) fn set(&mut self, bit: u8) {
        self.bits[usize::from(bit >> 6 & 1)] |= 1 << (bit & 63);
    }

    pub(crate) fn merged(&self, other: &Self) -> Self {
        Self {
            bits: [self.bits[0] | other.bits[0], self.bits[1] | other.bits[1]],
            first_start: self.first_start.min(other.first_start),
            last_end: self.last_end.max(other.last_end),
            upstream: self.upstream.merged(other.upstream),
            spans: self.spans.saturating_add(other.spans),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}
