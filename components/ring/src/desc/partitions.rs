//! `partitionRingDesc`: partitions and their owners.

use std::cmp::max;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use prost::Message as _;

use super::{Desc, History, Join, merge};
use crate::limits::PARTITIONS;

/// What happens to a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PartitionState {
    #[default]
    Unknown,
    /// It waits for its owners; nobody writes or reads.
    Pending,
    /// Distributors write to it.
    Active,
    /// Nobody writes; what it has is still read.
    Inactive,
    /// It is gone. Kept for a while, so that whoever missed the change does not bring it back.
    Deleted,
}

impl PartitionState {
    pub const ALL: [Self; 5] = [
        Self::Unknown,
        Self::Pending,
        Self::Active,
        Self::Inactive,
        Self::Deleted,
    ];

    /// As in labels of metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Pending => "Pending",
            Self::Active => "Active",
            Self::Inactive => "Inactive",
            Self::Deleted => "Deleted",
        }
    }

    /// As in Tempo's messages.
    pub fn number(self) -> i32 {
        self as i32
    }

    fn from_number(number: i32) -> Self {
        let known = Self::ALL.into_iter().find(|state| state.number() == number);
        known.unwrap_or_default()
    }
}

impl std::fmt::Display for PartitionState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// Not the name of a state.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid partition state {0:?}; valid states are PartitionPending, PartitionActive and PartitionInactive"
)]
pub struct UnknownState(String);

/// `PartitionActive`, as Tempo's forms send it, or `Active`.
impl FromStr for PartitionState {
    type Err = UnknownState;

    fn from_str(text: &str) -> Result<Self, UnknownState> {
        let name = text.strip_prefix("Partition").unwrap_or(text);
        let known = Self::ALL[1..].iter().find(|state| state.name() == name);
        known.copied().ok_or_else(|| UnknownState(text.to_owned()))
    }
}

/// A partition. Times are seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Sorted; they never change.
    pub tokens: Arc<[u32]>,
    pub state: PartitionState,
    /// Since when it has this state.
    pub since: i64,
    /// An operator has forbidden to change the state.
    pub is_locked: bool,
    /// Since when that holds, or does not.
    pub locked_since: i64,
}

impl Join for Partition {
    /// The newer state, the newer lock. Of two states of one second the later in a partition's life holds.
    fn join(&self, other: &Self) -> Self {
        let (since, state) = max((self.since, self.state), (other.since, other.state));
        let (locked_since, is_locked) = max(
            (self.locked_since, self.is_locked),
            (other.locked_since, other.is_locked),
        );
        let tokens = |partition: &Self| (partition.tokens.len(), partition.tokens.clone());
        Self {
            tokens: max(tokens(self), tokens(other)).1,
            state,
            since,
            is_locked,
            locked_since,
        }
    }
}

/// Whether an owner is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnerState {
    #[default]
    Unknown,
    Active,
    Deleted,
}

/// Who reads a partition, by the id of the instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// Since when, in seconds since 1970.
    pub since: i64,
    pub state: OwnerState,
    pub partition: u32,
}

impl Join for Owner {
    fn join(&self, other: &Self) -> Self {
        max(*self, *other)
    }
}

/// The partition ring with all that was deleted of late.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionRingDesc {
    pub partitions: BTreeMap<u32, Partition>,
    pub owners: BTreeMap<String, Owner>,
    /// By partition, also of those that a ring has lost.
    pub history: BTreeMap<u32, History>,
}

impl Desc for PartitionRingDesc {
    const KEY: &'static str = "livestore-partitions";
    const CODEC: &'static str = "partitionRingDesc";

    fn to_protobuf(&self) -> Vec<u8> {
        let partitions = self
            .partitions
            .iter()
            .map(|(id, partition)| wire::PartitionEntry {
                key: Some(*id as i32),
                value: Some(wire::Partition {
                    tokens: partition.tokens.to_vec(),
                    state: partition.state.number(),
                    state_timestamp: partition.since,
                    id: *id as i32,
                    state_change_locked: partition.is_locked,
                    locked_timestamp: partition.locked_since,
                }),
            });
        let owners = self.owners.iter().map(|(id, owner)| wire::OwnerEntry {
            key: Some(id.clone()),
            value: Some(wire::Owner {
                owned_partition: owner.partition as i32,
                state: owner.state as i32,
                updated_timestamp: owner.since,
            }),
        });
        let history = self.history.iter().map(|(id, history)| {
            let change = |(at, was_active)| wire::Change { at, was_active };
            wire::History {
                partition: *id,
                changes: history.changes().map(change).collect(),
            }
        });
        let ring = wire::PartitionRing {
            history: history.collect(),
            partitions: partitions.collect(),
            owners: owners.collect(),
        };
        ring.encode_to_vec()
    }

