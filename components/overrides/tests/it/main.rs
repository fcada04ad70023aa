//! The API and the store of user-configurable overrides.

mod api;
mod polling;
mod stores;
mod support;
