//! The gateway as a process of its own: forwarding to the components behind it, and the signed assertion that they verify. See README.md.

mod addresses;
pub mod assertion;
mod forward;
mod intake;
mod keys;
mod limits;
mod request;
mod routes;
mod signer;
mod upstream;
mod verifier;

pub use addresses::{UpstreamConfigError, Upstreams};
pub use forward::ReverseProxy;
pub use keys::{ClusterKeyError, ClusterKeys};
pub use signer::sign_calls;
pub use verifier::{AssertionVerifier, ClientsAndPeers};