    /// Partitions with impossible numbers are left out.
    fn from_protobuf(bytes: &[u8]) -> Result<Self, prost::DecodeError> {
        let ring = wire::PartitionRing::decode(bytes)?;
        let partitions = ring.partitions.into_iter().filter_map(|entry| {
            let value = entry.value.unwrap_or_default();
            let partition = Partition {
                tokens: value.tokens.into(),
                state: PartitionState::from_number(value.state),
                since: value.state_timestamp,
                is_locked: value.state_change_locked,
                locked_since: value.locked_timestamp,
            };
            Some((
                u32::try_from(entry.key.unwrap_or_default()).ok()?,
                partition,
            ))
        });
        let owners = ring.owners.into_iter().filter_map(|entry| {
            let value = entry.value.unwrap_or_default();
            let owner = Owner {
                partition: u32::try_from(value.owned_partition).ok()?,
                state: match value.state {
                    1 => OwnerState::Active,
                    2 => OwnerState::Deleted,
                    _ => OwnerState::Unknown,
                },
                since: value.updated_timestamp,
            };
            Some((entry.key.unwrap_or_default(), owner))
        });
        let history = ring.history.into_iter();
        let history = history.filter(|one| one.partition < PARTITIONS).map(|one| {
            let changes = one.changes.iter().map(|one| (one.at, one.was_active));
            (one.partition, changes.collect::<History>())
        });
        Ok(Self {
            history: history.collect(),
            partitions: partitions.collect(),
            owners: owners.collect(),
        })
    }

    fn merge(&mut self, other: &Self) -> Self {
        Self {
            partitions: merge(&mut self.partitions, &other.partitions),
            owners: merge(&mut self.owners, &other.owners),
            history: merge(&mut self.history, &other.history),
        }
    }

    fn drop_deleted(&mut self, before: i64) {
        let is_gone = |partition: &Partition| partition.state == PartitionState::Deleted;
        self.partitions
            .retain(|_, partition| !is_gone(partition) || partition.since >= before);
        let is_gone = |owner: &Owner| owner.state == OwnerState::Deleted;
        self.owners
            .retain(|_, owner| !is_gone(owner) || owner.since >= before);
    }

    fn entries(&self) -> Vec<(String, Self)> {
        let history_of = |id: &u32| {
            let history = self.history.get(id).map(|history| (*id, history.clone()));
            Self {
                history: history.into_iter().collect(),
                ..Self::default()
            }
        };
        // Nobody may see a new state without its history.
        let partitions = self.partitions.iter().map(|(id, partition)| {
            let alone = Self {
                partitions: BTreeMap::from([(*id, partition.clone())]),
                ..history_of(id)
            };
            (format!("partition {id}"), alone)
        });
        let owners = self.owners.iter().map(|(id, owner)| {
            let alone = Self {
                owners: BTreeMap::from([(id.clone(), *owner)]),
                ..Self::default()
            };
            (format!("owner {id}"), alone)
        });
        let others = self.history.keys();
        let others = others.filter(|id| !self.partitions.contains_key(id));
        let others = others.map(|id| (format!("history {id}"), history_of(id)));
        others.chain(partitions).chain(owners).collect()
    }
}

/// The messages. Maps are lists of entries, since Go writes an entry's key also where it is 0.
mod wire {
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct PartitionRing {
        #[prost(message, repeated, tag = "1")]
        pub partitions: Vec<PartitionEntry>,
        #[prost(message, repeated, tag = "2")]
        pub owners: Vec<OwnerEntry>,
        /// Far from the numbers that Tempo may use next.
        #[prost(message, repeated, tag = "100")]
        pub history: Vec<History>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct History {
        #[prost(uint32, tag = "1")]
        pub partition: u32,
        #[prost(message, repeated, tag = "2")]
        pub changes: Vec<Change>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Change {
        #[prost(int64, tag = "1")]
        pub at: i64,
        #[prost(bool, tag = "2")]
        pub was_active: bool,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct PartitionEntry {
        #[prost(int32, optional, tag = "1")]
        pub key: Option<i32>,
        #[prost(message, optional, tag = "2")]
        pub value: Option<Partition>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Partition {
        #[prost(uint32, repeated, tag = "1")]
        pub tokens: Vec<u32>,
        #[prost(int32, tag = "2")]
        pub state: i32,
        #[prost(int64, tag = "3")]
        pub state_timestamp: i64,
        #[prost(int32, tag = "4")]
        pub id: i32,
        #[prost(bool, tag = "5")]
        pub state_change_locked: bool,
        #[prost(int64, tag = "6")]
        pub locked_timestamp: i64,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct OwnerEntry {
        #[prost(string, optional, tag = "1")]
        pub key: Option<String>,
        #[prost(message, optional, tag = "2")]
        pub value: Option<Owner>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Owner {
        #[prost(int32, tag = "1")]
        pub owned_partition: i32,
        #[prost(int32, tag = "2")]
        pub state: i32,
        #[prost(int64, tag = "3")]
        pub updated_timestamp: i64,
    }
}
