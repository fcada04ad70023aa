//! The container and the sections, on blocks in memory.

mod container;
mod projection;
mod stored;
mod support;
mod tags;
