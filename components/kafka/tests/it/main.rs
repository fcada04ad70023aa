//! Records in a real topic and in a simulated one: what both do alike, then the troubles of each.

mod access;
mod cost;
mod exit;
mod real;
mod rotation;
mod simulated;
mod suite;
mod support;
mod trouble;
