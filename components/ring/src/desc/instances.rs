//! `ringDesc`: the instances of live stores.

use std::cmp::max;
use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message as _;

use super::{Desc, Join, merge};

/// What an instance is doing. In the order of Tempo's numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum InstanceState {
    #[default]
    Active,
    Leaving,
    Pending,
    Joining,
    /// It is gone. Kept for a while, so that whoever missed the change does not bring it back.
    Left,
}

impl InstanceState {
    pub const ALL: [Self; 5] = [
        Self::Active,
        Self::Leaving,
        Self::Pending,
        Self::Joining,
        Self::Left,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "ACTIVE",
            Self::Leaving => "LEAVING",
            Self::Pending => "PENDING",
            Self::Joining => "JOINING",
            Self::Left => "LEFT",
        }
    }
}

impl std::fmt::Display for InstanceState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A live store. Times are seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    /// Its last sign of life.
    pub heartbeat: i64,
    pub state: InstanceState,
    pub id: String,
    /// Host and port of its gRPC.
    pub address: String,
    pub zone: String,
    /// When it came.
    pub registered: i64,
    kept: Kept,
}

/// What others write and this process only passes on.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Kept {
    tokens: Vec<u32>,
    read_only: [i64; 2],
    versions: Vec<Vec<u8>>,
}

impl Instance {
    /// An active instance, to be registered.
    pub fn new(id: impl Into<String>, address: impl Into<String>, zone: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            address: address.into(),
            zone: zone.into(),
            ..Self::default()
        }
    }

    /// Whether there was a sign of life within this time; zero is for ever. A clock that is ahead does no harm.
    pub fn is_alive(&self, now: i64, timeout: Duration) -> bool {
        timeout.is_zero() || now.saturating_sub(self.heartbeat) <= timeout.as_secs() as i64
    }

    /// The partition that it owns: the ordinal of its id.
    pub fn partition(&self) -> Option<u32> {
        vivace_config::split_ordinal(&self.id).map(|(_, ordinal)| ordinal)
    }
}

impl Join for Instance {
    /// The newer one. If it left in the second of its last heartbeat, it has left.
    fn join(&self, other: &Self) -> Self {
        max(self, other).clone()
    }
}

/// All live stores with those that have left of late.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RingDesc {
    pub instances: BTreeMap<String, Instance>,
}

impl Desc for RingDesc {
    const KEY: &'static str = "live-store";
    const CODEC: &'static str = "ringDesc";

    fn to_protobuf(&self) -> Vec<u8> {
        let instances = self.instances.iter().map(|(id, instance)| wire::Entry {
            key: Some(id.clone()),
            value: Some(wire::Instance {
                addr: instance.address.clone(),
                timestamp: instance.heartbeat,
                state: instance.state as i32,
                tokens: instance.kept.tokens.clone(),
                zone: instance.zone.clone(),
                registered_timestamp: instance.registered,
                id: id.clone(),
                read_only_updated: instance.kept.read_only[0],
                read_only: instance.kept.read_only[1],
                versions: instance.kept.versions.clone(),
            }),
        });
        let ring = wire::Ring {
            ingesters: instances.collect(),
        };
        ring.encode_to_vec()
    }

    fn from_protobuf(bytes: &[u8]) -> Result<Self, prost::DecodeError> {
        let ring = wire::Ring::decode(bytes)?;
        let instances = ring.ingesters.into_iter().map(|entry| {
            let (id, value) = (
                entry.key.unwrap_or_default(),
                entry.value.unwrap_or_default(),
            );
            let states = InstanceState::ALL;
            let state = states
                .into_iter()
                .find(|state| *state as i32 == value.state);
            let instance = Instance {
                heartbeat: value.timestamp,
                state: state.unwrap_or(InstanceState::Pending),
                id: id.clone(),
                address: value.addr,
                zone: value.zone,
                registered: value.registered_timestamp,
                kept: Kept {
                    tokens: value.tokens,
                    read_only: [value.read_only_updated, value.read_only],
                    versions: value.versions,
                },
            };
            (id, instance)
        });
        Ok(Self {
            instances: instances.collect(),
        })
    }

    fn merge(&mut self, other: &Self) -> Self {
        Self {
            instances: merge(&mut self.instances, &other.instances),
        }
    }

    fn drop_deleted(&mut self, before: i64) {
        let has_left = |instance: &Instance| instance.state == InstanceState::Left;
        self.instances
            .retain(|_, instance| !has_left(instance) || instance.heartbeat >= before);
    }

    fn entries(&self) -> Vec<(String, Self)> {
        let entries = self.instances.iter().map(|(id, instance)| {
            let alone = Self {
                instances: BTreeMap::from([(id.clone(), instance.clone())]),
            };
            (format!("instance {id}"), alone)
        });
        entries.collect()
    }
}

/// The messages; see those of partitions.
mod wire {
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Ring {
        #[prost(message, repeated, tag = "1")]
        pub ingesters: Vec<Entry>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Entry {
        #[prost(string, optional, tag = "1")]
        pub key: Option<String>,
        #[prost(message, optional, tag = "2")]
        pub value: Option<Instance>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Instance {
        #[prost(string, tag = "1")]
        pub addr: String,
        #[prost(int64, tag = "2")]
        pub timestamp: i64,
        #[prost(int32, tag = "3")]
        pub state: i32,
        #[prost(uint32, repeated, tag = "6")]
        pub tokens: Vec<u32>,
        #[prost(string, tag = "7")]
        pub zone: String,
        #[prost(int64, tag = "8")]
        pub registered_timestamp: i64,
        #[prost(string, tag = "9")]
        pub id: String,
        #[prost(int64, tag = "10")]
        pub read_only_updated: i64,
        #[prost(int64, tag = "11")]
        pub read_only: i64,
        /// Entries of a map, as they came.
        #[prost(bytes = "vec", repeated, tag = "12")]
        pub versions: Vec<Vec<u8>>,
    }
}
