//! What workers and offline commands work on.

use std::rc::Rc;
use std::sync::Arc;

use vivace_config::Config;
use vivace_redaction::Redactions;
use vivace_storage::{Blocklist, Storage};
use vivace_tenants::ShardLimits;

use crate::{MergeSlots, SplitWindows};

/// The bucket and the settings for its blocks, on one shard. Clones share everything.
#[derive(Clone)]
pub struct WorkerContext {
    pub limits: Rc<ShardLimits>,
    pub storage: Storage,
    pub blocklist: Arc<Blocklist>,
    pub redactions: Arc<Redactions>,
    pub merge_slots: MergeSlots,
    pub split_windows: SplitWindows,
    /// Whether the configuration sets `block_retention` explicitly.
    pub has_retention: bool,
    /// The revision that new blocks name as their writer.
    pub build: &'static str,
}

impl WorkerContext {
    pub(crate) fn config(&self) -> &Config {
        self.limits.config()
    }
}
