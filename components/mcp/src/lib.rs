//! The Model Context Protocol server on `/api/mcp`. See README.md.

mod arguments;
mod limits;
mod manual;
mod message;
mod reply;
mod server;
mod steps;
mod tools;
mod transport;

pub use transport::route;
