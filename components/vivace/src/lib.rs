//! The binary's parts: flags to a running process. See ARCHITECTURE.md.

mod api;
mod backend_command;
mod barrier;
mod block_command;
mod cluster;
mod command;
mod gate;
mod gateway_command;
mod grpc_over_http;
mod listeners;
mod logging;
mod metrics;
mod modules;
mod offline;
mod process;
mod ready;
mod request_log;
mod settings;
mod start;
mod status;
mod target;
mod tls;
mod tool_commands;
mod version;

pub use command::main;
pub use listeners::plan;
pub use process::{Given, Process};
pub use start::run as run_shard;
