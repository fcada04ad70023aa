//! The commands, as the binary calls them.

mod blocks;
mod traces;
