//! Several blocks become one; see README.md.

mod combined;
mod duplicates;
mod error;
pub mod limits;
mod merge;
mod output;
mod plan;
mod source;

pub use duplicates::{Compared, Unreadable, find_duplicates};
pub use error::Error;
pub use merge::{Input, Merged, merge};
pub use output::{output_id, output_options};
