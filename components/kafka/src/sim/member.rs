//! Members of a simulated consumer group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::client::SimClient;
use super::state::State;
use crate::error::Error;
use crate::member::CommittedOffset;

/// Clones are the same member. A process that crashes has left.
#[derive(Clone)]
pub(crate) struct SimMember(Arc<Inner>);

struct Inner {
    client: SimClient,
    group: String,
    id: u64,
}

impl Inner {
    fn leave(&self) {
        let (group, id) = (&self.group, self.id);
        let topic = &self.client.topic;
        topic.change(|state| state.members(group).leave(id));
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.leave();
    }
}

/// The members of a group, and the partitions that they work on.
#[derive(Default)]
pub(super) struct Members {
    last: u64,
    held: BTreeMap<u64, BTreeSet<u32>>,
}

impl Members {
    pub fn join(&mut self) -> u64 {
        self.last += 1;
        self.held.insert(self.last, BTreeSet::new());
        self.last
    }

    fn leave(&mut self, member: u64) {
        self.held.remove(&member);
    }

    /// What a member should have.
    fn share(&self, member: u64, partitions: u32) -> BTreeSet<u32> {
        let place = self.held.range(..member).count();
        (0..partitions)
            .filter(|partition| *partition as usize % self.held.len().max(1) == place)
            .collect()
    }

    /// What the member works on next: its share, without what others still have.
    fn next(&self, member: u64, partitions: u32) -> BTreeSet<u32> {
        let mut next = self.share(member, partitions);
        for (other, held) in &self.held {
            if *other != member {
                next.retain(|partition| !held.contains(partition));
            }
        }
        next
    }
}

impl SimMember {
    pub fn join(client: SimClient, group: &str) -> Self {
        let id = client.topic.change(|state| state.members(group).join());
        let group = group.to_owned();
        Self(Arc::new(Inner { client, group, id }))
    }

    /// Whether the member is to work on something else, and on what.
    fn next(&self, state: &mut State) -> (bool, BTreeSet<u32>) {
        let partitions = state.topic().partitions;
        let members = state.members(&self.0.group);
        let next = members.next(self.0.id, partitions);
        (members.held.get(&self.0.id) != Some(&next), next)
    }

    pub async fn partitions(&self) -> BTreeSet<u32> {
        let topic = &self.0.client.topic;
        let (is_changed, next) = {
            let mut state = topic.state();
            let (is_changed, next) = self.next(&mut state);
            let held = &mut state.members(&self.0.group).held;
            held.insert(self.0.id, next.clone());
            (is_changed, next)
        };
        // Not always: members that wait would wake each other for ever.
        if is_changed {
            topic.changed.notify_waiters();
        }
        next
    }

    pub async fn changed(&self) {
        let topic = &self.0.client.topic;
        loop {
            let changed = topic.changed.notified();
            if self.next(&mut topic.state()).0 {
                return;
            }
            changed.await;
        }
    }

    pub fn leave(&self) {
        self.0.leave();
    }

    pub async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CommittedOffset>, Error> {
        let mut commits = self.0.client.commits(&self.0.group).await?;
        commits.retain(|partition, _| partitions.contains(partition));
        Ok(commits)
    }

    pub async fn commit(&self, commits: &BTreeMap<u32, CommittedOffset>) -> Result<(), Error> {
        self.0.client.commit_all(&self.0.group, commits).await
    }
}
