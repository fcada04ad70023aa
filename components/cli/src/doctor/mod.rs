//! `vivace doctor`: checks the host, the bucket and Kafka, and says what to change; see README.md.

mod bucket;
mod command;
mod disk;
mod finding;
pub mod host;
mod kafka;
mod limits;
mod needs;

pub use command::{Server, run};
pub use finding::{Finding, Status};
