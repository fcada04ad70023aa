//! The names of trace indexes, which are objects beside a tenant's blocks. `vivace_sidecar::trace_index` has their contents.

use chrono::{DateTime, Utc};
use uuid::Uuid;

use crate::BlockMeta;

/// A trace index as a listing shows it. Its name is written once.
///
/// The name begins with random hex digits, as a block's does, so that a listing by ranges or by prefixes of block IDs includes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceIndexObject {
    pub id: Uuid,
    /// The earliest and the latest end time of its blocks, in Unix seconds.
    pub ends: (i64, i64),
    /// How many blocks it covers.
    pub blocks: u32,
    /// In bytes.
    pub size: u64,
    pub written: DateTime<Utc>,
}

impl TraceIndexObject {
    pub const SUFFIX: &str = ".traceindex";

    /// `<id>_<first end>_<last end>_<blocks>.traceindex`
    pub fn file_name(&self) -> String {
        let (id, (first, last)) = (self.id.simple(), self.ends);
        format!("{id}_{first}_{last}_{}{}", self.blocks, Self::SUFFIX)
    }

    pub fn key(&self, tenant: &str) -> String {
        format!("{tenant}/{}", self.file_name())
    }

    /// The reverse of `file_name`. None: the object is not a trace index.
    pub fn parse(file_name: &str, size: u64, written: DateTime<Utc>) -> Option<Self> {
        let mut parts = file_name.strip_suffix(Self::SUFFIX)?.split('_');
        let object = Self {
            id: Uuid::try_parse(parts.next()?).ok()?,
            ends: (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?),
            blocks: parts.next()?.parse().ok()?,
            size,
            written,
        };
        (object.file_name() == file_name).then_some(object)
    }

    /// False: the index does not cover the block.
    pub fn may_cover(&self, meta: &BlockMeta) -> bool {
        (self.ends.0..=self.ends.1).contains(&meta.end_time.timestamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_are_made_are_parsed() {
        let parse = |name: &str| TraceIndexObject::parse(name, 7, DateTime::UNIX_EPOCH);
        let id = "b27b0e5366a04505afd6434ae3cd4a10";
        let name = format!("{id}_-62135596800_1700000000_12.traceindex");
        let object = parse(&name).unwrap();
        assert_eq!(object.ends, (-62_135_596_800, 1_700_000_000));
        assert_eq!((object.blocks, object.size), (12, 7));
        assert_eq!(object.key("a"), format!("a/{name}"));
        for rest in ["1_2_03", "+1_2_3", "1_2", "1_2_3_4", "1_2_-3"] {
            assert_eq!(parse(&format!("{id}_{rest}.traceindex")), None, "{rest}");
        }
        assert_eq!(parse(&format!("{id}_1_2_3")), None);
        assert_eq!(parse(&format!("x/{name}")), None);
    }
}
