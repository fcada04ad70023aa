//! Every maximum of the tag sections in one place.

/// A block with more attribute names, or more bytes of them, gets no tag sections.
pub const NAMES: usize = 16_384;
pub const NAME_BYTES: usize = 1 << 20;

/// A field has low cardinality if it has at most one distinct value for so many spans of the block, within these bounds.
pub const SPANS_PER_VALUE: u64 = 64;
pub const FIELD_VALUES_LEAST: usize = 256;
pub const FIELD_VALUES: usize = 8192;

/// Bytes of a field's values, for each value that it may have.
pub const FIELD_BYTES_PER_VALUE: usize = 64;

/// Memory for the values of all fields while they are collected, and what each value takes beyond its text.
pub const COLLECTED_BYTES: usize = 3 << 20;
pub const ENTRY_BYTES: usize = 48;

/// Values of a section.
pub const VALUES: usize = COLLECTED_BYTES / ENTRY_BYTES;

/// Uncompressed bytes of the inline section of values, and compressed bytes of the names if they are inline.
pub const INLINE_BYTES: usize = 6 << 10;

/// Uncompressed bytes of the other section of values, for each span of the block.
pub const BYTES_PER_SPAN: u64 = 1;

/// Uncompressed bytes of any section.
pub const SECTION_BYTES: usize = 4 << 20;

/// Values between two pauses.
pub const VALUES_PER_PAUSE: usize = 50_000;
