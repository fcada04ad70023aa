//! Every maximum of the container in one place.

/// Sections are checksummed in pages of this size, so that a range can be read and verified alone. Part of format 1.
pub const PAGE_BYTES: u64 = 2048;

/// Sections that are stored in `sidecar-0`, after the directory, take at most this much together.
pub const INLINE_BYTES: usize = 64 << 10;

/// The builder writes an object once it has buffered this much.
pub const OBJECT_BYTES: usize = 4 << 20;

/// Size of one section.
pub const SECTION_BYTES: usize = 64 << 20;

/// Sections of one sidecar; each takes 32 bytes of the directory.
pub const SECTIONS: usize = 16_384;

/// Size of `sidecar-0`.
pub const HEAD_BYTES: usize = 4 << 20;

/// Spans that the builder decodes at a time, on average.
pub const CHUNK_SPANS: u32 = 65_536;

/// The builder reads a row group of up to this size in one request.
pub const PREFETCH_BYTES: u64 = 16 << 20;

/// Dictionaries of a row group that the builder keeps decompressed.
pub const DICTIONARY_BYTES: usize = 16 << 20;

/// Memory for the decoded columns of those spans.
pub const CHUNK_BYTES: usize = 256 << 20;

/// Decompressed size of one lane, and of the summary.
pub const LANE_BYTES: usize = 8 << 20;

/// Slots of the cache that keeps repeated values from being hashed again; a power of two.
pub const RECENT_CELLS: usize = 16_384;
