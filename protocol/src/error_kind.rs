//! The kinds of query errors that callers act on. The manual lists all kinds.

/// Has the kind of an error, in HTTP responses and in gRPC trailers.
pub const ERROR_KIND_HEADER: &str = "x-vivace-error";

/// There is no memory or room in a queue at the moment.
pub const BUSY: &str = "busy";

/// The request exceeds a limit, and a retry will do so too.
pub const TOO_LARGE: &str = "too_large";
