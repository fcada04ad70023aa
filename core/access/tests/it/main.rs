mod chain;
mod changes;
mod credentials;
mod jwt;
mod support;
