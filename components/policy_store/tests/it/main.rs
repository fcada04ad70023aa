//! The policy store on simulated and local object stores, and its API over HTTP.

mod anomaly;
mod api;
mod files;
mod recommendations;
mod store;
mod support;
