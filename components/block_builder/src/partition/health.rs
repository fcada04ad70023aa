//! Which failures make a block builder not ready.

use vivace_follower::{HealthReporter, needs_operator};
use vivace_shards::BoxError;
use vivace_storage::Error;

/// Tells `health` of a failure that stays until somebody changes Kafka, the bucket or the configuration. Outages are only waited out.
pub fn report(health: &HealthReporter, error: &BoxError) {
    let of_bucket = |error: &Error| {
        matches!(
            error,
            Error::Permission { .. } | Error::Config { .. } | Error::Refused { .. }
        )
    };
    if error.downcast_ref().is_some_and(needs_operator)
        || error.downcast_ref().is_some_and(of_bucket)
    {
        health(Some(&error.to_string()));
    }
}
