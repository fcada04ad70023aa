//! `vivace sampling test`: what a policy set would keep of OTLP files. See README.md.

mod arguments;
mod decisions;
mod documents;
mod policies;
mod run;
mod text;
mod traces;

pub use run::run;
