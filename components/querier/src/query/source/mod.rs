//! Chooses what a job reads of a block: its rollup, its projection, or those rows of `data.parquet` that can match.

pub(super) mod choice;
pub(super) mod projection;
pub(super) mod prune;
pub(super) mod rollup;
pub(super) mod rollup_exemplars;
pub(super) mod units;
