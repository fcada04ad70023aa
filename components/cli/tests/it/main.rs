//! Integration tests.

mod doctor;
mod plan;
mod sampling;
