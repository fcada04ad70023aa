//! Chunks of blocks against a walk over assembled traces.

mod broken;
mod intrinsics;
mod joined;
mod naive;
mod parents;
mod plan;
mod rewritten;
mod shared;
mod support;
mod tables;
mod walk;
