//! What crosses a process border: OTLP, Tempo's protobuf API and its JSON, the ingest record, and what parts of Vivace ask each other.
//! See README.md.

pub mod access;
#[cfg(test)]
mod arbitrary;
pub mod backend_work;
#[cfg(test)]
mod batches;
pub mod error_kind;
#[cfg(test)]
mod expect;
pub mod internal;
pub mod json;
pub mod otlp;
mod pause;
pub mod record;
pub mod tempopb;
pub mod trace;

/// Descriptions (an encoded `FileDescriptorSet`) of the gRPC services of this project, for reflection;
/// `proto/generate.sh` makes them.
pub const DESCRIPTORS: &[u8] = include_bytes!("../proto/services.bin");
