//! Who may do what: tokens, JWTs, access policies, tenants and the audit chain. See README.md.

mod authorize;
pub mod chain;
mod change;
mod claims;
mod credential;
mod digest;
mod directory;
mod document;
pub mod jwt;
pub mod limits;
mod lineage;
mod mapping;
mod policy;
mod problem;
mod time;
pub mod token;

pub use authorize::{Ask, Requested, TenantAccess, View};
pub use change::{Applied, Change, Context, Kind, Precondition};
pub use claims::Claims;
pub use credential::Credential;
pub use digest::Digest;
pub use directory::{Directory, Holder};
pub use document::Document;
pub use lineage::{Lineage, Succession};
pub use mapping::{Mapped, Networks, Rule};
pub use policy::{ADMIN_POLICY, AccessPolicy, Limits, Rights, Scope};
pub use problem::Problem;
pub use time::Time;
