//! The skeleton of one trace: its tree, summary and pages; see README.md.

mod builder;
mod key;
pub mod limits;
mod list;
mod llm;
mod skeleton;
mod summary;
#[cfg(test)]
mod tests;
mod texts;
mod tree;

pub use builder::{Origin, SkeletonBuilder};
pub use key::{SpanKey, SpanRef};
pub use list::{Group, Listed, Page};
pub use skeleton::{Node, Row, Skeleton, Usage};
pub use summary::{ModelTotals, ServiceTotals, Summary};
pub use texts::prefix;
