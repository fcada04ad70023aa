//! The commands, as the binary calls them.

mod commands;
mod traces;
