//! What a live store of a cluster tells operators about its partition's way into blocks.

use std::time::Duration;

use vivace_commits::{Mirror, mirror_period};
use vivace_config::Config;
use vivace_shards::metrics::{counter, counter_vec, gauge_vec};
use vivace_shards::time::Instant;

/// A builder is missed after so many renewals, or cycles of one that does not renew.
const MISSED: u32 = 3;
/// The warning is repeated after this time.
const WARNING_PERIOD: Duration = Duration::from_secs(300);

pub struct Progress {
    partition: u32,
    /// `block_builder.consume_cycle_duration`
    cycle: Duration,
    /// `live_store.max_block_duration`
    window: Duration,
    /// The group's offset, and since when records wait beside it while it stays as it is.
    mirror: Option<Mirror>,
    waiting_since: Option<Instant>,
    warned: Option<Instant>,
    /// Where the last window ended, and since when there are records behind it.
    window_end: u64,
    window_since: Option<Instant>,
}

impl Progress {
    /// `end`: where the copy ends.
    pub fn new(config: &Config, partition: u32, end: u64) -> Self {
        let progress = Self {
            partition,
            cycle: config.block_builder.consume_cycle_duration.as_std(),
            window: config.live_store.max_block_duration.as_std(),
            mirror: None,
            waiting_since: None,
            warned: None,
            window_end: end,
            window_since: None,
        };
        progress.show_missing(false);
        count_windows(0);
        progress
    }

    /// The copy ends here now. Tempo's dashboards watch live stores complete a block for each `max_block_duration` in which spans came.
    pub fn copied(&mut self, end: u64) {
        if end > self.window_end
            && self.window_since.get_or_insert_with(Instant::now).elapsed() >= self.window
        {
            (self.window_end, self.window_since) = (end, None);
            count_windows(1);
        }
    }

    /// The group has this offset now, and the copy has records from `first` up to `end`.
    pub fn committed(&mut self, mirror: Option<&Mirror>, first: u64, end: u64) {
        let committed = mirror.map_or(first, |mirror| mirror.offset);
        if self.mirror.as_ref() != mirror || committed >= end {
            (self.mirror, self.waiting_since) = (mirror.cloned(), None);
        }
        let period = match mirror {
            Some(Mirror { note: None, .. }) => self.cycle.max(mirror_period(self.cycle)),
            _ => mirror_period(self.cycle),
        };
        let waited = self
            .waiting_since
            .get_or_insert_with(Instant::now)
            .elapsed();
        let is_missing = waited > period * MISSED;
        self.show_missing(is_missing);
        if is_missing && self.warned.is_none_or(|at| at.elapsed() >= WARNING_PERIOD) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                partition = self.partition,
                committed_offset = committed,
                end_offset = end,
                ?waited,
                "no block builder is committing this partition; its spans are lost when Kafka's retention deletes them; start or check its block builder"
            );
        }
    }

    fn show_missing(&self, is_missing: bool) {
        let missing = gauge_vec(
            "vivace_live_store_block_builder_missing",
            "1 while a partition has records that no block builder commits.",
            &["partition"],
        );
        let labels = [self.partition.to_string()];
        missing.with_label_values(&labels).set(is_missing.into());
    }
}

fn count_windows(windows: u64) {
    let help = "Periods of max_block_duration whose spans are stored and searchable.";
    counter("tempo_live_store_blocks_completed_total", help).inc_by(windows);
    let cut = counter_vec("tempo_live_store_blocks_cut_total", help, &["reason"]);
    cut.with_label_values(&["max_block_duration"])
        .inc_by(windows);
}
