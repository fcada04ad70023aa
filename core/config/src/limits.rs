//! Every maximum of this crate, together.

/// Longest configuration text that is read, in bytes (after environment expansion).
pub const MAX_TEXT_BYTES: usize = 64 * 1024 * 1024;
/// Most YAML nodes of one file.
pub const MAX_NODES: usize = 4_000_000;
/// Most YAML nodes that anchors and aliases copy. Bounds what nested aliases can blow up to.
pub const MAX_ALIASED_NODES: usize = 200_000;
/// A copied scalar counts as one more node for so many bytes.
pub const SCALAR_BYTES_PER_NODE: usize = 128;
/// Deepest nesting of one file, aliases expanded. Bounds the recursion of every reader of the tree.
pub const MAX_DEPTH: usize = 64;
/// Most problems that are reported for one file; more are cut off with a note.
pub const MAX_PROBLEMS: usize = 100;
/// Deepest nesting of `${…}` inside `${…}`.
pub const MAX_EXPANSION_DEPTH: usize = 32;
/// Most retention policies of a tenant.
pub const MAX_RETENTION_POLICIES: usize = 32;
/// Most key patterns in a tenant's `attribute_limits`.
pub const MAX_ATTRIBUTE_PATTERNS: usize = 64;
/// Most entries of `explorer.links`.
pub const MAX_LINKS: usize = 32;
/// Longest name of a link, in characters.
pub const MAX_LINK_NAME_CHARS: usize = 64;
/// Longest URL template of a link, in bytes.
pub const MAX_LINK_URL_BYTES: usize = 8192;
