//! What a querier reads blocks through.

mod listed;
mod none;

pub use listed::ListedBlocks;
pub use none::NoBlocks;
