//! Samples go to real and to made-up endpoints.

mod access;
mod counted;
mod delivery;
mod killed;
mod messages;
mod prometheus;
mod real;
mod receiver;
mod recorded;
mod relabelled;
mod requests;
mod support;
mod told;
mod trouble;
mod way;
