//! Sizes and bounds of the value index.

/// A granule ends with its row group, or after the chunk with which it reaches so many spans or collected hashes (8 bytes each).
pub const GRANULE_SPANS: u64 = 200_000;
pub const GRANULE_HASHES: usize = 1 << 19;

/// The size budget of a granule's filter: so much for each span or this share of its stored bytes, whichever is more, and a fixed amount.
pub const BYTES_PER_SPAN: u64 = 3;
pub const PERCENT_OF_DATA: u64 = 5;
pub const BYTES_PER_GRANULE: u64 = 1024;

/// The false-positive rate of a filter is 2^-bits. It gets as many bits as its budget allows, within these bounds.
pub const MAX_BITS: u32 = 12;
pub const MIN_BITS: u32 = 4;
/// Long strings and fractions are only included while this many bits remain.
pub const GOOD_BITS: u32 = 9;

/// The most bits that the remainder of a stored filter may have.
pub const MAX_REMAINDER_BITS: u32 = 20;

/// A segment ends once its filters take this much. The builder holds one segment, and for a moment two copies of it.
pub const SEGMENT_BYTES: usize = 4 << 20;

/// A segment is cut into pages of at most this size on average, until it has the most pages that the format allows.
pub const PAGE_BYTES: usize = 8 << 10;

/// Terms of one query that are looked up; each costs a read for each segment. Others count as present.
pub const TERMS: usize = 128;

/// Values that are hashed between two pauses.
pub const VALUES_PER_PAUSE: usize = 32_768;
