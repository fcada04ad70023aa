//! The trace index: which blocks of a group may have a trace. The crate's README.md has the
//! format.
//!
//! An entry is a number: the hash of a trace ID times the number of blocks, plus the block's ordinal. The entries of all blocks are
//! sorted together, so a lookup reads the same two pages however many blocks there are.

mod directory;
mod ids;
mod page;
#[cfg(test)]
mod tests;
mod writer;

use vivace_block::BlockMeta;
use vivace_model::TraceId;
use xxhash_rust::xxh64::xxh64;

pub use directory::{Cursor, Directory};
pub use ids::read_trace_ids;
pub use writer::{Writer, encode};

/// Blocks of one index.
pub const MAX_BLOCKS: usize = 1024;

/// Traces of one index: an object of about 5 GB.
pub const MAX_TRACES: u64 = 1 << 31;

/// Part of format 1.
pub const PAGE_BYTES: u64 = 2048;

/// Blocks with up to so many traces have short hashes.
const SMALL_BLOCK_TRACES: u64 = 4096;
const SHORT_HASH_BITS: u32 = 30;
const LONG_HASH_BITS: u32 = 40;

/// The bits of a hash with which a block of up to 4,000,000 traces is a false positive for at most 1 in 262,144 IDs. Only indexes with
/// equal hashes can be merged, so there are only two lengths.
pub fn hash_bits(meta: &BlockMeta) -> u32 {
    match meta.total_objects {
        0..=SMALL_BLOCK_TRACES => SHORT_HASH_BITS,
        _ => LONG_HASH_BITS,
    }
}

/// Uniform for any kind of ID.
pub fn hash(id: TraceId, bits: u32) -> u64 {
    xxh64(&id.0, 0) >> (64 - bits)
}
