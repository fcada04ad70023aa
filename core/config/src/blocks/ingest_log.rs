//! `ingest_log`: the durable log between receivers and stores. Vivace's own block.

use crate::block::{block, choice};
use crate::effect::{own, unused, why};
use crate::types::{Duration, GIB, MIB, Size};

choice! {
    /// What keeps the log.
    pub enum LogBackend {
        /// Files of this process, on this machine. No other server is needed.
        Embedded = "embedded",
        /// Rejected: microservices mode uses `ingest.kafka` without this key.
        Kafka = "kafka",
        /// Rejected: object storage cannot hold the log.
        ObjectStore = "object_store",
    }
}

choice! {
    /// How spans lie in the log.
    pub enum RecordFormat {
        /// As columns, which nobody has to parse again.
        Vivace = "vivace",
        /// As Tempo's distributors write them, for readers of Tempo on the same topic.
        Tempo = "tempo",
    }
}

block! {
    /// The log in files.
    pub struct EmbeddedLog {
        /// Directory of the ingest log, the write-ahead log (WAL) of monolithic mode. Empty means `ingest-log` under
        /// `storage.trace.wal.path`.
        path: String;
        /// Size of each preallocated segment file, from 1MiB to 4GiB. In a log of many partitions, segments start smaller and grow to it.
        /// On a volume below 16GiB, the default is 1/256 of the volume.
        segment_size: Size = Size(64 * MIB);
        /// Number of partitions, at most 4096. 0 means one per eight shards; several shards get at least two. Fixed once the log has been created.
        partitions: u32;
        /// Maximum size of the log. Spans leave it once their blocks are in object storage; when it is full, writes are rejected
        /// with a retryable error. 0 means no limit.
        max_bytes: Size = Size(10 * GIB);
        /// How long a write waits for others to share its fsync (group commit), capped at 5ms. 0 suits most disks: writes that
        /// arrive during one fsync share the next.
        max_commit_interval: Duration;
        /// Maximum bytes per fsync, from 64KiB to 1GiB.
        max_commit_bytes: Size = Size(8 * MIB);
        /// Maximum record size, at most 32MiB or half of `segment_size`, whichever is more. Larger records are rejected.
        max_record_size: Size = Size(32 * MIB);
        /// Writes are rejected with a retryable error while the disk has less free space than this. On a volume below 16GiB,
        /// the default is 1/64 of the volume, unless `segment_size` is set.
        min_free_bytes: Size = Size(256 * MIB);
    }
}

block! {
    /// The durable log between receivers and stores.
    pub struct IngestLog {
        /// Ingest log of monolithic mode. Only `embedded` is accepted; microservices mode always uses `ingest.kafka`.
        #[effect(own())]
        backend: LogBackend;
        /// Format of the records that distributors write to Kafka. Use `tempo` while Tempo components consume the topic. Vivace
        /// reads both.
        #[effect(own())]
        #[effect(unused(why::NO_KAFKA).monolithic())]
        record_format: RecordFormat;
        #[effect(own())]
        embedded: EmbeddedLog;
    }
}
