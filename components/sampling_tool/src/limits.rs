//! Every maximum of the command.

/// The file of policies.
pub const POLICY_FILE_BYTES: usize = 64 << 20;

/// What is in memory of a file at a time: the spans of one resource, a length-prefixed record, or a file in UTF-16.
pub const RECORD_BYTES: usize = 64 << 20;

/// The start of a file from which its format is told.
pub const SNIFF_BYTES: usize = 1024;

/// Layers of compression and length prefixes around spans.
pub const LAYERS: usize = 4;

/// JSON arrays and objects around a request.
pub const JSON_WRAPPERS: usize = 4;
