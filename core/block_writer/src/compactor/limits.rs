//! Every maximum of this crate.

/// Bytes of one input that are decoded at once where its rows can't be copied as they are. A larger trace is decoded alone.
pub const BATCHES_BYTES: usize = 48 << 20;

/// The same for all inputs together.
pub const ALL_BATCHES_BYTES: usize = 4 * BATCHES_BYTES;
