//! User-configurable overrides: their documents, their store and `/api/overrides`. See README.md.

mod api;
mod check;
mod document;
pub mod limits;
mod metrics;
mod object;
mod overrides;
mod poll;
mod schema;
mod write;

pub use api::route;
pub use document::OverridesDocument;
pub use overrides::Overrides;
