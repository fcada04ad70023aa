//! What bounds the work between two pauses, and sizes.

/// What decoding takes for a moment by slot: a value, and levels.
pub const BYTES_PER_SLOT: usize = 10;

/// Slots of levels, attributes or owners that are gone through between two pauses.
pub(super) const SLOTS_PER_PAUSE: usize = 50_000;

/// The most slots that a chunk has of one leaf, in all and for each span that it may have. Decoding all attributes of a level takes
/// over 50 bytes a slot, and a chunk is limited to 256 MiB.
pub(super) const CHUNK_SLOTS: u64 = 3_000_000;
pub(super) const CHUNK_SLOTS_PER_SPAN: u64 = 32;

/// What the shape takes for each span: its resource and its scope.
pub(super) const SHAPE_BYTES_PER_SPAN: usize = 8;

/// About so many spans have their values in one page: loading fewer saves little.
pub(super) const PAGE_SPANS: u32 = 65_536;

/// A shared column keeps no larger dictionary in memory: it gets one of the strings that it has.
pub(super) const SHARED_DICTIONARY_BYTES: usize = 256 << 10;

/// So many traces and spans of a larger chunk are picked out of their pages at most; for more, whole columns cost little more.
pub(super) const PICKED_TRACES: usize = 512;
pub(super) const PICKED_SPANS: usize = 16_384;

/// With at least so many spans for each selected one, taking its cells from a packed column costs less than widening all.
pub(super) const SPANS_PER_SELECTED: u32 = 8;

/// Columns of larger chunks are packed for the cache from so many cells on.
pub(super) const PACKED_CELLS: usize = 8192;

/// A column chunk of more bytes before compression does not count against a chunk's own limit. Only Tempo and earlier releases write one.
pub(super) const OVERSIZED_CHUNK_BYTES: u32 = 128 << 20;
