//! The values of the rings' keys, as Tempo has them: protobuf in snappy's block format, with rules to merge them.
//!
//! Two processes that have seen the same changes have the same value, in whatever order the changes came.

mod history;
mod instances;
mod partitions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use history::History;
pub use instances::{Instance, InstanceState, RingDesc};
pub use partitions::{
    Owner, OwnerState, Partition, PartitionRingDesc, PartitionState, UnknownState,
};

use crate::limits::VALUE_BYTES;

/// Why bytes are not a value.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("invalid snappy block: {0}")]
    Snappy(#[from] snap::Error),
    #[error("invalid protobuf message {name}: {source}")]
    Protobuf {
        name: &'static str,
        source: prost::DecodeError,
    },
    #[error("it has {bytes} bytes, and the limit is {VALUE_BYTES}")]
    TooLong { bytes: usize },
}

/// The value of a key.
pub trait Desc: Clone + Default + PartialEq + Send + Sync + 'static {
    /// Its key in the store, behind the prefix.
    const KEY: &'static str;
    /// What Tempo calls the format.
    const CODEC: &'static str;

    fn to_protobuf(&self) -> Vec<u8>;
    fn from_protobuf(bytes: &[u8]) -> Result<Self, prost::DecodeError>;

    /// Takes over what is newer, and gives back the entries that this has changed.
    fn merge(&mut self, other: &Self) -> Self;
    /// Drops the marks of deleted entries that are older than this, in seconds since 1970.
    fn drop_deleted(&mut self, before: i64);
    /// Each entry as a value of its own, with its name.
    fn entries(&self) -> Vec<(String, Self)>;

    fn to_value(&self) -> Result<Vec<u8>, Unreadable> {
        Ok(snap::raw::Encoder::new().compress_vec(&self.to_protobuf())?)
    }

    fn from_value(value: &[u8]) -> Result<Self, Unreadable> {
        let bytes = snap::raw::decompress_len(value)?;
        if bytes > VALUE_BYTES {
            return Err(Unreadable::TooLong { bytes });
        }
        let bytes = snap::raw::Decoder::new().decompress_vec(value)?;
        Self::from_protobuf(&bytes).map_err(|source| Unreadable::Protobuf {
            name: Self::CODEC,
            source,
        })
    }
}

/// An entry that knows which of two versions holds.
trait Join: Clone + PartialEq {
    fn join(&self, other: &Self) -> Self;
}

/// Takes over what is newer, and gives back what has changed.
fn merge<K: Ord + Clone, V: Join>(
    mine: &mut BTreeMap<K, V>,
    other: &BTreeMap<K, V>,
) -> BTreeMap<K, V> {
    let mut changed = BTreeMap::new();
    for (key, value) in other {
        let joined = mine
            .get(key)
            .map_or_else(|| value.clone(), |own| own.join(value));
        if mine.get(key) != Some(&joined) {
            mine.insert(key.clone(), joined.clone());
            changed.insert(key.clone(), joined);
        }
    }
    changed
}
