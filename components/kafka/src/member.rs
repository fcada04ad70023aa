//! A member of a consumer group, whatever the topic is.

use std::collections::{BTreeMap, BTreeSet};

use vivace_boxed::boxed;

use crate::cluster::ClusterMember;
use crate::error::Error;
#[cfg(feature = "sim")]
use crate::sim::SimMember;

/// How a process joins a group.
#[derive(Clone, Debug)]
pub struct Membership {
    pub group: String,
    /// The member's name. Whoever comes back under it within [`crate::limits::SESSION`] has its partitions again, unless it leaves at once.
    pub name: String,
    /// Its partitions go to others as soon as it leaves, not only when it stays away.
    pub leaves_at_once: bool,
}

/// What a group remembers of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset.
    pub offset: u64,
    /// What members tell each other about it.
    pub metadata: String,
}

impl CommittedOffset {
    /// The commits without their metadata.
    pub(crate) fn offsets(commits: &BTreeMap<u32, Self>) -> BTreeMap<u32, u64> {
        let offset = |(partition, commit): (&u32, &Self)| (*partition, commit.offset);
        commits.iter().map(offset).collect()
    }
}

/// This process in a consumer group, which shares out the partitions among its members. Clones are the same member; it
/// leaves when the last one is dropped.
#[derive(Clone)]
pub struct GroupMember(pub(crate) Kind);

#[derive(Clone)]
pub(crate) enum Kind {
    Cluster(ClusterMember),
    #[cfg(feature = "sim")]
    Simulated(SimMember),
}

impl GroupMember {
    /// The partitions of this member. Further ones may follow, when others have let go of them.
    ///
    /// Says too that nothing is done any more with those it had before: they may go to others.
    ///
    /// # Errors
    /// If this process can't be a member any more, such as when another one has its name.
    #[boxed]
    pub async fn partitions(&self) -> Result<BTreeSet<u32>, Error> {
        match &self.0 {
            Kind::Cluster(member) => member.partitions().await,
            #[cfg(feature = "sim")]
            Kind::Simulated(member) => Ok(member.partitions().await),
        }
    }

    /// Resolves when the member is to have other partitions. Those that it had stay with it until [`GroupMember::partitions`] is called, for at most
    /// [`crate::limits::REVOKE_WAIT`].
    #[boxed]
    pub async fn changed(&self) {
        match &self.0 {
            Kind::Cluster(member) => member.changed().await,
            #[cfg(feature = "sim")]
            Kind::Simulated(member) => member.changed().await,
        }
    }

    /// Ends the membership: the last thing that a member does.
    #[boxed]
    pub async fn leave(&self) {
        match &self.0 {
            Kind::Cluster(member) => member.leave().await,
            #[cfg(feature = "sim")]
            Kind::Simulated(member) => member.leave(),
        }
    }

    /// What the group has committed. Partitions without a commit are missing.
    #[boxed]
    pub async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CommittedOffset>, Error> {
        match &self.0 {
            Kind::Cluster(member) => member.committed(partitions).await,
            #[cfg(feature = "sim")]
            Kind::Simulated(member) => member.committed(partitions).await,
        }
    }

    /// Commits for partitions of this member. They are durable when this returns.
    #[boxed]
    pub async fn commit(&self, commits: &BTreeMap<u32, CommittedOffset>) -> Result<(), Error> {
        match &self.0 {
            Kind::Cluster(member) => member.commit(commits).await,
            #[cfg(feature = "sim")]
            Kind::Simulated(member) => member.commit(commits).await,
        }
    }
}
