//! A topic for simulated worlds ([`vivace_shards::sim`]), with the troubles of a real one.
//!
//! All processes of a world share it, and their crashes do not touch it: each has a clone as a durable part. What happens when follows from the world's seed.

mod client;
mod member;
mod state;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use vivace_shards::sim::Durable;
use vivace_shards::time::Instant;

pub(crate) use client::{SimClient, SimReader};
pub(crate) use member::SimMember;
use state::State;

use crate::record::Record;

/// A topic that outlives the processes which use it. Clones are the same topic.
#[derive(Clone)]
pub struct SimTopic {
    state: Arc<Mutex<State>>,
    /// Something may have come for those who wait.
    changed: Arc<Notify>,
}

impl Durable for SimTopic {
    /// The brokers are other machines.
    fn on_crash(&self, _: &mut dyn FnMut(u64) -> u64) {}
}

impl SimTopic {
    /// An empty topic.
    pub fn new(partitions: u32) -> Self {
        Self {
            state: Arc::new(Mutex::new(State::new(partitions))),
            changed: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the brokers are back, if they are away.
    fn back_at(&self) -> Option<Instant> {
        let until = self.state().away_until;
        until.filter(|until| Instant::now() < *until)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let changed = change(&mut self.state());
        self.changed.notify_waiters();
        changed
    }

    /// No broker answers until then. Records that are under way arrive afterwards.
    pub fn away_until(&self, until: Instant) {
        self.change(|state| state.away_until = Some(until));
    }

    /// The next `writes`, of records or commits, are done, but their callers hear that they are not.
    pub fn lose_answers(&self, writes: u32) {
        self.change(|state| state.lost_answers = writes);
    }

    /// Deletes the records of a partition before an offset, as retention does.
    pub fn delete_before(&self, partition: u32, offset: u64) {
        self.change(|state| state.delete_before(partition, offset));
    }

    /// Adds partitions.
    pub fn add_partitions(&self, more: u32) {
        self.change(|state| state.add_partitions(more));
    }

    /// The topic is deleted and made again, with as many partitions.
    pub fn replace(&self) {
        self.change(State::replace);
    }

    /// What a partition holds, with all records that are still under way.
    pub fn records(&self, partition: u32) -> Vec<Record> {
        self.change(|state| state.records(partition))
    }

    /// What a group has committed.
    pub fn committed(&self, group: &str) -> BTreeMap<u32, u64> {
        let commits = self.state().committed(group).into_iter();
        commits
            .map(|(partition, commit)| (partition, commit.offset))
            .collect()
    }
}
