//! The policy store on simulated and local object stores, and its API over HTTP.

mod api;
mod files;
mod store;
mod support;
