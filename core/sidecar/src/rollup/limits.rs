//! Every maximum of rollups.

/// Resolutions in seconds. Each divides the next.
pub(super) const RESOLUTIONS: [u32; 6] = [10, 30, 60, 300, 900, 3600];

/// Series of a block, and distinct values of a dimension. Above it a dimension is dropped.
pub(super) const SERIES: usize = 8192;

/// Bytes of the distinct values of one dimension. Above it the dimension is dropped.
pub(super) const TEXT_BYTES: usize = 256 << 10;

/// Cells that the builder holds, 72 bytes each. Above it the builder drops a dimension or the finest resolution.
pub(super) const CELLS: usize = 360_000;

/// Those that it holds for the fine tiers, one for each power of two. Above it they lose their finest resolution.
pub(super) const FINE_CELLS: usize = 524_000;

/// A rollup takes at most so many bytes for every ten spans, plus a constant: without its fine tiers, and with them.
pub(super) const BYTES_PER_TEN_SPANS: u64 = 12;
pub(super) const FINE_BYTES_PER_TEN_SPANS: u64 = 20;
pub(super) const BASE_BYTES: u64 = 1024;

/// A page ends with the first interval that brings it to this many cells.
pub(super) const PAGE_CELLS: usize = 8192;

/// A coarser tier that adds no stream is stored if it has at most this fraction of the cells of the last one. A longer interval has
/// more powers of two, so the builder's cells of fine tiers shrink less.
pub(super) const COARSER_TIER_RATIO: usize = 4;
pub(super) const COARSER_FINE_TIER_RATIO: usize = 3;

/// Spans or cells between two pauses.
pub(super) const PAUSE_EVERY: usize = 8192;
