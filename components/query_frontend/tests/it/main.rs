//! The query API in the simulated world, over a scripted source.

mod crowd;
mod http;
mod pages;
mod schedule;
mod stream;
mod support;
mod weights;
