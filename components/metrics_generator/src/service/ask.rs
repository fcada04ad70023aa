//! What the collector asks the readers of the shards.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use vivace_shards::mailbox::Reply;

use super::checkpoint::{Checkpoint, Position};
use crate::generator::{Generator, Taken};
use crate::settings::Settings;

pub enum Ask {
    /// Read and count.
    Begin(Arc<Begin>),
    /// Hand over what was counted.
    Take {
        now_ms: i64,
        orders: Arc<Orders>,
        reply: Reply<Counted>,
    },
    /// What was counted of the records below these offsets is durable.
    Commit {
        offsets: Arc<BTreeMap<u32, u64>>,
        /// Is told when the log knows.
        reply: Reply<()>,
    },
    /// No tenant has a processor any more.
    End,
}

/// Where reading begins.
pub struct Begin {
    /// At the end of the log: nobody counted until now.
    pub at_end: bool,
    /// What was made durable for each tenant.
    pub checkpoints: HashMap<String, Checkpoint>,
}

/// What happens to the tenants that the collector knows. Others hand over what they have.
pub type Orders = HashMap<Arc<str>, Order>;

pub struct Order {
    /// Hand over what was counted.
    pub due: bool,
    /// How to go on after that; None: not at all.
    pub settings: Option<Arc<Settings>>,
    /// Nothing came for long: forget the tenant, unless something has come by now.
    pub is_idle: bool,
}

/// What one shard counted.
pub struct Counted {
    pub tenants: Vec<CountedTenant>,
    /// Up to where it has read.
    pub positions: BTreeMap<u32, Position>,
}

pub struct CountedTenant {
    pub name: Arc<str>,
    /// It was counted with these.
    pub settings: Arc<Settings>,
    pub taken: Taken,
    /// What the shard needs no more. To drop it there would hold others up.
    pub gone: Option<Box<Generator>>,
}

impl CountedTenant {
    pub fn is_idle(&self) -> bool {
        self.taken.counts.received == 0
    }
}
