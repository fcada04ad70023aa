//! The files that commands read: blocks in a bucket, and spans as people save them. See ../README.md.

pub mod blocks;
mod limits;
pub mod text;
pub mod traces;
