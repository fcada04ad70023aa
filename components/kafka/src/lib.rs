//! The ingest log on Apache Kafka: records of one topic, written, read and committed; see README.md.

mod buffer;
mod causes;
mod cluster;
mod error;
mod inspection;
mod kafka;
pub mod limits;
mod member;
mod metrics;
mod reader;
mod record;
#[cfg(feature = "sim")]
pub mod sim;
#[cfg(feature = "testing")]
pub mod testing;

pub use cluster::{Connection, ErrorLog};
pub use error::{Error, ProduceError, ReadError};
pub use inspection::{Inspection, Rights};
pub use kafka::Kafka;
pub use member::{Commit, Member, Membership};
pub use reader::{Fetched, Reader};
pub use record::{End, KeyInCommits, Record, Topic};
