//! Which blocks may be merged at all, and what makes some of them fit better.

use std::collections::HashMap;
use std::sync::Arc;

use vivace_block::BlockMeta;
use vivace_block::dedicated::DedicatedColumn;
use vivace_block::limits::ROW_BYTES;

use super::CompactionRules;

/// Blocks of one place may be merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// Windows between that of the block's end and the present one.
    pub age: i64,
    pub replication_factor: u32,
    /// The block ends in the future. Merged with others, it would make queries of any later time read them all.
    pub is_ahead: bool,
}

impl Place {
    /// None: the block is never merged.
    pub(super) fn of(meta: &BlockMeta, rules: &CompactionRules) -> Option<Self> {
        let is_final = rules.max_level > 0 && meta.compaction_level >= rules.max_level;
        // Any two others fit into a job, even if their largest rows are parts of one trace.
        let has_full_row = meta.decoded.row_bytes > ROW_BYTES / 2;
        if is_final || has_full_row || meta.known_format().is_err() {
            return None;
        }
        let seconds = i64::try_from(rules.window.as_secs()).unwrap_or(i64::MAX);
        let window = |unix_seconds: i64| unix_seconds.div_euclid(seconds.max(1));
        Some(Self {
            age: window(rules.now.timestamp())
                .saturating_sub(window(meta.retention_start().timestamp())),
            is_ahead: meta.received_by.is_some(),
            replication_factor: meta.replication_factor,
        })
    }
}

/// Formats and dedicated columns, each pair with a number.
#[derive(Default)]
pub(super) struct Classes<'a> {
    numbers: HashMap<(&'a str, &'a [DedicatedColumn]), u32>,
    last: Option<(&'a BlockMeta, u32)>,
}

impl<'a> Classes<'a> {
    pub(super) fn of(&mut self, meta: &'a BlockMeta) -> u32 {
        // Blocks of one list share their columns.
        if let Some((last, class)) = self.last
            && last.format == meta.format
            && Arc::ptr_eq(&last.dedicated_columns, &meta.dedicated_columns)
        {
            return class;
        }
        let next = u32::try_from(self.numbers.len()).unwrap_or(u32::MAX);
        let key = (meta.format.as_str(), &*meta.dedicated_columns);
        let class = *self.numbers.entry(key).or_insert(next);
        self.last = Some((meta, class));
        class
    }
}

/// A block that may be chosen.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub meta: &'a Arc<BlockMeta>,
    pub level: u32,
    pub class: u32,
    /// Log and partition that it was made of, if it says so.
    pub source: Option<(u64, u32)>,
    /// First offset there.
    pub offset: u64,
    /// Unix nanoseconds of its end, or the nearest that there is.
    pub end: i64,
}

impl<'a> Member<'a> {
    pub(super) fn row_group_bytes(&self) -> u64 {
        self.meta.row_group_bytes()
    }

    /// Its row groups, if their texts may have ended them.
    pub(super) fn text_row_groups(&self) -> u64 {
        match self.meta.decoded.row_group_bytes {
            0 => 0,
            _ => self.meta.total_records.into(),
        }
    }

    pub(super) fn new(meta: &'a Arc<BlockMeta>, class: u32) -> Self {
        let origin = meta.origin.as_ref();
        let end = meta.retention_start();
        let beyond = if end.timestamp() > 0 {
            i64::MAX
        } else {
            i64::MIN
        };
        Self {
            meta,
            level: meta.compaction_level,
            class,
            source: origin.map(|origin| (origin.log, origin.partition)),
            offset: origin.map_or(0, |origin| origin.first_offset),
            end: end.timestamp_nanos_opt().unwrap_or(beyond),
        }
    }
}
