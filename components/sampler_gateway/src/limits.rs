//! Every maximum of this crate that is not configured.

/// A record of the adaptive topic, unless one span is larger. A step takes whole records, and with this size its decision record fits
/// Kafka's default `max.message.bytes`.
pub const TOPIC_RECORD_BYTES: u64 = 2 << 20;

/// What sampling may add to a span: its weight, and the threshold in its trace state.
pub const STAMP_BYTES: usize = 1 << 10;
