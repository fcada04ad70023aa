//! Settings of one shard's live-store.

use crate::tracker::Ages;
use std::time::Duration;
use vivace_querier::dedup::REMEMBERED_SPANS;

#[derive(Clone, Debug)]
pub struct Config {
    pub ages: Ages,
    /// Bytes of batches this shard keeps in memory. Older ones are read back from the log.
    pub max_live_bytes: u64,
    /// Bytes of the trace index of this shard. When it is full, ingest is refused.
    pub max_index_bytes: u64,
    /// Whoever asks for live data does not ask for all of it: spans are looked for copies when they come.
    pub is_asked_in_parts: bool,
    /// The availability zone in `tempo_live_store_partition_owned`.
    pub zone: String,
}

impl Default for Config {
    /// The ages are Tempo's defaults (write-path.md §7.1).
    fn default() -> Self {
        Self {
            ages: Ages {
                max_trace_idle: Duration::from_secs(5),
                max_trace_live: Duration::from_secs(30),
                flush_check_period: Duration::from_secs(5),
            },
            max_live_bytes: 192 << 20,
            max_index_bytes: 64 << 20,
            is_asked_in_parts: false,
            zone: String::new(),
        }
    }
}

impl Config {
    /// Spans of a partition that are remembered at least once they are in blocks, if there were as many.
    pub(crate) fn remembered_spans(&self) -> usize {
        let spans = usize::try_from(self.max_index_bytes / 256).unwrap_or(usize::MAX);
        spans.clamp(REMEMBERED_SPANS.0, REMEMBERED_SPANS.1)
    }
}
