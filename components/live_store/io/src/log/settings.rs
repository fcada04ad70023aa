//! From the configuration to the settings of the embedded log.

use std::time::Duration;

use vivace_config::Config;
use vivace_ingest_log as ingest_log;

use crate::blocks::COMMIT_GROUP;

/// Bytes that one group of records syncs together and a queue in front of it may hold.
const PENDING_GROUPS: u64 = 8;
/// A metrics generator that lags behind finds so much in the log, half of `max_bytes` at most. A minute of it is there always.
const KEPT_FOR_METRICS: u64 = 4 << 30;

/// The embedded log.
pub fn embedded(config: &Config) -> ingest_log::Config {
    let log = &config.ingest_log.embedded;
    let max_group_bytes = log.max_commit_bytes.0;
    ingest_log::Config {
        path: config.ingest_log_path().into(),
        partitions: log.partitions,
        segment_bytes: log.segment_size.0,
        max_record_bytes: log.max_record_size.0,
        max_group_bytes,
        max_pending_bytes: max_group_bytes * PENDING_GROUPS,
        min_free_bytes: log.min_free_bytes.0,
        commit_delay: log.max_commit_interval.as_std(),
        max_bytes: log.max_bytes.0,
        // What blocks hold goes at once.
        retention_bytes: 1,
        retention_age: Duration::ZERO,
        pin_groups: vec![COMMIT_GROUP.to_owned()],
        keep_bytes: match (
            config.metrics_generator.storage.path.as_str(),
            log.max_bytes.0,
        ) {
            ("", _) => 0,
            (_, 0) => KEPT_FOR_METRICS,
            (_, most) => KEPT_FOR_METRICS.min(most / 2),
        },
        ..ingest_log::Config::default()
    }
}
