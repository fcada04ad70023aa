//! Every maximum of this crate that is not a setting.

use std::time::Duration;

/// Partitions of a ring. The tokens of the last one take some seconds to compute.
pub const PARTITIONS: u32 = 4096;

/// Longest value of a key, decompressed. A ring of [`PARTITIONS`] has 11 MB.
pub const VALUE_BYTES: usize = 32 << 20;

/// Longest id, address or zone of an instance.
pub const NAME_BYTES: usize = 1024;

/// Tokens that are kept of all tenants' partitions, for one state of the ring; each takes 8 bytes.
pub const CACHED_TOKENS: u64 = 4 << 20;

/// A change of the active partitions applies to spans that end this much later. It covers gossip, and clients' clocks that are ahead.
pub const ROUTING_DELAY_SECONDS: i64 = 10;

/// For so long earlier spans go by the ring before the change: the 5 minutes of deduplication, and 10 for spans that arrive late.
pub const ROUTING_WINDOW_SECONDS: i64 = 900;

/// For so long after a ring was lost, the spans of a partition that has not returned are refused. Then they go to other partitions.
pub const RETURN_SECONDS: i64 = 60;

/// A change that is dated further ahead applies to all spans.
pub const FUTURE_CHANGE_SECONDS: i64 = 60;

/// Changes that the ring keeps of a partition.
pub const HISTORY_CHANGES: usize = 16;

/// Earlier sets of active partitions that spans are routed by.
pub const EPOCHS: usize = 32;

/// Longest routing snapshot. Kafka takes 4096 bytes of metadata by default.
pub const SNAPSHOT_BYTES: usize = 1024;

/// While most instances of a ring are silent, their removal is put off by this long.
pub const STALE_RING_KEPT: Duration = Duration::from_secs(3600);

/// Tries to change a value that others change too.
pub const CHANGE_TRIES: u32 = 20;

/// Longest pause between two of them.
pub const CHANGE_PAUSE: Duration = Duration::from_millis(200);

/// How long a change waits until this process sees it itself.
pub const OWN_CHANGE_SEEN: Duration = Duration::from_secs(5);

/// How long a live store waits for a partition that it may not create, before it logs a warning.
pub const PARTITION_WAIT: Duration = Duration::from_secs(60);

/// Between two looks at partitions that may change their state.
pub const LIFECYCLE_TICK: Duration = Duration::from_secs(5);

/// Between two reads of a store that tells of no change, and the first backoff after an error.
pub const READ_PAUSE: Duration = Duration::from_secs(1);

/// Longest backoff after errors of a store.
pub const MAX_BACKOFF: Duration = Duration::from_secs(4);

/// Heartbeats within `heartbeat_timeout`, at least.
pub const HEARTBEATS_PER_TIMEOUT: u32 = 4;

/// Rounds of gossip within `heartbeat_timeout`, at least. A change takes about 3 to reach 10 members, and 6 to reach 200.
pub const GOSSIP_ROUNDS_PER_TIMEOUT: u32 = 20;

/// How far the removal of a silent instance is backdated at most: gossip drops marks older than `left_ingesters_timeout`.
pub const BACKDATED: Duration = Duration::from_secs(120);

/// How long a store is asked to wait for a change before it answers that there is none.
pub const WATCH: Duration = Duration::from_secs(10);

/// Time for a connection to a store that has no setting for it.
pub const CONNECT: Duration = Duration::from_secs(10);

/// Time for an answer of a store that has no setting for it.
pub const ANSWER: Duration = Duration::from_secs(10);

/// Between two tries of an operation that failed.
pub const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Longest answer of a store: a value with its encoding.
pub const ANSWER_BYTES: usize = 48 << 20;

/// What an error tells of an answer.
pub const ANSWER_TEXT_BYTES: usize = 300;

/// Longest packet of gossip: news of members, and as many changed entries as fit. A partition has 2.7 KB.
pub const PACKET_BYTES: usize = 60_000;

/// Longest message with all values.
pub const EXCHANGE_BYTES: usize = 32 << 20;

/// Connections of other members at once; further ones wait.
pub const CONNECTIONS: usize = 256;

/// Changes that wait to be gossiped.
pub const CHANGES_WAITING: usize = 4096;

/// Packets that wait to be handled.
pub const PACKETS_WAITING: usize = 1024;

/// Packets under way to others, beyond `max_concurrent_writes` waiting for their turn.
pub const SENDS_WAITING: usize = 256;

/// Addresses that are tried in one attempt to join.
pub const JOIN_ADDRESSES: usize = 16;

/// Longest cluster label, in bytes.
pub const LABEL_BYTES: usize = 255;

/// Longest time to leave a cluster, whatever the settings allow: a process has 30 s to stop.
pub const LEAVE: Duration = Duration::from_secs(10);

/// Between two looks for marks of what was deleted long ago.
pub const CLEANING: Duration = Duration::from_secs(10);

/// For how long such marks stay in a value that is mirrored to gossip.
pub const DELETED_KEPT: Duration = Duration::from_secs(3600);

/// A warning is logged when the local clock differs so much from the ring's heartbeats, for so long.
pub const CLOCK_SKEW: Duration = Duration::from_secs(10);
pub const CLOCK_SKEW_LASTS: Duration = Duration::from_secs(30);

/// Entries of `memberlist.join_members` that are resolved to find the address to advertise.
pub const ROUTED_SEEDS: usize = 8;

/// Seeds that `vivace doctor` asks.
pub const SURVEYED_SEEDS: usize = 16;
