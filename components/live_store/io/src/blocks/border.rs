//! How far a partition of the process's own log is in blocks, and where the section ends that comes next.

use vivace_shards::BoxError;

use crate::log::LocalLog;

/// The consumer group whose commits say what is in blocks: the log keeps everything from there on.
pub const COMMIT_GROUP: &str = "live-store";
/// Its commits say where the section that begins at the other group's offset will end.
const PLAN_GROUP: &str = "block-builder-section";
/// The same of a release whose blocks don't say what they were made of.
const FORMER_PLAN_GROUP: &str = "live-store-section";

/// Where plans and commits are kept.
#[derive(Clone)]
pub struct Border(pub LocalLog);

/// How far a partition was at the start.
pub struct Reached {
    pub committed: u64,
    pub planned: Option<u64>,
    pub former_plan: Option<u64>,
}

impl Border {
    pub fn reached(&self, partition: u32) -> Result<Reached, BoxError> {
        let planned = |group| self.0.handle.committed(partition, group);
        Ok(Reached {
            committed: self.0.committed(partition)?,
            planned: planned(PLAN_GROUP)?,
            former_plan: planned(FORMER_PLAN_GROUP)?,
        })
    }

    /// Makes durable where a section ends.
    pub async fn plan(&self, partition: u32, to: u64) -> Result<(), BoxError> {
        Ok(self.0.handle.commit(partition, PLAN_GROUP, to).await?)
    }

    /// Makes durable that everything below an offset is in blocks.
    pub async fn commit(&self, partition: u32, to: u64) -> Result<(), BoxError> {
        Ok(self.0.handle.commit(partition, COMMIT_GROUP, to).await?)
    }
}
