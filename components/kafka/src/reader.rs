//! A reader of one partition, whatever the topic is.

use vivace_boxed::boxed;

use crate::cluster::ClusterReader;
use crate::error::ConsumeError;
use crate::record::KafkaRecord;
#[cfg(feature = "sim")]
use crate::sim::SimReader;

/// Gives the records of a partition in order. Belongs to a shard, and may be moved to another.
pub struct TopicReader(pub(crate) Kind);

pub(crate) enum Kind {
    Cluster(ClusterReader),
    #[cfg(feature = "sim")]
    Simulated(SimReader),
}

/// What [`TopicReader::fetch`] returns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchedRecords {
    /// In order, up to a bound in bytes. May be empty.
    pub records: Vec<KafkaRecord>,
    /// The reader's position. Every offset below it was delivered, or has no record: a transaction marker, or an aborted or compacted record.
    pub next_offset: u64,
    /// Since the previous result the reader has reconnected or restarted, or Kafka has reported a log truncation. The log may differ from the
    /// one that was read so far.
    pub interrupted: bool,
}

impl TopicReader {
    /// Waits until there are records, the position moves, or the reader resumes after an interruption.
    ///
    /// The future may be dropped: nothing is lost.
    ///
    /// # Errors
    /// Where this reader cannot go on. Troubles that may pass are waited out.
    #[boxed]
    pub async fn fetch(&mut self) -> Result<FetchedRecords, ConsumeError> {
        match &mut self.0 {
            Kind::Cluster(reader) => reader.fetch().await,
            #[cfg(feature = "sim")]
            Kind::Simulated(reader) => reader.fetch().await,
        }
    }
}
