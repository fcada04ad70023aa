//! Label-based access through the query API: front end, queriers, live data and blocks in one process.

mod cases;
mod cost;
mod draw;
mod non_interference;
mod server;
mod spans;
