//! The runtime, on real shards and in the simulated world.

mod fallback;
mod gate;
mod grpc;
mod grpc_services;
mod http_server;
mod http_sim;
mod peer;
mod peer_odd;
mod peer_tls;
mod runtime;
mod sim;
mod sim_http;
mod support;
mod termination;
mod tls;
