//! Every maximum of the exporter.

use std::time::Duration;

/// Uncompressed size of a request with kept spans, unless one span is larger.
pub const REQUEST_BYTES: u64 = 1 << 20;

/// A request above this size is split for the retry if it got no response.
pub const SMALL_REQUEST_BYTES: u64 = 64 << 10;

/// Bytes of a shard's requests in flight. A larger request is sent alone.
pub const IN_FLIGHT_BYTES: u32 = 32 << 20;

/// Requests of a shard in flight, and so its HTTP/1.1 connections in use. As many may be idle.
pub const IN_FLIGHT_REQUESTS: u32 = 256;

/// Batches of a shard whose export can be resumed.
pub const UNFINISHED_BATCHES: usize = 1024;

/// A connection that was idle for longer is not reused: servers and NAT gateways close them.
pub const CONNECTION_IDLE: Duration = Duration::from_secs(20);

/// An older connection is replaced, so that load spreads behind a layer 4 load balancer.
pub const CONNECTION_AGE: Duration = Duration::from_secs(300);

/// How often the endpoint's name is resolved while it is in use, and how soon after a failure.
pub const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);
pub const RESOLVE_AFTER_FAILURE: Duration = Duration::from_secs(1);

/// How long a failed address is tried last. The time doubles with each failure.
pub const MIN_ADDRESS_BACKOFF: Duration = Duration::from_secs(1);
pub const MAX_ADDRESS_BACKOFF: Duration = Duration::from_secs(32);

/// The retry hint of an HTTP 429 that has none, and the longest hint that is passed on.
pub const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);
pub const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// Bytes that are read of an HTTP response.
pub const RESPONSE_BYTES: usize = 64 << 10;

/// Bytes of the endpoint's text in errors and logs.
pub const MESSAGE_BYTES: usize = 768;

/// Log lines a second and shard about dropped spans.
pub const LOG_LINES_PER_SECOND: u32 = 1;
