//! Data for tests: what Tempo took, wrote and answered, and what earlier releases left; see README.md.

mod answers;
mod response;

use std::path::PathBuf;

pub use answers::{RecordedAnswer, recorded_answers};

fn folder(name: &str) -> PathBuf {
    PathBuf::from(env!("OUT_DIR")).join(name)
}

/// Spans, blocks and answers that belong together.
pub fn conformance() -> PathBuf {
    folder("conformance")
}

/// The data folder that the program of a commit left.
pub fn stored(commit: &str) -> PathBuf {
    folder("stored").join(commit)
}
