//! Every maximum of the distributor in one place.

use std::time::Duration;

/// OTLP/HTTP: largest body after decompression, unless configured (http-api.md §14).
pub const HTTP_BODY_BYTES: usize = 20 << 20;

/// OTLP/gRPC: largest message after decompression, unless configured.
pub const GRPC_MESSAGE_BYTES: usize = 4 << 20;

/// Tenants one process keeps rates and counters for.
pub const MAX_TENANTS: usize = 100_000;

/// A tenant without a request for this long makes room for another.
pub const TENANT_IDLE: Duration = Duration::from_secs(600);

/// Scanners kept for the next request, per shard. Several scan at once only when large requests breathe.
pub const IDLE_SCANNERS: usize = 2;

/// A request may wait for others to share its sync: for this part of the mean pause between the requests of its connection...
pub const PAUSE_PER_PATIENCE: u32 = 16;

/// ...if that is as long as the timers' granularity, and no longer than saves most of the syncs...
pub const MIN_PATIENCE: Duration = Duration::from_millis(1);
pub const MAX_PATIENCE: Duration = Duration::from_micros(2500);

/// ...and if it is so small that a sync costs more than its spans do.
pub const PATIENT_REQUEST_BYTES: u64 = 32 << 10;

/// Series of `tempo_distributor_debug_spans_received_total`; spans beyond are counted together.
pub const DEBUG_SERIES: usize = 10_000;

/// Span names and services are cut to so many bytes in those series.
pub const DEBUG_LABEL_BYTES: usize = 256;

/// Longest artificial delay: a client gives up before a longer one ends.
pub const MAX_ARTIFICIAL_DELAY: Duration = Duration::from_secs(60);

/// Lines a second: failed requests; truncated attributes (observability.md §4).
pub const FAILURE_LINES_PER_SECOND: u32 = 10;
pub const TRUNCATION_LINES_PER_SECOND: u32 = 1;

/// Longest message of a client's error, in bytes: texts quote outside data.
pub const MAX_MESSAGE_BYTES: usize = 1024;

/// Rejected traces that a partial success names, in 19 bytes each. `vivace import` sends no more in a request.
pub const MAX_NAMED_TRACES: usize = 2_000;

/// A proxied request may grow to twice its size and so many bytes more when write attributes are added to its resources.
pub const REWRITE_GROWTH_BYTES: usize = 1 << 20;

/// Larger requests get their write attributes beside the shard.
pub const REWRITE_ON_SHARD: usize = 256 << 10;

/// JSON up to this size is translated on the shard (some 50 us); more of it would hold up everybody else there.
pub const JSON_ON_SHARD: usize = 32 << 10;

/// The same for Thrift and protobuf (about 1 ms), so that the usual batch of 512 spans stays on its shard.
pub const BINARY_ON_SHARD: usize = 1 << 20;

/// No UDP packet is larger.
pub const UDP_MAX_PACKET_BYTES: usize = 65_535;

/// Waiting UDP packets are written together up to this size.
pub const UDP_WRITE_BYTES: usize = 256 << 10;

/// How long waiting UDP packets have at a stop to become durable.
pub const UDP_DRAIN: Duration = Duration::from_secs(10);

/// After an error of a UDP socket.
pub const UDP_ERROR_PAUSE: Duration = Duration::from_secs(1);

/// Lines a second about dropped UDP packets, for each socket.
pub const LOST_PACKET_LINES_PER_SECOND: u32 = 1;

/// The retry hint where the tenant's own is not known.
pub const MEMORY_RETRY: Duration = Duration::from_secs(1);
