//! Every maximum of this crate.

/// Slots (values, and places without one) after which a page of attributes ends, at the next
/// end of a row. With a third of it a trace is found in a block of 6 MB with 30 % less CPU, but writing takes 5 to 25 % more,
/// and blocks grow by 1.3 to 1.8 % (by 15 % where values repeat with a long period).
pub const PAGE_SLOTS: usize = 49_152;

/// The same for spans, resources, scopes, events and links. A merge holds one decompressed page of each leaf of each input, and a search
/// with a limit decodes whole pages. With `PAGE_SLOTS` blocks are 1 to 2 % smaller.
pub const PAGE_OWNERS: usize = 16_384;

/// The same in short-lived blocks, of which a merge holds up to 32.
pub const SHORT_LIVED_PAGE_OWNERS: usize = 8192;

/// Bytes of different texts from which a short-lived block has two row groups, so that a merge holds half of its dictionaries at a time.
/// Each further row group would cost every query of the block another read.
pub const HALVED_TEXT_BYTES: usize = 2 << 20;

/// Owners of a page in blocks of copied rows, which are kept for long and merged fewer at a time.
pub const COPIED_PAGE_OWNERS: usize = 24_576;

/// The same for what a row has once: a reader finds a trace by its id with few bytes.
pub const PAGE_ROWS: usize = 1_000;

/// Bytes of texts without a dictionary after which a page ends early, at the next end of a row.
pub const PAGE_BYTES: usize = 1 << 20;

/// Bytes of small pages that go to the sink at once.
pub const APPENDED_BYTES: usize = 512 << 10;

/// Bytes of a bound in statistics and column indexes. A longer lower bound is cut, an upper one cut and raised.
pub const BOUND_BYTES: usize = 16;

/// Bytes of a page compressed between two pauses: some 200 us of work.
pub const COMPRESSED_AT_ONCE: usize = 64 << 10;

/// Spans between two pauses: some 50 us of work.
pub const SPANS_PER_PAUSE: usize = 64;

/// Levels of a page from which they are compressed as a frame of their own: fewer gain nothing by it.
pub const FRAMED_BYTES: usize = 512;

/// What a buffer keeps from one page to the next: most pages need less.
pub const KEPT_BYTES: usize = 4 << 20;

/// Texts sorted between two pauses: some 500 us of work. Sorted in smaller parts, dictionaries of texts that begin alike
/// are a tenth larger.
pub const SORTED_AT_ONCE: usize = 8192;

/// The same for texts that come sorted from other blocks, in a few long runs.
pub const SORTED_IN_RUNS: usize = 16_384;

/// Texts that go to a dictionary between two pauses: some 200 us of work.
pub const STORED_AT_ONCE: usize = 4096;

/// Texts of other blocks that are looked up between two pauses: some 200 us of work.
pub const FOUND_AT_ONCE: usize = 2048;

/// Bytes of the same place of all numbers of a page from which they are a block of their own.
pub const STREAM_BYTES: usize = 4096;

/// Spans near which a row group of copied rows ends. A search with a limit, and the next merge, read a row group's dictionaries whole.
pub const ROW_GROUP_SPANS: u64 = 256 << 10;

/// The same in short-lived blocks, of which a merge holds up to 32. A row group has at least one window of rows, which can be more.
pub const SHORT_LIVED_ROW_GROUP_SPANS: u64 = 48 << 10;

/// What a row group of copied rows takes in memory, after which it ends: its pages as compressed, and texts of dictionaries.
pub const COPIED_BYTES: usize = 64 << 20;

/// Spans, or what hangs below them, that are taken over one by one between two pauses: some 100 us of work.
pub const UNITS_AT_ONCE: usize = 8192;

/// Slots of a group that are copied by index at most (12 bytes each), and the average length of pieces up to which that is faster.
pub const GATHERED_SLOTS: usize = 2 << 20;
pub const GATHERED_PIECE_SLOTS: usize = 16;

/// Spans of a copied row from which it ends its row group: smaller ones take less memory than a row group of many.
pub const LARGE_ROW_SPANS: usize = 128 << 10;

/// Bytes of texts after which a row group ends. A dictionary is one page: a search for one value holds all of them.
pub const DICTIONARY_BYTES: u64 = 16 << 20;

/// The estimate of a row that a lookup can still decode. Only merges of blocks that do not state their largest row come near it.
pub const MAX_ROW_BYTES: u64 = 384 << 20;

/// What a span and a value add to the estimate of a row, besides their texts.
pub const SPAN_BYTES: u64 = 64;
pub const VALUE_BYTES: u64 = 4;

/// A page is compressed with a long window if texts of at least so many bytes make up one in `LONG_SHARE` of its bytes.
pub const LONG_TEXT_BYTES: usize = 1024;
pub const LONG_SHARE: usize = 4;

/// That window holds so many of the longest text, within these powers of two. RFC 8878 asks every decoder to support 8 MiB.
pub const WINDOW_TEXTS: usize = 8;
pub const LEAST_WINDOW_LOG: u32 = 20;
pub const MOST_WINDOW_LOG: u32 = 23;

/// Resources of a block that are recognized by a fingerprint, which takes 16 bytes for each attribute.
pub const FINGERPRINTED_RESOURCES: usize = 8192;
