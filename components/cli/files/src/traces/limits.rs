//! Every maximum of the reader.

/// What is in memory of a file at a time: the spans of one resource, a Jaeger trace, a length-prefixed record, or a Thrift file.
pub const RECORD_BYTES: usize = 64 << 20;

/// The start of a file from which its format is told.
pub const SNIFF_BYTES: usize = 1024;

/// Layers of compression, UTF-16 and length prefixes around spans.
pub const LAYERS: usize = 4;

/// JSON arrays and objects around a request.
pub const JSON_WRAPPERS: usize = 4;

/// UTF-16 that is decoded at a time.
pub const UTF16_CHUNK_BYTES: usize = 16 << 10;
