//! The usage tracker and forwarders.

mod filter;
mod forwarders;
mod support;
mod usage;
