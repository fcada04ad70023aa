//! The rules of a tenant, out of the configuration and its overrides.

use std::time::Duration;

use chrono::{DateTime, Utc};
use vivace_config::blocks::backend_work::BackendScheduler;

use super::{Arrivals, CompactionRules, Comparisons};
use crate::deps::CompactionOverrides;
use crate::limits::{NARROW_BLOCKS, NEW_BLOCKS_IDLE, WIDE_BLOCKS};

impl CompactionRules {
    pub fn new(
        settings: &BackendScheduler,
        limits: CompactionOverrides,
        patience: Duration,
        now: DateTime<Utc>,
    ) -> Self {
        let settings = &settings.provider.compaction;
        let window = match limits.compaction_window {
            Duration::ZERO => settings.compaction.compaction_window.as_std(),
            window => window,
        };
        let count = |blocks: u32| usize::try_from(blocks).unwrap_or(usize::MAX);
        Self {
            now,
            window,
            blocks: (
                count(settings.min_input_blocks),
                settings.max_input_blocks.map_or(WIDE_BLOCKS, count),
            ),
            is_wide: settings.max_input_blocks.is_none(),
            has_final_blocks: settings.max_input_blocks.is_none(),
            idle: NEW_BLOCKS_IDLE,
            max_objects: settings.compaction.max_compaction_objects,
            max_bytes: settings.compaction.max_block_bytes,
            max_level: settings.max_compaction_level,
            patience,
            arrivals: Arrivals::default(),
            comparisons: Comparisons::default(),
        }
    }

    /// The same without wide merges. A configured number of inputs stays, and final blocks stay final.
    #[must_use]
    pub fn narrow(mut self) -> Self {
        if std::mem::take(&mut self.is_wide) {
            self.blocks.1 = NARROW_BLOCKS;
        }
        self
    }
}
