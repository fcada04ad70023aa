//! Who may ask what: the table of endpoints, and what a gate grants to a request.

mod endpoint;
mod grant;
pub mod table;

pub use endpoint::{Endpoint, Form, Need, Part, Tenants};
pub use grant::{Grant, Principal};
pub use table::ENDPOINTS;
