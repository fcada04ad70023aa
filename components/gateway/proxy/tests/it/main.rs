//! Assertions, and a gateway in front of components that speak real HTTP/2.

mod assertion;
mod forwarding;
mod support;
mod verifying;
