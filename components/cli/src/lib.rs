//! `vivace query`, `vivace import` and `vivace vulture`: clients of a running server. See README.md.

mod command;
mod import;
mod limits;
mod push;
mod query;
mod server;
mod table;
mod text;
mod time;
mod vulture;

pub use import::run as import;
pub use query::run as query;
pub use server::status_page;
pub use vulture::run as vulture;
