//! Every maximum of this crate.

/// Bytes of one input that are decoded at once where its rows can't be copied as they are. A larger trace is decoded alone.
pub const BATCHES_BYTES: usize = 48 << 20;

/// The same for all inputs together.
pub const ALL_BATCHES_BYTES: usize = 4 * BATCHES_BYTES;

/// Blocks that are compared at once: a hash keeps the number of its block in a byte.
pub const COMPARED_BLOCKS: usize = 256;

/// Trace ids of each of them that are read at once.
pub const COMPARED_IDS: u32 = 16_384;

/// Rows of shared traces that are collected before their spans are read, at 12 bytes each.
pub const COMPARED_ROWS: usize = 256 << 10;

/// Trace ids or spans between two pauses: some 200 us of work.
pub const COMPARED_AT_ONCE: usize = 4096;
