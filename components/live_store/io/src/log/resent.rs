//! A live store of a cluster asks no block whether a span has come before. So its copy begins some time before the first record that queries
//! may ask for: whatever it has forgotten at a start, it finds the spans there that clients have sent again.

use std::time::Duration;

use vivace_kafka::{Error, Kafka};

/// For so long the OpenTelemetry Collector sends a request again, unless it is told otherwise.
const RESENT_WITHIN: Duration = Duration::from_secs(300);

/// The first offset whose spans may be repeated from `offset` on. `came`: when that record came, in Unix time. `stay`: for how long the live
/// store keeps what is in blocks.
pub async fn first_original(
    kafka: &Kafka,
    partition: u32,
    offset: u64,
    came: Duration,
    stay: Duration,
) -> Result<u64, Error> {
    let since = came.saturating_sub(RESENT_WITHIN.min(stay));
    Ok(offset_since(kafka, partition, since).await?.min(offset))
}

/// The first offset at or after a Unix time, or the end.
pub(super) async fn offset_since(
    kafka: &Kafka,
    partition: u32,
    since: Duration,
) -> Result<u64, Error> {
    let millis = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    kafka.offset_at(partition, millis).await
}
