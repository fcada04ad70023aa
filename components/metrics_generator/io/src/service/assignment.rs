//! The partitions that a consumer group has given this process, for all of its shards.

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock, PoisonError};

use vivace_kafka::{Error, GroupMember};

/// Empty until this process has joined the group.
#[derive(Default)]
pub struct GroupAssignment {
    member: OnceLock<GroupMember>,
    partitions: Mutex<BTreeSet<u32>>,
}

impl GroupAssignment {
    pub(super) fn join(&self, member: GroupMember) {
        // A process joins once.
        let _ = self.member.set(member);
    }

    /// This process in the group.
    pub(super) fn member(&self) -> Result<&GroupMember, Error> {
        self.member.get().ok_or(Error::Closed)
    }

    pub(super) fn set(&self, partitions: BTreeSet<u32>) {
        *self.lock() = partitions;
    }

    /// Those of one of several shards.
    pub(super) fn of_shard(&self, shard: usize, shards: usize) -> Vec<u32> {
        let all = self.lock();
        let own = all.iter().copied().skip(shard);
        own.step_by(shards.max(1)).collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeSet<u32>> {
        // Replaced as a whole.
        self.partitions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
