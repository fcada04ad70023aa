mod admin;
mod audit;
mod matrix;
mod modes;
mod oidc;
mod store;
mod support;
